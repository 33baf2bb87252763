//! The calls for transactions and producers (KIP-664).

use std::time::Duration;

use milena_core::admin::{ItemCall, ItemError, ItemRoute, Subject, Target, only_item};
use milena_core::cluster::{NodeId, TopicPartition};
use milena_core::requests::{by_topic, of_topic, partitions_in};
use milena_protocol::ErrorCode;
use milena_protocol::messages::describe_producers_request::TopicRequest;
use milena_protocol::messages::{
    DescribeProducersRequest, DescribeTransactionsRequest, InitProducerIdRequest,
    ListTransactionsRequest, ProducerState, WritableTxnMarker, WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
};

use super::client::Admin;
use super::{AdminRequest, Call, DescribeProducersOptions, PerItem, known, names};

/// Selects transactions. The default selects all of them.
#[derive(Clone, Debug, Default)]
pub struct TransactionFilter(ListTransactionsRequest);

impl TransactionFilter {
    /// Lists only the transactions in one of these states, such as `Ongoing`.
    #[must_use]
    pub fn states<T: AsRef<str>>(mut self, states: impl IntoIterator<Item = T>) -> Self {
        self.0.state_filters = names(states);
        self
    }

    /// Lists only the transactions of these producers.
    #[must_use]
    pub fn producer_ids(mut self, ids: impl IntoIterator<Item = i64>) -> Self {
        self.0.producer_id_filters = ids.into_iter().collect();
        self
    }

    /// Lists only the transactions that began longer ago than this. Needs Kafka 3.8.
    #[must_use]
    pub fn older_than(mut self, age: Duration) -> Self {
        self.0.duration_filter = age.as_millis().try_into().unwrap_or(i64::MAX);
        self
    }

    /// Lists only the transactions whose transactional id matches a regular expression. Needs Kafka
    /// 4.1.
    #[must_use]
    pub fn pattern(mut self, pattern: impl Into<String>) -> Self {
        self.0.transactional_id_pattern = Some(pattern.into());
        self
    }
}

/// A transactional id in the list of a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionListing {
    /// The producer's transactional.id.
    pub transactional_id: String,
    /// Its producer id.
    pub producer_id: i64,
    /// Kafka's name of the state, such as `Ongoing` or `CompleteCommit`.
    pub state: String,
}

/// The current or last transaction of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionDescription {
    /// Kafka's name of the state, such as `Ongoing` or `CompleteCommit`.
    pub state: String,
    /// The id of the producer.
    pub producer_id: i64,
    /// Its epoch.
    pub producer_epoch: i16,
    /// Its transaction.timeout.ms.
    pub timeout: Duration,
    /// When the transaction began, in milliseconds since the Unix epoch.
    pub start_timestamp: Option<i64>,
    /// The partitions in which it is open.
    pub partitions: Vec<TopicPartition>,
}

/// What a partition knows about an idempotent or transactional producer. Kafka: `ProducerState`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProducerDescription {
    /// Its id.
    pub producer_id: i64,
    /// Its epoch.
    pub producer_epoch: i16,
    /// The sequence number of its last record.
    pub last_sequence: i32,
    /// The timestamp of its last record, in milliseconds since the Unix epoch.
    pub last_timestamp: i64,
    /// The epoch of the coordinator that wrote its last marker.
    pub coordinator_epoch: Option<i32>,
    /// The first offset of its open transaction.
    pub transaction_start_offset: Option<i64>,
}

impl Admin {
    /// Returns the transactional ids that each broker coordinates. A dead broker has an error, and
    /// the others still have their results.
    pub fn list_transactions(
        &self,
        filter: TransactionFilter,
    ) -> AdminRequest<PerItem<NodeId, Vec<TransactionListing>>> {
        AdminRequest::new(self, async move |call: Call| {
            let brokers = call.brokers().await?;
            let listing = ItemCall::new(
                ItemRoute::brokers(),
                brokers,
                move |_, _| filter.0.clone(),
                |broker, response| {
                    ItemError::check(response.error_code, None)?;
                    if let Some(state) = response.unknown_state_filters.first() {
                        let message =
                            Some(format!("unknown state `{state}`: use a name such as Ongoing"));
                        return Err(ItemError::Refused {
                            code: ErrorCode::INVALID_REQUEST,
                            message,
                        });
                    }

                    let listed =
                        response.transaction_states.into_iter().map(|one| TransactionListing {
                            transactional_id: one.transactional_id,
                            producer_id: one.producer_id,
                            state: one.transaction_state,
                        });
                    Ok(only_item(broker, Ok(listed.collect())))
                },
            );
            call.send_items(listing).await
        })
    }

