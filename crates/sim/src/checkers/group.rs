//! Checks a consumer group: no partition has two owners, and a new owner starts at the last commit.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::history::{
    CommitResponse, ConsumerEvent, ConsumerId, EventId, History, Partition, Point, Release, Step,
};

pub(super) const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// An offset in an OffsetCommit request.
struct SentCommit {
    id: EventId,
    consumer: ConsumerId,
    point: Point,
    response: CommitResponse,
}

impl SentCommit {
    fn is_accepted_before(&self, id: EventId) -> bool {
        matches!(self.response, CommitResponse::Accepted(at) if at <= id)
    }
}

pub(super) fn check(history: &History) -> Vec<String> {
    // A coordinator that has lost its log uses generations again, and brings back members that were removed.
    if history.has_lost(OFFSETS_TOPIC) {
        return Vec::new();
    }
    let mut violations = Vec::new();
    // A converted group, and one that was deleted while it was empty, also use generations again.
    let may_be_deleted = history.cluster.may_pass(history.cluster.group_cleanup_interval);
    if history.group.protocols.len() < 2 && !may_be_deleted {
        check_generations(history, &mut violations);
    }
    check_commits(history, &mut violations);
    if !has_two_topics_of_a_name(history) {
        check_callbacks(&history.consumers.events, &mut violations);
    }
    violations
}

/// With KIP-848, the partitions of a new topic do not wait for the owners of the deleted topic with that name. Callbacks have only
/// the name, and so have older commits.
fn has_two_topics_of_a_name(history: &History) -> bool {
    !history.deleted.is_empty() && history.group.protocols.contains(&true)
}

fn check_generations(history: &History, violations: &mut Vec<String>) {
    let mut owners = BTreeMap::new();
    for (generation, topic, partition, client) in &history.group.assigned {
        if let Some(other) = owners.insert((generation, topic, partition), client) {
            violations.push(format!(
                "two owners in a generation: c{other} and c{client} have {topic}-{partition} in {generation}"
            ));
        }
    }
}

/// A member that is cut off may believe that it still has a partition. It really has it while its commits are accepted.
fn check_commits(history: &History, violations: &mut Vec<String>) {
    let mut commits: BTreeMap<Partition, Vec<SentCommit>> = BTreeMap::new();
    // The event at which a member has found its start, and what is wrong with that start.
    let mut starts: BTreeMap<(ConsumerId, Partition), (EventId, Option<String>)> = BTreeMap::new();
    for (id, event @ ConsumerEvent { consumer, partition, step, .. }) in
        history.consumers.events.iter().enumerate()
    {
        let earlier = commits.entry(*partition).or_default();
        match *step {
            Step::Sought(_) => drop(starts.insert((*consumer, *partition), (id, None))),
            Step::LookedUp(point, sent) => {
                let is_right = may_be_current(history, earlier, point, sent);
                starts.insert(
                    (*consumer, *partition),
                    (id, (!is_right).then(|| format!("wrong start: {event:?}"))),
                );
            }
            Step::Commit(point, response) => {
                if let (CommitResponse::Accepted(_), Some((start, violation))) =
                    (response, starts.get_mut(&(*consumer, *partition)))
                {
                    violations.extend(violation.take());
                    let mut since = earlier.iter().rev().take_while(|other| other.id > *start);
                    let is_rival = |other: &&SentCommit| {
                        // A classic member of a converted group follows the name.
                        let is_same_topic = !point.topic_id.is_zero()
                            && other.point.topic_id == point.topic_id
                            && !history.group.protocols.contains(&false);
                        other.consumer != *consumer && (is_same_topic || !has_two_topics_of_a_name(history))
                    };
                    if let Some(other) = since.find(|other| is_rival(other) && other.is_accepted_before(id)) {
                        let other = &history.consumers.events[other.id];
                        violations
                            .push(format!("two owners at a time: {event:?} has started before {other:?}"));
                        *start = id;
                    }
                }
                earlier.push(SentCommit { id, consumer: *consumer, point, response });
            }
            _ => {}
        }
    }
}

/// Whether the coordinator may have this offset for a request that was sent before the event `sent`.
fn may_be_current(history: &History, commits: &[SentCommit], point: Point, sent: EventId) -> bool {
    let is_recreated = !history.deleted.is_empty();
    // It replaces the commits that were complete before it was sent.
    let newest = commits.iter().rfind(|commit| commit.is_accepted_before(sent) && !is_recreated);
    if point.offset < 0 {
        return newest.is_none() || history.may_expire_offsets();
    }
    let mut sources = commits
        .iter()
        .filter(|commit| commit.point.offset == point.offset && commit.point.may_be_in(point.topic_id));
    sources.any(|commit| match commit.response {
        CommitResponse::Unknown => true,
        CommitResponse::Accepted(at) => newest.is_none_or(|newest| at > newest.id),
        CommitResponse::Refused => false,
    })
}

/// Two members that are both in the group never have a partition at the same time, from `assigned` to the end of `revoked`.
fn check_callbacks(events: &[ConsumerEvent], violations: &mut Vec<String>) {
    let mut open = BTreeMap::new();
    let mut tenures: Vec<(Partition, ConsumerId, Range<EventId>)> = Vec::new();
    for (id, ConsumerEvent { consumer, partition, step, .. }) in events.iter().enumerate() {
        match step {
            Step::Assigned(_) => drop(open.insert((*consumer, *partition), id)),
            Step::Released(Release::Revoked) | Step::Position(_) => {
                tenures.extend(
                    open.remove(&(*consumer, *partition)).map(|from| (*partition, *consumer, from..id)),
                );
            }
            _ => {}
        }
    }
    let is_alive = |consumer: ConsumerId, ids: &Range<EventId>| {
        let mut own = events[ids.clone()].iter().filter(|event| event.consumer == consumer);
        own.any(|event| matches!(event.step, Step::Alive(sent) if sent > ids.start))
    };
    for (index, (partition, first, ids)) in tenures.iter().enumerate() {
        for (_, second, others) in
            tenures[..index].iter().filter(|other| other.0 == *partition && other.1 != *first)
        {
            let both = ids.start.max(others.start)..ids.end.min(others.end);
            if !both.is_empty() && is_alive(*first, &both) && is_alive(*second, &both) {
                violations.push(format!(
                    "two owners in callbacks: {first:?} and {second:?} from {:?} on",
                    events[both.start]
                ));
            }
        }
    }
}
