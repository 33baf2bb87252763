//! Tells which release of Apache Kafka a request needs, for the error of a broker that does not
//! support it.
//!
//! `kafka_releases.tsv` has each release that has raised the highest stable version of an API,
//! according to `ApiKeys.latestVersion` in Java's client. It begins with Kafka 2.1, the oldest
//! broker that this client can use.

use milena_protocol::{ApiKey, VersionRange};

const RELEASES: &str = include_str!("kafka_releases.tsv");

/// Returns the first release that supports this version of an API, such as `"3.0"`.
fn first_release(api: ApiKey, version: i16) -> Option<&'static str> {
    let name = format!("{api:?}\t");
    let releases = RELEASES.lines().find_map(|line| line.strip_prefix(&name))?;

    releases.split(' ').find_map(|entry| {
        let (release, highest) = entry.split_once(':')?;
        (highest.parse::<i16>().ok()? >= version).then_some(release)
    })
}

/// Explains why a broker and this client have no version of an API in common. `broker` is empty if
/// it lacks the whole API.
pub(super) fn explain_mismatch(
    api: ApiKey,
    address: &str,
    broker: VersionRange,
    client: VersionRange,
) -> String {
    let (problem, versions) = if broker.is_empty() {
        (format!("the broker at {address} does not support {api:?}"), String::new())
    } else {
        (
            format!("the broker at {address} does not support this form of {api:?}"),
            format!(" (the broker has versions {broker}, and the request needs {client})"),
        )
    };

    let release = match api {
        // All brokers have these two APIs. A KRaft controller does not, and its port is often next
        // to the broker's.
        ApiKey::Metadata | ApiKey::FindCoordinator if broker.is_empty() => {
            return format!(
                "{problem}; this is probably the port of a controller: use a broker's port"
            );
        }
        _ if !broker.is_empty() && broker.min > client.max => {
            return format!("{problem} any longer{versions}: use a newer version of Milena");
        }
        // Earlier releases have these APIs only as a preview, which is turned off by default.
        ApiKey::ConsumerGroupHeartbeat | ApiKey::ConsumerGroupDescribe => Some("4.0"),
        // Earlier releases have it, but are not fit for production without ZooKeeper.
        ApiKey::DescribeQuorum | ApiKey::UnregisterBroker => Some("3.3"),
        _ if format!("{api:?}").contains("Share") => Some("4.2"),
        _ => first_release(api, client.min),
    };

    let needs_kraft = matches!(
        api,
        ApiKey::DescribeQuorum
            | ApiKey::UnregisterBroker
            | ApiKey::AddRaftVoter
            | ApiKey::RemoveRaftVoter
    );
    let condition = match api {
        ApiKey::GetTelemetrySubscriptions | ApiKey::PushTelemetry => {
            ", with a plugin for the metrics of clients"
        }
        _ if needs_kraft => ", without ZooKeeper",
        _ => "",
    };

    match release {
        Some(release) => {
            format!("{problem}, which needs Kafka {release} or later{condition}{versions}")
        }
        None => format!("{problem}{versions}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_64_each_stable_version_of_each_api_has_a_release() {
        for &api in ApiKey::ALL {
            let versions = api.stable_versions();
            assert!(
                versions.is_empty() || first_release(api, versions.max).is_some(),
                "{api:?} {versions}"
            );
        }
    }

    #[test]
    fn connections_64_unsupported_request_names_the_release_that_it_needs() {
        let none = VersionRange::EMPTY;
        let range = VersionRange::new;
        for (api, broker, client, expected) in [
            (
                ApiKey::ListTransactions,
                none,
                range(0, 2),
                "ListTransactions, which needs Kafka 3.0 or later",
            ),
            (
                ApiKey::ListOffsets,
                range(0, 6),
                range(7, 11),
                "needs Kafka 3.0 or later (the broker has versions 0-6,",
            ),
            (ApiKey::DescribeQuorum, none, range(0, 2), "or later, without ZooKeeper"),
            (ApiKey::ShareFetch, none, range(1, 2), "needs Kafka 4.2 or later"),
            (ApiKey::Produce, range(14, 15), range(3, 13), "use a newer version of Milena"),
        ] {
            let text = explain_mismatch(api, "b:1", broker, client);
            assert!(text.contains(expected), "{text}");
        }
    }
}
