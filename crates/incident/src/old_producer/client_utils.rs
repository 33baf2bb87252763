//! [`fetch_topic_metadata`]: asks the configured brokers one after the other
//! (`kafka.client.ClientUtils`). This is the defect of the old producer.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::messages::MetadataResponse;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;

use super::{BrokerAddress, Environment, ProducerConfig, RequestError, SendError, SyncProducer};

/// A metadata refresh: the brokers that it asked, and the time for which it blocked the sender.
#[derive(Debug, Clone)]
pub struct RefreshReport {
    /// When the refresh started, by [`Environment::now`].
    pub started: Duration,
    /// Duration of the refresh.
    pub duration: Duration,
    /// The requests in order. Only the last one can have a response.
    pub attempts: Vec<MetadataAttempt>,
}

impl RefreshReport {
    /// Whether a broker has answered.
    pub fn succeeded(&self) -> bool {
        self.attempts.last().is_some_and(|attempt| attempt.error.is_none())
    }
}

/// A metadata request to one broker.
#[derive(Debug, Clone)]
pub struct MetadataAttempt {
    /// The broker.
    pub broker: BrokerAddress,
    /// Time for the connection, the request and the response, or until the error.
    pub duration: Duration,
    /// Why the request failed. `None` if there was a response.
    pub error: Option<RequestError>,
}

/// Asks the brokers of `metadata.broker.list` in random order, each over a new connection, until
/// one answers.
///
/// Kafka shuffled the list "so that most requests don't get routed to the same broker". But it is
/// always the configured list. A broker that did not answer last time, or that left the cluster
/// days ago, is still the first one as often as any other broker.
///
/// # Errors
/// [`SendError::NoMetadata`] if no broker has answered.
pub(crate) fn fetch_topic_metadata(
    topics: &BTreeSet<String>,
    config: &ProducerConfig,
    correlation_id: i32,
    environment: &Arc<dyn Environment>,
    rng: &mut SmallRng,
) -> (RefreshReport, Result<MetadataResponse, SendError>) {
    let mut brokers = config.metadata_broker_list.clone();
    brokers.shuffle(rng);

    let started = environment.now();
    let mut attempts = Vec::new();
    let mut outcome = None;
    for broker in brokers {
        let began = environment.now();
        let mut producer = SyncProducer::of(broker.clone(), config, environment);
        let response = producer.fetch_metadata(topics, correlation_id);
        drop(producer);

        let error = response.as_ref().err().cloned();
        let answered = response.is_ok();
        if let Some(error) = &error {
            tracing::warn!(
                %broker,
                ?topics,
                correlation_id,
                "fetching topic metadata failed: {error}"
            );
        }
        attempts.push(MetadataAttempt { broker, duration: environment.now() - began, error });

        outcome = Some(response);
        if answered {
            break;
        }
    }

    let report = RefreshReport { started, duration: environment.now() - started, attempts };
    let failed = |last| SendError::NoMetadata {
        topics: topics.iter().cloned().collect(),
        brokers: report.attempts.iter().map(|attempt| attempt.broker.clone()).collect(),
        last,
    };
    let outcome = match outcome {
        Some(outcome) => outcome.map_err(failed),
        // `ProducerConfig::validate` rejects an empty list.
        None => Err(SendError::Closed),
    };
    (report, outcome)
}
