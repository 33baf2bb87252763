//! The client's part of a fetch session (KIP-227). The first request contains all partitions, later
//! ones only the changes.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use foldhash::fast::FixedState;
use milena_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use milena_protocol::messages::{FetchRequest, FetchResponse};
use milena_protocol::{ErrorCode, Uuid};

use crate::cluster::TopicPartition;
use crate::invariant::bug;

/// The session id if there is no session.
const NO_SESSION: i32 = 0;
/// The epoch of a full request, which creates a new session.
const INITIAL_EPOCH: i32 = 0;
/// The epoch of a request that closes its session.
const FINAL_EPOCH: i32 = -1;
/// The last version of Fetch with topic names. Later versions use topic ids (KIP-516).
const LAST_VERSION_BY_NAME: i16 = 12;

/// The parameters for fetching a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PartitionFetch {
    /// [`Uuid::ZERO`] if the topic has no id.
    pub(super) topic_id: Uuid,
    pub(super) leader_epoch: Option<i32>,
    pub(super) offset: i64,
}

#[derive(Debug)]
struct SessionPartition {
    fetch: PartitionFetch,
    /// The key of the partition in [`FetchSessionHandler::order`].
    ticket: u64,
}

/// The partitions to fetch from a broker, and the state of the fetch session.
///
/// At most one request is in flight. Kafka's `FetchSessionHandler` compares all partitions to build
/// each request, whereas this one is told of each change through `insert` and `remove`.
#[derive(Debug, Default)]
pub(super) struct FetchSessionHandler {
    session_id: i32,
    /// The epoch of the next request.
    epoch: i32,
    /// Whether the session uses topic ids.
    by_id: bool,
    partitions: BTreeMap<TopicPartition, SessionPartition>,
    /// The partitions in the order of the next request, by ticket. A changed partition gets a new
    /// ticket, so that a partition with new data moves to the end.
    order: BTreeMap<u64, TopicPartition>,
    last_ticket: u64,
    /// The highest ticket that was sent. The broker knows all partitions up to it.
    sent_ticket: u64,
    /// The partitions that the broker still has in the session, but that are no longer needed.
    forgotten: BTreeSet<(TopicPartition, Uuid)>,
    names: HashMap<Uuid, Arc<str>, FixedState>,
    /// The number of partitions without a topic id.
    without_id: usize,
}

impl FetchSessionHandler {
    /// Adds a partition, or changes its offset. Takes effect with the next request.
    pub(super) fn insert(&mut self, partition: &TopicPartition, fetch: PartitionFetch) {
        let before = self.partitions.get(partition).map(|known| known.fetch);
        if before == Some(fetch) {
            return;
        }

        let same_topic = before.is_some_and(|before| before.topic_id == fetch.topic_id);
        if !same_topic {
            self.remove(partition);
            self.without_id += usize::from(fetch.topic_id.is_zero());
            self.names.insert(fetch.topic_id, Arc::clone(&partition.topic));
        }

        // Brokers first add partitions and then remove the forgotten ones, so a partition must not
        // be in both lists.
        self.forgotten.remove(&(partition.clone(), fetch.topic_id));

        self.last_ticket += 1;
        let known = SessionPartition { fetch, ticket: self.last_ticket };
        if let Some(before) = self.partitions.insert(partition.clone(), known) {
            self.order.remove(&before.ticket);
        }
        self.order.insert(self.last_ticket, partition.clone());
    }

    /// Removes a partition.
    pub(super) fn remove(&mut self, partition: &TopicPartition) {
        let Some(known) = self.partitions.remove(partition) else { return };
        let topic_id = known.fetch.topic_id;
        self.order.remove(&known.ticket);
        self.without_id -= usize::from(topic_id.is_zero());
        self.forgotten.insert((partition.clone(), topic_id));

        // The topic's name is needed as long as the session has another partition of it.
        let start_of_topic = TopicPartition::new(Arc::clone(&partition.topic), i32::MIN);
        let next = self.partitions.range(start_of_topic..).next();
        let has_topic = next.is_some_and(|(next, _)| next.topic == partition.topic);
        if !has_topic {
            self.names.remove(&topic_id);
        }
    }

