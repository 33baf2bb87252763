//! What producers and consumers need from the logs: leaders that serve them, valid offsets, and no
//! transaction that stays open.

use std::collections::BTreeMap;
use std::time::Duration;

use milena_core::consumer::IsolationLevel;
use milena_protocol::ErrorCode;

use super::{Diagnosis, fault_if};
use crate::doctor::broker_details::{
    CommittedOffset, Group, INTERNAL_TOPICS, Log, OFFSETS_TOPIC, OpenTransaction, PartitionName,
    coordinator_partition,
};
use crate::doctor::report::{FindingCode, Severity};

/// A transaction is reported once it has been open for this time, which is the default of
/// transaction.timeout.ms.
const LONG_TRANSACTION: Duration = Duration::from_secs(60);
/// The size of a batch with one empty record.
const SMALLEST_BATCH: usize = 68;

impl<'a> Diagnosis<'a> {
    pub(super) fn check_logs(&mut self) {
        // An open transaction blocks only consumers that read committed records.
        let isolation_level = self.setup.clients.member.consumer.isolation_level;
        let severity = fault_if(isolation_level == IsolationLevel::ReadCommitted);

        let mut unknown = Vec::new();
        let mut last_reason = "";
        for (id, details) in self.broker_details.clone() {
            let logs = match &details.logs {
                Ok(logs) => logs,
                Err(reason) => {
                    self.skip(format!("the logs of broker {id}"), reason);
                    continue;
                }
            };

            // The checks of the groups cover their partitions of the offsets topic.
            for ((topic, index), log) in
                logs.iter().filter(|((topic, _), _)| topic != OFFSETS_TOPIC)
            {
                let name = format!("{topic}-{index}");
                match log.as_ref().map(|log| &log.open_transaction) {
                    Ok(Ok(None)) => {}
                    Ok(Ok(Some(open))) => {
                        if let Some(detail) = self.describe_if_long(open) {
                            let item = format!("{name} at offset {}", open.first_offset);
                            self.add(severity, FindingCode::OpenTransaction, item, detail);
                        }
                    }
                    Ok(Err(reason)) => {
                        last_reason = reason;
                        unknown.push(name);
                    }
                    // A new leader hides its offsets until its followers have caught up (KIP-207),
                    // but it accepts records.
                    Err(&ErrorCode::OFFSET_NOT_AVAILABLE) => {
                        last_reason = "the leader is new";
                        unknown.push(name);
                    }
                    Err(code) => {
                        let detail = format!("broker {id} responds with {code}");
                        self.add(Severity::Fault, FindingCode::LeaderNotServing, name, detail);
                    }
                }
            }
        }

        self.skip_all("the age of open transactions in", &unknown, last_reason);
    }

    /// Returns the owner and the age of a transaction that has been open for too long.
    ///
    /// The coordinator knows when a transaction began. But it has forgotten a hanging transaction
    /// (KIP-664), and it hides those that the user may not describe. For these, the timestamp of
    /// the last record has to do, although applications can choose it freely.
    fn describe_if_long(&self, open: &OpenTransaction) -> Option<String> {
        let ongoing =
            self.broker_details.values().find_map(|details| details.ongoing.get(&open.producer_id));
        let since = match ongoing {
            Some(ongoing) => ongoing.started_at,
            None => open.last_timestamp,
        };
        let age = self.setup.started_at.saturating_sub(since);
        if age < LONG_TRANSACTION {
            return None;
        }

        let minutes = age.as_secs() / 60;
        Some(match ongoing {
            Some(ongoing) => {
                format!("transactional id {} opened it {minutes} min ago", ongoing.transactional_id)
            }
            None => {
                format!("the last record of producer {} is {minutes} min old", open.producer_id)
            }
        })
    }

