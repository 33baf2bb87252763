//! Tests of replication in virtual time.

mod fetcher;
mod partition_state;
mod replication;
