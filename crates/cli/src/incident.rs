//! `milena incident`: plays the incident of the crate `milena-incident` in the terminal, or for the
//! page of `milena ui`.

use std::fs::OpenOptions;
use std::io::Write as _;

use anyhow::{Context as _, Result};
use milena_incident::{IncidentArgs, IncidentCluster, IncidentOutput, PageOutput, Summary, play};
use milena_ui::IncidentProgress;

use crate::args::Global;
use crate::output::{Align, Sink, table};
use crate::signals::Stop;
use crate::{Outcome, in_one_line, say, usage_error};

pub(crate) async fn run(global: &Global, args: &IncidentArgs) -> Result<Outcome> {
    check(args)?;
    let stop = Stop::listen()?;
    let mut cluster = open_cluster(global, args).await?;

    let played = tokio::select! {
        played = play_in_terminal(&mut cluster, args) => played.map(|()| Outcome::Done),
        () = stop.first_signal() => Ok(Outcome::Interrupted),
    };

    let closed = tokio::select! {
        closed = cluster.close(say) => closed,
        () = stop.second_signal() => Ok(()),
    };
    played.and_then(|outcome| closed.map(|()| outcome))
}

/// Plays the incident for `milena ui`, on a cluster of its own. Blocks, and returns the plot.
pub(crate) fn play_for_page(
    speed: u32,
    show: &dyn Fn(&IncidentProgress),
) -> Result<String, String> {
    let played = tokio::runtime::Handle::current().block_on(async {
        let args = IncidentArgs::at_speed(speed)?;
        let mut cluster = IncidentCluster::embedded(&args).await?;
        let played = play(&mut cluster, &args, &mut PageOutput::new(args.duration, show)).await;
        cluster.close(say).await.and(played)
    });
    played.map_err(|error| in_one_line(&error))
}

/// Checks for errors that would otherwise be found only at the end.
fn check(args: &IncidentArgs) -> Result<()> {
    let fault_at = args.fault_at();
    let duration = args.duration;
    if fault_at >= duration {
        return Err(usage_error(format!(
            "--fault-at {fault_at:?} must be less than --duration {duration:?}"
        )));
    }

    // Try to open the file of the plot, but leave no empty file behind.
    let is_new = !args.svg.exists();
    let opened = OpenOptions::new().append(true).create(true).open(&args.svg);
    opened.with_context(|| format!("cannot write {} (--svg)", args.svg.display()))?;
    if is_new {
        std::fs::remove_file(&args.svg)?;
    }
    Ok(())
}

async fn open_cluster(global: &Global, args: &IncidentArgs) -> Result<IncidentCluster> {
    match (global.bootstrap(), &args.fault) {
        (Some(bootstrap), Some(fault)) => {
            let admin = IncidentCluster::remote_admin(bootstrap)
                .map_err(|error| usage_error(error.to_string()))?;
            IncidentCluster::remote(admin, bootstrap, fault, args).await
        }
        (Some(_), None) => Err(usage_error(
            "-b needs --fault COMMAND, which stops the host of one of these brokers. (Without -b, \
             the command starts its own cluster.)",
        )),
        (None, Some(_)) => Err(usage_error("--fault needs the cluster that it affects: add -b")),
        (None, None) => IncidentCluster::embedded(args).await,
    }
}

async fn play_in_terminal(cluster: &mut IncidentCluster, args: &IncidentArgs) -> Result<()> {
    let mut out = Sink::stdout();
    let svg = play(cluster, args, &mut out).await?;
    std::fs::write(&args.svg, svg)
        .with_context(|| format!("cannot write {}", args.svg.display()))?;
    out.show_text(&format!("The plot is in {}\n", args.svg.display()))
}

impl IncidentOutput for Sink {
    /// If the output is closed, the run continues, because it still has to write the plot.
    fn show_text(&mut self, text: &str) -> Result<()> {
        self.print(|out| out.write_all(text.as_bytes()))?;
        self.flush()?;
        Ok(())
    }

    fn show_summary(&mut self, summary: &Summary) -> Result<()> {
        let mut columns = Summary::COLUMNS.map(|title| (title, Align::Right));
        columns[0].1 = Align::Left;
        self.show_text(&format!("\n{}\n{}", table(columns, summary.rows()), summary.findings()))
    }
}
