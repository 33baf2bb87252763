//! `milena consume`: records of topics, printed in order within each partition.
//!
//! Start with `standalone.rs`, which reads without a group. Members of a group also commit, and
//! members of a share group acknowledge. All write to standard output through `printer.rs`, which
//! asks `decoder.rs` for records with a schema. `pieces.rs` keeps them in their groups while the
//! reader of that output is slow.

mod decoder;
mod log_end;
mod member;
mod pieces;
mod printer;
mod share_member;
mod standalone;

use anyhow::bail;
use milena::consumer::StartAt;
use milena::properties::{ClientKind, clients_of};

use self::decoder::RecordDecoder;
use self::pieces::OutputClosed;
use self::printer::Printer;
use crate::args::{ConsumeArgs, Global};
use crate::cluster::Cluster;
use crate::signals::Stop;
use crate::{Outcome, os, usage_error};

pub(crate) async fn run(global: &Global, args: &ConsumeArgs) -> anyhow::Result<Outcome> {
    let format = args.format().map_err(usage_error)?;
    let group = args
        .group
        .as_deref()
        .or_else(|| setting(global, args, "group.id"))
        .filter(|group| !group.is_empty());
    check_group_options(global, args, group)?;

    let mut decoder = RecordDecoder::new(global, args, format.as_ref()).await?;
    if let Some(reason) = Cluster::without_data(global) {
        bail!(
            "there is no topic {}: {reason}",
            args.pattern.clone().unwrap_or_else(|| args.topics().join(", "))
        );
    }

    let stop = Stop::listen_with(os::stdout_closed())?;
    // Only lend the decoder to the printer, because its failures are reported at the end.
    let borrowed_decoder = decoder.as_mut();
    let outcome = Cluster::with(global, async |cluster| {
        let printer = Printer::new(format, borrowed_decoder, args.count, stop.clone());
        match (&args.share_group, group) {
            (Some(group), _) => tokio::select! {
                outcome = Box::pin(
                    share_member::consume(global, cluster, group, args, printer, &stop)
                ) => outcome,
                () = stop.second_signal() => Ok(Outcome::Interrupted),
            },
            (None, Some(group)) => tokio::select! {
                outcome = Box::pin(
                    member::consume(global, cluster, group, args, printer, &stop)
                ) => outcome,
                // After the first signal, the member commits and leaves its group.
                () = stop.second_signal() => Ok(Outcome::Interrupted),
            },
            (None, None) => {
                let reading = Box::pin(standalone::consume(cluster, args, printer));
                read_until_stopped(reading, args, &stop).await
            }
        }
    })
    .await;

    let has_failures = decoder.is_some_and(|decoder| decoder.report_failures());
    match outcome? {
        Outcome::Done if has_failures => Ok(Outcome::Failed),
        outcome => Ok(outcome),
    }
}

/// Runs `reading` until it ends, a signal arrives, or the output is closed.
async fn read_until_stopped(
    reading: impl Future<Output = anyhow::Result<Outcome>>,
    args: &ConsumeArgs,
    stop: &Stop,
) -> anyhow::Result<Outcome> {
    tokio::select! {
        read = reading => match read {
            Err(error) if error.is::<OutputClosed>() => Ok(stopped_outcome(args, stop).await),
            read => read,
        },
        () = stop.first_signal() => Ok(stopped_outcome(args, stop).await),
    }
}

/// Returns the outcome after a signal or a closed output.
///
/// Ctrl-C is the usual end of a consumer that follows a topic, and a reader that closes the output
/// has all that it wants. But `consume -e > backup && NEXT` must not go on with a part of a topic.
async fn stopped_outcome(args: &ConsumeArgs, stop: &Stop) -> Outcome {
    let is_interrupted = args.exits_at_end() && stop.is_caused_by_signal().await;
    if is_interrupted { Outcome::Interrupted } else { Outcome::Done }
}

/// Checks that the options fit the way of reading: in a share group, in `group`, or alone.
fn check_group_options(
    global: &Global,
    args: &ConsumeArgs,
    group: Option<&str>,
) -> anyhow::Result<()> {
    if args.share_group.is_some() {
        if !matches!(args.offset, None | Some(StartAt::Beginning | StartAt::End)) {
            return Err(usage_error(
                "a share group takes only -o beginning or -o end: use `milena groups reset`",
            ));
        }
        return Ok(());
    }

    if let Some(group) = group {
        if !args.partitions.is_empty() {
            return Err(usage_error(format!(
                "group {group} assigns the partitions: omit -p, or consume without a group with \
                 -g ''"
            )));
        }
        if args.group.is_none() {
            global.settings.warn_of_shared_id(
                "group.id",
                group,
                "its other members skip these records; -g '' joins no group",
            );
        }
        return Ok(());
    }

    if args.pattern.is_some() {
        return Err(usage_error("--pattern needs a group: add -g GROUP"));
    }
    let mut keys = args.properties.properties.iter().map(|setting| &setting.key);
    if let Some(key) = keys.find(|key| needs_group(key)) {
        return Err(usage_error(format!("`{key}` needs a group: add -g GROUP")));
    }
    Ok(())
}

/// Returns the value of a setting in `-X` or `-F`.
pub(crate) fn setting<'a>(global: &'a Global, args: &'a ConsumeArgs, key: &str) -> Option<&'a str> {
    let all = global.settings.of(ClientKind::GroupConsumer).chain(&args.properties.properties);
    all.filter(|setting| setting.key == key).last().map(|setting| setting.value.as_str())
}

fn needs_group(key: &str) -> bool {
    clients_of(key).is_ok_and(|kinds| {
        kinds.contains(&ClientKind::GroupConsumer) && !kinds.contains(&ClientKind::Consumer)
    })
}
