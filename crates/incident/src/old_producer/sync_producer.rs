//! [`SyncProducer`]: sends one request at a time to one broker (`kafka.producer.SyncProducer`).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, ProduceRequest, ProduceResponse,
};
use milena_protocol::{Decoder, Message, Request, decode_response_header, encode_request};

use super::blocking_channel::BlockingChannel;
use super::{BrokerAddress, Environment, ProducerConfig, RequestError};

/// Kafka 0.8 did not ask brokers for their versions. These are the last versions without compact
/// fields. All brokers from Kafka 2.4 on support them.
const METADATA_VERSION: i16 = 8;
const PRODUCE_VERSION: i16 = 8;

/// Sends requests to one broker. Connects with the first request, and blocks the caller until the
/// response is there.
#[derive(Debug)]
pub struct SyncProducer {
    channel: BlockingChannel,
    client_id: String,
}

impl SyncProducer {
    /// Creates a producer for `broker`. It connects with the first request. `timeout`
    /// (request.timeout.ms) applies to the connect and to each read.
    pub fn new(
        broker: BrokerAddress,
        client_id: impl Into<String>,
        timeout: Duration,
        environment: Arc<dyn Environment>,
    ) -> Self {
        Self {
            channel: BlockingChannel::new(broker, timeout, environment),
            client_id: client_id.into(),
        }
    }

    pub(crate) fn of(
        broker: BrokerAddress,
        config: &ProducerConfig,
        environment: &Arc<dyn Environment>,
    ) -> Self {
        Self::new(broker, &config.client_id, config.request_timeout, Arc::clone(environment))
    }

    /// The address of the broker.
    pub fn broker(&self) -> &BrokerAddress {
        self.channel.broker()
    }

    /// Fetches the metadata of these topics. The broker may create missing topics.
    ///
    /// # Errors
    /// [`RequestError`], after at most twice the timeout.
    pub fn fetch_metadata(
        &mut self,
        topics: impl IntoIterator<Item = impl Into<String>>,
        correlation_id: i32,
    ) -> Result<MetadataResponse, RequestError> {
        let named = topics
            .into_iter()
            .map(|name| MetadataRequestTopic { name: Some(name.into()), ..Default::default() });
        let request = MetadataRequest {
            topics: Some(named.collect()),
            allow_auto_topic_creation: true,
            ..Default::default()
        };

        let frame = self.do_send(&request, METADATA_VERSION, correlation_id, true)?;
        self.decode::<MetadataRequest>(frame.unwrap_or_default(), METADATA_VERSION, correlation_id)
    }

    /// Sends a produce request. Returns `None` without waiting if the request has acks=0.
    pub(crate) fn produce(
        &mut self,
        request: &ProduceRequest,
        correlation_id: i32,
    ) -> Result<Option<ProduceResponse>, RequestError> {
        let frame = self.do_send(request, PRODUCE_VERSION, correlation_id, request.acks != 0)?;
        let decode = |frame| self.decode::<ProduceRequest>(frame, PRODUCE_VERSION, correlation_id);
        frame.map(decode).transpose()
    }

    fn do_send<R: Request>(
        &mut self,
        request: &R,
        version: i16,
        correlation_id: i32,
        read_response: bool,
    ) -> Result<Option<Bytes>, RequestError> {
        let frame = encode_request(request, version, correlation_id, Some(&self.client_id))?;
        self.channel.connect().map_err(|error| RequestError::Connect {
            broker: self.broker().clone(),
            source: Arc::new(error),
        })?;

        let answered = match self.channel.send(&frame) {
            Ok(()) if read_response => self.channel.receive().map(Some),
            Ok(()) => Ok(None),
            Err(error) => Err(error),
        };
        answered.map_err(|error| {
            // The broker may still answer. Close the connection, so that the next request does not
            // get this response.
            self.channel.disconnect();
            RequestError::NoResponse { broker: self.broker().clone(), source: Arc::new(error) }
        })
    }

    fn decode<R: Request>(
        &mut self,
        frame: Bytes,
        version: i16,
        correlation_id: i32,
    ) -> Result<R::Response, RequestError> {
        let mut decoder = Decoder::new(frame);
        let outcome = decode_response_header(&mut decoder, R::API_KEY, version)
            .and_then(|answered| Ok((answered, R::Response::decode(&mut decoder, version)?)));

        let broker = self.broker().clone();
        match outcome {
            Ok((answered, response)) if answered == correlation_id => Ok(response),
            Ok((answered, _)) => {
                self.channel.disconnect();
                let what = format!("its correlation id is {answered}, not {correlation_id}");
                Err(RequestError::Mismatch { broker, what })
            }
            Err(source) => {
                self.channel.disconnect();
                Err(RequestError::InvalidResponse { broker, source })
            }
        }
    }
}
