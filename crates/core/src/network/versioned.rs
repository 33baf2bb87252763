//! [`Versioned`]: a request with a range of versions.

use std::sync::Arc;

use milena_protocol::{ApiKey, EncodeError, Frame, Request, VersionRange, encode_request};

use super::{OutboundRequest, SharedRequest};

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

    fn encode(&self, version: i16, correlation_id: i32, client_id: &str) -> Result<Frame, EncodeError> {
        encode_request(&self.request, version, correlation_id, Some(client_id))
    }
}

impl<R: Request> From<Versioned<R>> for SharedRequest {
    fn from(request: Versioned<R>) -> Self {
        Self(Arc::new(request))
    }
}
