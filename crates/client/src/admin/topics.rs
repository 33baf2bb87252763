//! The calls for topics, and their types.

use std::collections::BTreeMap;

use milena_core::admin::{
    ItemCall, ItemError, ItemRoute, Subject, Target, Versioned, check_unique, only_item,
};
use milena_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use milena_protocol::messages::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreatePartitionsAssignment,
    CreatePartitionsRequest, CreatePartitionsTopic, CreateTopicsRequest, DeleteTopicState,
    DeleteTopicsRequest, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponsePartition,
    DescribeTopicPartitionsResponseTopic, MetadataRequest, MetadataRequestTopic,
    MetadataResponseTopic,
};
use milena_protocol::{ErrorCode, Uuid};

use super::client::Admin;
use super::{AdminRequest, AlterOptions, Call, CreateTopicsOptions, PerItem, known, names};
use crate::error::{Error, ErrorKind, Result};

/// The first version of DeleteTopics that accepts topic ids (Kafka 2.8). It also moves the names to
/// another field.
const DELETE_WITH_IDS: i16 = 6;
/// The first version of Metadata in which a topic can be requested by its id.
const METADATA_BY_ID: i16 = 12;

type DescribedTopics = BTreeMap<String, Result<TopicDescription>>;

/// A topic to create.
///
/// ```
/// let topic = milena::admin::NewTopic::new("orders").partitions(6).replication_factor(3).config("retention.ms", "604800000");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewTopic {
    name: String,
    partitions: i32,
    replication_factor: i16,
    assignments: Vec<Vec<i32>>,
    configs: Vec<(String, String)>,
}

impl NewTopic {
    /// A topic with the broker's default partitions, replicas and settings.
    pub fn new(name: impl Into<String>) -> Self {
        let name = name.into();
        Self {
            name,
            partitions: -1,
            replication_factor: -1,
            assignments: Vec::new(),
            configs: Vec::new(),
        }
    }

    /// How many partitions it gets.
    #[must_use]
    pub fn partitions(mut self, count: i32) -> Self {
        self.partitions = count;
        self
    }

    /// How many replicas each partition gets.
    #[must_use]
    pub fn replication_factor(mut self, count: i16) -> Self {
        self.replication_factor = count;
        self
    }

    /// The brokers that hold each partition, the preferred leader first. This replaces the
    /// partition count and the replication factor.
    #[must_use]
    pub fn assignments(mut self, brokers: Vec<Vec<i32>>) -> Self {
        self.assignments = brokers;
        self
    }

    /// Overrides one of the broker's defaults for this topic. `name` is Kafka's name of the
    /// setting.
    #[must_use]
    pub fn config(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.configs.push((name.into(), value.into()));
        self
    }

    /// Overrides several of the broker's defaults for this topic.
    #[must_use]
    pub fn configs<K: Into<String>, V: Into<String>>(
        mut self,
        configs: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        self.configs.extend(configs.into_iter().map(|(name, value)| (name.into(), value.into())));
        self
    }
}

/// More partitions for a topic. Records with a key go to other partitions afterwards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewPartitions {
    topic: String,
    total: i32,
    assignments: Option<Vec<Vec<i32>>>,
}

impl NewPartitions {
    /// Grows a topic to `total` partitions.
    pub fn new(topic: impl Into<String>, total: i32) -> Self {
        Self { topic: topic.into(), total, assignments: None }
    }

    /// The brokers that hold each new partition, the preferred leader first.
    #[must_use]
    pub fn assignments(self, brokers: Vec<Vec<i32>>) -> Self {
        Self { assignments: Some(brokers), ..self }
    }
}

/// The controller's response for a created topic.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CreatedTopic {
    /// Its id; zero from brokers before Kafka 2.8.
    pub id: Uuid,
    /// Its number of partitions. None from brokers before Kafka 2.4, and without the permission to
    /// describe the topic.
    pub partitions: Option<i32>,
    /// The number of replicas of each partition. None in the same cases.
    pub replication_factor: Option<i16>,
}

/// A topic and its partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicDescription {
    /// Its name.
    pub name: String,
    /// Its id; zero from brokers before Kafka 2.8.
    pub id: Uuid,
    /// Whether it is one of Kafka's own.
    pub is_internal: bool,
    /// Its partitions, by id.
    pub partitions: Vec<PartitionDescription>,
}

