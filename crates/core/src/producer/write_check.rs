//! [`WriteCheckManager`]: asks the brokers whether a topic exists and may be written, without
//! sending a record.
//!
//! A processor checks its dead-letter topic with this before it joins its group. Kafka's producer
//! has no counterpart.
//!
//! The check uses only Metadata, whose response lists the operations that the principal may perform
//! on the topic (KIP-430). That needs no further ACL, because the permission to write includes the
//! permission to describe. **Only a definite "no" is an error.** A broker that is down, too old, or
//! silent about permissions must not keep a service from starting.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::MetadataRequest;
use milena_protocol::messages::metadata_request::MetadataRequestTopic;
use milena_protocol::messages::metadata_response::MetadataResponseTopic;

use crate::client::{CallReceiver, Completion, RequestManager, Slot, Target, Turn, UnsentRequest};
use crate::error::{Error, Result};
use crate::invariant::bug;
use crate::network::{NodeStateChange, RequestFailure, RequestToken, Versioned};
use crate::time::Instant;

/// How long the check waits for one response before it passes without one.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the brokers must keep reporting the topic as unknown before the check fails. A broker
/// that auto-creates topics gives the same answer until the creation is complete. The client cannot
/// simply ask whether auto-creation is enabled, because that needs a further ACL.
const CREATION_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The bit of the operation WRITE in `topic_authorized_operations`.
const WRITE_PERMISSION: i32 = 1 << 4;
/// The first version of Metadata that can ask for permissions.
const VERSION_WITH_PERMISSIONS: i16 = 8;

/// A caller's question about a topic.
#[derive(Debug)]
pub(super) struct WriteCheck {
    topic: Arc<str>,
    slot: Slot<()>,
    /// Whether the request asks for the authorized operations. False once a broker has turned out
    /// to be too old to report them.
    asks_for_permissions: bool,
    missing_since: Option<Instant>,
    send_at: Instant,
}

impl WriteCheck {
    pub(super) fn new(topic: Arc<str>, slot: Slot<()>) -> Self {
        Self {
            topic,
            slot,
            asks_for_permissions: true,
            missing_since: None,
            send_at: Instant::ORIGIN,
        }
    }

    /// Returns the result of the check, or None if the brokers must be asked again.
    fn judge(&mut self, topic: &MetadataResponseTopic, now: Instant) -> Option<Result<()>> {
        let refusal =
            |code, text: &str| Some(Err(Error::of_code(code, text).in_topic(&self.topic)));
        let not_authorized =
            "not authorized to write to it: grant the producer's principal WRITE on that topic";

        // A principal that can see a topic has at least one permission on it. So a value of 0 or
        // less means that the broker does not report the permissions.
        let operations = topic.topic_authorized_operations;
        let lacks_permission = operations > 0 && operations & WRITE_PERMISSION == 0;

        match topic.error_code {
            code @ ErrorCode::TOPIC_AUTHORIZATION_FAILED => refusal(
                code,
                "not authorized to use it: create that topic if it is missing, and grant the \
                 producer's principal WRITE on it",
            ),
            ErrorCode::NONE if lacks_permission => {
                refusal(ErrorCode::TOPIC_AUTHORIZATION_FAILED, not_authorized)
            }
            code @ ErrorCode::INVALID_TOPIC_EXCEPTION => refusal(
                code,
                "its name is invalid: use 1 to 249 of the characters a-z A-Z 0-9 . _ -",
            ),
            code @ ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
                let missing_since = *self.missing_since.get_or_insert(now);
                if now < missing_since + CREATION_TIMEOUT {
                    return None;
                }

                refusal(
                    code,
                    "it does not exist, and the brokers have not created it on demand: create \
                     that topic",
                )
            }
            _ => Some(Ok(())),
        }
    }
}

/// Carries out the [`WriteCheck`]s of a producer.
#[derive(Debug)]
pub(super) struct WriteCheckManager {
    new_checks: CallReceiver<WriteCheck>,
    /// allow.auto.create.topics. The check creates the topic if the first record would.
    may_create_topics: bool,
    unsent: Vec<WriteCheck>,
    in_flight: BTreeMap<RequestToken, WriteCheck>,
}

impl WriteCheckManager {
    pub(super) fn new(new_checks: CallReceiver<WriteCheck>, may_create_topics: bool) -> Self {
        Self { new_checks, may_create_topics, unsent: Vec::new(), in_flight: BTreeMap::new() }
    }
}

impl<S> RequestManager<S> for WriteCheckManager {
    fn poll(&mut self, turn: &mut Turn<'_, S>) -> Instant {
        self.unsent.extend(self.new_checks.drain());
        self.unsent.retain(|check| !check.slot.is_abandoned());

        for check in self.unsent.extract_if(.., |check| check.send_at <= turn.now) {
            let topic =
                MetadataRequestTopic { name: Some(check.topic.to_string()), ..Default::default() };
            let request = MetadataRequest {
                topics: Some(vec![topic]),
                allow_auto_topic_creation: self.may_create_topics,
                include_topic_authorized_operations: check.asks_for_permissions,
                ..Default::default()
            };

            let oldest_version =
                if check.asks_for_permissions { VERSION_WITH_PERMISSIONS } else { 0 };
            let request = Versioned::new(request).at_least(oldest_version);
            let request = UnsentRequest {
                retries_lost: true,
                ..UnsentRequest::new(request, turn.now + RESPONSE_TIMEOUT)
            };
            self.in_flight.insert(turn.client.submit(Target::Any, request, turn.now), check);
        }

        self.unsent.iter().map(|check| check.send_at).fold(Instant::FAR_FUTURE, Instant::min)
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut Turn<'_, S>) {
        let Some(mut check) = self.in_flight.remove(&completion.token) else {
            return bug!("no write check has sent {:?}", completion.token);
        };

        let result = match turn.client.decode::<MetadataRequest>(&completion, turn.now) {
            Ok(response) => match response.topics.first() {
                Some(topic) => check.judge(topic, turn.now),
                None => Some(Ok(())),
            },
            Err(RequestFailure::UnsupportedVersion { .. }) if check.asks_for_permissions => {
                check.asks_for_permissions = false;
                None
            }
            Err(RequestFailure::Authentication(failure)) => Some(Err(failure.into())),
            Err(failure) => {
                tracing::warn!(
                    "cannot check whether topic `{}` may be written: {failure}",
                    check.topic
                );
                Some(Ok(()))
            }
        };

        match result {
            Some(result) => check.slot.complete(result),
            None => {
                check.send_at = turn.now + RETRY_INTERVAL;
                self.unsent.push(check);
            }
        }
    }

    fn handle_node(&mut self, change: &NodeStateChange, turn: &mut Turn<'_, S>) {
        if !self.in_flight.is_empty() {
            turn.client.fail_unauthenticated(change);
        }
    }
}
