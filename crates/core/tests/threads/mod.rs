//! Thread models: callers and a driver use the real types, while [shuttle](https://docs.rs/shuttle)
//! decides which thread runs.
//!
//! They are a part of the unit tests, because only these are compiled with the types of `sync.rs`.
//! A model draws its settings and calls, starts threads with `spawn`, and runs a real engine with
//! `drive`. Start with `runner.rs`.
//!
//! Each model fails at a deadlock and at a lost wake-up, even if a timer would hide it. The threads
//! take turns, so the models do not find a wrong memory ordering.

mod consumer;
#[allow(dead_code, reason = "the integration tests use the other parts")]
#[path = "../it/group_membership/coordinator.rs"]
mod coordinator;
mod deliveries;
mod group;
mod primitives;
mod producer;
mod random;
mod runner;
mod scheduler;
mod share;
pub(crate) mod sync;
mod transactions;

use std::path::Path;

/// With another type, the models would never switch threads at its operations.
#[test]
fn shared_state_uses_the_types_of_sync() {
    fn check(path: &Path) {
        if path.is_dir() {
            return path.read_dir().unwrap().for_each(|entry| check(&entry.unwrap().path()));
        }
        let text = std::fs::read_to_string(path).unwrap();
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let sources = [
            "std::sync::",
            "parking_lot",
            "arc_swap",
            "atomic_waker",
            "event_listener",
            "futures_channel",
        ];
        let types =
            ["Atomic", "Mutex", "RwLock", "Once", "Condvar", "ArcSwap", "Event", "oneshot", "mpsc"];
        for line in
            code.lines().filter(|_| !path.ends_with("sync.rs") && !path.ends_with("invariant.rs"))
        {
            let has_any = |words: &[&str]| words.iter().any(|word| line.contains(word));
            assert!(
                !(has_any(&sources) && has_any(&types)),
                "{}: use `crate::sync` in `{line}`",
                path.display()
            );
        }
    }
    check(Path::new("src"));
}