    /// Returns the transactions of transactional ids. An unknown id has the error
    /// TRANSACTIONAL_ID_NOT_FOUND.
    pub fn describe_transactions<T: AsRef<str>>(
        &self,
        ids: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, TransactionDescription>> {
        self.request_items(ItemCall::new(
            ItemRoute::transaction_coordinators(),
            names(ids),
            |transactional_ids, _| DescribeTransactionsRequest { transactional_ids },
            |_, response| {
                let results = response.transaction_states.into_iter().map(|one| {
                    let partitions = one
                        .topics
                        .into_iter()
                        .flat_map(|topic| partitions_in(topic.topic, topic.partitions));
                    let described = TransactionDescription {
                        state: one.transaction_state,
                        producer_id: one.producer_id,
                        producer_epoch: one.producer_epoch,
                        timeout: Duration::from_millis(
                            one.transaction_timeout_ms.try_into().unwrap_or(0),
                        ),
                        start_timestamp: known(one.transaction_start_time_ms),
                        partitions: partitions.collect(),
                    };
                    let checked = ItemError::check(one.error_code, None);
                    (one.transactional_id, checked.map(|()| described))
                });
                Ok(results)
            },
        ))
    }

    /// Returns the producers that have written to partitions and have not expired.
    pub fn describe_producers(
        &self,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> AdminRequest<PerItem<TopicPartition, Vec<ProducerDescription>>, DescribeProducersOptions>
    {
        let partitions: Vec<_> = partitions.into_iter().collect();
        AdminRequest::new(self, move |call: Call| {
            let route = match call.options.broker {
                Some(id) => ItemRoute::to(Target::Node(id), Subject::Partition),
                None => ItemRoute::leaders(),
            };

            call.send_items(ItemCall::new(
                route,
                partitions,
                |partitions, _| {
                    let topics = by_topic(partitions.iter().map(|at| (at, at.partition)))
                        .map(|(name, partition_indexes)| TopicRequest { name, partition_indexes });
                    DescribeProducersRequest { topics: topics.collect() }
                },
                |_, response| {
                    let results = response.topics.into_iter().flat_map(|topic| {
                        of_topic(topic.name, topic.partitions, |one| {
                            let checked = ItemError::check(one.error_code, one.error_message);
                            let producers = checked
                                .map(|()| one.active_producers.iter().map(producer).collect());
                            (one.partition_index, producers)
                        })
                    });
                    Ok(results)
                },
            ))
        })
    }

    /// Aborts a hanging transaction in one partition, without its coordinator. `producer` is from
    /// [`Admin::describe_producers`].
    ///
    /// A transaction that its coordinator still knows could commit in its other partitions. End
    /// such a transaction with [`force_terminate_transaction`](Self::force_terminate_transaction).
    pub fn abort_transaction(
        &self,
        partition: TopicPartition,
        producer: &ProducerDescription,
    ) -> AdminRequest<()> {
        let marker = WritableTxnMarker {
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            transaction_result: false,
            topics: vec![WritableTxnMarkerTopic {
                name: partition.topic.to_string(),
                partition_indexes: vec![partition.partition],
            }],
            coordinator_epoch: producer.coordinator_epoch.unwrap_or(0),
            ..Default::default()
        };

        self.request_items(ItemCall::new(
            ItemRoute::leaders(),
            [partition],
            move |_, _| WriteTxnMarkersRequest { markers: vec![marker.clone()] },
            |_, response| {
                let topics = response.markers.into_iter().flat_map(|marker| marker.topics);
                let results = topics.flat_map(|topic| {
                    of_topic(topic.name, topic.partitions, |one| {
                        (one.partition_index, ItemError::check(one.error_code, None))
                    })
                });
                Ok(results)
            },
        ))
        .and_then(PerItem::one)
    }

    /// Fences the producers of transactional ids, and aborts their open transactions. Returns the
    /// new producer id and epoch.
    pub fn fence_producers<T: AsRef<str>>(
        &self,
        ids: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, (i64, i16)>> {
        let items = ItemCall::new(
            ItemRoute::transaction_coordinators(),
            names(ids),
            |id, options| InitProducerIdRequest {
                // Each request has only one item, so `concat` returns that id.
                transactional_id: Some(id.concat()),
                transaction_timeout_ms: options.timeout_ms.max(1),
                ..Default::default()
            },
            |id, response| {
                ItemError::check(response.error_code, None)?;
                Ok(only_item(id, Ok((response.producer_id, response.producer_epoch))))
            },
        );
        self.request_items(items.one_item_per_request())
    }

    /// Aborts the open transaction of a transactional id, even a prepared one (KIP-939), and fences
    /// its producer.
    pub fn force_terminate_transaction(&self, id: &str) -> AdminRequest<()> {
        self.fence_producers([id]).and_then(|fenced| fenced.one().map(drop))
    }
}

fn producer(state: &ProducerState) -> ProducerDescription {
    ProducerDescription {
        producer_id: state.producer_id,
        producer_epoch: state.producer_epoch.try_into().unwrap_or(-1),
        last_sequence: state.last_sequence,
        last_timestamp: state.last_timestamp,
        coordinator_epoch: known(state.coordinator_epoch),
        transaction_start_offset: known(state.current_txn_start_offset),
    }
}
