//! The waits of callers: for a topic's partitions before a record is sent (Kafka:
//! `KafkaProducer.waitOnMetadata`), or for a failed login.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use milena_protocol::{ErrorCode, MAX_STRING};

use super::stale_metadata_guard::Confirmation;
use super::view::Urgency;
use super::{MetadataHandle, MetadataView, RequestMark};
use crate::authentication::AuthenticationFailure;
use crate::cluster::TopicInfo;
use crate::error::{Error, ErrorKind};
use crate::sync::EventListener;
use crate::time::Instant;

/// The number of responses that must lack a partition before a call is refused for it. Kafka's
/// brokers learn of a new partition one after the other, shortly after `create_partitions` returns.
const MISSING_PARTITION_RESPONSES: u32 = 2;

/// The number of characters that an error quotes of a name that is too long.
const QUOTED_CHARS_MAX: usize = 40;

/// The reason why a topic's metadata is not available.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MetadataError {
    /// The topic, or its partition, was not in the metadata before the deadline (max.block.ms).
    #[error("{subject} after {} ms: {cause}", .waited.as_millis())]
    TimedOut {
        /// The topic.
        topic: Arc<str>,
        /// What the metadata lacks, as a sentence.
        subject: Arc<str>,
        /// The duration of the wait.
        waited: Duration,
        /// The topic's error, if a broker has returned one during the wait.
        code: Option<ErrorCode>,
        /// That error, or the last failure to connect, with the address.
        cause: Arc<str>,
    },
    /// No request can contain the topic's name.
    #[error(
        "the topic name `{start}...` has {bytes} bytes: use 1 to 249 of the characters a-z A-Z \
         0-9 . _ -"
    )]
    NameTooLong {
        /// The first characters of the name.
        start: Arc<str>,
        /// The length of the name.
        bytes: usize,
    },
    /// The client is not authorized to describe the topic.
    #[error("not authorized to use topic `{topic}`: grant this client's principal DESCRIBE on it")]
    TopicAuthorization {
        /// The topic.
        topic: Arc<str>,
    },
    /// The topic name is invalid.
    #[error(
        "`{topic}` is not a valid topic name: use 1 to 249 of the characters a-z A-Z 0-9 . _ -"
    )]
    InvalidTopic {
        /// The name.
        topic: Arc<str>,
    },
    /// The brokers returned another error that cannot be retried.
    #[error("topic `{topic}`: {code}: {}", .code.message())]
    Topic {
        /// The topic.
        topic: Arc<str>,
        /// The error.
        code: ErrorCode,
    },
    /// The topic does not have this partition.
    #[error(
        "partition {partition} of topic `{topic}` is out of range: the topic has the partitions \
         {count}"
    )]
    PartitionOutOfRange {
        /// The topic.
        topic: Arc<str>,
        /// The requested partition.
        partition: i32,
        /// The valid range, such as `[0, 6)`.
        count: Arc<str>,
    },
    /// No broker accepts the client.
    #[error(transparent)]
    Authentication(AuthenticationFailure),
    /// The client is closed.
    #[error("the client is closed")]
    Closed,
    /// A fatal error prevents all further metadata updates.
    #[error("cannot get metadata: {0}")]
    Fatal(Arc<str>),
}

#[doc(hidden)]
impl Error {
    /// The error of missing metadata. `view` is the client's metadata at that time.
    pub fn of_metadata(error: &MetadataError, view: &MetadataView) -> Self {
        let of_kind = |kind| Self::new(kind, error.clone());
        let of_code = |code| Self::of_code(code, error.clone());
        match error {
            MetadataError::NameTooLong { .. } => of_code(ErrorCode::INVALID_TOPIC_EXCEPTION),
            MetadataError::TimedOut { topic, code, .. } => {
                let timeout = match code {
                    Some(code) => of_code(*code),
                    None => of_kind(ErrorKind::of_timeout(&view.cluster)),
                };
                timeout.in_topic(topic).retriable(true)
            }
            MetadataError::TopicAuthorization { topic } => {
                of_code(ErrorCode::TOPIC_AUTHORIZATION_FAILED).in_topic(topic)
            }
            MetadataError::InvalidTopic { topic } => {
                of_code(ErrorCode::INVALID_TOPIC_EXCEPTION).in_topic(topic)
            }
            MetadataError::Topic { topic, code } => of_code(*code).in_topic(topic),
            MetadataError::PartitionOutOfRange { topic, partition, .. } => {
                of_kind(ErrorKind::UnknownPartition).in_partition(topic, *partition)
            }
            MetadataError::Authentication(failure) => failure.clone().into(),
            MetadataError::Closed => of_kind(ErrorKind::Closed),
            // If the client has ended without `close`, it has a bug. Otherwise it cannot work with
            // these brokers.
            MetadataError::Fatal(_) if view.closed => of_kind(ErrorKind::Bug).fatal(true),
            MetadataError::Fatal(_) => of_kind(ErrorKind::Unsupported).fatal(true),
        }
    }
}

