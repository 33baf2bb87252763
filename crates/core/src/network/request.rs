//! Requests to brokers, and their responses.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::frame::{Frame, encode_request};
use milena_protocol::wire::Decoder;
use milena_protocol::{
    ApiKey, DecodeError, EncodeError, ErrorCode, Message, Request, VersionRange,
};

use super::NodeLane;
use super::kafka_releases::explain_mismatch;
use crate::authentication::AuthenticationFailure;
use crate::cluster::Cluster;
use crate::error::{Error, ErrorKind};
use crate::time::Instant;

/// A request of any API. The client encodes it when it knows the version that the broker supports.
pub trait OutboundRequest: Send + std::fmt::Debug {
    /// The API.
    fn api_key(&self) -> ApiKey;
    /// The versions in which this client can encode the request.
    fn versions(&self) -> VersionRange;
    /// Encodes the request as a frame.
    fn encode(
        &self,
        version: i16,
        correlation_id: i32,
        client_id: &str,
    ) -> Result<Frame, EncodeError>;
}

impl<R: Request> OutboundRequest for R {
    fn api_key(&self) -> ApiKey {
        R::API_KEY
    }

    fn versions(&self) -> VersionRange {
        R::VERSIONS
    }

    fn encode(
        &self,
        version: i16,
        correlation_id: i32,
        client_id: &str,
    ) -> Result<Frame, EncodeError> {
        encode_request(self, version, correlation_id, Some(client_id))
    }
}

/// An [`OutboundRequest`] whose type says how to decode its response.
pub trait TypedRequest: OutboundRequest + Sync + 'static {
    /// The message that is sent.
    type Message: Request;
}

impl<R: Request> TypedRequest for R {
    type Message = R;
}

impl<R: Request> TypedRequest for Versioned<R> {
    type Message = R;
}

/// A request that can be sent several times, because its sender may repeat it to another broker.
#[derive(Clone, Debug)]
pub struct SharedRequest(pub Arc<dyn OutboundRequest + Sync>);

impl OutboundRequest for SharedRequest {
    fn api_key(&self) -> ApiKey {
        self.0.api_key()
    }

    fn versions(&self) -> VersionRange {
        self.0.versions()
    }

    fn encode(
        &self,
        version: i16,
        correlation_id: i32,
        client_id: &str,
    ) -> Result<Frame, EncodeError> {
        self.0.encode(version, correlation_id, client_id)
    }
}

/// The part of the client that has sent a request and gets its response.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub enum RequestOwner {
    /// The metadata updater.
    Metadata,
    /// The client core, for a request that a caller submitted.
    Submitted,
    /// The client core, to find a coordinator.
    Coordinators,
    /// The request manager with this index in the client's list.
    Manager(u8),
}

/// The unique id of a request within a client.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct RequestToken {
    /// The part of the client that gets the response.
    pub owner: RequestOwner,
    /// The number of the request.
    pub number: u64,
}

/// A request for the network client.
#[derive(Debug)]
pub struct ClientRequest {
    /// The request.
    pub request: Box<dyn OutboundRequest>,
    /// The allowed versions, even if broker and client both support others.
    pub versions: VersionRange,
    /// request.timeout.ms for this request. The client closes the connection when it has passed.
    pub timeout: Duration,
    /// How long the broker may intentionally delay the response, as in Fetch and JoinGroup. Only a
    /// longer silence counts as unresponsive. Included in `timeout`.
    pub may_wait: Duration,
    /// Whether the broker sends a response. Without one (produce with acks=0) the request is
    /// complete when it is written, and the earlier requests on its connection have ended.
    pub expects_response: bool,
    /// Whether the broker may receive the request twice without harm. Only then may the client
    /// close a silent connection before the timeout, because the broker's name now resolves to a
    /// different address.
    pub may_repeat: bool,
    /// The most bytes of records that a fetch can return. If its connection fails, the next fetch
    /// asks for less.
    pub fetch_bytes: Option<usize>,
}

impl ClientRequest {
    /// Creates a request in any common version. It expects a response, and must not be repeated.
    pub fn new(request: impl OutboundRequest + 'static, timeout: Duration) -> Self {
        let versions = VersionRange::new(0, i16::MAX);
        Self {
            request: Box::new(request),
            versions,
            timeout,
            may_wait: Duration::ZERO,
            expects_response: true,
            may_repeat: false,
            fetch_bytes: None,
        }
    }
}

/// The result of a request (Kafka: `ClientResponse`). Every accepted request gets exactly one.
///
/// The results of a connection come in the order of the requests. But requests without a response
/// that have waited for an earlier response get their results just before it.
#[derive(Debug)]
pub struct ClientResponse {
    /// The request.
    pub token: RequestToken,
    /// The node and the connection that it was sent to.
    pub node: NodeLane,
    /// The API of the request.
    pub api: ApiKey,
    /// When it was sent.
    pub sent_at: Instant,
    /// The response, or the reason why there is none.
    pub result: Result<Response, RequestFailure>,
}

/// A response that is not decoded yet.
#[derive(Debug, Clone)]
pub struct Response {
    /// The version of the request.
    pub version: i16,
    /// The response without its header. Empty for a request without a response.
    pub body: Bytes,
    /// The limit for the elements of all arrays. An element of a few bytes can need a hundred bytes
    /// of memory.
    pub(crate) elements_max: usize,
}

