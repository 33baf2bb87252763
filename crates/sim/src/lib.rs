//! Simulates a complete cluster in virtual time: brokers, producers, consumers and faults.
//!
//! The brokers are the real ones, with their tasks, on a runtime with a paused clock.
//! [`milena_broker::simulation`] gives them a simulated network and simulated disks. The programs
//! use the public API of `milena`, each in a [`process`]. Everything depends only on the seed, so
//! that an error can be reproduced:
//! `sim --seed 17 --trace`.
//!
//! Where to start:
//!
//! 1. [`run()`] runs a seed: it creates a [`plan`] from its [`choices`], injects [`faults`] by
//!    their `schedule`, heals all of them, and waits until the cluster has recovered. Meanwhile the
//!    `operator` changes topics, replicas and settings.
//! 2. [`network`] connects machines, a [`sim::Host`] is a machine with a broker, and `producers`
//!    has the programs that write. `consumers` has those that read, alone or in a group, and
//!    `transactions` those that copy the topic exactly once. `share_worker` has the workers that
//!    read it as a queue. The `supervisor` runs the transactional programs and the share workers.
//! 3. [`history`] records what happens, and the [`checkers`] search it for errors. They share no
//!    code with the brokers and clients. A [`defect`] shows that the checkers find errors.
//! 4. The seed also selects one of the [`worlds`]. All checks apply unless data is destroyed. Where
//!    it is, `scripts` that know what they have written take the place of most checkers.
//! 5. Only safety and termination fail a seed. How fast a run was depends on luck, so it only goes
//!    into the [`statistics`] of many seeds.
//! 6. [`trace`] is a readable log of the run.
//!
//! Not simulated: TLS, logins, and the code for real sockets. Only one world has ACLs.

pub mod branches;
pub mod checkers;
pub mod choices;
mod consumers;
pub mod defect;
pub mod faults;
mod groups;
pub mod history;
mod memory;
mod monitor;
pub mod network;
mod operator;
pub mod plan;
pub mod process;
mod producers;
mod recovery;
pub mod rng;
mod run;
mod schedule;
mod scripts;
mod share_worker;
pub mod sim;
pub mod statistics;
mod supervisor;
mod tap;
pub mod trace;
mod transactions;
mod wire_observer;
pub mod worlds;

pub use run::{Options, Report, count_panics, run};