/// Refuses a topic name that is too long to encode (behaviour metadata_77). Each call that takes a
/// name checks it first, because a request is shared by many calls, and one such name would fail
/// all of them. All other names are left to the brokers.
///
/// # Errors
/// The name has more than 32,767 bytes.
pub fn check_topic_name(topic: &str) -> Result<(), Error> {
    match name_too_long(topic) {
        Some(error) => Err(Error::of_code(ErrorCode::INVALID_TOPIC_EXCEPTION, error)),
        None => Ok(()),
    }
}

fn name_too_long(topic: &str) -> Option<MetadataError> {
    if topic.len() <= MAX_STRING {
        return None;
    }
    let start: String = topic.chars().take(QUOTED_CHARS_MAX).collect();
    Some(MetadataError::NameTooLong { start: start.into(), bytes: topic.len() })
}

/// Whether Kafka's rules for names allow this one. A broker can call such a name invalid all the
/// same, but only while it collides with another topic, as `a.b` does with `a_b`.
fn is_legal_name(topic: &str) -> bool {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (1..=249).contains(&topic.len()) && topic.bytes().all(is_legal) && !matches!(topic, "." | "..")
}

/// What a metadata view has of the requested topic and partition.
enum TopicPresence<'a> {
    /// The view contains the topic and the partition.
    Present(&'a Arc<TopicInfo>),
    /// The view does not contain the topic.
    Absent,
    /// The topic, with this number of partitions, but not the requested partition.
    OutOfRange(usize),
}

/// Why a caller waits for a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    /// It is about to send a record. A missing topic may yet be created.
    Send,
    /// It asks for the partitions of a topic that the client reads. Like Kafka's consumer, it fails
    /// if the topic is missing.
    LookupInUse,
    /// The same for any other topic. Nothing keeps the view of such a topic up to date, so only a
    /// new response counts.
    Lookup,
}

/// One caller's wait for a topic, as a state machine.
///
/// The caller repeats: [`MetadataHandle::listen`], then [`poll`](Self::poll), and while that is
/// pending, await the listener or the deadline. Only a response to a request after the first poll
/// can refuse the call; `answers.rs` says why.
#[derive(Debug)]
pub struct MetadataWait {
    topic: Arc<str>,
    partition: Option<i32>,
    purpose: Purpose,
    deadline: Instant,
    /// `None` before the first poll.
    start: Option<WaitStart>,
    /// The version of the view when the topic was last requested.
    asked_at: Option<u64>,
    /// The responses that have lacked the partition.
    missing_partition: Confirmation,
    /// The last request whose response `missing_partition` has counted.
    counted_request: RequestMark,
}

/// What had happened before a wait began, and so cannot end it.
#[derive(Clone, Copy, Debug)]
struct WaitStart {
    at: Instant,
    mark: RequestMark,
    authentication_failures: u64,
}

impl MetadataWait {
    /// Waits for a topic, and optionally for one of its partitions, until `deadline`.
    pub fn new(topic: &str, partition: Option<i32>, deadline: Instant) -> Self {
        Self {
            topic: topic.into(),
            partition,
            purpose: Purpose::Send,
            deadline,
            start: None,
            asked_at: None,
            missing_partition: Confirmation::default(),
            counted_request: RequestMark::default(),
        }
    }

    /// Waits for the partitions of a topic on behalf of a consumer. It fails if the topic does not
    /// exist, and it takes them from the view only if the topic `is_in_use`.
    pub fn for_lookup(topic: &str, is_in_use: bool, deadline: Instant) -> Self {
        let purpose = if is_in_use { Purpose::LookupInUse } else { Purpose::Lookup };
        Self { purpose, ..Self::new(topic, None, deadline) }
    }

