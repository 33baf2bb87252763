//! The fetcher alone, with hand-made responses.

use std::collections::BTreeMap;

use crate::replica_manager::replica::*;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::fetch_response::{EpochEndOffset, PartitionData};
use milena_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use milena_protocol::messages::{
    FetchRequest, FetchResponse, FetchableTopicResponse, ListOffsetsRequest, ListOffsetsResponse,
};
use milena_protocol::{ErrorCode, Uuid};
use milena_storage::TopicPartition;

const TOPIC: Uuid = Uuid([7; 16]);
const BACKOFF: Duration = Duration::from_millis(5);

/// Logs that record all changes.
#[derive(Default)]
struct Logs {
    ends: BTreeMap<TopicPartition, LogEnd>,
    done: Vec<String>,
    is_over_quota: bool,
}

impl FollowerLogs for Logs {
    fn log_end(&mut self, partition: &FollowedPartition) -> Result<LogEnd, ErrorCode> {
        self.ends.get(&partition.name).copied().ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
    }

    fn append(
        &mut self,
        partition: &FollowedPartition,
        append: FollowerAppend,
    ) -> Result<(), ErrorCode> {
        let bytes = append.records.len();
        self.ends.get_mut(&partition.name).unwrap().end_offset += bytes as i64;
        self.done.push(format!(
            "{} epoch {}: {bytes} bytes, high watermark {}",
            partition.name, partition.leader_epoch, append.high_watermark
        ));
        Ok(())
    }

    fn is_over_quota(&mut self, _: &FollowedPartition) -> bool {
        self.is_over_quota
    }

    fn truncate(
        &mut self,
        partition: &FollowedPartition,
        end: &EpochEndOffset,
    ) -> Result<(), ErrorCode> {
        self.done.push(format!(
            "{} epoch {}: {} ends at {}",
            partition.name, partition.leader_epoch, end.epoch, end.end_offset
        ));
        Ok(())
    }

    fn truncate_to(&mut self, partition: &FollowedPartition, offset: i64) -> Result<(), ErrorCode> {
        self.done
            .push(format!("{} epoch {}: cut at {offset}", partition.name, partition.leader_epoch));
        self.ends.get_mut(&partition.name).unwrap().end_offset = offset;
        Ok(())
    }

    fn truncate_fully_and_start_at(
        &mut self,
        partition: &FollowedPartition,
        offset: i64,
    ) -> Result<(), ErrorCode> {
        self.done.push(format!(
            "{} epoch {}: restart at {offset}",
            partition.name, partition.leader_epoch
        ));
        *self.ends.get_mut(&partition.name).unwrap() =
            LogEnd { start_offset: offset, end_offset: offset, ..LogEnd::default() };
        Ok(())
    }
}

fn name(partition: i32) -> TopicPartition {
    TopicPartition::new("t", partition)
}

fn following(partitions: i32) -> (ReplicaFetcher, Logs) {
    let mut fetcher = ReplicaFetcher::new(FetcherConfig::new(2, 40));
    let mut logs = Logs::default();
    for partition in 0..partitions {
        fetcher.add_partition(FollowedPartition {
            name: name(partition),
            topic_id: TOPIC,
            leader_epoch: 3,
        });
        let end =
            LogEnd { start_offset: 0, end_offset: 10, last_epoch: Some(2), high_watermark: 8 };
        logs.ends.insert(name(partition), end);
    }
    (fetcher, logs)
}

fn fetch(fetcher: &mut ReplicaFetcher, logs: &mut Logs, now: Duration) -> FetchRequest {
    match fetcher.poll_request(logs, now) {
        Some(FetcherRequest::Fetch(request)) => request,
        other => panic!("{other:?}"),
    }
}

fn list_offsets(
    fetcher: &mut ReplicaFetcher,
    logs: &mut Logs,
    now: Duration,
) -> ListOffsetsRequest {
    match fetcher.poll_request(logs, now) {
        Some(FetcherRequest::ListOffsets(request)) => request,
        other => panic!("{other:?}"),
    }
}

fn respond(partitions: Vec<PartitionData>) -> FetchResponse {
    let topic = FetchableTopicResponse { topic_id: TOPIC, partitions, ..Default::default() };
    FetchResponse { responses: vec![topic], ..Default::default() }
}

fn data(partition_index: i32, records: &'static [u8]) -> PartitionData {
    let records = Some(Bytes::from_static(records));
    PartitionData {
        partition_index,
        high_watermark: 9,
        log_start_offset: 0,
        records,
        ..Default::default()
    }
}