    /// Whether there are no partitions.
    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// The number of partitions.
    pub(super) fn len(&self) -> usize {
        self.partitions.len()
    }

    /// All partitions.
    pub(super) fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.keys()
    }

    /// Adds the session and the partitions to the next request. Returns the newest version of Fetch
    /// that the request may use, which is limited if a topic has no id.
    pub(super) fn next_request(
        &mut self,
        partition_max_bytes: i32,
        request: &mut FetchRequest,
    ) -> i16 {
        let by_id = self.without_id == 0;
        if by_id != self.by_id {
            // Start a new session, because switching between topic names and ids within one would
            // cause FETCH_SESSION_TOPIC_ID_ERROR.
            self.by_id = by_id;
            self.epoch = INITIAL_EPOCH;
        }

        // A partition that is both forgotten and wanted belongs to a recreated topic. Before Fetch
        // version 13, topics are identified only by their name, so asking the broker to forget the
        // old one would also remove the new one. Start a new session instead.
        if self.forgotten.iter().any(|(partition, _)| self.partitions.contains_key(partition)) {
            self.epoch = INITIAL_EPOCH;
        }

        request.session_id = self.session_id;
        request.session_epoch = self.epoch;

        // A full request has all partitions, and an incremental one only those with a new ticket.
        let forgotten = std::mem::take(&mut self.forgotten);
        let mut first_ticket = 0;
        if self.epoch != INITIAL_EPOCH {
            first_ticket = self.sent_ticket + 1;
            request.forgotten_topics_data = forgotten_topics(forgotten, by_id);
        }
        self.sent_ticket = self.last_ticket;

        for partition in self.order.range(first_ticket..).map(|(_, partition)| partition) {
            let Some(SessionPartition { fetch, .. }) = self.partitions.get(partition) else {
                bug!("{partition} has a turn in the fetch session, but is not in it");
                continue;
            };

            let wanted = FetchPartition {
                partition: partition.partition,
                current_leader_epoch: fetch.leader_epoch.unwrap_or(-1),
                fetch_offset: fetch.offset,
                partition_max_bytes,
                ..Default::default()
            };

            match request.topics.last_mut() {
                Some(last)
                    if last.topic_id == fetch.topic_id && *last.topic == *partition.topic =>
                {
                    last.partitions.push(wanted);
                }
                _ => request.topics.push(FetchTopic {
                    topic: partition.topic.to_string(),
                    topic_id: fetch.topic_id,
                    partitions: vec![wanted],
                }),
            }
        }

        if by_id { i16::MAX } else { LAST_VERSION_BY_NAME }
    }

    /// Handles the session part of a response. For its partitions use [`Self::requested`].
    ///
    /// # Errors
    /// The error of the whole response. The next request contains all partitions again.
    pub(super) fn handle_response(&mut self, response: &FetchResponse) -> Result<(), ErrorCode> {
        if !response.error_code.is_ok() {
            if response.error_code == ErrorCode::FETCH_SESSION_ID_NOT_FOUND {
                self.session_id = NO_SESSION;
            }
            self.epoch = INITIAL_EPOCH;
            return Err(response.error_code);
        }

        self.session_id = response.session_id;
        self.epoch = match self.epoch {
            _ if response.session_id == NO_SESSION => INITIAL_EPOCH,
            // The epoch wraps around to 1, because 0 and -1 have special meanings.
            i32::MAX => 1,
            epoch => epoch + 1,
        };
        Ok(())
    }

    /// Makes the next request close the session and create a new one, for example after a request
    /// without a usable response.
    pub(super) fn restart(&mut self) {
        self.epoch = INITIAL_EPOCH;
    }

    /// Whether the next request and its response contain only the partitions that have changed.
    pub(super) fn is_incremental(&self) -> bool {
        self.epoch != INITIAL_EPOCH
    }

    /// Whether the broker has a session for this client.
    pub(super) fn is_open(&self) -> bool {
        self.session_id != NO_SESSION
    }

    /// Creates a request that closes the session.
    pub(super) fn close(&mut self, request: &mut FetchRequest) {
        request.session_id = std::mem::replace(&mut self.session_id, NO_SESSION);
        request.session_epoch = FINAL_EPOCH;
        self.epoch = INITIAL_EPOCH;
    }

    /// Identifies a partition in a response, and returns it with the offset that was requested.
    /// Returns `None` if the partition was removed or changed after the request was sent.
    pub(super) fn requested(
        &self,
        topic: &str,
        topic_id: Uuid,
        partition: i32,
    ) -> Option<(TopicPartition, i64)> {
        // From version 13 on, a response has only the topic id.
        let topic = match self.names.get(&topic_id) {
            Some(name) if topic.is_empty() => Arc::clone(name),
            _ => Arc::from(topic),
        };
        let partition = TopicPartition { topic, partition };

        let known =
            self.partitions.get(&partition).filter(|known| known.ticket <= self.sent_ticket)?;
        Some((partition, known.fetch.offset))
    }
}