    /// The latest time of the next [`poll`](Self::poll).
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Ready if the topic's partitions are known or the wait has failed. Otherwise it requests the
    /// topic.
    ///
    /// # Errors
    /// The reason why the topic is not available, see [`MetadataError`].
    pub fn poll(
        &mut self,
        metadata: &MetadataHandle,
        now: Instant,
    ) -> Poll<Result<(), MetadataError>> {
        self.poll_topic(metadata, now).map_ok(drop)
    }

    /// Like [`poll`](Self::poll), and returns the topic, which the next view may lack again.
    ///
    /// # Errors
    /// Like [`poll`](Self::poll).
    pub fn poll_topic(
        &mut self,
        metadata: &MetadataHandle,
        now: Instant,
    ) -> Poll<Result<Arc<TopicInfo>, MetadataError>> {
        let view = metadata.view();
        let start = *self.start.get_or_insert_with(|| WaitStart {
            at: now,
            mark: metadata.mark(),
            authentication_failures: view.authentication.count,
        });
        if view.closed {
            let fatal = view.fatal.clone().map(MetadataError::Fatal);
            return Poll::Ready(Err(fatal.unwrap_or(MetadataError::Closed)));
        }

        let presence = self.presence(&view, now);
        let answer = view.answers.since(&self.topic, start.mark).copied();
        if let TopicPresence::Present(topic) = presence
            && (self.purpose != Purpose::Lookup || answer.is_some())
        {
            return Poll::Ready(Ok(Arc::clone(topic)));
        }
        if let Some(error) = self.error_without_response(&view, start) {
            return Poll::Ready(Err(error));
        }

        let mut stale_source = None;
        if let Some(answer) = answer
            && answer.request > self.counted_request
            && let Some(refusal) = self.refusal(&view, &presence)
        {
            self.counted_request = answer.request;
            let needs_confirmation = matches!(refusal, MetadataError::PartitionOutOfRange { .. });
            if !needs_confirmation
                || self.missing_partition.confirm(answer.source, MISSING_PARTITION_RESPONSES)
            {
                return Poll::Ready(Err(refusal));
            }
            stale_source = answer.source.node.filter(|_| answer.source.brokers > 1);
        }

        // Request the topic once per version of the view. Do that before checking the deadline, so
        // that with max.block.ms=0 a later call finds the topic.
        let needs_request = self.asked_at.is_none_or(|asked| view.version > asked);
        let is_new_lookup = self.purpose == Purpose::Lookup && self.asked_at.is_none();
        let urgency = if is_new_lookup { Urgency::AtOnce } else { Urgency::AfterBackoff };
        if needs_request && metadata.request_topic(&self.topic, urgency, stale_source) {
            tracing::trace!(topic = %self.topic, version = view.version, "waiting for metadata");
            self.asked_at = Some(view.version);
        }

        if now >= self.deadline {
            return Poll::Ready(Err(self.timeout(&view, &presence, start, now)));
        }
        Poll::Pending
    }

