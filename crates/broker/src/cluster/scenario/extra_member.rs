//! [`ExtraMember`]: a member that joins a group, holds partitions without reading, and leaves. It
//! calls the coordinator directly.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use milena_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerProtocolAssignment, ConsumerProtocolSubscription,
};
use milena_protocol::{ErrorCode, Message as _};
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::EmbeddedCluster;
use crate::coordinator::group::{
    ConsumerHeartbeat, GroupDescription, JoinGroup, JoinResult, LeavingMember, MemberInGeneration,
    SyncGroup, decode_embedded, encode_embedded,
};
use crate::node::BrokerContext;
use crate::tasks::random_uuid;

/// A client id that sorts first. Assignors sort the members by id, so this member gets a partition
/// even if the topic has only one.
const CLIENT_ID: &str = "0-milena-scenario";
const CLIENT_HOST: &str = "/127.0.0.1";
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the extra member waits for partitions in a stable group. With the cooperative
/// protocols, it gets them only after the next heartbeat of the other members.
const ASSIGNMENT_TIMEOUT: Duration = Duration::from_secs(15);

/// The error says why the visit has tested nothing. It completes the sentence "the other member of
/// group G ...".
type VisitResult = Result<(), String>;

fn refused(code: ErrorCode) -> String {
    format!("was refused with {code}")
}

/// Returns the subscription of a new member that runs the same program as the member with this
/// `metadata`.
///
/// It keeps the version: the cooperative leader of librdkafka crashes on version 0, which has no
/// list of owned partitions.
fn copy_subscription(protocol: &str, metadata: &Bytes) -> Option<Bytes> {
    let version = i16::from_be_bytes(*metadata.first_chunk::<2>()?);
    let Some(ConsumerProtocolSubscription { topics, user_data, .. }) = decode_embedded(metadata)
    else {
        // Faust and kafka-go write the fields of version 0 under a later version number, which we
        // cannot decode. Their group leaders can, so pass the bytes on unchanged.
        return Some(metadata.clone());
    };

    // Do not copy the user data of a sticky assignor, because it lists the partitions of the other
    // member.
    let user_data = match protocol {
        // Sarama's leader fails on empty user data here. A new member of sarama or Java sends null.
        "sticky" => None,
        _ if protocol.contains("sticky") => Some(Bytes::new()),
        _ => Some(user_data.unwrap_or_default()),
    };

    let subscription = ConsumerProtocolSubscription { topics, user_data, ..Default::default() };
    encode_embedded(&subscription, version.min(ConsumerProtocolSubscription::VERSIONS.max))
}

pub(super) struct ExtraMember<'a> {
    pub(super) cluster: &'a EmbeddedCluster,
    pub(super) group: &'a str,
    pub(super) hold: Duration,
}

/// Decides when the extra member leaves.
struct LeaveTimer {
    hold: Duration,
    joined_at: Instant,
    assigned_at: Option<Instant>,
}

impl LeaveTimer {
    /// Returns the result of the visit when it is time to leave, and `None` until then.
    fn check(&mut self, has_partitions: bool) -> Option<VisitResult> {
        if has_partitions {
            self.assigned_at.get_or_insert_with(Instant::now);
        }

        match self.assigned_at {
            Some(at) if at.elapsed() >= self.hold => Some(Ok(())),
            None if self.joined_at.elapsed() >= ASSIGNMENT_TIMEOUT => {
                Some(Err("got no partition".to_owned()))
            }
            _ => None,
        }
    }
}

