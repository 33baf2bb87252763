//! Tests of the APIs that need their internals.

mod error_responses;
mod metadata;
mod rights;
