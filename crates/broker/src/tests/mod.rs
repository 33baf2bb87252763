//! Tests of several brokers that need access to their internals.

mod broker_cluster;
mod broker_login;
pub(crate) mod test_cluster;
