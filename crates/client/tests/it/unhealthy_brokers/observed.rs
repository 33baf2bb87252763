//! The brokers' responses to a client, and the batches that they have written.

use std::path::Path;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Instant;

use milena_broker::{EmbeddedCluster, FaultGuard, Intercept, InterceptAction};
use milena_protocol::ApiKey;
use milena_protocol::messages::{
    MetadataRequest, MetadataResponse, ProduceRequest, ProduceResponse,
};
use milena_protocol::records::{BatchHeader, RecordBatches};

use super::support::{Error, TOPIC};

/// A response to the client.
#[derive(Debug)]
pub(crate) struct ObservedResult {
    pub(crate) at: Instant,
    pub(crate) by: i32,
    pub(crate) body: Body,
}

#[derive(Debug)]
pub(crate) enum Body {
    Metadata(MetadataResponse),
    Produce(ProduceResponse),
}

/// Reads all responses to a client's metadata and produce requests, without changing them.
#[derive(Debug)]
pub(crate) struct Observer {
    responses: Receiver<ObservedResult>,
    _intercepts: Vec<FaultGuard>,
}

impl Observer {
    pub(crate) fn of(cluster: &EmbeddedCluster, client_id: &str) -> Result<Self, Error> {
        let (sender, responses) = channel();
        let mut intercepts = Vec::new();
        for by in cluster.broker_ids() {
            let on = |api| Intercept::on(api).client_id(client_id).broker(by);
            let copy = sender.clone();
            let metadata = InterceptAction::change::<MetadataRequest>(move |response| {
                note(&copy, by, Body::Metadata(response.clone()));
            });
            intercepts.push(cluster.intercept(on(ApiKey::Metadata), metadata)?);
            let copy = sender.clone();
            let produce = InterceptAction::change::<ProduceRequest>(move |response| {
                note(&copy, by, Body::Produce(response.clone()));
            });
            intercepts.push(cluster.intercept(on(ApiKey::Produce), produce)?);
        }
        Ok(Self { responses, _intercepts: intercepts })
    }

    /// The responses since the last call, in order.
    pub(crate) fn take(&self) -> Vec<ObservedResult> {
        self.responses.try_iter().collect()
    }
}

fn note(sender: &Sender<ObservedResult>, by: i32, body: Body) {
    // Ignore the error: the receiver is dropped at the end of a test.
    let _ = sender.send(ObservedResult { at: Instant::now(), by, body });
}

impl ObservedResult {
    /// The leader and leader epoch of a partition, if this is a metadata response.
    pub(crate) fn leader(&self, partition: i32) -> Option<(i32, i32)> {
        let Body::Metadata(response) = &self.body else { return None };
        let topic = response.topics.iter().find(|topic| topic.name.as_deref() == Some(TOPIC))?;
        let found = topic.partitions.iter().find(|found| found.partition_index == partition)?;
        Some((found.leader_id, found.leader_epoch))
    }

    /// The base offset of a batch that was written to the partition, if this is a produce response
    /// for it.
    pub(crate) fn written(&self, partition: i32) -> Option<i64> {
        let Body::Produce(response) = &self.body else { return None };
        let mut of_topic = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        let found = of_topic.find(|found| found.index == partition)?;
        assert_eq!(found.error_code.0, 0, "{found:?}");
        Some(found.base_offset)
    }

    pub(crate) fn is_metadata(&self) -> bool {
        matches!(self.body, Body::Metadata(_))
    }
}

/// The batches of a partition, read from the files of one replica after the cluster has stopped.
pub(crate) fn batches(
    cluster: &Path,
    broker: i32,
    partition: i32,
) -> Result<Vec<BatchHeader>, Error> {
    let log = format!("broker-{broker}/logs/{TOPIC}-{partition}/00000000000000000000.log");
    let batches = RecordBatches::new(std::fs::read(cluster.join(log))?.into());
    batches.map(|batch| Ok(*batch?.header())).collect()
}
