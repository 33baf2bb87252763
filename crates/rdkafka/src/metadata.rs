//! The brokers, topics and partitions of a cluster.

use milena::ErrorCode;
use milena_protocol::messages::MetadataResponse;
use milena_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition,
};

use crate::enums::RDKafkaRespErr;

fn error_of(code: ErrorCode) -> Option<RDKafkaRespErr> {
    (!code.is_ok()).then(|| RDKafkaRespErr::of(code.0))
}

/// A broker.
#[derive(Debug)]
pub struct MetadataBroker(MetadataResponseBroker);

impl MetadataBroker {
    /// Returns its id.
    pub fn id(&self) -> i32 {
        self.0.node_id
    }

    /// Returns its advertised host.
    pub fn host(&self) -> &str {
        &self.0.host
    }

    /// Returns its advertised port.
    pub fn port(&self) -> i32 {
        self.0.port
    }
}

/// A partition.
#[derive(Debug)]
pub struct MetadataPartition(MetadataResponsePartition);

impl MetadataPartition {
    /// Returns its id.
    pub fn id(&self) -> i32 {
        self.0.partition_index
    }

    /// Returns its leader, or −1.
    pub fn leader(&self) -> i32 {
        self.0.leader_id
    }

    /// Returns the broker's error for it.
    pub fn error(&self) -> Option<RDKafkaRespErr> {
        error_of(self.0.error_code)
    }

    /// Returns the brokers that have a replica.
    pub fn replicas(&self) -> &[i32] {
        &self.0.replica_nodes
    }

    /// Returns the brokers whose replica is in sync.
    pub fn isr(&self) -> &[i32] {
        &self.0.isr_nodes
    }
}

/// A topic.
#[derive(Debug)]
pub struct MetadataTopic {
    name: String,
    partitions: Vec<MetadataPartition>,
    code: ErrorCode,
}

impl MetadataTopic {
    /// Returns its name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns its partitions, sorted by id.
    pub fn partitions(&self) -> &[MetadataPartition] {
        &self.partitions
    }

    /// Returns the broker's error for it.
    pub fn error(&self) -> Option<RDKafkaRespErr> {
        error_of(self.code)
    }
}

/// A broker's description of the cluster.
#[derive(Debug)]
pub struct Metadata {
    brokers: Vec<MetadataBroker>,
    topics: Vec<MetadataTopic>,
}

impl Metadata {
    pub(crate) fn new(response: MetadataResponse) -> Self {
        let topics = response.topics.into_iter().map(|mut topic| {
            topic.partitions.sort_by_key(|partition| partition.partition_index);
            let partitions = topic.partitions.into_iter().map(MetadataPartition).collect();
            MetadataTopic {
                name: topic.name.unwrap_or_default(),
                partitions,
                code: topic.error_code,
            }
        });

        Self {
            brokers: response.brokers.into_iter().map(MetadataBroker).collect(),
            topics: topics.collect(),
        }
    }

    /// Returns −1, the id of a bootstrap address. The client does not record which broker has
    /// answered.
    pub fn orig_broker_id(&self) -> i32 {
        -1
    }

    /// Returns the name for [`orig_broker_id`](Self::orig_broker_id).
    pub fn orig_broker_name(&self) -> &str {
        "bootstrap"
    }

    /// Returns the live brokers.
    pub fn brokers(&self) -> &[MetadataBroker] {
        &self.brokers
    }

    /// Returns the requested topics.
    pub fn topics(&self) -> &[MetadataTopic] {
        &self.topics
    }
}
