//! [`Consumer`]: the calls of both consumers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use milena::admin::OffsetSpec;
use milena::consumer::{GroupControl, GroupMetadata};
use milena::{TopicPartition, engines};
use milena_core::consumer::RecordOrigin;
use milena_core::producer::{ConsumedOffset, TransactionOffsets};

use super::{BaseConsumer, ConsumerContext, DefaultConsumerContext};
use crate::client::Client;
use crate::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use crate::groups::GroupList;
use crate::message::BorrowedMessage;
use crate::metadata::Metadata;
use crate::util::Timeout;
use crate::{Offset, TopicPartitionList};

/// Whether a commit blocks until it has its result.
#[derive(Clone, Copy, Debug)]
pub enum CommitMode {
    /// It blocks.
    Sync,
    /// Only [`ConsumerContext::commit_callback`] gets the result.
    ///
    /// While 1,000 commits have no result, later ones are merged: only the last offset of each
    /// partition is sent and reported.
    Async,
}

/// How a group moves partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RebalanceProtocol {
    /// The consumer has not joined a group.
    None,
    /// Each rebalance revokes all partitions.
    Eager,
    /// A rebalance revokes only the partitions that move.
    Cooperative,
}

/// The identity of a member, for the offsets in a transaction.
pub struct ConsumerGroupMetadata {
    member: GroupMetadata,
    control: GroupControl,
}

impl ConsumerGroupMetadata {
    pub(crate) fn with_offsets(&self, list: &TopicPartitionList) -> TransactionOffsets {
        let GroupMetadata { group_id, generation, member_id, instance_id, .. } =
            self.member.clone();
        let group = engines::group_core(&self.control);
        let offsets = list.to_commit().into_iter().map(|(partition, next)| ConsumedOffset {
            topic_id: group.topic_id_of(&partition, next.offset),
            partition,
            offset: next.offset,
            leader_epoch: None,
            metadata: next.metadata,
        });

        TransactionOffsets {
            group_id,
            generation,
            member_id,
            instance_id,
            offsets: offsets.collect(),
            on_commit: Box::new(|_| ()),
            consumer_metadata: Some(group.consumer().metadata().clone()),
        }
    }
}

/// The calls of both consumers. Lookups with a timeout block.
pub trait Consumer<C: ConsumerContext = DefaultConsumerContext> {
    /// Returns the consumer that does the work. If the application implements this trait for its
    /// own type, it overrides all the other methods instead.
    #[doc(hidden)]
    fn base_consumer(&self) -> &BaseConsumer<C> {
        panic!("a `Consumer` of the program must implement all methods")
    }

    /// Returns the calls that all clients have.
    fn client(&self) -> &Client<C> {
        &self.base_consumer().client
    }

    /// Returns the context.
    fn context(&self) -> &Arc<C> {
        self.client().context()
    }

    /// Returns the member's identity. None without a group.id.
    fn group_metadata(&self) -> Option<ConsumerGroupMetadata> {
        if self.client().is_forked() {
            return None;
        }

        let core = &self.base_consumer().core;
        if !core.has_group {
            return None;
        }
        Some(ConsumerGroupMetadata { member: core.group_metadata(), control: core.control.clone() })
    }

    /// Replaces the subscription, and joins the group. A name that starts with `^` is a regular
    /// expression.
    fn subscribe(&self, topics: &[&str]) -> KafkaResult<()> {
        let is_eager = !self.client().is_forked()
            && self.base_consumer().configured_protocol() == RebalanceProtocol::Eager;
        self.base_consumer().core.subscribe(topics, is_eager)
    }

    /// Leaves the group. The next poll revokes the partitions.
    ///
    /// A static member leaves too, unless it has partitions and is closed before that poll, or has
    /// `group.protocol=consumer`.
    fn unsubscribe(&self) {
        self.base_consumer().core.unsubscribe();
    }

    /// Replaces the assignment. A partition without an offset starts at the committed one.
    ///
    /// Polls report a partition that does not exist, and read it once it does. A missing topic is
    /// reported only after topic.metadata.propagation.max.ms.
    fn assign(&self, partitions: &TopicPartitionList) -> KafkaResult<()> {
        let replaces = true;
        self.base_consumer().assign_partitions(partitions, replaces)
    }

    /// Removes all partitions.
    fn unassign(&self) -> KafkaResult<()> {
        self.assign(&TopicPartitionList::new())
    }

    /// Adds partitions. Fails if one is assigned.
    fn incremental_assign(&self, partitions: &TopicPartitionList) -> KafkaResult<()> {
        let replaces = false;
        self.base_consumer().assign_partitions(partitions, replaces)
    }

    /// Removes partitions. Fails if one is not assigned.
    fn incremental_unassign(&self, partitions: &TopicPartitionList) -> KafkaResult<()> {
        if self.client().is_forked() {
            return Err(KafkaError::Subscription(RDKafkaErrorCode::Fatal.description()));
        }

        let core = &self.base_consumer().core;
        let removed = BTreeSet::from_iter(partitions.partitions());
        if !removed.iter().all(|name| core.assignment.lock().partitions.contains_key(name)) {
            return Err(KafkaError::Subscription(RDKafkaErrorCode::InvalidArgument.c_name()));
        }

        core.change_assignment(|name| removed.contains(name), &TopicPartitionList::new())
    }