fn failed(partition_index: i32, error_code: ErrorCode) -> PartitionData {
    PartitionData { partition_index, error_code, ..Default::default() }
}

fn offset(partition_index: i32, offset: i64) -> ListOffsetsResponse {
    let partition = ListOffsetsPartitionResponse { partition_index, offset, ..Default::default() };
    let topic = ListOffsetsTopicResponse { name: "t".to_owned(), partitions: vec![partition] };
    ListOffsetsResponse { topics: vec![topic], ..Default::default() }
}

#[test]
fn replication_23_fetch_has_follower_id_epochs_and_log_end() {
    let (mut fetcher, mut logs) = following(2);
    let request = fetch(&mut fetcher, &mut logs, Duration::ZERO);
    assert_eq!((request.replica_state.replica_id, request.replica_state.replica_epoch), (2, 40));
    assert_eq!((request.topics.len(), request.topics[0].topic_id), (1, TOPIC));
    let asked = &request.topics[0].partitions[0];
    assert_eq!((asked.partition, asked.current_leader_epoch), (0, 3));
    assert_eq!((asked.fetch_offset, asked.last_fetched_epoch, asked.high_watermark), (10, 2, 8));
    // One request in flight at a time.
    assert_eq!(fetcher.poll_request(&mut logs, Duration::ZERO), None);
    let response = respond(vec![data(0, b"abc"), data(1, b"")]);
    fetcher.handle_fetch_response(response, &mut logs, Duration::ZERO);
    assert_eq!(
        logs.done,
        ["t-0 epoch 3: 3 bytes, high watermark 9", "t-1 epoch 3: 0 bytes, high watermark 9"]
    );
    // The order rotates.
    let request = fetch(&mut fetcher, &mut logs, Duration::ZERO);
    let asked: Vec<_> = request.topics[0]
        .partitions
        .iter()
        .map(|asked| (asked.partition, asked.fetch_offset))
        .collect();
    assert_eq!(asked, [(1, 10), (0, 13)]);
}

#[test]
fn replication_28_diverging_epoch_truncates_the_log() {
    let (mut fetcher, mut logs) = following(1);
    fetch(&mut fetcher, &mut logs, Duration::ZERO);
    let diverging_epoch = EpochEndOffset { epoch: 1, end_offset: 6 };
    let response = respond(vec![PartitionData { diverging_epoch, ..data(0, b"") }]);
    fetcher.handle_fetch_response(response, &mut logs, Duration::ZERO);
    assert_eq!(logs.done, ["t-0 epoch 3: 1 ends at 6"]);
    assert!(fetcher.poll_request(&mut logs, Duration::ZERO).is_some());
}

#[test]
fn response_for_an_old_epoch_or_log_end_is_ignored() {
    let (mut fetcher, mut logs) = following(3);
    fetch(&mut fetcher, &mut logs, Duration::ZERO);
    fetcher.add_partition(FollowedPartition { name: name(0), topic_id: TOPIC, leader_epoch: 4 });
    logs.ends.get_mut(&name(1)).unwrap().end_offset = 5;
    fetcher.remove_partition(&name(2));
    let response =
        respond(vec![data(0, b"abc"), data(1, b"abc"), data(2, b"abc"), data(9, b"abc")]);
    fetcher.handle_fetch_response(response, &mut logs, Duration::ZERO);
    assert_eq!(logs.done, Vec::<String>::new());
    let request = fetch(&mut fetcher, &mut logs, Duration::ZERO);
    let epochs = request.topics[0]
        .partitions
        .iter()
        .map(|asked| (asked.partition, asked.current_leader_epoch));
    assert_eq!(epochs.collect::<BTreeMap<_, _>>(), BTreeMap::from([(0, 4), (1, 3)]));
}

