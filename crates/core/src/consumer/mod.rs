//! The consumer: reads partitions, and looks up their offsets.
//!
//! Kafka: `AsyncKafkaConsumer` with its request managers. Members of a group have additional
//! managers, see [`group`].
//!
//! Start with [`ConsumerHandle`]. The application changes its partitions in the `FetchBuffer`, and
//! takes its records from there. The driver follows in the `SubscriptionState`: the
//! `OffsetsManager` finds and validates the position of each partition, and the `Fetcher` then
//! fills the buffer. The `PartitionOffsets` of each partition decide what commits contain. Members
//! of share groups have a buffer and managers of their own, see [`share`].

mod config;
mod consumer_handle;
mod default_starts;
pub(crate) mod errors;
mod fetch_buffer;
mod fetch_metrics;
mod fetch_session_handler;
mod fetched_batches;
mod fetcher;
pub mod group;
mod missing_topics;
mod offset_query;
mod offsets_manager;
mod partition_offsets;
pub mod processing;
pub mod share;
mod start_at;
mod subscription_state;

use std::sync::Arc;

pub use crate::requests::OffsetAndTimestamp;
pub use config::{ConsumerConfig, IsolationLevel, OffsetReset};
pub use consumer_handle::{ConsumerHandle, Offsets, PendingOffsets};
pub use fetch_buffer::{FetchOutcome, PartitionStatus};
pub use fetched_batches::{
    BatchOrigin, DECOMPRESSED_MAX, DecodePosition, FetchedBatches, RecordOrigin, leader_epoch_of,
};
pub use partition_offsets::{CommitTrigger, Handling};
pub use start_at::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP, StartAt};

use crate::client::{CallQueue, ClientEngine};
use crate::cluster::TopicPartition;
use crate::error::Error;
use crate::metadata::{MetadataTopics, RequestMark};
use crate::metrics::MetricsRole;
use crate::time::{Instant, WallClock};
use fetch_buffer::FetchBuffer;
use fetcher::Fetcher;
use group::{GroupMetadata, MemberState};
use offsets_manager::OffsetsManager;
use partition_offsets::PartitionOffsets;
use subscription_state::{
    FetchId, FetchPosition, FetchStart, FetchState, ResetReason, SubscriptionState, TopicIdChange,
};

/// The maximum number of requests in flight to one broker: one fetch, and lookups of offsets.
const IN_FLIGHT_MAX: usize = 100;

/// The state that the managers of a consumer share.
#[derive(Debug)]
pub struct ConsumerState {
    subscription: SubscriptionState,
    /// Fetched records that the application has not read yet.
    buffer: Arc<FetchBuffer>,
    group: MemberState,
}

impl ConsumerState {
    /// Applies the changes of the application's partitions. Returns true if a partition needs its
    /// committed offset.
    fn apply_changes(&mut self, mark: RequestMark) -> bool {
        let mut needs_committed = false;
        for (partition, wanted) in self.buffer.take_changes() {
            let Some(wanted) = wanted else {
                self.subscription.remove(&partition);
                continue;
            };

            let is_restarted = self.subscription.apply(&partition, wanted, mark);
            if is_restarted && wanted.start == FetchStart::At(StartAt::Committed) {
                self.group.unpositioned.insert(partition);
                needs_committed = true;
            }
        }
        needs_committed
    }

    /// Takes back the position that the lookup of a start has given to the application's side, and
    /// asks the group again if the start is its commit.
    fn discard_start(&mut self, partition: &TopicPartition) {
        let Some(known) = self.subscription.get(partition) else { return };
        self.buffer.discard_start(known.id, partition, known.topic_id);
        if known.state == FetchState::AwaitCommitted {
            self.group.unpositioned.insert(partition.clone());
        }
    }

    /// Continues a partition at a position that is valid for the leader of this epoch.
    fn move_to(
        &mut self,
        partition: &TopicPartition,
        position: FetchPosition,
        leader_epoch: Option<i32>,
    ) {
        if let Some(known) = self.subscription.get(partition) {
            self.buffer.set_position(known.id, partition, position, known.topic_id);
            self.subscription.complete(partition, position, leader_epoch);
        }
    }

    /// Returns an error to the application once, while the driver retries.
    fn report(&self, partition: &TopicPartition, error: Error) {
        if let Some(known) = self.subscription.get(partition) {
            self.buffer.report(known.id, partition, error);
        }
    }

    /// Stops reading a partition. The application gets the error after the last records.
    fn fail(&mut self, partition: &TopicPartition, error: Error) {
        if let Some(known) = self.subscription.get(partition) {
            self.buffer.fail(known.id, partition, error);
            self.subscription.remove(partition);
        }
    }
}

impl Drop for ConsumerState {
    /// Ends the application's waits, even if the driver has panicked.
    fn drop(&mut self) {
        self.buffer.close();
    }
}

/// The engine of a consumer.
pub type ConsumerEngine = ClientEngine<ConsumerState>;

impl ConsumerEngine {
    /// Creates an engine without assigned partitions, and the application's handle. The consumer
    /// creates topics only if allow.auto.create.topics is set. `seed` initializes the random
    /// numbers.
    pub fn new(
        config: &ConsumerConfig,
        clock: WallClock,
        seed: u64,
        now: Instant,
    ) -> (Self, ConsumerHandle) {
        Self::with_group(config, MemberState::default(), clock, seed, now, |engine, handle| {
            (engine, handle)
        })
    }

    /// Creates the engine. `add_group` adds the managers of a group member. They come before the
    /// other managers and so close first, which keeps a slow partition leader from delaying the
    /// last commit.
    fn with_group<H>(
        config: &ConsumerConfig,
        group: MemberState,
        clock: WallClock,
        seed: u64,
        now: Instant,
        add_group: impl FnOnce(Self, ConsumerHandle) -> (Self, H),
    ) -> (Self, H) {
        let mut config = config.clone();
        config.client.allow_auto_create_topics.get_or_insert(false);
        config.client.max_in_flight = IN_FLIGHT_MAX;
        let config = Arc::new(config);

        let buffer = Arc::new(FetchBuffer::new(&config));
        buffer.randomize_ids(seed);
        let subscription = SubscriptionState::new(&config.client);
        let GroupMetadata { group_id, instance_id, .. } = group.member.clone();
        let state = ConsumerState { subscription, buffer: Arc::clone(&buffer), group };
        let (engine, client) =
            Self::without_managers(&config.client, MetadataTopics::Wanted, state, seed, now);

        let instance_id = instance_id.unwrap_or_default();
        for (name, value) in [
            ("client_rack", &*config.rack),
            ("group_id", &group_id),
            ("group_instance_id", &instance_id),
        ] {
            client.metrics().lock().describe_client(name, value);
        }

        let (calls, new_calls) = CallQueue::new(client.signal());
        let offsets = OffsetsManager::new(&config, new_calls, clock);
        let (engine, handle) =
            add_group(engine, ConsumerHandle { client, calls, buffer: Arc::clone(&buffer) });
        let engine = engine.with(offsets).with(Fetcher::new(&config));

        let role =
            if group_id.is_empty() { MetricsRole::Consumer } else { MetricsRole::GroupMember };
        let probe = move |sensors: &mut _| fetch_metrics::probe_positions(&buffer, sensors);
        (engine.with_metrics(role, &config.client, seed, probe), handle)
    }
}
