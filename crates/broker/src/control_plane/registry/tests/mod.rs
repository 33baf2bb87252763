//! Tests of the registry.

mod engine;
mod store;
