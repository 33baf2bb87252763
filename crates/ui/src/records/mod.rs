//! Reads, searches and produces records. Each request has its own consumer, so its fetches end with
//! it.
//!
//! Start with `scan.rs`, which reads blocks of records within a budget. `merge.rs` decides which
//! blocks, and `search.rs` which records match. Before that, `decoding.rs` turns records with a
//! schema into JSON.

mod access;
mod decimal;
mod decoding;
mod fields;
mod follow;
mod histogram;
mod json;
mod merge;
mod scan;
mod search;
mod single;

pub(crate) use access::SHORT_POLL_MS;
pub(crate) use histogram::histogram;
pub(crate) use scan::list;
pub(crate) use single::{first_record, get, produce, value};