fn forgotten_topics(
    forgotten: BTreeSet<(TopicPartition, Uuid)>,
    by_id: bool,
) -> Vec<ForgottenTopic> {
    let mut topics: Vec<ForgottenTopic> = Vec::new();
    for (TopicPartition { topic, partition }, topic_id) in forgotten {
        // A session with topic ids never contains a topic without one.
        if by_id && topic_id.is_zero() {
            continue;
        }

        match topics.last_mut().filter(|last| *last.topic == *topic && last.topic_id == topic_id) {
            Some(last) => last.partitions.push(partition),
            None => {
                let topic = topic.to_string();
                topics.push(ForgottenTopic { topic, topic_id, partitions: vec![partition] });
            }
        }
    }
    topics
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: Uuid = Uuid([7; 16]);

    fn partition(id: i32) -> TopicPartition {
        TopicPartition::new("t", id)
    }

    fn at(offset: i64) -> PartitionFetch {
        PartitionFetch { topic_id: ID, leader_epoch: Some(1), offset }
    }

    /// The session id and epoch, the partitions with their offsets, and the forgotten partitions.
    type RequestSummary = ((i32, i32), Vec<(i32, i64)>, Vec<i32>);

    fn next(session: &mut FetchSessionHandler) -> RequestSummary {
        let mut request = FetchRequest::default();
        session.next_request(1 << 20, &mut request);
        let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
        let forgotten = request.forgotten_topics_data.iter().flat_map(|topic| &topic.partitions);
        (
            (request.session_id, request.session_epoch),
            partitions.map(|p| (p.partition, p.fetch_offset)).collect(),
            forgotten.copied().collect(),
        )
    }

    fn respond(session_id: i32, error_code: ErrorCode) -> FetchResponse {
        FetchResponse { session_id, error_code, ..Default::default() }
    }

    /// A session with id 5 and the partitions 0 to 2, starting at offset 10.
    fn established() -> FetchSessionHandler {
        let mut session = FetchSessionHandler::default();
        for id in 0..3 {
            session.insert(&partition(id), at(10));
        }
        assert_eq!(next(&mut session), ((0, 0), vec![(0, 10), (1, 10), (2, 10)], vec![]));
        assert_eq!(session.handle_response(&respond(5, ErrorCode::NONE)), Ok(()));
        session
    }

    #[test]
    fn consumer_24_after_a_full_request_only_changes_are_sent() {
        let mut session = established();
        assert_eq!(next(&mut session), ((5, 1), vec![], vec![]));
        assert_eq!(session.handle_response(&respond(5, ErrorCode::NONE)), Ok(()));
        session.insert(&partition(0), at(20));
        session.insert(&partition(2), at(10));
        session.remove(&partition(1));
        assert_eq!(next(&mut session), ((5, 2), vec![(0, 20)], vec![1]));
    }

    #[test]
    fn partition_that_comes_back_is_not_forgotten() {
        let mut session = established();
        session.remove(&partition(1));
        session.insert(&partition(1), at(10));
        assert_eq!(next(&mut session), ((5, 1), vec![(1, 10)], vec![]));
    }

    #[test]
    fn consumer_24_session_errors_start_a_new_session() {
        for (code, session_id) in [
            (ErrorCode::FETCH_SESSION_ID_NOT_FOUND, 0),
            (ErrorCode::INVALID_FETCH_SESSION_EPOCH, 5),
            (ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR, 5),
        ] {
            let mut session = established();
            session.remove(&partition(1));
            next(&mut session);
            assert_eq!(session.handle_response(&respond(0, code)), Err(code));
            assert_eq!(
                next(&mut session),
                ((session_id, 0), vec![(0, 10), (2, 10)], vec![]),
                "{code}"
            );
        }
    }

    #[test]
    fn consumer_24_lost_request_starts_a_new_session() {
        let mut session = established();
        next(&mut session);
        session.restart();
        assert_eq!(next(&mut session), ((5, 0), vec![(0, 10), (1, 10), (2, 10)], vec![]));
    }

    #[test]
    fn closing_request_has_the_session_id_and_the_final_epoch() {
        let mut session = established();
        let mut request = FetchRequest::default();
        session.close(&mut request);
        assert_eq!((request.session_id, request.session_epoch, request.topics.len()), (5, -1, 0));
        assert!(!session.is_open());
    }

    #[test]
    fn broker_without_sessions_gets_all_partitions_each_time() {
        let mut session = established();
        next(&mut session);
        assert_eq!(session.handle_response(&respond(0, ErrorCode::NONE)), Ok(()));
        assert_eq!(next(&mut session), ((0, 0), vec![(0, 10), (1, 10), (2, 10)], vec![]));
    }

    #[test]
    fn consumer_89_partition_with_data_goes_to_the_end() {
        let mut session = established();
        session.insert(&partition(0), at(20));
        session.restart();
        assert_eq!(next(&mut session).1, [(1, 10), (2, 10), (0, 20)]);
    }

    #[test]
    fn answer_to_an_earlier_offset_is_not_requested() {
        let mut session = established();
        next(&mut session);
        session.insert(&partition(0), at(20));
        session.remove(&partition(1));
        let requested = |id| session.requested("", ID, id).map(|(_, offset)| offset);
        assert_eq!((requested(0), requested(1), requested(2)), (None, None, Some(10)));
        assert_eq!(session.requested("t", Uuid::ZERO, 2), Some((partition(2), 10)));
        assert_eq!(session.requested("", Uuid([8; 16]), 2), None);
    }

    #[test]
    fn consumer_25_topic_without_an_id_starts_a_session_by_name() {
        let mut session = established();
        let mut request = FetchRequest::default();
        assert_eq!(session.next_request(1, &mut request), i16::MAX);
        session.insert(
            &TopicPartition::new("old", 0),
            PartitionFetch { topic_id: Uuid::ZERO, ..at(0) },
        );
        let mut request = FetchRequest::default();
        assert_eq!(session.next_request(1, &mut request), 12);
        assert_eq!((request.session_id, request.session_epoch, request.topics.len()), (5, 0, 2));
    }

    #[test]
    fn consumer_25_replaced_topic_id_starts_a_new_session() {
        let mut session = established();
        let replaced = PartitionFetch { topic_id: Uuid([8; 16]), ..at(0) };
        session.insert(&partition(0), replaced);
        let mut request = FetchRequest::default();
        session.next_request(1, &mut request);
        assert_eq!(
            (request.session_epoch, request.forgotten_topics_data.len()),
            (INITIAL_EPOCH, 0)
        );
        assert!(request.topics.iter().any(|topic| topic.topic_id == replaced.topic_id));
        assert_eq!(
            session.requested("", ID, 1),
            Some((partition(1), 10)),
            "other partitions still use the old topic id"
        );
    }
}
