//! Reads, searches and produces records. Each request has its own consumer, so its fetches end with it.
//!
//! - `access`: the selection of a request, and the offsets of its partitions.
//! - `scan`: reads blocks of records within a budget. `merge` decides which blocks.
//! - `follow`: reads new records.
//! - `single`: reads or produces one record.
//! - `search`: the search terms, with `fields` of JSON values and `decimal` numbers.
//! - `json`: a record in the format of `milena consume -J`.
//! - `histogram`: the records over time.

mod access;
mod decimal;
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