    fn presence<'a>(&self, view: &'a MetadataView, now: Instant) -> TopicPresence<'a> {
        let Some(topic) = view.cluster.topic(&self.topic) else { return TopicPresence::Absent };
        if topic.partitions.is_empty() {
            return TopicPresence::Absent;
        }

        topic.touch(now);

        match self.partition {
            Some(partition) if topic.partition(partition).is_none() => {
                TopicPresence::OutOfRange(topic.partitions.len())
            }
            _ => TopicPresence::Present(topic),
        }
    }

    /// The error of the topic or partition in the last response, for callers that do not wait for
    /// the next one. `None` if the topic is not known yet.
    pub fn last_error(&self, metadata: &MetadataHandle, now: Instant) -> Option<MetadataError> {
        let view = metadata.view();
        let failure = view.authentication.last.clone().map(MetadataError::Authentication);
        failure.or_else(|| self.refusal(&view, &self.presence(&view, now)))
    }

    /// An error that no further response about the topic can solve.
    fn error_without_response(
        &self,
        view: &MetadataView,
        start: WaitStart,
    ) -> Option<MetadataError> {
        if let Some(error) = name_too_long(&self.topic) {
            return Some(error);
        }
        if let Some(failure) = view.authentication.after(start.authentication_failures) {
            return Some(MetadataError::Authentication(failure));
        }
        if let Some(reason) = &view.fatal {
            return Some(MetadataError::Fatal(Arc::clone(reason)));
        }

        let is_invalid =
            view.topic_errors.get(&self.topic) == Some(&ErrorCode::INVALID_TOPIC_EXCEPTION);
        if is_invalid && !is_legal_name(&self.topic) {
            return Some(MetadataError::InvalidTopic { topic: Arc::clone(&self.topic) });
        }
        None
    }

    /// The error that the view has for the topic or partition, unless it is worth waiting for its
    /// end.
    fn refusal(&self, view: &MetadataView, presence: &TopicPresence<'_>) -> Option<MetadataError> {
        let topic = Arc::clone(&self.topic);
        match (presence, view.topic_errors.get(&self.topic).copied()) {
            (_, Some(ErrorCode::INVALID_TOPIC_EXCEPTION)) => {
                Some(MetadataError::InvalidTopic { topic })
            }
            (_, Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED)) => {
                Some(MetadataError::TopicAuthorization { topic })
            }
            (_, Some(code @ ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))
                if self.purpose != Purpose::Send =>
            {
                Some(MetadataError::Topic { topic, code })
            }
            (_, Some(code)) if !code.is_retriable() => Some(MetadataError::Topic { topic, code }),
            // A response with an error for the topic says nothing about its partitions.
            (TopicPresence::OutOfRange(count), None) => Some(MetadataError::PartitionOutOfRange {
                topic,
                partition: self.partition.unwrap_or_default(),
                count: format!("[0, {count})").into(),
            }),
            _ => None,
        }
    }

    fn timeout(
        &self,
        view: &MetadataView,
        presence: &TopicPresence<'_>,
        start: WaitStart,
        now: Instant,
    ) -> MetadataError {
        let topic = &self.topic;
        let subject = match presence {
            TopicPresence::Absent => format!("topic `{topic}` is not in the metadata"),
            TopicPresence::Present(_) => format!("topic `{topic}` has no new metadata"),
            TopicPresence::OutOfRange(count) => format!(
                "partition {} of topic `{topic}` is not among its known partitions [0, {count})",
                self.partition.unwrap_or_default()
            ),
        };

        // A call that may not wait at all can only learn what earlier calls have found out.
        let has_waited = self.deadline > start.at;
        let mark = if has_waited { start.mark } else { RequestMark::default() };
        let code = view.topic_error_since(topic, mark);

        let cause = match (code, &view.last_failure, view.topic_errors.get(topic)) {
            (Some(code), ..) => format!("{code}: {}", code.message()),
            (None, Some(failure), _) => failure.to_string(),
            (None, None, _) if view.version == 0 => "no broker has answered yet".to_owned(),
            (None, None, Some(earlier)) => {
                format!("the refresh has not ended yet, and the last response had {earlier}")
            }
            (None, None, None) => "the refresh has not ended yet".to_owned(),
        };

        MetadataError::TimedOut {
            topic: Arc::clone(topic),
            subject: subject.into(),
            waited: now - start.at,
            code,
            cause: cause.into(),
        }
    }
}

/// Ends a caller's wait when no broker accepts the client (behaviour security_30).
///
/// Reports each authentication failure that happens after its creation. So a new call waits for a
/// new attempt.
#[derive(Debug)]
pub struct AuthenticationWatch {
    metadata: MetadataHandle,
    seen_failures: u64,
    listener: Option<EventListener>,
}

impl AuthenticationWatch {
    /// Starts to watch.
    pub fn new(metadata: &MetadataHandle) -> Self {
        Self {
            metadata: metadata.clone(),
            seen_failures: metadata.view().authentication.count,
            listener: None,
        }
    }

    /// Ready with the next failure.
    pub fn poll_failure(&mut self, cx: &mut Context<'_>) -> Poll<AuthenticationFailure> {
        loop {
            // Listen before reading the view, or a change between the two would be missed.
            let listener = self.listener.get_or_insert_with(|| self.metadata.listen());
            let view = self.metadata.view();
            if let Some(failure) = view.authentication.after(self.seen_failures) {
                self.seen_failures = view.authentication.count;
                return Poll::Ready(failure);
            }

            ready!(Pin::new(listener).poll(cx));
            self.listener = None;
        }
    }
}
