//! [`StaleMetadata`]: answers a few Metadata requests in a row as the cluster did long ago.
//!
//! A broker that lags behind gives such answers too. But the client soon asks another broker, so in
//! the simulated cluster it rarely gets two of them in a row, and hardly ever from before a topic
//! was recreated.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::rng::SimRng;

/// The longest series of old responses. A client believes five in a row (behaviour metadata_64).
const SERIES_MAX: u64 = 3;

/// The longest series of up-to-date responses. The client needs some in a row to accept a change,
/// and only then can an old one undo it.
const TRUE_SERIES_MAX: u64 = 8;

/// The client id and the body of a request. Each client gets only responses that it has had before.
pub(super) type Question = (Option<String>, Bytes);

/// The first responses that a process has received.
#[derive(Default)]
pub(super) struct StaleMetadata {
    first_responses: BTreeMap<Question, Bytes>,
    /// Whether the current series is one of old responses.
    is_stale: bool,
    /// The responses that it still has.
    remaining: u64,
}

impl StaleMetadata {
    /// Notes a true response that reaches the client. One that another fault has replaced or lost
    /// does not count, because it would not separate two series of old responses.
    pub(super) fn remember(&mut self, question: Question, response: &Bytes) {
        if !self.is_stale {
            self.remaining = self.remaining.saturating_sub(1);
        }
        self.first_responses.entry(question).or_insert_with(|| response.clone());
    }

    /// Returns the old response that the request with this correlation id gets, or `None` if it
    /// gets the true one.
    pub(super) fn replay(
        &mut self,
        question: &Question,
        id: i32,
        rng: &mut SimRng,
    ) -> Option<Bytes> {
        let old = self.first_responses.get(question)?;
        if self.remaining == 0 {
            self.is_stale = !self.is_stale;
            self.remaining = rng.range(1, if self.is_stale { SERIES_MAX } else { TRUE_SERIES_MAX });
        }
        self.remaining -= u64::from(self.is_stale);
        self.is_stale.then(|| [&id.to_be_bytes(), &old[4..]].concat().into())
    }
}
