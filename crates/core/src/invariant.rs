//! [`bug!`]: marks a case that cannot occur, so that a reader can tell it from a normal one, and
//! tests notice it.
//!
//! Invariants of a whole state are in
//! [`Engine::check_invariants`](crate::engine::Engine::check_invariants).

use std::fmt::Arguments;
use std::panic::Location;
use std::sync::atomic::{AtomicBool, Ordering};

/// `check_invariants` skips a state with more partitions. It runs after each turn, and would make
/// the work of large tests quadratic.
pub(crate) const CHECKED_PARTITIONS_MAX: usize = 200;

/// Reports a broken invariant, with a message like that of `format!`.
///
/// With debug assertions it panics, so tests and the simulation fail. Otherwise it logs an error,
/// once for each place, and returns: the caller must go on safely. Do not use this for invalid data
/// from a peer, which must be reported as an ordinary error.
macro_rules! bug {
    ($($message:tt)+) => {{
        static IS_LOGGED: std::sync::atomic::AtomicBool = std::sync::atomic::AtomicBool::new(false);
        $crate::invariant::report(&IS_LOGGED, format_args!($($message)+));
    }};
}
pub(crate) use bug;

/// The body of [`bug!`].
#[cold]
#[track_caller]
pub(crate) fn report(is_logged: &AtomicBool, message: Arguments<'_>) {
    if cfg!(debug_assertions) {
        panic!("bug in the client: {message}");
    }

    if !is_logged.swap(true, Ordering::Relaxed) {
        let place = Location::caller();
        tracing::error!("bug in the client at {place}, please report it: {message}");
    }
}

#[cfg(test)]
mod tests {
    #[test]
    #[cfg_attr(debug_assertions, should_panic = "bug in the client: queue 7 is missing")]
    fn bug_panics_only_with_debug_assertions() {
        bug!("queue {} is missing", 7);
    }
}
