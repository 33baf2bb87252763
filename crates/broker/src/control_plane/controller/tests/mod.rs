//! Tests of the controller, without sockets.

mod cluster;
mod engine;
mod random;
