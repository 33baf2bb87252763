//! [`ShareHandle`]: the application's side of a share consumer.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::{Context, Poll};

use milena_protocol::Uuid;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::acknowledgements::AcknowledgementResults;
use super::acquired_batches::AcquiredBatches;
use super::locked_record::{AcknowledgeType, LockedRecord, RecordStage};
use super::share_buffer::{ShareBuffer, SharePhase, ShareState, publish};
use super::share_config::{AcknowledgementMode, ShareConfig};
use super::share_fetcher::ShareFetcher;
use super::share_membership::ShareMembership;
use crate::client::{ClientEngine, ClientHandle};
use crate::consumer::errors;
use crate::error::Result;
use crate::metadata::MetadataTopics;
use crate::metrics::{MetricsRole, SensorId};
use crate::sync::{Mutex, MutexGuard};
use crate::time::Instant;

/// The engine of a share consumer.
pub type ShareEngine = ClientEngine<ShareState>;

impl ShareEngine {
    /// Creates an engine without a subscription, and the application's handle. The member id
    /// depends on `seed`.
    pub fn new(config: &ShareConfig, seed: u64, now: Instant) -> (Self, ShareHandle) {
        let mut config = config.clone();
        config.consumer.client.allow_auto_create_topics.get_or_insert(false);
        let config = Arc::new(config);

        let buffer = Arc::default();
        let member_id = Uuid(SmallRng::seed_from_u64(seed).random()).to_string();
        let state = ShareState {
            config: Arc::clone(&config),
            member_id: member_id.clone(),
            buffer: Arc::clone(&buffer),
            assignment: BTreeSet::new(),
            changed: BTreeSet::new(),
        };

        let common = &config.consumer.client;
        let (engine, client) =
            Self::without_managers(common, MetadataTopics::Wanted, state, seed, now);
        for (name, value) in [
            ("client_rack", &config.consumer.rack),
            ("group_id", &config.group_id),
            ("group_member_id", &member_id),
        ] {
            client.metrics().lock().describe_client(name, value);
        }

        let engine = engine
            .with(ShareFetcher::new())
            .with(ShareMembership::new(&config))
            .with_metrics(MetricsRole::ShareConsumer, common, seed, |_| {});
        (engine, ShareHandle { client, config, buffer })
    }
}

/// The application's side of a share consumer. Only one task may poll or commit at a time.
#[derive(Clone, Debug)]
pub struct ShareHandle {
    client: ClientHandle,
    config: Arc<ShareConfig>,
    buffer: Arc<Mutex<ShareBuffer>>,
}

impl ShareHandle {
    /// The parts that all clients have.
    pub fn client(&self) -> &ClientHandle {
        &self.client
    }

    /// Changes the buffer, and wakes the driver.
    fn change<T>(&self, change: impl FnOnce(&mut ShareBuffer) -> T) -> T {
        let result = change(&mut self.buffer.lock());
        self.client.signal().notify();
        result
    }

    fn default_acknowledgement(&self) -> Option<AcknowledgeType> {
        match self.config.acknowledgement_mode {
            AcknowledgementMode::Implicit => Some(AcknowledgeType::Accept),
            AcknowledgementMode::Explicit => None,
        }
    }

    /// Replaces the subscription. The next poll joins the group. Without topics, the member leaves
    /// it.
    pub fn subscribe(&self, topics: BTreeSet<Arc<str>>) {
        self.change(|buffer| {
            buffer.topics = Arc::new(topics.into_iter().collect());
            buffer.errors.retain(|error| !errors::is_refusal_of_subscription(error));
            buffer.must_leave |= buffer.topics.is_empty();
            buffer.enter(if buffer.topics.is_empty() { SharePhase::Idle } else { buffer.phase });
        });
    }

    /// Begins a poll: queues the acknowledgements of the last one.
    /// [`poll_records`](Self::poll_records) must follow.
    ///
    /// # Errors
    /// There is no subscription, or a record lacks its explicit acknowledgement.
    pub fn begin_poll(&self, now: Instant) -> Result<()> {
        let mut buffer = self.buffer.lock();
        if buffer.topics.is_empty() {
            return Err(errors::not_subscribed());
        }

        buffer.flush(self.default_acknowledgement());
        // Forget the records whose lock is lost. In explicit mode, every later poll would otherwise
        // fail if the application had dropped one of them without acknowledging it.
        for record in buffer.polled.extract_if(.., |record| record.is_lost(now)) {
            record.lock.lock().stage = RecordStage::Lost;
        }
        if let Some(open) = buffer.polled.first() {
            return Err(errors::unacknowledged(open.partition(), open.record.offset));
        }

        buffer.phase = buffer.phase.max(SharePhase::Active);
        buffer.pace.begin_poll(now);
        Ok(())
    }

    /// Returns the next records, at least one. None after the close.
    pub fn poll_records(
        &self,
        cx: &mut Context<'_>,
        now: Instant,
    ) -> Poll<Option<Result<Vec<LockedRecord>>>> {
        let max_records = self.config.consumer.max_poll_records;
        let mut buffer = self.buffer.lock();
        buffer.pace.is_waiting = false;
        buffer.pace.polled_at = now;

        let mut records = Vec::new();
        let outcome = loop {
            if buffer.phase >= SharePhase::Closing {
                break Poll::Ready(None);
            }

            if records.is_empty() {
                if let Some(error) = buffer.errors.pop_front() {
                    break Poll::Ready(Some(Err(error)));
                }
                // Return unread records before renewed ones. Otherwise a record that is renewed in
                // every poll could starve them.
                let unread = buffer.take_unread(max_records, now);
                if !unread.is_empty() {
                    records = MutexGuard::unlocked(&mut buffer, || self.decode(unread, now));
                    continue;
                }
                records = buffer.take_returning(max_records);
            }

            if records.is_empty() {
                buffer.phase = SharePhase::Active;
                buffer.pace.is_waiting = true;
                buffer.waker = Some(cx.waker().clone());
                break Poll::Pending;
            }

            buffer.pace.note_delivery(records.len(), now);
            buffer.polled.extend_from_slice(&records);
            break Poll::Ready(Some(Ok(records)));
        };

        drop(buffer);
        self.client.signal().notify();
        outcome
    }