#[test]
fn failed_partition_backs_off_alone() {
    let (mut fetcher, mut logs) = following(2);
    fetch(&mut fetcher, &mut logs, Duration::ZERO);
    let response = respond(vec![failed(0, ErrorCode::UNKNOWN_LEADER_EPOCH), data(1, b"a")]);
    fetcher.handle_fetch_response(response, &mut logs, Duration::ZERO);
    let request = fetch(&mut fetcher, &mut logs, Duration::ZERO);
    assert_eq!(
        request.topics[0].partitions.iter().map(|asked| asked.partition).collect::<Vec<_>>(),
        [1]
    );
    // A lost connection starts a backoff for all requested partitions.
    fetcher.handle_disconnect(Duration::ZERO);
    assert_eq!(fetcher.poll_request(&mut logs, Duration::ZERO), None);
    assert_eq!(fetcher.next_timeout(), Some(BACKOFF));
    assert_eq!(fetch(&mut fetcher, &mut logs, BACKOFF).topics[0].partitions.len(), 2);
    // So does an error of the whole response, with twice the backoff.
    let response =
        FetchResponse { error_code: ErrorCode::FETCH_SESSION_ID_NOT_FOUND, ..Default::default() };
    fetcher.handle_fetch_response(response, &mut logs, BACKOFF);
    assert_eq!(fetcher.next_timeout(), Some(BACKOFF * 3));
    let mut now = BACKOFF;
    for _ in 0..20 {
        now = fetcher.next_timeout().unwrap();
        fetch(&mut fetcher, &mut logs, now);
        fetcher.handle_disconnect(now);
    }
    assert_eq!(fetcher.next_timeout(), Some(now + Duration::from_secs(1)));
    // A success resets the backoff.
    now += Duration::from_secs(1);
    fetch(&mut fetcher, &mut logs, now);
    fetcher.handle_fetch_response(respond(vec![data(0, b""), data(1, b"")]), &mut logs, now);
    fetch(&mut fetcher, &mut logs, now);
    fetcher.handle_disconnect(now);
    assert_eq!(fetcher.next_timeout(), Some(now + BACKOFF));
}

#[test]
fn replication_28_records_that_the_leader_cannot_compare_go() {
    for (is_confirmed, high_watermark, restarts) in
        [(false, 8, true), (true, 8, false), (false, 10, false)]
    {
        let (mut fetcher, mut logs) = following(1);
        logs.ends.get_mut(&name(0)).unwrap().high_watermark = high_watermark;
        for log_start_offset in is_confirmed.then_some(0).into_iter().chain([10]) {
            fetch(&mut fetcher, &mut logs, Duration::ZERO);
            let response = respond(vec![PartitionData { log_start_offset, ..data(0, b"") }]);
            fetcher.handle_fetch_response(response, &mut logs, Duration::ZERO);
        }
        assert_eq!(
            logs.done.iter().any(|done| done.ends_with("restart at 10")),
            restarts,
            "{:?}",
            logs.done
        );
    }
}

#[test]
fn follower_behind_the_leaders_start_restarts_there() {
    let (mut fetcher, mut logs) = following(1);
    fetch(&mut fetcher, &mut logs, Duration::ZERO);
    fetcher.handle_fetch_response(
        respond(vec![failed(0, ErrorCode::OFFSET_OUT_OF_RANGE)]),
        &mut logs,
        Duration::ZERO,
    );
    let request = list_offsets(&mut fetcher, &mut logs, Duration::ZERO);
    assert_eq!((request.replica_id, request.topics[0].partitions[0].timestamp), (2, -1));
    fetcher.handle_list_offsets_response(offset(0, 100), &mut logs, Duration::ZERO);
    let request = list_offsets(&mut fetcher, &mut logs, Duration::ZERO);
    assert_eq!(request.topics[0].partitions[0].timestamp, -2);
    fetcher.handle_list_offsets_response(offset(0, 60), &mut logs, Duration::ZERO);
    assert_eq!(logs.done, ["t-0 epoch 3: restart at 60"]);
    assert_eq!(
        fetch(&mut fetcher, &mut logs, Duration::ZERO).topics[0].partitions[0].fetch_offset,
        60
    );
}

#[test]
fn follower_ahead_of_the_leaders_end_truncates_there() {
    let (mut fetcher, mut logs) = following(1);
    fetch(&mut fetcher, &mut logs, Duration::ZERO);
    fetcher.handle_fetch_response(
        respond(vec![failed(0, ErrorCode::OFFSET_OUT_OF_RANGE)]),
        &mut logs,
        Duration::ZERO,
    );
    list_offsets(&mut fetcher, &mut logs, Duration::ZERO);
    fetcher.handle_list_offsets_response(offset(0, 4), &mut logs, Duration::ZERO);
    assert_eq!(logs.done, ["t-0 epoch 3: cut at 4"]);
    assert_eq!(
        fetch(&mut fetcher, &mut logs, Duration::ZERO).topics[0].partitions[0].fetch_offset,
        4
    );
}

/// The partitions that a request adds to the session, and those that it removes.
fn named(request: &FetchRequest) -> (Vec<i32>, Vec<i32>) {
    let named =
        request.topics.iter().flat_map(|topic| &topic.partitions).map(|asked| asked.partition);
    let forgotten = request.forgotten_topics_data.iter().flat_map(|topic| &topic.partitions);
    (named.collect(), forgotten.copied().collect())
}

