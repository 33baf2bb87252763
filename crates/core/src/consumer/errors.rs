//! The errors of consumers: of partitions, members, commits and share groups.

use std::sync::Arc;
use std::time::Duration;

use milena_protocol::{ApiKey, DecodeError, ErrorCode};

use super::Handling;
use crate::cluster::{Cluster, TopicPartition};
use crate::error::{Advice, Error, ErrorKind};
use crate::network::RequestFailure;

/// A broker returned this error for the partition.
pub(crate) fn partition_refused(partition: &TopicPartition, code: ErrorCode) -> Error {
    Error::from_code(code).at(partition).context(partition)
}

/// The leader cannot read its log. The consumer keeps fetching.
pub(crate) fn corrupt_message(partition: &TopicPartition, offset: i64) -> Error {
    let text = format!("the fetch of {partition} at offset {offset} failed and will be retried");
    Error::from_code(ErrorCode::CORRUPT_MESSAGE).at(partition).at_offset(offset).context(text)
}

pub(crate) fn partition_missing(partition: &TopicPartition) -> Error {
    Error::incomplete(&partition.to_string()).at(partition)
}

/// The client is not allowed to describe the partition's topic.
pub(crate) fn not_authorized(partition: &TopicPartition) -> Error {
    let text = format!("not authorized to access topic `{}`", partition.topic);
    Error::of_code(ErrorCode::TOPIC_AUTHORIZATION_FAILED, text).at(partition)
}

/// A request to the leader has failed.
pub(crate) fn fetch_failed(partition: &TopicPartition, cause: Error) -> Error {
    cause.at(partition).context(format!("{partition} cannot be fetched"))
}

/// The position is not in the log, and auto.offset.reset is `none`. `range` has the log start
/// offset and the high watermark.
pub(crate) fn out_of_range(
    partition: &TopicPartition,
    offset: i64,
    range: Option<(i64, i64)>,
) -> Error {
    let available =
        range.map(|(start, end)| format!("; the log starts at {start} and ends at {end}"));
    let text = format!(
        "offset {offset} of {partition} is not in the log{}",
        available.unwrap_or_default()
    );
    Error::new(ErrorKind::OffsetOutOfRange, text).at(partition).at_offset(offset)
}

/// The new leader lacks records that were read (KIP-320), and auto.offset.reset is `none`.
pub(crate) fn log_truncated(
    partition: &TopicPartition,
    position: i64,
    diverging_offset: i64,
) -> Error {
    let text = format!(
        "{partition}: the log was truncated to offset {diverging_offset}, below the position \
         {position}. To continue, set auto.offset.reset"
    );
    Error::new(ErrorKind::LogTruncated, text)
        .at(partition)
        .at_offset(diverging_offset)
        .with_advice(Advice::Seek)
}

/// The topic was not created within `milena.missing.topic.timeout.ms`.
pub(crate) fn topic_deleted(partition: &TopicPartition) -> Error {
    let text = format!("topic {} no longer exists: {partition} cannot be read", partition.topic);
    Error::new(ErrorKind::UnknownTopic, text).at(partition)
}

pub(crate) fn topic_recreated(partition: &TopicPartition) -> Error {
    let text = format!(
        "topic {} was deleted and recreated: the position in {partition} is lost, and \
         auto.offset.reset is `none`",
        partition.topic
    );
    Error::new(ErrorKind::OffsetOutOfRange, text).at(partition)
}

pub(crate) fn nothing_committed(partition: &TopicPartition, group: &str) -> Error {
    let text = format!(
        "group `{group}` has no committed offset for {partition}, and auto.offset.reset is \
         `none`: set it to `earliest` or `latest`"
    );
    Error::new(ErrorKind::OffsetOutOfRange, text).at(partition).with_advice(Advice::Seek)
}

/// The coordinator does not return the offset at which a partition starts.
pub(crate) fn start_unavailable(partition: &TopicPartition, group: &str, cause: Error) -> Error {
    cause
        .at(partition)
        .context(format!("{partition}: committed offset of group `{group}` unavailable"))
}

/// The application's lookup of committed offsets has failed. Without a partition, the error
/// concerns the whole group.
pub(crate) fn committed_unavailable(
    group: &str,
    partition: Option<&TopicPartition>,
    code: ErrorCode,
) -> Error {
    let scope = partition.map(|partition| format!(" for {partition}")).unwrap_or_default();
    Error::from_code(code)
        .context(format!("committed offsets of group `{group}` unavailable{scope}"))
}