/// A partition: its leader and its replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionDescription {
    /// Its id.
    pub partition: i32,
    /// The leader's id, if there is a leader.
    pub leader: Option<i32>,
    /// The leader's epoch; -1 from old brokers.
    pub leader_epoch: i32,
    /// The ids of the brokers that hold it.
    pub replicas: Vec<i32>,
    /// The ids of the in-sync replicas.
    pub isr: Vec<i32>,
    /// The ids of the offline replicas.
    pub offline_replicas: Vec<i32>,
    /// The replicas outside the ISR that have all committed records (KIP-966). Only
    /// `describe_topics` returns them.
    pub eligible_leader_replicas: Vec<i32>,
}

impl From<MetadataResponseTopic> for TopicDescription {
    fn from(topic: MetadataResponseTopic) -> Self {
        let partitions = topic.partitions.into_iter().map(|partition| PartitionDescription {
            partition: partition.partition_index,
            leader: Some(partition.leader_id).filter(|id| *id >= 0),
            leader_epoch: partition.leader_epoch,
            replicas: partition.replica_nodes,
            isr: partition.isr_nodes,
            offline_replicas: partition.offline_replicas,
            eligible_leader_replicas: Vec::new(),
        });
        let mut partitions: Vec<_> = partitions.collect();
        partitions.sort_by_key(|partition| partition.partition);

        Self {
            name: topic.name.unwrap_or_default(),
            id: topic.topic_id,
            is_internal: topic.is_internal,
            partitions,
        }
    }
}

fn described_partition(
    partition: DescribeTopicPartitionsResponsePartition,
) -> PartitionDescription {
    PartitionDescription {
        partition: partition.partition_index,
        leader: super::known(partition.leader_id),
        eligible_leader_replicas: partition.eligible_leader_replicas.unwrap_or_default(),
        leader_epoch: partition.leader_epoch,
        replicas: partition.replica_nodes,
        isr: partition.isr_nodes,
        offline_replicas: partition.offline_replicas,
    }
}

impl Admin {
    /// Creates a topic. On Apache Kafka, each broker learns of it a little later: see
    /// [`AdminRequest::wait_for_leaders`].
    pub fn create_topic(&self, topic: NewTopic) -> AdminRequest<CreatedTopic, CreateTopicsOptions> {
        self.create_topics([topic]).and_then(PerItem::one)
    }

    /// Creates topics, as [`Admin::create_topic`] does.
    pub fn create_topics(
        &self,
        topics: impl IntoIterator<Item = NewTopic>,
    ) -> AdminRequest<PerItem<String, CreatedTopic>, CreateTopicsOptions> {
        let creation = ItemCall::with_inputs(
            ItemRoute::to(Target::Controller, Subject::Topic),
            topics.into_iter().map(|topic| (topic.name.clone(), topic)),
            |topics, options| CreateTopicsRequest {
                topics: topics.into_iter().map(|(_, topic)| creatable(topic)).collect(),
                timeout_ms: options.timeout_ms,
                validate_only: options.validate_only,
            },
            |_, response| {
                let results = response.topics.into_iter().map(|topic| {
                    let created = CreatedTopic {
                        id: topic.topic_id,
                        partitions: known(topic.num_partitions),
                        replication_factor: known(topic.replication_factor),
                    };
                    let checked = ItemError::check(topic.error_code, topic.error_message);
                    (topic.name, checked.map(|()| created))
                });
                Ok(results)
            },
        );

        AdminRequest::new(self, async move |call: Call| {
            let created = call.send_items(creation).await?;
            if call.options.waits_for_leaders && !call.options.validate_only {
                wait_for_leaders(&call, &created).await?;
            }
            Ok(created)
        })
    }

    /// Adds partitions to topics.
    pub fn create_partitions(
        &self,
        topics: impl IntoIterator<Item = NewPartitions>,
    ) -> AdminRequest<PerItem<String, ()>, AlterOptions> {
        self.request_items(ItemCall::with_inputs(
            ItemRoute::to(Target::Controller, Subject::Topic),
            topics.into_iter().map(|new| (new.topic.clone(), new)),
            |topics, options| {
                let assignment = |broker_ids| CreatePartitionsAssignment { broker_ids };
                let topics = topics.into_iter().map(|(name, new)| CreatePartitionsTopic {
                    name,
                    count: new.total,
                    assignments: new
                        .assignments
                        .map(|all| all.into_iter().map(assignment).collect()),
                });
                CreatePartitionsRequest {
                    topics: topics.collect(),
                    timeout_ms: options.timeout_ms,
                    validate_only: options.validate_only,
                }
            },
            |_, response| {
                let topics = response.results.into_iter();
                Ok(topics.map(|topic| {
                    (topic.name, ItemError::check(topic.error_code, topic.error_message))
                }))
            },
        ))
    }

