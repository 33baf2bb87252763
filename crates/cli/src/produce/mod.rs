//! `milena produce`: sends lines as records, and prints the results.

mod encoder;
mod input_end;
mod outstanding;
mod pace;
mod pipeline;
mod progress;
mod topic_creation;
mod totals;
mod transactions;

use std::time::{Duration, Instant};

pub(crate) use self::encoder::RecordEncoder;
use self::input_end::InputEnd;
use self::pipeline::{LineInput, LineLimits, Pipeline};
use self::progress::Progress;
use self::totals::Totals;
use self::transactions::CommitTotals;
use crate::args::{Global, ProduceArgs};
use crate::cluster::Cluster;
use crate::input::Source;
use crate::output::print;
use crate::signals::Stop;
use crate::silence::report_missing_topic;
use crate::{Outcome, client, say, usage_error};

pub(crate) async fn run(global: &Global, args: &ProduceArgs) -> anyhow::Result<Outcome> {
    args.check_topic().map_err(usage_error)?;
    let source = Source::open(args.file())?;
    let input_end = InputEnd::listen(&source)?;
    let stop = Stop::listen()?;
    let encoder = tokio::select! {
        biased;
        encoder = Box::pin(RecordEncoder::new(global, args)) => encoder?,
        () = stop.first_signal() => return Ok(Outcome::Interrupted),
    };

    let cluster = Cluster::connect(global).await?;
    if source.is_typed() {
        say("one record per line; Ctrl-D ends the input");
    }

    let started = Instant::now();
    let outcome = cluster
        .early_exit
        .run(Box::pin(send(&cluster, args, encoder, source, input_end, stop)))
        .await;
    let took = started.elapsed();
    let to = format!("topic {} on {cluster}", args.topic());
    let closed = cluster.close().await;

    let end = outcome?;
    // If nothing was sent, the error is enough.
    if end.error.is_none() || end.totals.records() > 0 {
        print_report(&end, &to, took)?;
    }

    // Do not list the failures of a transaction, where one error fails all records.
    if end.commits.is_none() {
        for line in end.totals.failures() {
            say(&line);
        }
    }

    if let Some(error) = end.error {
        return Err(error);
    }
    closed?;

    // An interrupted transaction is aborted, so its failed records are no failure of the command.
    let is_aborted = end.interrupted && end.commits.is_some();
    Ok(if end.totals.records_failed() > 0 && !is_aborted {
        Outcome::Failed
    } else if end.interrupted {
        Outcome::Interrupted
    } else {
        Outcome::Done
    })
}

fn print_report(end: &End, to: &str, took: Duration) -> anyhow::Result<()> {
    let report = match &end.commits {
        // Leave out the totals, which would include the aborted records.
        Some(commits) if end.error.is_some() || end.interrupted => {
            let is_complete = false;
            commits.report(is_complete)
        }
        Some(commits) => {
            let is_complete = true;
            commits.report(is_complete) + &end.totals.report(to, took)
        }
        None => end.totals.report(to, took),
    };
    print(&report).map(drop)
}

async fn send(
    cluster: &Cluster,
    args: &ProduceArgs,
    encoder: RecordEncoder,
    source: Source,
    input_end: InputEnd,
    stop: Stop,
) -> anyhow::Result<End> {
    let pipeline = Pipeline::new(args, encoder, Progress::new(&source), stop.clone());
    let settings = args.settings();
    let Some(id) = client::transactional_id(cluster, &settings) else {
        let producer = client::producer(cluster, &[], &settings)?;
        cluster.announce();
        report_missing_topic(producer.metadata(), args.topic().to_owned());
        return Ok(pipeline.run(producer, LineInput::new(source, input_end)?).await);
    };

    cluster.settings().warn_of_shared_id(
        "transactional.id",
        id,
        "a running producer with this id is fenced",
    );
    // This client also reports an unreachable cluster while the producer starts.
    let admin = client::admin_of_producer(cluster, &settings)?;
    cluster.announce();

    let producer = tokio::select! {
        producer = client::transactional_producer(cluster, &settings) => producer?,
        () = stop.first_signal() => {
            return Ok(pipeline.end(Some(pipeline::StopReason::Interrupted)));
        }
    };
    report_missing_topic(producer.metadata(), args.topic().to_owned());

    // With a limit on its size, also commit a transaction after half of transaction.timeout.ms, so
    // that slow input does not make it time out.
    let time = args.transaction_size.map(|_| client::transaction_timeout(cluster, &settings) / 2);
    let limits = LineLimits { lines: args.transaction_size, time };
    let end = pipeline.run_transactions(producer, LineInput::new(source, input_end)?, limits).await;

    if end.commits.as_ref().is_none_or(|commits| commits.records == 0) {
        return Ok(end);
    }

    let markers = transactions::wait_for_markers(&admin, id);
    tokio::select! {
        _ = tokio::time::timeout(pipeline::FLUSH_LIMIT, markers) => {}
        () = stop.second_signal() => {}
    }
    Ok(end)
}

/// The result of producing.
struct End {
    totals: Totals,
    /// None without transactions.
    commits: Option<CommitTotals>,
    interrupted: bool,
    /// The error that ended the command before the end of the input.
    error: Option<anyhow::Error>,
}