#[test]
fn session_request_names_only_changed_partitions() {
    let (mut fetcher, mut logs) = following(3);
    let in_session = |partitions| FetchResponse { session_id: 9, ..respond(partitions) };
    let epoch = |request: &FetchRequest| (request.session_id, request.session_epoch);
    let request = fetch(&mut fetcher, &mut logs, Duration::ZERO);
    assert_eq!((epoch(&request), named(&request)), ((0, 0), (vec![0, 1, 2], vec![])));
    let response = in_session(vec![data(0, b"abc"), data(1, b""), data(2, b"")]);
    fetcher.handle_fetch_response(response, &mut logs, Duration::ZERO);
    // Partition 0 got records. A new high watermark alone is no reason to name a partition.
    let request = fetch(&mut fetcher, &mut logs, Duration::ZERO);
    assert_eq!((epoch(&request), named(&request)), ((9, 1), (vec![0], vec![])));
    let response = in_session(vec![failed(1, ErrorCode::UNKNOWN_LEADER_EPOCH)]);
    fetcher.handle_fetch_response(response, &mut logs, Duration::ZERO);
    // 1 is in backoff, and 2 has a new leader epoch.
    fetcher.add_partition(FollowedPartition { name: name(2), topic_id: TOPIC, leader_epoch: 4 });
    let request = fetch(&mut fetcher, &mut logs, Duration::ZERO);
    assert_eq!((epoch(&request), named(&request)), ((9, 2), (vec![2], vec![1, 2])));
    fetcher.handle_fetch_response(in_session(vec![]), &mut logs, BACKOFF);
    let request = fetch(&mut fetcher, &mut logs, BACKOFF);
    assert_eq!((epoch(&request), named(&request)), ((9, 3), (vec![1], vec![])));

    // The leader has evicted the session.
    let response =
        FetchResponse { error_code: ErrorCode::FETCH_SESSION_ID_NOT_FOUND, ..Default::default() };
    fetcher.handle_fetch_response(response, &mut logs, BACKOFF);
    let request = fetch(&mut fetcher, &mut logs, BACKOFF);
    assert_eq!((request.session_epoch, named(&request).0.len()), (0, 3));
    // After a cancelled request, the follower does not know the session epoch.
    fetcher.handle_fetch_response(in_session(vec![]), &mut logs, BACKOFF);
    assert_eq!(named(&fetch(&mut fetcher, &mut logs, BACKOFF)), (vec![], vec![]));
    fetcher.handle_cancelled();
    let request = fetch(&mut fetcher, &mut logs, BACKOFF);
    assert_eq!((epoch(&request), named(&request).0.len()), ((9, 0), 3));
}

#[test]
fn follower_at_an_end_of_the_leaders_log_keeps_its_records() {
    let (mut fetcher, mut logs) = following(1);
    fetch(&mut fetcher, &mut logs, Duration::ZERO);
    let response = respond(vec![failed(0, ErrorCode::OFFSET_OUT_OF_RANGE)]);
    fetcher.handle_fetch_response(response, &mut logs, Duration::ZERO);
    for timestamp in [-1, -2] {
        let request = list_offsets(&mut fetcher, &mut logs, Duration::ZERO);
        assert_eq!((request.replica_id, request.topics[0].partitions[0].timestamp), (2, timestamp));
        fetcher.handle_list_offsets_response(offset(0, 10), &mut logs, Duration::ZERO);
    }
    assert_eq!(
        fetch(&mut fetcher, &mut logs, Duration::ZERO).topics[0].partitions[0].fetch_offset,
        10
    );
    assert_eq!(logs.done, [""; 0]);
}

#[test]
fn list_offsets_names_each_topic_once() {
    let (mut fetcher, mut logs) = following(2);
    fetch(&mut fetcher, &mut logs, Duration::ZERO);
    let response =
        respond([0, 1].map(|partition| failed(partition, ErrorCode::OFFSET_OUT_OF_RANGE)).into());
    fetcher.handle_fetch_response(response, &mut logs, Duration::ZERO);
    let request = list_offsets(&mut fetcher, &mut logs, Duration::ZERO);
    assert_eq!(request.topics.iter().map(|topic| topic.partitions.len()).collect::<Vec<_>>(), [2]);
}

