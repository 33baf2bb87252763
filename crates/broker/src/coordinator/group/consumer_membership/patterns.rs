//! Finds the topics that match the patterns of a group, on a blocking thread (Kafka: `refreshRegularExpressions`).

use std::sync::Arc;
use std::time::Duration;

use milena_protocol::messages::ConsumerGroupRegularExpressionValue;

use super::draft::GroupDraft;
use super::requests::TopicFilter;
use crate::cluster_state::ClusterState;
use crate::configs::compile_pattern;
use crate::coordinator::group::consumer::{ConsumerGroupRecord, SeenCluster};
use crate::coordinator::group::context::GroupContext;
use crate::coordinator::runtime::OperationKey;

/// The shortest time before changes of the cluster cause another resolution.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// Starts to resolve the group's patterns if one is new, the last result is too old, or an ACL has changed. As in Kafka, the rights of the
/// member whose heartbeat starts it count for the whole group.
pub(super) fn refresh_patterns(
    context: &mut GroupContext<'_>,
    draft: &GroupDraft<'_>,
    may_describe: &TopicFilter,
) {
    let patterns = draft.group.subscribed_patterns();
    if patterns.is_empty() {
        return;
    }
    let Some(sessions) = context.transient.consumer.get_mut(draft.id) else { return };
    let is_old = sessions.resolved.as_ref().is_none_or(|(at, cluster)| {
        let age = context.now - *at;
        age >= context.config.broker.consumer.regex_refresh_interval
            || (age >= MIN_REFRESH_INTERVAL && !cluster.is(context.cluster))
    });
    let has_new = patterns.keys().any(|pattern| !draft.group.patterns.contains_key(pattern));
    let acls = context.config.overrides.load().acls.version;
    if sessions.is_resolving || !(is_old || has_new || acls != sessions.resolved_acls) {
        return;
    }
    sessions.is_resolving = true;
    sessions.resolved_acls = acls;
    sessions.resolved = Some((context.now, SeenCluster::new(context.cluster)));
    let (group_id, patterns) = (draft.id.to_owned(), patterns.clone());
    let (cluster, may_describe) = (Arc::clone(context.cluster), Arc::clone(may_describe));
    let resolve =
        move |pattern: &String| (pattern.clone(), matching_topics(pattern, &cluster, &may_describe));
    context.run_aside(
        OperationKey::Exclusive(group_id.clone()),
        move || patterns.keys().map(resolve).collect(),
        move |context, resolved| write_resolved(context, group_id, resolved),
    );
}

fn matching_topics(pattern: &str, cluster: &ClusterState, may_describe: &TopicFilter) -> Vec<String> {
    match compile_pattern(pattern) {
        Ok(pattern) => cluster
            .topics
            .keys()
            .filter(|topic| pattern.is_match(topic) && may_describe(topic))
            .cloned()
            .collect(),
        Err(reason) => {
            tracing::warn!(
                pattern,
                reason,
                "a pattern in __consumer_offsets is invalid, and matches no topic"
            );
            Vec::new()
        }
    }
}

fn write_resolved(context: &mut GroupContext<'_>, group_id: String, resolved: Vec<(String, Vec<String>)>) {
    if let Some(group) = context.state.consumer(&group_id) {
        let mut draft = GroupDraft::of(&group_id, group);
        for (pattern, topics) in resolved {
            let has_changed = group.patterns.get(&pattern).is_none_or(|before| before.topics != topics);
            if has_changed && group.subscribed_patterns().contains_key(&pattern) {
                // Kafka's version is an offset in its metadata log. With 0, a Kafka that loads this resolves the pattern again.
                let value =
                    ConsumerGroupRegularExpressionValue { topics, version: 0, timestamp: context.now_ms };
                draft.apply(ConsumerGroupRecord::Pattern(pattern, Some(value)));
                draft.needs_epoch = true;
            }
        }
        draft.write(context);
    }
    context.after_write(move |context, outcome| {
        if let Some(sessions) = context.transient.consumer.get_mut(&group_id) {
            sessions.is_resolving = false;
            if outcome.is_err() {
                sessions.resolved = None;
            }
        }
    });
}
