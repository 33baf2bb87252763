//! Checks a consumer group: no partition has two owners, and a new owner starts at the last commit.

use std::collections::BTreeMap;
use std::ops::Range;

use super::verdict::{Check, Verdict};
use crate::history::{
    CommitResponse, ConsumerEvent, ConsumerId, EventId, Excuse, History, Partition, Release, Step,
};

/// An offset in an OffsetCommit request.
struct SentCommit {
    id: EventId,
    consumer: ConsumerId,
    offset: i64,
    response: CommitResponse,
}

impl SentCommit {
    fn is_accepted_before(&self, id: EventId) -> bool {
        matches!(self.response, CommitResponse::Accepted(at) if at <= id)
    }
}

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    check_generations(history, verdict);
    check_commits(history, verdict);
    check_callbacks(history, verdict);
}

fn check_generations(history: &History, verdict: &mut Verdict) {
    let mut owners = BTreeMap::<_, Vec<_>>::new();
    for ((generation, topic, partition, client), &(from, until)) in &history.group.assigned {
        let others = owners.entry((generation, topic, partition)).or_default();
        if others.is_empty() {
            verdict.judge(Check::Owners, None, None);
        }
        for &(other, other_from, other_until) in &*others {
            let from = from.min(other_from);
            let until = until.max(other_until);
            let recreation =
                history.has_deleted_group(from, until).then_some(Excuse::GroupRecreated);
            let violation = format!(
                "two owners in a generation: c{other} and c{client} have {topic}-{partition} in \
                 {generation}"
            );
            verdict.judge(Check::Owners, recreation, Some(violation));
        }
        others.push((client, from, until));
    }
}

/// Checks ownership by looking at commits. A member that is cut off may wrongly believe that it
/// still owns a partition, so it counts as the owner only while its commits are accepted.
fn check_commits(history: &History, verdict: &mut Verdict) {
    let events = &history.consumers.events;
    let mut commits: BTreeMap<Partition, Vec<SentCommit>> = BTreeMap::new();
    // The event at which a member has found its start, and the judgement of that start. It counts
    // if the member goes on to commit.
    let mut starts = BTreeMap::new();
    for (id, event @ ConsumerEvent { consumer, partition, step, .. }) in events.iter().enumerate() {
        let earlier = commits.entry(*partition).or_default();
        match *step {
            Step::Sought(_) => drop(starts.insert((*consumer, *partition), (id, None))),
            Step::LookedUp(offset, sent) => {
                starts.insert(
                    (*consumer, *partition),
                    (id, Some(judge_start(history, earlier, event, offset, sent))),
                );
            }
            Step::Commit(offset, response) => {
                if let (CommitResponse::Accepted(_), Some((start, judgement))) =
                    (response, starts.get_mut(&(*consumer, *partition)))
                {
                    if let Some((excuse, violation)) = judgement.take() {
                        verdict.judge(Check::Commits, excuse, violation);
                    }
                    let mut since = earlier.iter().rev().take_while(|other| other.id > *start);
                    let rival = since
                        .find(|other| other.consumer != *consumer && other.is_accepted_before(id));
                    let violation = rival.map(|other| {
                        format!(
                            "two owners at a time: {event:?} has started before {:?}",
                            events[other.id]
                        )
                    });
                    verdict.judge(Check::Owners, None, violation);
                    if rival.is_some() {
                        *start = id;
                    }
                }
                earlier.push(SentCommit { id, consumer: *consumer, offset, response });
            }
            _ => {}
        }
    }
}

/// Judges whether the coordinator may have this offset for a request that was sent before the event
/// `sent`.
fn judge_start(
    history: &History,
    commits: &[SentCommit],
    event: &ConsumerEvent,
    offset: i64,
    sent: EventId,
) -> (Option<Excuse>, Option<String>) {
    // A commit supersedes those that were complete before it was sent.
    let newest = commits.iter().rfind(|commit| commit.is_accepted_before(sent));
    let sources = commits
        .iter()
        .filter(|commit| commit.offset == offset && commit.response != CommitResponse::Refused);
    let is_current =
        |commit: &SentCommit| newest.is_none_or(|newest| !commit.is_accepted_before(newest.id));
    if sources.clone().any(is_current) || (offset < 0 && newest.is_none()) {
        return (None, None);
    }
    // After an expiry, the group has no offset. Nothing excuses an older offset, or one that no
    // member has committed.
    let excuse = newest.filter(|_| offset < 0).and_then(|newest| {
        history.expired_offset(event.partition, history.consumers.events[newest.id].at, event.at)
    });
    (excuse, Some(format!("wrong start: {event:?}")))
}

/// Checks that two members that are both in the group never have a partition at the same time, from
/// `assigned` to the end of `revoked`.
fn check_callbacks(history: &History, verdict: &mut Verdict) {
    let events = &history.consumers.events;
    let mut open = BTreeMap::new();
    let mut sessions: Vec<(Partition, ConsumerId, Range<EventId>)> = Vec::new();
    for (id, ConsumerEvent { consumer, partition, step, .. }) in events.iter().enumerate() {
        match step {
            Step::Assigned(_) => drop(open.insert((*consumer, *partition), id)),
            Step::Released(Release::Revoked) | Step::Position(_) => {
                sessions.extend(
                    open.remove(&(*consumer, *partition))
                        .map(|from| (*partition, *consumer, from..id)),
                );
            }
            _ => {}
        }
    }
    let is_alive = |consumer: ConsumerId, ids: &Range<EventId>| {
        let mut own = events[ids.clone()].iter().filter(|event| event.consumer == consumer);
        own.any(|event| matches!(event.step, Step::Alive(sent) if sent > ids.start))
    };
    for (index, (partition, first, ids)) in sessions.iter().enumerate() {
        for (_, second, others) in
            sessions[..index].iter().filter(|other| other.0 == *partition && other.1 != *first)
        {
            let both = ids.start.max(others.start)..ids.end.min(others.end);
            if !both.is_empty() && is_alive(*first, &both) && is_alive(*second, &both) {
                let violation = format!(
                    "two owners in callbacks: {first:?} and {second:?} from {:?} on",
                    events[both.start]
                );
                verdict.judge(Check::Owners, None, Some(violation));
            }
        }
    }
}
