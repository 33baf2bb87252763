//! [`EventQueue`]: the callbacks that wait for the program's next poll.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, OnceLock};

use milena::engines::Process;
use milena::metadata::MetadataView;
use milena_core::metadata::MetadataHandle;
use milena_core::warnings::WarningKind;
use parking_lot::Mutex;

use crate::TopicPartitionList;
use crate::error::{KafkaResult, RDKafkaError, RDKafkaErrorCode};
use crate::notifier::Notifier;

/// The most events that are queued for a program that does not poll. The oldest is dropped first.
const EVENTS_MAX: usize = 10_000;

pub(crate) enum ClientEvent {
    Statistics,
    /// The reason for an error that the program receives only as a code.
    Reason(String),
    /// A line for the log, about a problem that the client handles by itself.
    Warning(WarningKind, String),
    /// The client continues with other brokers.
    BrokerFailure(RDKafkaError),
    /// An error that a consumer's poll returns, in addition to running the callback.
    Failure(RDKafkaError),
    Commit(KafkaResult<()>, TopicPartitionList),
}

#[derive(Default)]
pub(crate) struct EventQueue {
    queue: Mutex<VecDeque<ClientEvent>>,
    /// Wakes the program's polls: for events, and also for records and deliveries.
    pub(crate) notifier: Arc<Notifier>,
    pub(crate) fatal: OnceLock<(RDKafkaErrorCode, String)>,
    pub(crate) process: Process,
}

impl EventQueue {
    pub(crate) fn push(&self, event: ClientEvent) {
        let mut queue = self.queue.lock();
        // The statistics are collected when the event is handled, so one such event is enough.
        if matches!(event, ClientEvent::Statistics) {
            queue.retain(|queued| !matches!(queued, ClientEvent::Statistics));
        }

        if queue.len() == EVENTS_MAX {
            queue.pop_front();
        }
        queue.push_back(event);

        drop(queue);
        self.notifier.notify();
    }

    pub(super) fn pop(&self) -> Option<ClientEvent> {
        self.queue.lock().pop_front()
    }

    pub(crate) fn len(&self) -> usize {
        self.queue.lock().len()
    }

    /// Stores the first fatal error, and reports it.
    pub(crate) fn set_fatal(&self, code: RDKafkaErrorCode, reason: String) {
        if self.fatal.set((code, reason.clone())).is_ok() {
            self.push(ClientEvent::Failure(RDKafkaError::new(RDKafkaErrorCode::Fatal, reason)));
        }
    }

    /// Queues the reason of an error for the log, and returns its code. Most of rdkafka's errors
    /// carry only a code, so the reason would otherwise be lost. A fatal error is stored and
    /// reported as such instead.
    pub(crate) fn report_and_get_code(&self, error: impl Into<RDKafkaError>) -> RDKafkaErrorCode {
        let error = error.into();
        if error.is_fatal() {
            self.set_fatal(error.code(), error.string());
        } else {
            self.push(ClientEvent::Reason(error.string()));
        }
        error.code()
    }

    /// Reports each failure of a connection once, until a broker has answered again.
    pub(super) async fn report_failures(self: Arc<Self>, metadata: MetadataHandle) {
        let mut reported = BTreeSet::new();
        let mut last_outage = None;

        loop {
            let changed = metadata.listen();
            let view = metadata.view_full();

            let failures = &view.connection_failures;
            reported.retain(|address| failures.contains_key(address));
            for (address, reason) in failures.iter() {
                let is_new = reported.insert(Arc::clone(address));
                if is_new {
                    let error =
                        RDKafkaError::new(RDKafkaErrorCode::BrokerTransportFailure, &**reason);
                    self.push(ClientEvent::BrokerFailure(error));
                }
            }

            // An outage is reported when it begins, and again if its code changes.
            let outage = find_outage(&metadata, &view);
            let code = outage.as_ref().map(RDKafkaError::code);
            if let Some(outage) = outage
                && code != last_outage
            {
                self.push(ClientEvent::Failure(outage));
            }
            last_outage = code;

            if let Some(reason) = &view.fatal {
                self.set_fatal(RDKafkaErrorCode::Fail, reason.to_string());
            }

            changed.await;
        }
    }
}

/// Returns an error if a login was refused, or if no broker can be reached.
fn find_outage(metadata: &MetadataHandle, view: &MetadataView) -> Option<RDKafkaError> {
    // Like librdkafka, report a refused login at once, because the program may respond with new
    // credentials.
    if let Some(failure) = metadata.authentication_failure().or_else(|| metadata.login_outage()) {
        return Some(RDKafkaError::new(RDKafkaErrorCode::Authentication, failure.to_string()));
    }

    if view.connection_failures.len() < view.cluster.nodes().len().max(1) {
        return None;
    }
    let reason = super::lookups::with_failures("no broker can be reached", view);
    Some(RDKafkaError::new(RDKafkaErrorCode::AllBrokersDown, reason))
}
