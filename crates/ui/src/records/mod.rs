//! Reads, searches and produces records. Each request has its own consumer, so its fetches end with it.
//!
//! - `access`: the limits that all requests share.
//! - `scan`: reads blocks of records within a budget. `merge` decides which blocks, from a `place`.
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
mod place;
mod scan;
mod search;
mod single;

pub(crate) use access::{RecordAccess, SHORT_POLL_MS};
pub(crate) use histogram::histogram;
pub(crate) use scan::list;
pub(crate) use single::{first_record, get, produce, value};
