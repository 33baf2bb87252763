//! The parts of the server that know nothing of Kafka's topics and groups.
//!
//! - `access`: the checks of host, origin and token, and the security headers.
//! - `assets`: the files of the page.
//! - `error`: [`ApiError`].
//! - `lists`: pages of a list, and streamed responses.

mod access;
mod assets;
mod error;
mod lists;

pub(crate) use access::{Access, guard};
pub(crate) use assets::serve_asset;
pub(crate) use error::{ApiError, ApiResult, check_confirmation};
pub(crate) use lists::{BodySender, Paging, stream};
