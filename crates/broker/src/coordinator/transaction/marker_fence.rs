//! [`MarkerFence`]: refuses a WriteTxnMarkers request that arrives after its own retry.
//!
//! Below transaction version 2, the producer's epoch stays the same from one transaction to the
//! next. So a late marker would end the producer's next transaction. Kafka has no protection
//! against that. Here the sender counts its failed requests, and sends the count in its client id.
//! The receiver refuses a request with a lower count than it has already seen.

use std::collections::BTreeMap;

use parking_lot::Mutex;

const CLIENT_ID_PREFIX: &str = "milena-broker-markers:";

/// The state of one broker, both as a sender and as a receiver of markers.
#[derive(Debug, Default)]
pub(crate) struct MarkerFence {
    /// The failed requests to each leader.
    own_failures: Mutex<BTreeMap<i32, i64>>,
    /// The latest attempt of each sender, by its broker id.
    senders: Mutex<BTreeMap<i64, Attempt>>,
}

/// Orders the requests of one sender. Its count starts again when it restarts, so the broker epoch
/// is compared first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Attempt {
    broker_epoch: i64,
    failures: i64,
}

impl MarkerFence {
    /// The client id for this broker's next request.
    pub(crate) fn client_id(&self, broker: i32, broker_epoch: i64, leader: i32) -> String {
        let failures = self.own_failures.lock().get(&leader).copied().unwrap_or(0);
        format!("{CLIENT_ID_PREFIX}{broker}:{broker_epoch}:{failures}")
    }

    /// Notes that a request of this broker got no response.
    pub(crate) fn record_failure(&self, leader: i32) {
        *self.own_failures.lock().entry(leader).or_default() += 1;
    }

    /// Notes another broker's request. Returns false if a later attempt of that broker has already
    /// arrived. A client id without a count is always admitted.
    pub(crate) fn admit(&self, client_id: &str) -> bool {
        let fields = client_id.strip_prefix(CLIENT_ID_PREFIX).unwrap_or_default().split(':');
        let numbers: Vec<i64> = fields.flat_map(str::parse).collect();
        let [broker, broker_epoch, failures] = numbers[..] else { return true };

        let attempt = Attempt { broker_epoch, failures };
        let mut senders = self.senders.lock();
        let latest = senders.entry(broker).or_insert(attempt);
        *latest = attempt.max(*latest);
        *latest == attempt
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_after_its_retry_is_refused() {
        let sender = MarkerFence::default();
        let leader = MarkerFence::default();
        let first = sender.client_id(1, 7, 9);
        assert!(leader.admit(&first));
        sender.record_failure(9);
        assert!(leader.admit(&sender.client_id(1, 7, 9)));
        assert!(!leader.admit(&first));
        assert!(leader.admit("another client"));
        assert!(leader.admit(&MarkerFence::default().client_id(2, 3, 9)), "another broker");
        assert!(leader.admit(&MarkerFence::default().client_id(1, 8, 9)), "after a restart");
    }
}
