//! The requests that the tests send to consumer groups.

use milena_protocol::messages::consumer_group_describe_response::DescribedGroup;
use milena_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use milena_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, ConsumerProtocolAssignment,
    consumer_protocol_assignment, consumer_protocol_subscription,
};

use super::super::consumer_membership::{self, ConsumerHeartbeat};
use super::super::consumer_protocol::{decode_embedded, encode_embedded};
use super::*;

pub(super) type Request = ConsumerGroupHeartbeatRequest;
pub(super) type Response = ConsumerGroupHeartbeatResponse;

pub(super) const CONSUMER_SESSION: Duration = Duration::from_secs(45);
pub(super) const REVOCATION_TIMEOUT: Duration = Duration::from_secs(20);
pub(super) const ASSIGNMENT_INTERVAL: Duration = Duration::from_secs(1);

/// A heartbeat without optional fields.
pub(super) fn plain(member_id: &str, member_epoch: i32) -> Request {
    Request {
        group_id: "g".to_owned(),
        member_id: member_id.to_owned(),
        member_epoch,
        ..Default::default()
    }
}

/// A heartbeat that lists the owned partitions of `t`.
pub(super) fn owning(member_id: &str, epoch: i32, partitions: &[i32]) -> Request {
    let topic = TopicPartitions { topic_id: Uuid([1; 16]), partitions: partitions.to_vec() };
    let topics = if partitions.is_empty() { Vec::new() } else { vec![topic] };
    Request { topic_partitions: Some(topics), ..plain(member_id, epoch) }
}

/// A heartbeat with all fields, of a member that subscribes to `t`.
pub(super) fn full(member_id: &str, epoch: i32, partitions: &[i32]) -> Request {
    Request {
        rebalance_timeout_ms: REVOCATION_TIMEOUT.as_millis() as i32,
        subscribed_topic_names: Some(vec!["t".to_owned()]),
        ..owning(member_id, epoch, partitions)
    }
}

pub(super) fn joining(member_id: &str) -> Request {
    full(member_id, 0, &[])
}

pub(super) fn as_static(request: Request) -> Request {
    Request { instance_id: Some("i".to_owned()), ..request }
}

/// The partition numbers in a response, if it has an assignment.
pub(super) fn partitions_in(response: Response) -> Option<Vec<i32>> {
    Some(
        response
            .assignment?
            .topic_partitions
            .into_iter()
            .flat_map(|topic| topic.partitions)
            .collect(),
    )
}

/// Partitions of `t`, as the leader of a classic group assigns them.
pub(super) fn classic_assignment(partitions: &[i32]) -> Bytes {
    let topic = consumer_protocol_assignment::TopicPartition {
        topic: "t".to_owned(),
        partitions: partitions.to_vec(),
    };
    encode_embedded(
        &ConsumerProtocolAssignment { assigned_partitions: vec![topic], user_data: None },
        3,
    )
    .unwrap()
}

pub(super) fn classic_partitions(assignment: &Bytes) -> Vec<i32> {
    let assignment: ConsumerProtocolAssignment = decode_embedded(assignment).unwrap();
    assignment.assigned_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
}

impl Groups {
    /// Sends a heartbeat of a client that may describe all topics but `hidden_topic`.
    pub(super) fn submit_heartbeat(&mut self, request: Request) -> PendingResponse<Response> {
        let client_id = "c".to_owned();
        let client_host = "/127.0.0.1".to_owned();
        let hidden = self.hidden_topic;
        let heartbeat = ConsumerHeartbeat {
            request,
            client_id,
            client_host,
            may_describe: Arc::new(move |topic| topic != hidden),
        };
        self.shard.submit(key(), move |context, to| {
            consumer_membership::heartbeat(context, to, &heartbeat);
        })
    }

    pub(super) fn response_to(&mut self, request: Request) -> Response {
        response_of(self.submit_heartbeat(request)).unwrap()
    }

    pub(super) fn error_of(&mut self, request: Request) -> ErrorCode {
        self.response_to(request).error_code
    }

    /// Sends a heartbeat that must succeed. Returns the epoch and the assignment.
    #[track_caller]
    pub(super) fn send(&mut self, request: Request) -> (i32, Option<Vec<i32>>) {
        let response = self.response_to(request);
        assert_eq!(response.error_code, ErrorCode::NONE, "{response:?}");
        (response.member_epoch, partitions_in(response))
    }

    pub(super) fn consumer_group(&mut self) -> DescribedGroup {
        response_of(self.shard.submit(key(), |context, to| {
            consumer_membership::describe(context, to, "g".to_owned());
        }))
        .unwrap()
    }

    /// Sends the JoinGroup of a cooperative member that owns partitions of `t`.
    pub(super) fn join_owning(
        &mut self,
        member_id: &str,
        partitions: &[i32],
    ) -> PendingResponse<JoinResult> {
        let owned = consumer_protocol_subscription::TopicPartition {
            topic: "t".to_owned(),
            partitions: partitions.to_vec(),
        };
        let topics = vec!["t".to_owned()];
        let owned_partitions = vec![owned];
        let subscription =
            ConsumerProtocolSubscription { topics, owned_partitions, ..Default::default() };
        self.join_as(member_id, |join| {
            join.protocols[0].1 = encode_embedded(&subscription, 3).unwrap();
        })
    }

    /// Member `a` has epoch 2 and must revoke partitions 2 and 3. Member `b` has epoch 3 and waits
    /// for them.
    pub(super) fn revoking() -> Self {
        let mut groups = Self::new();
        assert_eq!(groups.send(joining("a")), (2, Some(vec![0, 1, 2, 3])));
        groups.shard.advance(ASSIGNMENT_INTERVAL);
        assert_eq!(groups.send(joining("b")), (3, Some(vec![])));
        assert_eq!(groups.send(plain("a", 2)), (2, Some(vec![0, 1])));
        groups
    }

    /// A stable group in epoch 3: `a` has partitions 0 and 1, and `b` has 2 and 3.
    pub(super) fn consumer_pair() -> Self {
        let mut groups = Self::revoking();
        assert_eq!(groups.send(owning("a", 2, &[0, 1])), (3, None));
        assert_eq!(groups.send(plain("b", 3)), (3, Some(vec![2, 3])));
        groups.shard.advance(ASSIGNMENT_INTERVAL);
        groups
    }

    /// The record types in the last write, which must be one batch. Tombstones are negative.
    pub(super) fn last_batch(&self) -> Vec<i8> {
        let mut batches =
            milena_protocol::records::RecordBatches::new(self.shard.log.last().unwrap().clone());
        let records =
            batches.next().unwrap().unwrap().records(1 << 20).unwrap().map(Result::unwrap);
        assert!(batches.next().is_none());
        records
            .map(|record| record.key.unwrap()[1].cast_signed() * record.value.map_or(-1, |_| 1))
            .collect()
    }
}
