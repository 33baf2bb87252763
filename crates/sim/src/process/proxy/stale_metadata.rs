//! [`StaleMetadata`]: answers a few Metadata requests in a row as the cluster did long ago.
//!
//! A broker that lags behind gives such answers too. But the client soon asks another broker, so in the simulated cluster it rarely gets
//! two of them in a row, and hardly ever from before a topic was created again.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::chance::Chance;

/// The longest series of old responses. A client believes five in a row (metadata_64).
const SERIES_MAX: u64 = 3;

/// The client id and the body of a request. Each client gets only responses that it has had before.
pub(super) type Question = (Option<String>, Bytes);

/// The first responses that a process has received.
#[derive(Default)]
pub(super) struct StaleMetadata {
    first_responses: BTreeMap<Question, Bytes>,
    /// The old responses that the current series still has. `None` after a true response.
    remaining: Option<u64>,
}

impl StaleMetadata {
    pub(super) fn remember(&mut self, question: Question, response: &Bytes) {
        self.first_responses.entry(question).or_insert_with(|| response.clone());
    }

    /// Returns the old response that the request with this correlation id gets, or `None` if it gets the true one.
    pub(super) fn replay(&mut self, question: &Question, id: i32, chance: &mut Chance) -> Option<Bytes> {
        let old = self.first_responses.get(question)?;
        let remaining = self.remaining.unwrap_or_else(|| chance.range(0, SERIES_MAX));
        self.remaining = remaining.checked_sub(1);
        self.remaining.map(|_| [&id.to_be_bytes(), &old[4..]].concat().into())
    }
}
