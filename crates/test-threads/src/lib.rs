//! Runs more tests at once than there are cores. A test program asks for that with
//! `use milena_test_threads as _;`.
//!
//! Rust's test harness runs one test for each core. A test with real sockets and processes mostly
//! waits, so that leaves half of a small machine idle. The harness takes another number from
//! `RUST_TEST_THREADS`, but Cargo's configuration can only give that variable a fixed value, which
//! would slow a larger machine down. So this crate calculates the value, and sets it before the
//! harness starts.
//!
//! `--test-threads`, or a variable that the user has set, still decides.

#![allow(unsafe_code, reason = "only code that runs before `main` can configure the harness")]

use std::num::NonZero;
use std::{env, thread};

const VARIABLE: &str = "RUST_TEST_THREADS";

/// How many tests are typically waiting at any time. Many more threads would make the tests with
/// short timeouts compete for the cores.
const EXTRA_THREADS: usize = 4;

ctor::declarative::ctor! {
    #[ctor(unsafe)]
    fn set_test_threads() {
        if env::var_os(VARIABLE).is_none() {
            let threads = thread::available_parallelism().map_or(1, NonZero::get) + EXTRA_THREADS;
            // SAFETY: `main` has not started, so there is no other thread that could read the
            // environment.
            unsafe { env::set_var(VARIABLE, threads.to_string()) };
        }
    }
}