    fn log(&self, name: &PartitionName) -> Option<&'a Log> {
        let mut all = self.broker_details.values().copied();
        all.find_map(|details| details.logs.as_ref().ok()?.get(name)?.as_ref().ok())
    }

    /// Checks that a member knows where to start. `group` is `None` if the cluster has no groups
    /// yet.
    pub(super) fn check_committed_offsets(&mut self, id: &str, group: Option<&Group>) {
        let offsets = match group.map(|group| &group.offsets) {
            None => None,
            Some(Ok(offsets)) => Some(offsets),
            Some(Err(reason)) => return self.skip(format!("the offsets of group {id}"), reason),
        };

        let has_pending_offset = offsets.is_some_and(|offsets| {
            offsets.values().any(|offset| *offset == CommittedOffset::Pending)
        });
        if has_pending_offset {
            self.check_pending_offsets(id);
        }

        for (name, offset) in offsets.into_iter().flatten() {
            if let CommittedOffset::Stable(offset) = offset {
                self.check_offset_range(id, name, *offset);
            }
        }
        if self.setup.forbids_offset_reset() {
            self.check_every_partition_has_an_offset(id, offsets);
        }
    }

    fn check_offset_range(&mut self, id: &str, name: &PartitionName, offset: i64) {
        let Some(log) = self.log(name) else { return };
        let deleted = log.start_offset.unwrap_or(0).saturating_sub(offset);
        let detail = match deleted {
            1 => format!("1 record was deleted before group {id} read it"),
            2.. => format!("{deleted} records were deleted before group {id} read them"),
            _ if offset > log.high_watermark => {
                format!("group {id} is beyond the end, which is at {}", log.high_watermark)
            }
            _ => return,
        };

        // A busy group may commit beyond the high watermark that we read a moment earlier. The
        // offset in the item makes sure that only a commit which stays the same counts in the
        // second round.
        let (topic, index) = name;
        let item = format!("{topic}-{index} at offset {offset}");
        if self.setup.forbids_offset_reset() {
            self.add(Severity::Fault, FindingCode::NoValidOffset, item, detail);
        } else {
            self.add(Severity::Advice, FindingCode::OffsetOutOfRange, item, detail);
        }
    }

    fn check_every_partition_has_an_offset(
        &mut self,
        id: &str,
        offsets: Option<&BTreeMap<PartitionName, CommittedOffset>>,
    ) {
        let setup = self.setup;
        if setup.topics.is_empty() {
            return self.skip(format!("the offsets of group {id}"), "no topic is named");
        }

        for topic in &setup.topics {
            let Some(entry) = self.members.iter().find_map(|member| member.view.topics.get(topic))
            else {
                continue;
            };
            for index in entry.partitions.keys() {
                let has_offset =
                    offsets.is_some_and(|offsets| offsets.contains_key(&(topic.clone(), *index)));
                if !has_offset {
                    let item = format!("{topic}-{index}");
                    let detail = format!("group {id} has committed none");
                    self.add(Severity::Fault, FindingCode::NoValidOffset, item, detail);
                }
            }
        }
    }

    /// Offsets are pending for a moment in every transaction that commits some. That blocks members
    /// only if the transaction stays open.
    fn check_pending_offsets(&mut self, id: &str) {
        let count = self.internal_topics.get(OFFSETS_TOPIC).map_or(0, BTreeMap::len);
        let log = coordinator_partition(id, count)
            .and_then(|index| self.log(&(OFFSETS_TOPIC.to_owned(), index)));

        match log.map(|log| &log.open_transaction) {
            Some(Ok(None)) => {}
            Some(Ok(Some(open))) => {
                if let Some(detail) = self.describe_if_long(open) {
                    let item = format!("the offsets of group {id}");
                    self.add(Severity::Fault, FindingCode::OpenTransaction, item, detail);
                }
            }
            Some(Err(_)) | None => self.skip(
                format!("the age of the open transaction with offsets of group {id}"),
                format!("it needs the Read permission on {OFFSETS_TOPIC}"),
            ),
        }
    }

    /// Checks the limits and rules that topics have for records.
    ///
    /// The doctor does not know the application's records, so it lists the rules of a topic as not
    /// checked. But a user who sets max.request.size probably has records of that size, so that is
    /// compared with the topic's limit.
    pub(super) fn check_records(&mut self) {
        let setup = self.setup;
        let producer = &self.setup.clients.producer;
        if producer.is_max_request_size_set && producer.max_request_size < SMALLEST_BATCH {
            let item = format!("max.request.size={}", producer.max_request_size);
            let detail = format!("even the smallest batch has {SMALLEST_BATCH} bytes");
            self.add(Severity::Fault, FindingCode::SettingRefused, item, detail);
        }

        if setup.may_have_producer()
            && let Some(details) = self.details()
        {
            for rule in &details.record_rules {
                let check = format!("the {} of records for topic {}", rule.field, rule.topic);
                self.skip(check, format!("with {}, the topic refuses some records", rule.setting));
            }
        }

        for topic in &setup.topics {
            if INTERNAL_TOPICS.contains(&topic.as_str()) && setup.may_have_producer() {
                let severity = fault_if(setup.clients.has_producer_setting);
                self.add(severity, FindingCode::TopicInternal, topic.clone(), String::new());
            }

            let Some(&limit) =
                self.details().and_then(|details| details.max_message_bytes.get(topic))
            else {
                continue;
            };
            let item = format!("topic {topic}");
            let detail = format!("max.message.bytes={limit}");
            if limit < SMALLEST_BATCH {
                self.add(Severity::Fault, FindingCode::RecordSizeLimit, item, detail);
            } else if producer.is_max_request_size_set && limit < producer.max_request_size {
                let detail = format!(
                    "{detail}, but the producer has max.request.size={}",
                    producer.max_request_size
                );
                self.add(Severity::Advice, FindingCode::RecordSizeLimit, item, detail);
            }
        }
    }
}
