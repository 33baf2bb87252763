//! Lets `cargo run` and both tiers of tests share one build of the dependencies. This crate has no
//! code, and no crate depends on it.
//!
//! Cargo gives a dependency the features that the selected packages ask for, and compiles it again
//! for each other set of features, together with everything that uses it. For example, only the
//! tests need tokio's `test-util`. So `cargo test` after `cargo run` would compile tokio again, and
//! with it the client and the broker. This crate asks for all such features, and is one of the
//! workspace's default members. `cargo xtask tidy` reports a feature that is missing here.
//!
//! A release selects only the command (`-p milena-cli`, or `cargo install --path crates/cli`), so
//! it gets none of these features.
