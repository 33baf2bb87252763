//! The findings about producers: lost records, and records that were written twice.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use super::advice::AdviceKind;
use super::facts::{ReportInput, count_of, join_places, name_places};
use super::logs::RecordDigest;
use super::types::{Evidence, Finding, FindingKind};
use crate::faults::journal::{ClientAction, ClientIndex, JournalEvent, ResponseStatus, SeenAppend};

#[derive(Default)]
struct Loss {
    records: u64,
    places: Vec<Evidence>,
    brokers: BTreeSet<i32>,
}

/// Finds records that were acknowledged, or received with acks=0, and that the leader does not
/// have.
pub(super) fn lost(facts: &ReportInput, gaps: &mut Vec<String>) -> Vec<Finding> {
    let mut losses = BTreeMap::<(ClientIndex, i16), Loss>::new();
    let last_election: BTreeMap<_, _> =
        facts.journal.leaders.iter().map(|seen| (seen.partition, seen.at)).collect();
    let mut unknown = 0;

    for event in &facts.journal.events {
        let Some(client) = event.client else { continue };
        let (partition, offsets, records, acks) = match &event.action {
            ClientAction::Append(append) if append.is_acknowledged() || append.acks == 0 => {
                let Some(log) = facts.logs.get(&append.partition) else { continue };
                match log.has_kept(append) {
                    Some(false) => {}
                    // Retention or compaction has removed these offsets, so the log no longer shows
                    // whether it kept the records. With acks=0 or acks=1, a later election may have
                    // lost them, so report that evidence is missing.
                    None if append.acks >= 0
                        && last_election.get(&append.partition) > Some(&event.at) =>
                    {
                        unknown += append.records();
                        continue;
                    }
                    Some(true) | None => continue,
                }
                let offsets = *append.offsets.start()..append.offsets.end() + 1;
                (append.partition, Some(offsets), append.records(), append.acks)
            }
            // With acks=0, the producer does not learn that the broker has refused its records.
            ClientAction::Refusal { partition, records, acks: 0, .. }
                if facts.logs.contains_key(partition) =>
            {
                (*partition, None, *records, 0)
            }
            _ => continue,
        };

        let loss = losses.entry((client, acks)).or_default();
        loss.records += records;
        loss.places.push(facts.place(partition, offsets, Some(event.at)));
        loss.brokers.insert(event.broker);
    }

    if unknown > 0 {
        let records = count_of(unknown, "record");
        gaps.push(format!(
            "retention or compaction has removed the offsets of {records} that a new leader may \
             have lost"
        ));
    }

    losses
        .into_iter()
        .map(|((client, acks), loss)| describe_loss(facts, client, acks, loss))
        .collect()
}

fn describe_loss(facts: &ReportInput, client: ClientIndex, acks: i16, loss: Loss) -> Finding {
    let name = facts.name(client);
    let places = join_places(loss.places);
    let records = count_of(loss.records, if acks == 0 { "record" } else { "acknowledged record" });
    let summary = format!("{name} lost {records}: {}.", name_places(&places));
    let finding = Finding::new(FindingKind::Lost, Some(name), loss.records, summary).at(places);

    let ids: Vec<String> = loss.brokers.iter().map(i32::to_string).collect();
    let brokers = format!("broker {}", ids.join(" and "));
    match acks {
        0 => finding
            .because(format!(
                "It sends with acks=0, so it did not learn that the records for {brokers} were \
                not kept."
            ))
            .with_advice(AdviceKind::AcksAll),
        1 => finding
            .because(format!(
                "It sends with acks=1, so {brokers} acknowledged them before a follower had them."
            ))
            .with_advice(AdviceKind::AcksAll),
        _ => finding.because(
            "It sends with acks=all, so the cause is in the cluster: check the topic's replicas, \
             min.insync.replicas and unclean.leader.election.enable.",
        ),
    }
}

/// A committed record of a client, with its batch.
#[derive(Clone, Copy)]
struct WrittenRecord<'a> {
    event: &'a JournalEvent,
    append: &'a SeenAppend,
    record: &'a RecordDigest,
    is_in_doubt: bool,
}