    /// Decodes records of about fetch.max.bytes, and leaves the rest unread. The limit is needed
    /// because a small response can be huge after decompression.
    fn decode(&self, unread: Vec<AcquiredBatches>, now: Instant) -> Vec<LockedRecord> {
        let mut records = Vec::new();
        let mut rests = Vec::<AcquiredBatches>::new();
        let mut budget = self.config.consumer.broker_limit();
        let mut size = 0;

        for batches in unread {
            size += batches.bytes.len();
            let decoded = batches.decode(self.config.consumer.check_crcs, budget);
            budget = budget.saturating_sub(decoded.inflated);
            records.extend(LockedRecord::all_of(decoded.records));
            rests.extend(decoded.rest);

            let mut buffer = self.buffer.lock();
            for skipped in decoded.acknowledgements {
                buffer.acknowledgements.push(skipped);
            }
            for error in decoded.errors {
                buffer.report(error);
            }
        }

        for rest in rests.into_iter().rev() {
            size -= rest.bytes.len();
            self.buffer.lock().unread.push_front(rest);
        }

        self.client
            .metrics()
            .at(now)
            .client()
            .record(SensorId::RecordsConsumed, records.len() as f64)
            .record(SensorId::BytesConsumed, size as f64);
        records
    }

    /// Ends a poll, including a failed or cancelled one.
    pub fn end_poll(&self, now: Instant) {
        self.change(|buffer| {
            buffer.pace.is_waiting = false;
            buffer.pace.polled_at = now;
        });
    }

    /// Acknowledges a record. Has no effect after its final acknowledgement was queued.
    pub fn acknowledge(&self, record: &LockedRecord, kind: AcknowledgeType) {
        let mut buffer = self.buffer.lock();
        let mut lock = record.lock.lock();
        match (lock.stage, kind) {
            (RecordStage::Polled(_), _) => lock.stage = RecordStage::Polled(Some(kind)),
            (RecordStage::Acknowledged, _) | (RecordStage::Returning, AcknowledgeType::Renew) => {}
            (stage, _) => {
                if stage == RecordStage::Detached && kind != AcknowledgeType::Renew {
                    buffer.detached -= 1;
                }
                buffer.acknowledgements.push_record(record, &mut lock, kind);
                drop((lock, buffer));
                self.client.signal().notify();
            }
        }
    }

    /// Makes a record without an acknowledgement independent of polls and commits. Returns whether
    /// the record was detached by this call.
    pub fn detach(&self, record: &LockedRecord) -> bool {
        let mut buffer = self.buffer.lock();
        let mut lock = record.lock.lock();
        let is_open = matches!(
            lock.stage,
            RecordStage::Polled(None | Some(AcknowledgeType::Renew)) | RecordStage::Returning
        );
        let wants_renewal = lock.stage == RecordStage::Polled(Some(AcknowledgeType::Renew));

        if is_open {
            lock.stage = RecordStage::Detached;
            buffer.detached += 1;
        }
        drop((lock, buffer));

        if wants_renewal {
            self.acknowledge(record, AcknowledgeType::Renew);
        }
        is_open
    }

    /// Releases a record with the next poll or commit, unless it has or gets another
    /// acknowledgement.
    pub fn release_by_default(&self, record: &LockedRecord) {
        record.lock.lock().is_unreadable = true;
    }

    /// Keeps renewing a record's lock in the background. Renewal stops when the record is
    /// acknowledged, or when the lock's deadline reaches `until`.
    pub fn keep_locked(&self, record: &LockedRecord, until: Instant) {
        self.change(|buffer| {
            let mut lock = record.lock.lock();
            lock.keep_until = until;
            buffer.acknowledgements.schedule_renewal(record, &mut lock);
        });
    }

    /// Sends the acknowledgements of the last poll. If a concurrent close has already released
    /// those records, the commit's result reports them as failed.
    pub fn begin_commit(&self) {
        self.change(|buffer| {
            for record in std::mem::take(&mut buffer.released_by_close) {
                buffer.acknowledgements.fail_record(&record);
            }
            buffer.flush(self.default_acknowledgement());
            buffer.acknowledgements.begin_commit();
        });
    }

    /// Ready when all acknowledgements from before [`begin_commit`](Self::begin_commit) have their
    /// result.
    pub fn poll_commit(&self, cx: &mut Context<'_>) -> Poll<AcknowledgementResults> {
        let mut buffer = self.buffer.lock();
        if buffer.phase == SharePhase::Ended {
            buffer.acknowledgements.fail_all();
        }

        if buffer.acknowledgements.is_committing() {
            buffer.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(buffer.acknowledgements.take_results())
    }

    /// Sends the acknowledgements, releases all other records, closes the sessions and leaves the
    /// group. Gives up at `deadline`.
    pub fn close(&self, deadline: Instant) {
        publish(&self.buffer, |buffer| {
            // First queue the acknowledgements that the application has made. The records that
            // remain in `polled` have none, and are released.
            buffer.flush(None);
            buffer.released_by_close.extend_from_slice(&buffer.polled);
            buffer.flush(Some(AcknowledgeType::Release));
            buffer.enter(SharePhase::Closing);
        });
        self.client.begin_close(deadline);
    }
}
