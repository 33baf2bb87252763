//! Share groups.

use std::collections::BTreeMap;

use milena_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

use super::*;
use crate::coordinator::group::consumer::{PartitionSet, Subscriber};
use crate::coordinator::group::share::simple_assignor;
use crate::coordinator::group::{ShareHeartbeat, ShareStateChange, share_members, share_state};

impl Groups {
    fn on_share_group<T: Send + 'static>(
        &mut self,
        operation: impl FnOnce(&mut GroupContext<'_>, &str) -> T + Send + 'static,
    ) -> T {
        let pending = self.shard.submit(key(), |context, to| {
            let result = operation(context, "g");
            context.respond(to, Ok(result));
        });
        response_of(pending).unwrap()
    }

    fn share_heartbeat(
        &mut self,
        id: &str,
        member_epoch: i32,
        topic: Option<&str>,
    ) -> (ShareGroupHeartbeatResponse, Option<ShareStateChange>) {
        let subscribed_topic_names = topic.map(|name| vec![name.to_owned()]);
        let request = ShareGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: id.into(),
            member_epoch,
            rack_id: None,
            subscribed_topic_names,
        };
        let heartbeat = ShareHeartbeat { request, client_id: "c".into(), client_host: "/h".into() };
        self.on_share_group(move |context, _| share_members::heartbeat(context, &heartbeat))
    }

    fn complete_change(&mut self, change: Option<ShareStateChange>) {
        self.on_share_group(|context, id| share_state::complete(context, id, change));
    }

    /// Joins with the topic `t`, and initializes it. Returns the response from before that.
    fn join_share_group(&mut self, id: &str) -> ShareGroupHeartbeatResponse {
        let (response, change) = self.share_heartbeat(id, 0, Some("t"));
        self.complete_change(change);
        response
    }
}

fn partition_count(response: ShareGroupHeartbeatResponse) -> usize {
    response.assignment.unwrap().topic_partitions.iter().map(|topic| topic.partitions.len()).sum()
}

#[test]
fn share_18_epochs_are_checked_also_after_a_failover() {
    let mut groups = Groups::new();
    let previous = groups.join_share_group("a").member_epoch;
    assert_eq!(groups.share_heartbeat("a", previous, None).0.member_epoch, previous + 1);
    groups.shard.change_leader();
    assert_eq!(partition_count(groups.share_heartbeat("a", previous, None).0), 4);
    for (id, epoch, code) in [
        ("a", previous + 1, ErrorCode::NONE),
        ("a", previous - 1, ErrorCode::FENCED_MEMBER_EPOCH),
        ("a", previous + 2, ErrorCode::FENCED_MEMBER_EPOCH),
        ("b", previous, ErrorCode::UNKNOWN_MEMBER_ID),
        ("b", 0, ErrorCode::INVALID_REQUEST),
    ] {
        assert_eq!(groups.share_heartbeat(id, epoch, None).0.error_code, code, "{id} {epoch}");
    }
}