/// Finds records that the log has kept without an acknowledgement, and that their client wrote
/// again.
///
/// A retry can have other batches, timestamps and partitions, so records are compared by their
/// content.
pub(super) fn written_twice(facts: &ReportInput) -> Vec<Finding> {
    // If a broker has recognized a retry and acknowledged it, the original is no longer in doubt.
    let acknowledged: BTreeSet<_> = facts
        .appends()
        .filter(|(_, append)| append.is_duplicate && append.is_acknowledged())
        .map(|(_, append)| (append.partition, *append.offsets.start()))
        .collect();

    let mut by_content = HashMap::<_, Vec<WrittenRecord<'_>>>::new();
    for (event, append) in facts.appends().filter(|(_, append)| !append.is_duplicate) {
        let (Some(client), Some(log)) = (event.client, facts.logs.get(&append.partition)) else {
            continue;
        };

        let offsets = *append.offsets.start()..append.offsets.end() + 1;
        let is_kept_and_committed = log.has_kept(append) == Some(true)
            && log.batches_in(offsets.clone()).all(|batch| log.is_committed(batch));
        if !is_kept_and_committed {
            continue;
        }

        let is_in_doubt =
            append.is_in_doubt() && !acknowledged.contains(&(append.partition, offsets.start));
        for record in log.records_in(offsets) {
            let copies =
                by_content.entry((client, append.partition.topic, record.content)).or_default();
            copies.push(WrittenRecord { event, append, record, is_in_doubt });
        }
    }

    let mut repeated = BTreeMap::<(ClientIndex, bool), Vec<Evidence>>::new();
    for ((client, ..), copies) in &by_content {
        for WrittenRecord { event, append, record, .. } in retries(facts, copies) {
            let offsets = record.offset..record.offset + 1;
            let place = facts.place(append.partition, Some(offsets), Some(event.at));
            let is_idempotent = append.producer_id >= 0;
            repeated.entry((*client, is_idempotent)).or_default().push(place);
        }
    }

    let findings = repeated.into_iter().map(|((client, is_idempotent), places)| {
        let name = facts.name(client);
        let count = places.len() as u64;
        let places = join_places(places);
        let summary =
            format!("{name} wrote {} twice: {}.", count_of(count, "record"), name_places(&places));
        let finding = Finding::new(FindingKind::Duplicated, Some(name), count, summary).at(places);
        let finding = finding.failing(facts.expected.is_exactly_once);

        if is_idempotent {
            finding.because(
                "It got no acknowledgement, and sent them again with another producer id, epoch \
                or sequence number.",
            )
        } else {
            finding
                .because("It got no acknowledgement, and sent them again without idempotence.")
                .with_advice(AdviceKind::Idempotence)
        }
    });
    findings.collect()
}

/// Returns the copies of one content that repeat an earlier copy without an acknowledgement.
fn retries<'a>(facts: &ReportInput, copies: &[WrittenRecord<'a>]) -> Vec<WrittenRecord<'a>> {
    // If a client repeats a record that was not in doubt, it sends equal records on purpose. In
    // that case, a copy counts as a retry only if it also has the timestamp of the original.
    let repeats_on_purpose = copies.iter().rev().skip(1).any(|copy| !copy.is_in_doubt);
    // The copies in doubt whose retry has not been found yet, by their timestamp if that matters.
    let mut waiting = HashMap::<Option<i64>, VecDeque<WrittenRecord<'a>>>::new();
    let mut retries = Vec::new();

    for copy in copies {
        let timestamp = repeats_on_purpose.then_some(copy.record.timestamp);
        let originals = waiting.entry(timestamp).or_default();
        if let Some(original) =
            originals.pop_front_if(|original| can_repeat(copy.append, original.append))
            && !facts.has_crashed(copy.event.client, original.event.at, copy.event.at)
        {
            retries.push(*copy);
        }

        if copy.is_in_doubt {
            originals.push_back(*copy);
        }
    }

    retries
}

/// Whether `copy` can be a retry of `original`. A client retries only after it has lost the
/// connection, or has got an error.
fn can_repeat(copy: &SeenAppend, original: &SeenAppend) -> bool {
    // A broker recognizes the retry of an idempotent producer and does not append it. So a second
    // append with the same producer id and epoch has a new sequence number, and is no retry.
    let producer = |append: &SeenAppend| (append.producer_id, append.producer_epoch);
    let is_next_sequence = copy.producer_id >= 0 && producer(copy) == producer(original);

    let first = original.response;
    let second = copy.response;
    let is_after_error = first.status == ResponseStatus::Failed && second.number > first.number;
    !is_next_sequence && (first.connection != second.connection || is_after_error)
}
