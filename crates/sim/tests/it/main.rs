//! Tests of the simulation itself.

mod defects;
mod replay;