/// The partition has moved to another member, which now commits its offsets.
pub(crate) fn commit_not_owned(partition: &TopicPartition) -> Error {
    let text = format!(
        "{partition} does not belong to this member any more, and its offset was not committed"
    );
    Error::new(ErrorKind::CommitFailed, text).at(partition)
}

/// The commit could cover records that a rebalance callback is still working on.
pub(crate) fn commit_during_callback() -> Error {
    Error::new(
        ErrorKind::RebalanceInProgress,
        "the offsets were not committed, because a callback of the rebalance listener has not \
         finished: poll, and commit again. To commit on behalf of the callback from another task, \
         use a clone of the control that the callback has received",
    )
}

/// The call is not allowed in the consumer's `Handling` mode, which determines when a record counts
/// as handled.
pub(crate) fn wrong_handling(call: &str, handling: Handling) -> Error {
    let reason = match handling {
        Handling::NextPoll => {
            "each poll marks the records before it as handled, so set \
             `enable.auto.offset.store=false`"
        }
        Handling::Store | Handling::Librdkafka { .. } => "the program stores its offsets",
        Handling::Processor => {
            "a processor commits the records that its handlers have finished, so remove this call"
        }
        Handling::Transaction => {
            "a session commits offsets in its transactions and rewinds after an abort, so remove \
             this call"
        }
    };
    Error::new(ErrorKind::Refused, format!("cannot {call}: {reason}"))
}

/// A seek was discarded because its transaction was aborted. The call to `seek` returned `Ok` long
/// ago, so without this error a program that tries to skip a record would receive it again forever.
pub(crate) fn seek_aborted(partition: &TopicPartition) -> Error {
    let text = format!(
        "the seek in {partition} was aborted together with its transaction: to skip the records \
         of a batch, drop the batch before the seek"
    );
    Error::new(ErrorKind::Aborted, text).at(partition)
}

/// A session cannot make its transactions any smaller. The text must not recommend a seek, because
/// after max.poll.interval.ms the member has lost the partition, and a seek is refused.
pub(crate) fn record_keeps_timing_out(
    partition: &TopicPartition,
    offset: i64,
    timeouts: u32,
    setting: &str,
    timeout: Duration,
) -> Error {
    let text = format!(
        "{timeouts} transactions with only the record at offset {offset} of {partition} have \
         timed out after `{setting}` ({timeout:?}): if the brokers are available, raise that \
         setting, handle the record faster, or skip that offset in the handler"
    );
    Error::new(ErrorKind::Timeout, text).at(partition).at_offset(offset)
}

/// The offset belongs to a deleted topic. Committing it would skip records of the new topic with
/// the same name.
pub(crate) fn commit_of_deleted_topic(partition: &TopicPartition) -> Error {
    let text =
        format!("the offset of {partition} was not committed: the topic was deleted and recreated");
    Error::new(ErrorKind::CommitFailed, text).at(partition)
}

pub(crate) fn commit_unconfirmed(partition: &TopicPartition) -> Error {
    let text = format!(
        "the offset of {partition} may not have been committed: the coordinator's response lacks \
         the partition"
    );
    Error::new(ErrorKind::Corrupt, text).at(partition)
}

/// The coordinator refused the whole commit, for example because the member's generation has ended.
pub(crate) fn commit_refused(group: &str, code: ErrorCode) -> Error {
    Error::from_code(code).context(format!("offsets of group `{group}` were not committed"))
}

pub(crate) fn offset_refused(partition: &TopicPartition, code: ErrorCode) -> Error {
    Error::from_code(code)
        .at(partition)
        .context(format!("the offset of {partition} was not committed"))
}

/// The commit has not succeeded within default.api.timeout.ms.
pub(crate) fn commit_timed_out(waited: Duration, cause: &str, cluster: &Cluster) -> Error {
    let text = format!("the commit timed out after {} ms: {cause}", waited.as_millis());
    Error::new(ErrorKind::of_timeout(cluster), text).retriable(true)
}

/// A subscribed topic cannot be read. The member continues with the others, and keeps requesting
/// this topic's metadata.
pub(crate) fn topic_refused(topic: &Arc<str>, code: ErrorCode) -> Error {
    Error::from_code(code).in_topic(topic).context(format!("cannot subscribe to topic `{topic}`"))
}

/// Whether an error says that the brokers refuse or lack a subscribed topic. A new subscription
/// drops those that no poll has returned yet, because their cause may have ended. If it has not,
/// the next response reports it again (behaviour metadata_74).
pub(crate) fn is_refusal_of_subscription(error: &Error) -> bool {
    let concerns_topic = matches!(
        error.code(),
        Some(
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
                | ErrorCode::INVALID_TOPIC_EXCEPTION
                | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        )
    );
    concerns_topic && error.partition().is_none() && !error.is_fatal()
}

