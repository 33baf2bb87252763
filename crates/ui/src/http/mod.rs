//! The parts of the server that know nothing of Kafka's topics and groups.
//!
//! Start with `access.rs`, which checks the host, the origin and the token of a request. A handler
//! fails with an [`ApiError`].

mod access;
mod assets;
mod error;
mod lists;

pub(crate) use access::{Access, guard};
pub(crate) use assets::serve_asset;
pub(crate) use error::{ApiError, ApiResult, check_confirmation};
pub(crate) use lists::{BodySender, Paging, stream};