    /// Deletes topics with all their records.
    pub fn delete_topics<T: AsRef<str>>(
        &self,
        topics: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, ()>> {
        self.request_items(ItemCall::new(
            ItemRoute::to(Target::Controller, Subject::Topic),
            names(topics),
            |topic_names, options| {
                let request = DeleteTopicsRequest {
                    topic_names,
                    timeout_ms: options.timeout_ms,
                    ..Default::default()
                };
                // Stay below the version with topic ids, which needs Kafka 2.8 and has no advantage
                // when deleting by name.
                Versioned::new(request).at_most(DELETE_WITH_IDS - 1)
            },
            |_, response| {
                let results = response.responses.into_iter().map(|topic| {
                    let checked = ItemError::check(topic.error_code, topic.error_message);
                    (topic.name.unwrap_or_default(), checked)
                });
                Ok(results)
            },
        ))
    }

    /// Deletes topics by their ids. This never deletes a newer topic of the same name.
    pub fn delete_topics_by_id(
        &self,
        ids: impl IntoIterator<Item = Uuid>,
    ) -> AdminRequest<PerItem<Uuid, ()>> {
        self.request_items(ItemCall::new(
            ItemRoute::to(Target::Controller, id_subject),
            ids,
            |ids, options| {
                let topics = ids
                    .into_iter()
                    .map(|topic_id| DeleteTopicState { name: None, topic_id })
                    .collect();
                let request = DeleteTopicsRequest {
                    topics,
                    timeout_ms: options.timeout_ms,
                    ..Default::default()
                };
                Versioned::new(request).at_least(DELETE_WITH_IDS)
            },
            |_, response| {
                let topics = response.responses.into_iter();
                Ok(topics.map(|topic| {
                    (topic.topic_id, ItemError::check(topic.error_code, topic.error_message))
                }))
            },
        ))
    }

    /// Returns all topics of the cluster, by name.
    pub fn list_topics(&self) -> AdminRequest<Vec<TopicDescription>> {
        AdminRequest::new(self, async move |call: Call| {
            let mut topics: Vec<_> =
                call.metadata(None).await?.topics.into_iter().map(TopicDescription::from).collect();
            topics.sort_by(|a, b| a.name.cmp(&b.name));
            Ok(topics)
        })
    }

    /// Returns topics with their partitions.
    pub fn describe_topics<T: AsRef<str>>(
        &self,
        topics: impl IntoIterator<Item = T>,
    ) -> AdminRequest<PerItem<String, TopicDescription>> {
        let names = names(topics);
        AdminRequest::new(self, async move |call: Call| {
            check_unique(&names)?;
            let described = match describe_in_pages(&call, names.clone()).await {
                Err(error) if error.kind() == ErrorKind::Unsupported => {
                    describe_with_metadata(&call, names.clone()).await
                }
                described => described,
            };
            Ok(PerItem::in_order(names, described?))
        })
    }

    /// Returns the topics that have these ids.
    pub fn describe_topics_by_id(
        &self,
        ids: impl IntoIterator<Item = Uuid>,
    ) -> AdminRequest<PerItem<Uuid, TopicDescription>> {
        self.request_items(ItemCall::new(
            ItemRoute::to(Target::Any, id_subject),
            ids,
            |ids, _| {
                let topics =
                    ids.into_iter().map(|topic_id| MetadataRequestTopic { name: None, topic_id });
                Versioned::new(metadata_of(topics)).at_least(METADATA_BY_ID)
            },
            |_, response| {
                let topics = response.topics.into_iter();
                Ok(topics.map(|topic| {
                    let checked = ItemError::check(topic.error_code, None);
                    (topic.topic_id, checked.map(|()| TopicDescription::from(topic)))
                }))
            },
        ))
    }
}

fn id_subject(id: Uuid) -> Subject {
    Subject::Other(format!("topic id {id}"))
}

fn metadata_of(topics: impl Iterator<Item = MetadataRequestTopic>) -> MetadataRequest {
    MetadataRequest {
        topics: Some(topics.collect()),
        allow_auto_topic_creation: false,
        ..Default::default()
    }
}

fn creatable(topic: NewTopic) -> CreatableTopic {
    let assignment =
        |(partition_index, broker_ids)| CreatableReplicaAssignment { partition_index, broker_ids };
    let config = |(name, value)| CreatableTopicConfig { name, value: Some(value) };
    CreatableTopic {
        name: topic.name,
        num_partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        assignments: (0..).zip(topic.assignments).map(assignment).collect(),
        configs: topic.configs.into_iter().map(config).collect(),
    }
}

/// Asks every broker for the metadata of the new topics, until it shows all their leaders.
async fn wait_for_leaders(call: &Call, topics: &PerItem<String, CreatedTopic>) -> Result<()> {
    let brokers = call.brokers().await?;
    let created =
        topics.iter().filter_map(|(name, created)| Some((name.clone(), created.as_ref().ok()?.id)));
    let ids: BTreeMap<String, Uuid> = created.collect();
    let request = metadata_of(
        ids.keys()
            .map(|name| MetadataRequestTopic { name: Some(name.clone()), topic_id: Uuid::ZERO }),
    );

    let checks = ItemCall::new(
        ItemRoute::brokers(),
        brokers,
        move |_, _| request.clone(),
        move |broker, response| {
            let is_pending = |topic: &MetadataResponseTopic| is_creation_pending(topic, &ids);
            let Some(topic) = response.topics.into_iter().find(is_pending) else {
                return Ok(only_item(broker, Ok(())));
            };
            let message = topic.name.map(|name| {
                format!("topic `{name}` was created, but its leaders are not known yet")
            });

            // This error is retriable, so the broker is asked again until the call times out.
            Err(ItemError::Refused { code: ErrorCode::LEADER_NOT_AVAILABLE, message })
        },
    );

    let checked = call.send_items(checks.skip_unreachable_brokers()).await?;

    // Unreachable brokers can be skipped, because they cannot give this client stale metadata. But
    // at least one broker must have confirmed the leaders, and a broker whose check has timed out
    // still fails the call.
    let is_confirmed = checked.iter().any(|(_, result)| result.is_ok());
    for (_, result) in checked {
        if let Err(error) = result
            && (!is_confirmed || error.kind() == ErrorKind::Timeout)
        {
            return Err(error);
        }
    }
    Ok(())
}

/// Whether a broker's metadata does not show a new topic with all its leaders yet.
fn is_creation_pending(topic: &MetadataResponseTopic, new_ids: &BTreeMap<String, Uuid>) -> bool {
    // A broker that lags behind may still have a deleted topic of this name. Brokers before Kafka
    // 2.8 return zero for all ids, so those cannot be compared.
    let new_id = topic.name.as_ref().and_then(|name| new_ids.get(name));
    let is_older_topic = new_id
        .is_some_and(|id| !id.is_zero() && !topic.topic_id.is_zero() && topic.topic_id != *id);
    let lacks_leader = topic.partitions.iter().any(|partition| partition.leader_id < 0);

    topic.error_code.is_retriable() || is_older_topic || lacks_leader
}

async fn describe_in_pages(call: &Call, mut names: Vec<String>) -> Result<DescribedTopics> {
    let mut described = DescribedTopics::new();
    let mut cursor = None;
    // Stop when no names are left, because a request without names would ask for all topics.
    while !names.is_empty() {
        let topics = names.iter().cloned().map(|name| TopicRequest { name }).collect();
        let page = call
            .ask_any(DescribeTopicPartitionsRequest { topics, cursor, ..Default::default() })
            .await?;
        page.topics.into_iter().for_each(|topic| add_page(&mut described, topic));

        let Some(next) = page.next_cursor else { break };
        // Brokers return topics sorted by name, so those before the cursor are complete.
        names.retain(|name| *name >= next.topic_name);
        cursor =
            Some(Cursor { topic_name: next.topic_name, partition_index: next.partition_index });
    }

    Ok(described)
}

/// Adds the partitions of one page to their topic. A topic that has failed on an earlier page keeps
/// its error.
fn add_page(described: &mut DescribedTopics, page: DescribeTopicPartitionsResponseTopic) {
    let name = page.name.unwrap_or_default();
    let empty = TopicDescription {
        name: name.clone(),
        id: page.topic_id,
        is_internal: page.is_internal,
        partitions: Vec::new(),
    };

    let topic = described.remove(&name).unwrap_or(Ok(empty)).and_then(|mut topic| {
        Error::check_topic(&name, page.error_code, None)?;
        if topic.id != page.topic_id {
            Error::check_topic(
                &name,
                ErrorCode::UNKNOWN_TOPIC_ID,
                Some("it was deleted and recreated during the call"),
            )?;
        }

        topic.partitions.extend(page.partitions.into_iter().map(described_partition));
        topic.partitions.sort_by_key(|partition| partition.partition);
        topic.partitions.dedup_by_key(|partition| partition.partition);
        Ok(topic)
    });
    described.insert(name, topic);
}

/// The fallback for brokers that do not have DescribeTopicPartitions.
async fn describe_with_metadata(call: &Call, names: Vec<String>) -> Result<DescribedTopics> {
    let described = call.metadata(Some(names)).await?.topics.into_iter().map(|topic| {
        let name = topic.name.clone().unwrap_or_default();
        let checked = Error::check_topic(&name, topic.error_code, None);
        (name, checked.map(|()| TopicDescription::from(topic)))
    });
    Ok(described.collect())
}
