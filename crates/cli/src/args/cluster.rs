use std::path::PathBuf;

use clap::Args;
use milena_control::{Command, parse_millis};

const EXAMPLES: &str = "Examples:
  milena broker --brokers 3 &                      a cluster on ./.milena
  milena cluster status                            the state of all brokers: leaders, controller, faults
  milena cluster kill 2                            like kill -9; `restart 2` starts it again on the same port
  milena cluster black-hole 1                      packets to and from its host are lost; `heal 1` ends it
  milena cluster intercept Produce error=NOT_ENOUGH_REPLICAS --broker 3 --times 1
  milena cluster play dead-host -t orders          a scenario against the clients of a topic
  milena cluster report --html report.html         their lost records, duplicates and stalls

Faults stay active until you heal them, even if the broker is killed and restarted. Faults of the same kind add up. Each fault
prints its number, for `milena cluster end`.
Programs can send the same commands, and more, to `milena broker --stdio`. See \"The control protocol\" in the book.";

/// Inject faults into a running `milena broker --brokers N`, heal them, play scenarios, and show
/// the report
///
/// The command controls the cluster on the data directory (--data).
#[derive(Debug, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ClusterArgs {
    #[command(subcommand)]
    pub(crate) command: Command,
    /// The maximum time for the command in milliseconds, or with a unit: 200ms, 2s [default: 30s;
    /// `play` has no limit]
    #[arg(help = "The maximum time for the command, such as 2s", long_help)]
    #[arg(long, global = true, value_name = "TIME", value_parser = parse_millis)]
    pub(crate) timeout: Option<u64>,
    /// End the fault after this time, in milliseconds or with a unit such as 2s. A killed broker
    /// restarts, and a paused one resumes
    #[arg(help = "End the fault after this time, such as 2s", long_help)]
    #[arg(long = "for", global = true, value_name = "TIME", value_parser = parse_millis)]
    pub(crate) duration: Option<u64>,
    /// Print JSON.
    ///
    /// `status` prints one object for each broker
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// With `report`: also write the report and its timeline to this file
    #[arg(help = "With `report`: also write the report to this file", long_help)]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
}