    /// Continues an assigned partition at an offset. It takes effect at once, even before the first
    /// poll.
    fn seek<T: Into<Timeout>>(
        &self,
        topic: &str,
        partition: i32,
        offset: Offset,
        _timeout: T,
    ) -> KafkaResult<()> {
        if self.client().is_forked() {
            return Err(KafkaError::Seek(RDKafkaErrorCode::Fatal.description()));
        }
        if offset.to_raw().is_none() {
            return Err(KafkaError::Seek("Local: Unrepresentable offset".to_owned()));
        }

        let name = TopicPartition::new(topic, partition);
        let result = self.base_consumer().core.assignment.lock().seek(&name, offset);
        result.map_err(|code| KafkaError::Seek(code.description()))
    }

    /// Like [`seek`](Self::seek), for several partitions. The list gets the result of each one.
    fn seek_partitions<T: Into<Timeout>>(
        &self,
        offsets: TopicPartitionList,
        _timeout: T,
    ) -> KafkaResult<TopicPartitionList> {
        if self.client().is_forked() {
            return Err(KafkaError::Seek(RDKafkaErrorCode::Fatal.description()));
        }

        let assignment = self.base_consumer().core.assignment.lock();
        offsets.update(|name, value| value.error = assignment.seek(name, value.offset).err());
        Ok(offsets)
    }

    /// Commits these offsets as they are. Each is the offset of the next record to handle.
    ///
    /// A member commits the partitions that it owns, and the others fail with `AssignmentLost`. The
    /// result is an error if any partition has failed. The list of
    /// [`ConsumerContext::commit_callback`] has the result of each partition, and so has `offsets`
    /// after a synchronous commit.
    fn commit(&self, offsets: &TopicPartitionList, mode: CommitMode) -> KafkaResult<()> {
        let plain = offsets
            .to_commit()
            .into_iter()
            .map(|(name, offset)| (name, (offset, RecordOrigin::default())));
        let result = self.base_consumer().commit_with(mode, |_| Ok(plain.collect()));
        let failed = result.inspect_err(|error| {
            offsets.update(|_, value| value.error = error.rdkafka_error_code());
        })?;

        failed.mark(offsets);
        failed.result()
    }

    /// Commits the stored offsets. It is not an error if there are none.
    fn commit_consumer_state(&self, mode: CommitMode) -> KafkaResult<()> {
        let consumer = self.base_consumer();
        consumer.commit_with(mode, |assignment| consumer.core.stored_offsets(assignment))?.result()
    }

    /// Commits the offset after this record.
    fn commit_message(&self, message: &BorrowedMessage<'_>, mode: CommitMode) -> KafkaResult<()> {
        self.base_consumer().commit_with(mode, |_| Ok([message.next_offset()].into()))?.result()
    }

    /// Stores `offset + 1` for the next commit.
    fn store_offset(&self, topic: &str, partition: i32, offset: i64) -> KafkaResult<()> {
        let Some(next @ 0..) = offset.checked_add(1) else {
            return Err(KafkaError::StoreOffset(RDKafkaErrorCode::InvalidArgument));
        };
        self.base_consumer().core.store(&TopicPartition::new(topic, partition), &next.into(), None)
    }

    /// Stores the offset after this record for the next commit.
    ///
    /// Fails if a poll has revoked the record's partition since. If the member has lost the
    /// partition and no poll has said so yet, the call succeeds, but the offset is not committed.
    fn store_offset_from_message(&self, message: &BorrowedMessage<'_>) -> KafkaResult<()> {
        let (name, (offset, origin)) = message.next_offset();
        self.base_consumer().core.store(&name, &offset, Some(origin))
    }

    /// Stores these offsets as they are for the next commit. It needs
    /// `enable.auto.offset.store=false`.
    fn store_offsets(&self, offsets: &TopicPartitionList) -> KafkaResult<()> {
        self.base_consumer().core.store_list(offsets)
    }

    /// Returns the subscribed topics.
    fn subscription(&self) -> KafkaResult<TopicPartitionList> {
        if self.client().is_forked() {
            return Err(KafkaError::Subscription(RDKafkaErrorCode::Fatal.description()));
        }

        let topics = self.base_consumer().core.subscription.lock();
        Ok(topics.iter().map(|topic| (topic.clone(), -1, Offset::Invalid)).collect())
    }

    /// Returns the assigned partitions with their start offsets.
    fn assignment(&self) -> KafkaResult<TopicPartitionList> {
        let core = &self.base_consumer().core;
        core.check_group().map(|()| core.assignment()).map_err(KafkaError::MetadataFetch)
    }

    /// In a callback: whether the revoked partitions may already belong to other members.
    fn assignment_lost(&self) -> bool {
        self.base_consumer().is_assignment_lost.load(Ordering::Relaxed)
    }