impl ExtraMember<'_> {
    pub(super) async fn visit(&self, limit: Duration) -> VisitResult {
        let visit = async {
            let broker = self.cluster.group_coordinator(self.group).map_err(refused)?;
            let reply = broker.groups.describe(self.group.to_owned()).await;
            match reply.receive().await.map_err(refused)? {
                Some(classic) => self.visit_classic(&broker, classic).await,
                None => self.visit_consumer_group(&broker).await,
            }
        };
        let visited = timeout(limit + self.hold, visit)
            .await
            .unwrap_or_else(|_| Err("could not join in time".to_owned()));

        self.cluster
            .expire_client(CLIENT_ID)
            .await
            .map_err(|error| format!("could not leave: {error}"))?;
        visited
    }

    fn leave_timer(&self) -> LeaveTimer {
        LeaveTimer { hold: self.hold, joined_at: Instant::now(), assigned_at: None }
    }

    async fn visit_classic(&self, broker: &BrokerContext, group: GroupDescription) -> VisitResult {
        let subscription = group
            .members
            .iter()
            .find_map(|member| copy_subscription(&group.protocol, &member.metadata))
            .ok_or("found no subscription to copy")?;

        let limits = &broker.config.groups;
        let mut join = JoinGroup {
            group_id: self.group.to_owned(),
            member_id: String::new(),
            instance_id: None,
            client_id: CLIENT_ID.to_owned(),
            client_host: CLIENT_HOST.to_owned(),
            session_timeout: REBALANCE_TIMEOUT
                .max(limits.min_session_timeout)
                .min(limits.max_session_timeout),
            rebalance_timeout: REBALANCE_TIMEOUT,
            protocol_type: group.protocol_type,
            protocols: vec![(group.protocol, subscription)],
            require_known_member: false,
            supports_skipping_assignment: false,
        };

        let mut leave_timer = None;
        loop {
            let JoinResult::Joined(joined) =
                broker.groups.join(join.clone()).await.receive().await.map_err(refused)?
            else {
                return Err(refused(ErrorCode::MEMBER_ID_REQUIRED));
            };
            join.member_id.clone_from(&joined.member_id);

            if joined.leader == joined.member_id {
                // The extra member cannot run the group's assignor, so it must not lead. It leaves
                // and rejoins, so that a real member becomes the leader.
                if joined.members.len() == 1 {
                    return Err("was left alone".to_owned());
                }
                let member = LeavingMember {
                    member_id: std::mem::take(&mut join.member_id),
                    instance_id: None,
                };
                let reply = broker.groups.leave(self.group.to_owned(), vec![member]).await;
                reply.receive().await.map_err(refused)?;
                continue;
            }

            let member = MemberInGeneration {
                group_id: self.group.to_owned(),
                member_id: joined.member_id,
                instance_id: None,
                generation: joined.generation,
                supports_member_epochs: false,
            };
            let leave_timer = leave_timer.get_or_insert_with(|| self.leave_timer());
            match Self::hold_generation(broker, member, leave_timer).await {
                Ok(visited) => return visited,
                Err(ErrorCode::REBALANCE_IN_PROGRESS) => {}
                Err(code) => return Err(refused(code)),
            }
        }
    }

    /// Gets the assignment of one generation, and sends heartbeats until it is time to leave.
    async fn hold_generation(
        broker: &BrokerContext,
        member: MemberInGeneration,
        leave_timer: &mut LeaveTimer,
    ) -> Result<VisitResult, ErrorCode> {
        let sync = SyncGroup {
            group_id: member.group_id.clone(),
            member_id: member.member_id.clone(),
            instance_id: None,
            generation: member.generation,
            protocol_type: None,
            protocol: None,
            assignments: Vec::new(),
        };

        let assignment = broker.groups.sync(sync).await.receive().await?.assignment;
        let topics = decode_embedded::<ConsumerProtocolAssignment>(&assignment)
            .unwrap_or_default()
            .assigned_partitions;
        let has_partitions = topics.iter().any(|topic| !topic.partitions.is_empty());

        loop {
            if let Some(visited) = leave_timer.check(has_partitions) {
                return Ok(visited);
            }
            sleep(HEARTBEAT_INTERVAL).await;
            broker.groups.heartbeat(member.clone()).await.receive().await?;
        }
    }

    async fn visit_consumer_group(&self, broker: &BrokerContext) -> VisitResult {
        let reply = broker.groups.describe_consumer_group(self.group.to_owned()).await;
        let group = reply.receive().await.map_err(refused)?;
        let other = group.members.into_iter().next().ok_or("found no subscription to copy")?;

        let mut request = ConsumerGroupHeartbeatRequest {
            group_id: self.group.to_owned(),
            member_id: format!("{CLIENT_ID}-{}", random_uuid()),
            member_epoch: 0,
            rebalance_timeout_ms: i32::try_from(REBALANCE_TIMEOUT.as_millis()).unwrap_or(i32::MAX),
            subscribed_topic_names: Some(other.subscribed_topic_names),
            subscribed_topic_regex: other.subscribed_topic_regex.filter(|regex| !regex.is_empty()),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        };

        let mut leave_timer = self.leave_timer();
        loop {
            let heartbeat = ConsumerHeartbeat {
                request: request.clone(),
                client_id: CLIENT_ID.to_owned(),
                client_host: CLIENT_HOST.to_owned(),
                may_describe: Arc::new(|_| true),
            };
            let reply = broker.groups.consumer_heartbeat(heartbeat).await;
            let response = reply.receive().await.map_err(refused)?;
            if !response.error_code.is_ok() {
                return Err(refused(response.error_code));
            }

            request.member_epoch = response.member_epoch;
            if let Some(assignment) = response.assignment {
                let owned = assignment.topic_partitions.into_iter().map(|topic| TopicPartitions {
                    topic_id: topic.topic_id,
                    partitions: topic.partitions,
                });
                request.topic_partitions = Some(owned.collect());
            }

            let has_partitions =
                request.topic_partitions.iter().flatten().any(|topic| !topic.partitions.is_empty());
            if let Some(visited) = leave_timer.check(has_partitions) {
                return visited;
            }
            sleep(HEARTBEAT_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_16_subscription_with_a_wrong_version_is_copied_unchanged() {
        let of_kafka_go = Bytes::from_static(b"\0\x01\0\0\0\x01\0\x01t\xff\xff\xff\xff");
        assert_eq!(copy_subscription("range", &of_kafka_go), Some(of_kafka_go));
    }

    #[test]
    fn check_16_other_member_keeps_the_subscription_version() {
        let new = ConsumerProtocolSubscription {
            topics: vec!["t".to_owned()],
            user_data: Some(Bytes::new()),
            ..Default::default()
        };
        let old = ConsumerProtocolSubscription {
            user_data: Some(Bytes::from_static(b"partitions")),
            generation_id: 7,
            ..new.clone()
        };
        for version in 0..=3 {
            let copy =
                copy_subscription("cooperative-sticky", &encode_embedded(&old, version).unwrap());
            assert_eq!(copy, encode_embedded(&new, version), "version {version}");
            let copy = copy_subscription("sticky", &encode_embedded(&old, version).unwrap());
            let without_data = ConsumerProtocolSubscription { user_data: None, ..new.clone() };
            assert_eq!(copy, encode_embedded(&without_data, version), "version {version}");
        }
    }
}
