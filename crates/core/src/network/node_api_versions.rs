//! The API versions that a broker supports, from its ApiVersions response (KIP-35).

use std::collections::BTreeMap;

use milena_protocol::{ApiKey, VersionRange};

/// The content of an ApiVersions response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeApiVersions {
    asked_in: i16,
    ranges: BTreeMap<i16, VersionRange>,
    features_epoch: i64,
    /// The levels of the cluster's finalized features (KIP-584).
    features: BTreeMap<String, i16>,
}

impl NodeApiVersions {
    /// Creates it from pairs of API key and version range. `asked_in` is the version of the
    /// ApiVersions request. APIs that this client does not know are kept.
    pub fn new(asked_in: i16, ranges: impl IntoIterator<Item = (i16, VersionRange)>) -> Self {
        Self { asked_in, ranges: ranges.into_iter().collect(), ..Self::default() }
    }

    pub(super) fn with_features(
        self,
        features_epoch: i64,
        features: BTreeMap<String, i16>,
    ) -> Self {
        Self { features_epoch, features, ..self }
    }

    /// Returns the epoch of the finalized features, and the level of the feature `name`. A missing
    /// feature has level 0.
    pub(crate) fn finalized_feature(&self, name: &str) -> (i64, i16) {
        (self.features_epoch, self.features.get(name).copied().unwrap_or(0))
    }

    /// The version of the ApiVersions request.
    pub fn asked_in(&self) -> i16 {
        self.asked_in
    }

    /// The versions of an API that the broker supports. `None` if it does not support the API.
    pub fn versions(&self, api: ApiKey) -> Option<VersionRange> {
        self.ranges.get(&(api as i16)).copied()
    }

    /// The newest version of an API that the broker supports and `client` contains.
    pub fn latest(&self, api: ApiKey, client: VersionRange) -> Option<i16> {
        self.versions(api)?.intersect(client).map(|both| both.max)
    }

    /// The version ranges of all APIs, sorted by API key.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (i16, VersionRange)> {
        self.ranges.iter().map(|(key, range)| (*key, *range))
    }
}
