//! Tests of an embedded cluster.

mod data_loss;
mod faults;
mod intercept;
mod lifecycle;
mod scenarios;