pub(crate) fn topic_id_missing(topic: &Arc<str>) -> Error {
    let text = format!(
        "cannot read topic `{topic}`: this kind of group assigns partitions by topic id, but the \
         broker's Metadata response has none. Upgrade the broker or its proxy, or use a consumer \
         group with `group.protocol=classic`"
    );
    Error::new(ErrorKind::Unsupported, text).in_topic(topic)
}

/// A request to the coordinator failed, and a retry would not help.
pub(crate) fn join_failed(group: &str, failure: RequestFailure) -> Error {
    let advice = match failure {
        RequestFailure::UnsupportedVersion { api: ApiKey::ConsumerGroupHeartbeat, .. } => {
            group_advice(ErrorCode::UNSUPPORTED_VERSION)
        }
        _ => "",
    };
    let text = format!("cannot join group `{group}`: {failure}{advice}");
    Error::from(failure).with_text(text)
}

/// The coordinator passes subscriptions and assignments on without reading them, so the error
/// blames the member that wrote them.
pub(crate) fn undecodable_member_data(
    group: &str,
    member_id: &str,
    what: &str,
    cause: DecodeError,
) -> Error {
    let text = format!(
        "cannot join group `{group}`: member `{member_id}` sent {what} that cannot be decoded: \
         {cause}. Stop that client, or give it another `group.id`"
    );
    Error::from(cause).with_text(text)
}

/// The error is fatal if another member uses the same group.instance.id. This member must not join
/// again: the two would fence each other without end.
pub(crate) fn member_refused(group: &str, code: ErrorCode, message: Option<&str>) -> Error {
    let message = message.unwrap_or(code.message()).trim_end_matches('.');
    let text =
        format!("group `{group}` rejected this member: {code}: {message}{}", group_advice(code));
    Error::of_code(code, text).fatal(code == ErrorCode::FENCED_INSTANCE_ID)
}

fn group_advice(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::UNSUPPORTED_VERSION => {
            "; set `group.protocol=classic`, or use brokers of Kafka 4.0 or later"
        }
        ErrorCode::FENCED_INSTANCE_ID => "; give each member a `group.instance.id` of its own",
        ErrorCode::UNRELEASED_INSTANCE_ID => {
            "; if the previous member with this `group.instance.id` has crashed, poll again when \
             its session has expired (after 45 s by default). Only members that run at the same \
             time need different ids"
        }
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL => {
            "; all members need a strategy of `partition.assignment.strategy` in common, and the \
             group must not be a share group"
        }
        ErrorCode::INVALID_SESSION_TIMEOUT => {
            "; `session.timeout.ms` must lie between the broker's `group.min.session.timeout.ms` \
             and `group.max.session.timeout.ms`"
        }
        ErrorCode::GROUP_MAX_SIZE_REACHED => {
            "; the broker's `group.max.size` limits the number of members"
        }
        _ => "",
    }
}

pub(crate) fn share_member_refused(group: &str, code: ErrorCode, message: Option<&str>) -> Error {
    let message = message.unwrap_or(code.message()).trim_end_matches('.');
    Error::of_code(
        code,
        format!(
            "share group `{group}` rejected this member: {code}: {message}{}",
            share_advice(code)
        ),
    )
}

fn share_advice(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::GROUP_ID_NOT_FOUND => {
            "; the name belongs to a group of another type: choose another `group.id`"
        }
        ErrorCode::UNSUPPORTED_VERSION => {
            "; share groups need Kafka 4.2 or later, with the feature `share.version`"
        }
        ErrorCode::GROUP_MAX_SIZE_REACHED => {
            "; the broker's `group.share.max.size` limits the number of members"
        }
        _ => "",
    }
}

pub(crate) fn not_subscribed() -> Error {
    Error::new(ErrorKind::Refused, "the consumer has no subscription: call `subscribe` first")
}

pub(crate) fn unacknowledged(partition: &TopicPartition, offset: i64) -> Error {
    let text = format!(
        "the record at offset {offset} of {partition} is not acknowledged: with \
         `share.acknowledgement.mode=explicit`, accept, release, reject, renew or detach each \
         record before the next poll"
    );
    Error::new(ErrorKind::Refused, text).at(partition).at_offset(offset)
}

/// A whole fetch has failed. The next poll tries again.
pub(crate) fn share_fetch_failed(cause: Error) -> Error {
    cause.context("cannot fetch for the share group")
}