#[test]
fn share_18_groups_of_different_types_cannot_share_an_id() {
    assert_eq!(Groups::pair().join_share_group("a").error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    let mut groups = Groups::new();
    groups.join_share_group("a");
    assert_eq!(refused(groups.join("")), ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    assert_eq!(groups.commit_as("", -1), Err(ErrorCode::GROUP_ID_NOT_FOUND));
}

#[test]
fn share_18_full_group_has_room_after_a_session_timeout() {
    let mut groups = Groups::new();
    groups.shard.config.share.max_size = 1;
    groups.join_share_group("a");
    groups.shard.change_leader();
    groups.shard.advance(Duration::from_secs(44));
    assert_eq!(groups.join_share_group("b").error_code, ErrorCode::GROUP_MAX_SIZE_REACHED);
    groups.shard.advance(Duration::from_secs(1));
    assert_eq!(partition_count(groups.join_share_group("b")), 4);
}

#[test]
fn share_19_assignment_is_even_and_moves_little() {
    for partitions in [1, 3, 7, 40] {
        let mut targets = Vec::new();
        for step in 0..39 {
            if step < 20 {
                targets.insert(step / 2, PartitionSet::new());
            } else {
                targets.remove(step % targets.len());
            }
            let topics = BTreeMap::from([(Uuid([1; 16]), partitions)]);
            let members = targets.iter().map(|target| Subscriber {
                member_id: "",
                instance_id: None,
                topics: topics.clone(),
                target,
            });
            let next = simple_assignor::assign(&members.collect::<Vec<_>>());
            let is_even = |counts: Vec<usize>| {
                counts.iter().all(|a| *a > 0 && counts.iter().all(|b| a.abs_diff(*b) <= 1))
            };
            let members_of =
                |number| next.iter().flatten().filter(|partition| partition.1 == number).count();
            assert!(is_even(next.iter().map(PartitionSet::len).collect()), "{next:?}");
            assert!(is_even((0..).take(partitions).map(members_of).collect()), "{next:?}");
            let moved: usize = targets
                .iter()
                .zip(&next)
                .map(|(before, after)| before.difference(after).count())
                .sum();
            assert!(moved <= partitions.div_ceil(next.len()), "{targets:?} to {next:?}");
            targets = next;
        }
    }
}

#[test]
fn share_20_partitions_are_assigned_once_initialized() {
    let mut groups = Groups::new();
    let first = groups.share_heartbeat("a", 0, Some("t")).1;
    assert_eq!(groups.share_heartbeat("a", 0, Some("t")).1, None, "one change at a time");
    groups.complete_change(None);
    assert_eq!(groups.share_heartbeat("a", 0, Some("t")).1, first, "after a failure");
    groups.shard.advance(Duration::from_secs(15));
    assert_eq!(partition_count(groups.join_share_group("a")), 0);
    groups.set_topic("t", 1, 6);
    for expected in [4, 6] {
        groups.shard.advance(Duration::from_secs(1));
        assert_eq!(partition_count(groups.join_share_group("a")), expected);
    }
}

#[test]
fn share_51_only_new_partitions_of_a_known_topic_count_as_added() {
    let mut groups = Groups::new();
    // The first try of each change fails.
    for (partitions, added) in [(4, vec![]), (6, vec![4, 5])] {
        groups.set_topic("t", 1, partitions);
        for succeeds in [false, true] {
            let change = groups.share_heartbeat("a", 0, Some("t")).1.unwrap();
            assert_eq!(
                change.added.iter().map(|partition| partition.1).collect::<Vec<i32>>(),
                added
            );
            groups.complete_change(succeeds.then_some(change));
        }
    }
}

#[test]
fn share_21_only_an_empty_group_is_altered_or_deleted() {
    let mut groups = Groups::new();
    let state = |groups: &mut Groups| {
        groups.on_share_group(|context, id| share_members::describe(context, id).group_state)
    };
    let delete = |groups: &mut Groups| {
        groups.on_share_group(|context, id| share_state::begin_delete(context, id, None))
    };
    groups.join_share_group("a");
    assert_eq!(state(&mut groups), "Stable");
    assert_eq!(delete(&mut groups), Err(ErrorCode::NON_EMPTY_GROUP));
    assert_eq!(
        groups.on_share_group(|context, id| share_state::begin_alter(context, id, &[])),
        Err(ErrorCode::NON_EMPTY_GROUP)
    );
    groups.share_heartbeat("a", -1, None);
    assert_eq!(state(&mut groups), "Empty");
    delete(&mut groups).unwrap();
    groups.shard.change_leader();
    let repeated = delete(&mut groups).unwrap();
    assert_eq!(repeated.deleted.len(), 4);
    groups.complete_change(Some(repeated));
    groups.on_share_group(share_state::delete_group).unwrap();
    assert_eq!((state(&mut groups).as_str(), groups.shard.state().bytes), ("Dead", 0));
}