    /// Looks up the committed offsets of the assigned partitions.
    fn committed<T: Into<Timeout>>(&self, timeout: T) -> KafkaResult<TopicPartitionList> {
        self.committed_offsets(self.assignment()?, timeout)
    }

    /// Looks up the committed offsets of these partitions, after the commits in progress.
    fn committed_offsets<T: Into<Timeout>>(
        &self,
        partitions: TopicPartitionList,
        timeout: T,
    ) -> KafkaResult<TopicPartitionList> {
        let core = &self.base_consumer().core;
        core.check_group().map_err(KafkaError::MetadataFetch)?;

        let committed = self.base_consumer().look_up_offsets(timeout.into(), async {
            core.wait_for_commits().await;
            core.control.committed_with_metadata(partitions.partitions().cloned()).await
        })?;
        Ok(partitions.with_committed(&committed))
    }

    /// Like [`offsets_for_times`](Self::offsets_for_times), with one time for all assigned
    /// partitions.
    fn offsets_for_timestamp<T: Into<Timeout>>(
        &self,
        timestamp: i64,
        timeout: T,
    ) -> KafkaResult<TopicPartitionList> {
        let mut times = self.assignment()?;
        times.set_all_offsets(Offset::Offset(timestamp))?;
        self.offsets_for_times(times, timeout)
    }

    /// Replaces each time in the list with the first offset at or after it, or with
    /// [`Offset::End`]. Sends one request per broker.
    ///
    /// [`Offset::Beginning`] and [`Offset::End`] look up the watermarks.
    fn offsets_for_times<T: Into<Timeout>>(
        &self,
        times: TopicPartitionList,
        timeout: T,
    ) -> KafkaResult<TopicPartitionList> {
        let native = &self.client().native;
        let timeout = timeout.into();
        let specs = times.offsets().map(|(name, time)| {
            let spec = match time {
                Offset::Beginning => OffsetSpec::Earliest,
                Offset::Offset(millis) => OffsetSpec::AtTimestamp(millis),
                _ => OffsetSpec::Latest,
            };
            (name.clone(), spec)
        });

        let level = self.base_consumer().core.group().config().consumer.isolation_level;
        let found = self.base_consumer().look_up_offsets(timeout, async {
            native
                .admin()?
                .list_offsets(specs)
                .isolation_level(level)
                .timeout(timeout.duration())
                .await?
                .all()
        })?;

        // The results are in the order of the list.
        let mut found = found.into_iter();
        times.update(|_, value| {
            value.offset = found.next().flatten().map_or(Offset::End, Offset::Offset);
        });
        Ok(times)
    }

    /// Returns the offset after the last record that the program has read, for each assigned
    /// partition.
    fn position(&self) -> KafkaResult<TopicPartitionList> {
        let list = self.assignment()?;
        let core = self.base_consumer().core.group().consumer();
        list.update(|name, value| value.offset = Offset::or_invalid(core.status(name).delivered));
        Ok(list)
    }

    /// Like [`Client::fetch_metadata`].
    fn fetch_metadata<T: Into<Timeout>>(
        &self,
        topic: Option<&str>,
        timeout: T,
    ) -> KafkaResult<Metadata> {
        self.client().fetch_metadata(topic, timeout)
    }

    /// Like [`Client::fetch_watermarks`].
    fn fetch_watermarks<T: Into<Timeout>>(
        &self,
        topic: &str,
        partition: i32,
        timeout: T,
    ) -> KafkaResult<(i64, i64)> {
        self.client().fetch_watermarks(topic, partition, timeout)
    }

    /// Like [`Client::fetch_group_list`].
    fn fetch_group_list<T: Into<Timeout>>(
        &self,
        group: Option<&str>,
        timeout: T,
    ) -> KafkaResult<GroupList> {
        self.client().fetch_group_list(group, timeout)
    }

    /// Stops returning the records of partitions until they are resumed, even after a rebalance.
    fn pause(&self, partitions: &TopicPartitionList) -> KafkaResult<()> {
        if self.client().is_forked() {
            return Err(KafkaError::PauseResume(RDKafkaErrorCode::Fatal.description()));
        }

        for name in partitions.partitions() {
            self.base_consumer().core.assignment.lock().set_paused(name, true);
        }
        Ok(())
    }

    /// Continues paused partitions at their positions.
    fn resume(&self, partitions: &TopicPartitionList) -> KafkaResult<()> {
        if self.client().is_forked() {
            return Err(KafkaError::PauseResume(RDKafkaErrorCode::Fatal.description()));
        }

        for name in partitions.partitions() {
            self.base_consumer().core.assignment.lock().set_paused(name, false);
        }
        Ok(())
    }

    /// Returns how the group moves partitions.
    fn rebalance_protocol(&self) -> RebalanceProtocol {
        let consumer = self.base_consumer();
        let is_known = consumer.has_joined.load(Ordering::Relaxed)
            || self.client().native.config.text("group.protocol") == "consumer";
        if is_known { consumer.configured_protocol() } else { RebalanceProtocol::None }
    }
}
