//! [`ShareError`]: why a poll of a share consumer fails.

use milena_protocol::ErrorCode;

use crate::cluster::TopicPartition;
use crate::consumer::group::MembershipError;
use crate::consumer::{LeaderRequestError, PartitionError};

/// Why a poll of a share consumer fails. The consumer stays usable.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ShareError {
    /// The application has not subscribed.
    #[error("the consumer has no subscription: call `subscribe` first")]
    NotSubscribed,
    /// share.acknowledgement.mode is `explicit`, and this record of the last poll has no acknowledgement.
    #[error(
        "the record at offset {1} of {0} is not acknowledged: with `share.acknowledgement.mode=explicit`, accept, release, \
         reject, renew or detach each record before the next poll"
    )]
    Unacknowledged(TopicPartition, i64),
    /// The coordinator refuses the member. The next poll joins again.
    #[error("share group `{group}` refuses this member: {code}: {}{}", .message.trim_end_matches('.'), advice(*.code))]
    Refused {
        /// The group.
        group: String,
        /// Why.
        code: ErrorCode,
        /// The coordinator's explanation.
        message: String,
    },
    /// The coordinator cannot be asked, or a topic cannot be read.
    #[error(transparent)]
    Membership(MembershipError),
    /// A whole fetch has failed. The next poll tries again.
    #[error("cannot fetch for the share group: {0}")]
    Fetch(LeaderRequestError),
    /// A partition or one of its batches cannot be read.
    #[error("{0}: {1}")]
    Partition(TopicPartition, PartitionError),
}

fn advice(code: ErrorCode) -> &'static str {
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
