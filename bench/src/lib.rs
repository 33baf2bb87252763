//! Shared code of the benchmark programs: clusters and faults, the programs of all clients and their output, and the resources of
//! processes.

mod check;
pub mod contest;
mod host_down;
pub mod plot;
mod program;
mod report;
mod stage;
mod table;
pub mod wire;

pub use check::{Found, Verdict};
pub use host_down::PortDown;
pub use milena_bench_programs::{Figures, Pace, Process, RecordTiming, Usage, Waits, monotonic};
pub use program::{Client, Ended, Program, ProgramKind, Running};
pub use report::{Report, TwoLoops};
pub use stage::{ClusterKind, HostDown, Stage};
pub use table::{greatest, median, table};

/// The default folder with the sources of the other clients.
pub const PEERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/peers");