impl Response {
    /// Decodes the response to a request of type `R`.
    pub fn decode<R: Request>(&self) -> Result<R::Response, DecodeError> {
        R::Response::decode(&mut self.decoder(), self.version)
    }

    pub(crate) fn decoder(&self) -> Decoder {
        let mut decoder = Decoder::new(self.body.clone());
        decoder.limit_elements(self.elements_max);
        decoder
    }
}

/// The reason why a request has no response.
#[derive(Debug, Clone, thiserror::Error)]
pub enum RequestFailure {
    /// The connection has ended. The broker may have processed the request.
    #[error("disconnected from {node_address}: {reason}")]
    Disconnected {
        /// The broker's address.
        node_address: Arc<str>,
        /// The error of the socket.
        reason: Arc<str>,
    },
    /// No response within the request's timeout. The broker may have processed the request.
    #[error("no answer from {node_address} within {timeout:?}")]
    TimedOut {
        /// The broker's address.
        node_address: Arc<str>,
        /// The request's timeout.
        timeout: Duration,
    },
    /// Broker and client support no common version of this API. The request was not sent.
    #[error("{}", explain_mismatch(*.api, .node_address, *.broker, *.client))]
    UnsupportedVersion {
        /// The broker's address.
        node_address: Arc<str>,
        /// The API.
        api: ApiKey,
        /// The versions that the broker supports. Empty if it lacks the API.
        broker: VersionRange,
        /// The versions that this client allows.
        client: VersionRange,
    },
    /// The request cannot be encoded in the common version. It was not sent.
    #[error("cannot encode the request: {0}")]
    Encode(Arc<EncodeError>),
    /// No broker has responded before the deadline, even though the client may have sent the
    /// request several times.
    #[error("no answer from {target} within {} ms: {cause}", .waited.as_millis())]
    DeadlinePassed {
        /// The target of the request.
        target: Arc<str>,
        /// The time from the submission to the deadline.
        waited: Duration,
        /// The error of the last response, or the last failure to connect, with the address.
        cause: Arc<str>,
    },
    /// TLS or the login has failed at the broker that the request needs.
    #[error(transparent)]
    Authentication(AuthenticationFailure),
    /// The brokers returned an error instead of the coordinator.
    #[error("cannot find {coordinator}: {code}: {}", .code.message())]
    NoCoordinator {
        /// The group or transactional.id of the coordinator.
        coordinator: Arc<str>,
        /// The brokers' error.
        code: ErrorCode,
    },
    /// The response cannot be decoded. This is an error of the broker.
    #[error("cannot decode the broker's response: {0}")]
    Malformed(DecodeError),
    /// The client was closed before the response arrived.
    #[error("the client was closed")]
    Closed,
}

impl From<RequestFailure> for Error {
    fn from(failure: RequestFailure) -> Self {
        let (kind, is_retriable) = match failure {
            RequestFailure::Disconnected { .. } => (ErrorKind::Unreachable, true),
            RequestFailure::TimedOut { .. } => (ErrorKind::Timeout, true),
            RequestFailure::DeadlinePassed { .. } => (ErrorKind::Timeout, true),
            RequestFailure::UnsupportedVersion { .. } | RequestFailure::Encode(_) => {
                (ErrorKind::Unsupported, false)
            }
            RequestFailure::Closed => (ErrorKind::Closed, false),
            RequestFailure::NoCoordinator { code, .. } => return Self::of_code(code, failure),
            RequestFailure::Malformed(error) => return error.into(),
            RequestFailure::Authentication(failure) => return failure.into(),
        };
        Self::new(kind, failure).retriable(is_retriable)
    }
}

#[doc(hidden)]
impl Error {
    /// The error of a call whose request has no response. Its timeout is [`ErrorKind::Unreachable`]
    /// if no broker has ever responded.
    pub fn from_failure(failure: RequestFailure, cluster: &Cluster) -> Self {
        match failure {
            RequestFailure::DeadlinePassed { .. } => {
                Self::from(failure).with_kind(ErrorKind::of_timeout(cluster))
            }
            _ => failure.into(),
        }
    }
}

/// A request that is valid only in some versions.
#[derive(Debug)]
pub struct Versioned<R> {
    request: R,
    versions: VersionRange,
}

impl<R: Request> Versioned<R> {
    /// Allows all versions.
    pub fn new(request: R) -> Self {
        Self { request, versions: R::VERSIONS }
    }

    /// Excludes later versions.
    #[must_use]
    pub fn at_most(mut self, max: i16) -> Self {
        self.versions.max = self.versions.max.min(max);
        self
    }

    /// Excludes earlier versions.
    #[must_use]
    pub fn at_least(mut self, min: i16) -> Self {
        self.versions.min = self.versions.min.max(min);
        self
    }
}

impl<R: Request> OutboundRequest for Versioned<R> {
    fn api_key(&self) -> ApiKey {
        R::API_KEY
    }

    fn versions(&self) -> VersionRange {
        self.versions
    }

    fn encode(
        &self,
        version: i16,
        correlation_id: i32,
        client_id: &str,
    ) -> Result<Frame, EncodeError> {
        encode_request(&self.request, version, correlation_id, Some(client_id))
    }
}

impl<R: Request> From<Versioned<R>> for SharedRequest {
    fn from(request: Versioned<R>) -> Self {
        Self(Arc::new(request))
    }
}