#[test]
fn fetch_has_the_limits_of_the_settings() {
    let (mut fetcher, mut logs) = following(1);
    logs.ends.insert(
        name(0),
        LogEnd { start_offset: 4, end_offset: 4, last_epoch: None, high_watermark: 4 },
    );
    let request = fetch(&mut fetcher, &mut logs, Duration::ZERO);
    assert_eq!((request.max_wait_ms, request.min_bytes, request.max_bytes), (500, 1, 10 << 20));
    let asked = &request.topics[0].partitions[0];
    assert_eq!(
        (asked.partition_max_bytes, asked.log_start_offset, asked.last_fetched_epoch),
        (1 << 20, 4, -1)
    );
}

#[test]
fn new_broker_epoch_starts_a_new_session() {
    let (mut fetcher, mut logs) = following(2);
    fetch(&mut fetcher, &mut logs, Duration::ZERO);
    for (broker_epoch, session_epoch, partitions) in [(40, 1, 0), (41, 0, 2)] {
        let response = FetchResponse { session_id: 9, ..respond(vec![]) };
        fetcher.handle_fetch_response(response, &mut logs, Duration::ZERO);
        fetcher.set_broker_epoch(broker_epoch);
        let request = fetch(&mut fetcher, &mut logs, Duration::ZERO);
        assert_eq!(
            (request.replica_state.replica_epoch, request.session_epoch, named(&request).0.len()),
            (broker_epoch, session_epoch, partitions)
        );
    }
}

#[test]
fn failed_request_backs_off_all_its_partitions() {
    for error_code in [ErrorCode::UNKNOWN_SERVER_ERROR, ErrorCode::FETCH_SESSION_ID_NOT_FOUND] {
        let (mut fetcher, mut logs) = following(2);
        fetch(&mut fetcher, &mut logs, BACKOFF);
        fetcher.handle_fetch_response(
            FetchResponse { error_code, ..Default::default() },
            &mut logs,
            BACKOFF,
        );
        assert_eq!(
            (fetcher.poll_request(&mut logs, BACKOFF), fetcher.next_timeout()),
            (None, Some(2 * BACKOFF))
        );
        assert_eq!(named(&fetch(&mut fetcher, &mut logs, 2 * BACKOFF)).0.len(), 2);
    }
}

#[test]
fn topic_is_known_until_its_last_partition_is_removed() {
    let (mut fetcher, mut logs) = following(3);
    fetch(&mut fetcher, &mut logs, Duration::ZERO);
    fetcher.handle_fetch_response(
        FetchResponse { session_id: 9, ..respond(vec![]) },
        &mut logs,
        Duration::ZERO,
    );
    for partition in 0..3 {
        assert_eq!(fetcher.topic_name(TOPIC), Some("t"));
        fetcher.remove_partition(&name(partition));
    }
    assert_eq!(fetcher.topic_name(TOPIC), None);
    assert_eq!(fetcher.poll_request(&mut logs, Duration::ZERO), None);
}

#[test]
fn quota_delays_only_a_follower_that_is_behind() {
    for (high_watermark, pause) in [(10, None), (11, Some(Duration::from_millis(100)))] {
        let (mut fetcher, mut logs) = following(1);
        logs.is_over_quota = true;
        fetch(&mut fetcher, &mut logs, BACKOFF);
        let response = respond(vec![PartitionData { high_watermark, ..data(0, b"") }]);
        fetcher.handle_fetch_response(response, &mut logs, BACKOFF);
        assert_eq!(fetcher.poll_request(&mut logs, BACKOFF).is_none(), pause.is_some());
        assert_eq!(fetcher.next_timeout(), pause.map(|pause| BACKOFF + pause));
    }
}

#[test]
fn session_names_only_changed_and_removed_partitions() {
    let (mut fetcher, mut logs) = following(2);
    fetch(&mut fetcher, &mut logs, Duration::ZERO);
    let response = FetchResponse { session_id: 5, ..respond(vec![data(0, b"")]) };
    fetcher.handle_fetch_response(response, &mut logs, Duration::ZERO);
    logs.ends.get_mut(&name(0)).unwrap().high_watermark = 9;
    fetcher.remove_partition(&name(1));
    let request = fetch(&mut fetcher, &mut logs, Duration::ZERO);
    assert!(request.topics.is_empty(), "the leader knows which high watermark it has sent");
    let [forgotten] = &request.forgotten_topics_data[..] else { panic!("{request:?}") };
    assert_eq!((forgotten.topic_id, &forgotten.partitions[..]), (TOPIC, &[1][..]));
}
