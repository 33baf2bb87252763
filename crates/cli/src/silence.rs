//! Prints a message if no broker responds or a topic is missing, so that the user knows why nothing
//! happens.

use std::sync::Arc;
use std::time::Duration;

use milena::ErrorCode;
use milena::metadata::MetadataWatch;
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::say;

/// The time until the message.
const SILENCE: Duration = Duration::from_secs(2);

/// The end of the message of a command that cannot connect.
pub(crate) const SEE_DOCTOR: &str =
    "run `milena doctor` with the same brokers and settings to find the cause";

/// The timeout of a command, and the setting that defines it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limit {
    pub(crate) time: Duration,
    pub(crate) setting: &'static str,
}

/// Prints a line if no broker has responded after [`SILENCE`]. Runs in its own task.
///
/// If nothing listens at the addresses of a remote cluster, a command with a `limit` ends instead.
/// `tunnel` is the setting that leads the connections elsewhere, if there is one.
pub(crate) fn report_silence(
    cluster: &Cluster,
    metadata: MetadataWatch,
    limit: Option<Limit>,
    tunnel: Option<&'static str>,
) {
    // Not needed for an embedded broker that this command has started, or if the command will
    // report its own error soon.
    if cluster.is_started() || limit.is_some_and(|limit| limit.time <= SILENCE) {
        return;
    }

    let is_remote = cluster.is_remote();
    let early_exit = Arc::clone(&cluster.early_exit);
    tokio::spawn(async move {
        sleep(SILENCE).await;
        let view = metadata.view();
        // Use the metadata's version to tell whether a broker has ever responded. The list of nodes
        // cannot tell, because a client that has lost its brokers returns to the bootstrap list.
        if view.closed || view.version > 0 {
            return;
        }

        let route = tunnel.map(|setting| format!(" through {setting}")).unwrap_or_default();
        let failures = view.cluster.nodes().map(|node| {
            let address = node.to_string();
            let failure = view.connection_failures.get(&*address).map(ToString::to_string);
            failure.unwrap_or_else(|| format!("{address}: no response{route}"))
        });
        let failures: Vec<_> = failures.collect();

        if let Some(Limit { setting, .. }) = limit
            && is_remote
            && early_exit.applies_to(&view).await
            && metadata.view().version == 0
        {
            let failures = failures.join("; ");
            early_exit.trigger(format!(
                "no broker can be reached ({failures}); to wait for a cluster that is starting, \
                add -X {setting}=60000"
            ));
        } else {
            say(&format!("{}; {SEE_DOCTOR}", message(&failures, limit)));
        }
    });
}

/// Prints a line if a producer's topic is missing at two checks in a row. One check is not enough,
/// because a cluster that auto-creates a topic also reports it as missing for a moment.
pub(crate) fn report_missing_topic(metadata: MetadataWatch, topic: String) {
    tokio::spawn(async move {
        let mut was_missing = false;
        loop {
            sleep(SILENCE).await;
            let view = metadata.view();
            let is_missing =
                view.topic_errors.get(&*topic) == Some(&ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
            if view.closed {
                return;
            }

            if is_missing && was_missing {
                return say(&format!(
                    "there is no topic {topic}, and the cluster has not created it: check the \
                     name, or run `milena topics create {topic}`; waiting until max.block.ms has \
                     passed, or Ctrl-C"
                ));
            }
            was_missing = is_missing;
        }
    });
}

fn message(failures: &[String], limit: Option<Limit>) -> String {
    let until = match limit {
        Some(Limit { time, setting }) => {
            format!("{} ms have passed ({setting}), or Ctrl-C", time.as_millis())
        }
        None => "Ctrl-C".to_owned(),
    };
    format!("no broker has answered yet ({}); retrying until {until}", failures.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_has_each_failure_and_the_time_limit() {
        let failures = ["cannot connect to b:1: no such host", "c:1: no response"];
        let failures = failures.map(str::to_owned);
        let limit = Limit { time: Duration::from_secs(60), setting: "max.block.ms" };
        assert_eq!(
            message(&failures, Some(limit)),
            "no broker has answered yet (cannot connect to b:1: no such host; c:1: no response); \
             retrying until 60000 ms have passed (max.block.ms), or Ctrl-C"
        );
        assert!(message(&failures, None).ends_with("; retrying until Ctrl-C"));
    }
}
