//! The deliberate differences from librdkafka. Each one is listed under "What differs" in
//! docs/from-rdkafka.md.
//!
//! A rule accepts only the values that the book describes. In particular, no rule explains a
//! difference in the delivered records, and the package may only commit a higher offset if the
//! program has named it, or if librdkafka is unable to commit.

use crate::transcript::ObservedStep;

pub(crate) struct ListedDifference {
    /// A phrase from the book.
    pub(crate) name: &'static str,
    /// Whether the group's offsets or the logs differ afterwards, so that the rest of the script
    /// cannot be compared.
    pub(crate) changes_state: bool,
    pub(crate) explains: fn(&Mismatch<'_>) -> bool,
}

pub(crate) const LISTED_DIFFERENCES: &[ListedDifference] = &[
    ListedDifference {
        name: "Nothing to commit is `Ok`",
        changes_state: false,
        explains: |mismatch| mismatch.is_call("commit") && mismatch.only_replaces("NoOffset", "ok"),
    },
    ListedDifference {
        name: "also sends stored offsets that the group already has",
        changes_state: false,
        explains: |mismatch| {
            mismatch.line().contains("failing-commit")
                && mismatch.is_call("commit")
                && mismatch.theirs == "NoOffset"
        },
    },
    ListedDifference {
        name: "`assign` and `incremental_assign` both work with each rebalance protocol",
        changes_state: true,
        explains: |mismatch| {
            mismatch.subject.ends_with("assign")
                && mismatch.only_replaces("Subscription error: Local: Erroneous state", "ok")
        },
    },
    ListedDifference {
        name: "a further `subscribe` leaves the group and joins it again",
        changes_state: true,
        explains: |mismatch| {
            let [first, second, ref rest @ ..] = mismatch.ours.split(", ").collect::<Vec<_>>()[..]
            else {
                return false;
            };
            let has_extra_round =
                first.replace("revoke", "assign") == second && rest.join(", ") == mismatch.theirs;
            mismatch.is_call("callbacks")
                && has_extra_round
                && mismatch.follows_repeated_subscription()
        },
    },
    ListedDifference {
        name: "also if the group's leader does not subscribe to that topic",
        changes_state: true,
        explains: |mismatch| {
            let is_stuck = |step: &ObservedStep| step.value("stuck") == "a stable group";
            mismatch.line().ends_with(" grow")
                && mismatch.is_call("callbacks")
                && mismatch.their_steps.last().is_some_and(is_stuck)
                && mismatch.has_member_without("t")
        },
    },
    ListedDifference {
        name: "`commit_callback` runs for each commit",
        changes_state: false,
        explains: |mismatch| mismatch.is_call("commit_callback") && mismatch.theirs.is_empty(),
    },
    ListedDifference {
        name: "is reported once until a fetch succeeds",
        changes_state: false,
        explains: |mismatch| {
            mismatch.subject.ends_with(" errors")
                && mismatch.theirs.split(", ").all(|error| error == mismatch.ours)
        },
    },
    ListedDifference {
        name: "A commit of lost partitions fails with `AssignmentLost`",
        changes_state: false,
        explains: |mismatch| {
            mismatch.is_call("commit")
                && mismatch.only_replaces("UnknownMemberId", "AssignmentLost")
        },
    },
    ListedDifference {
        name: "A record for a topic that has never existed fails in its delivery callback",
        changes_state: false,
        explains: |mismatch| {
            mismatch.only_replaces("UnknownTopic in send", "UnknownTopicOrPartition")
        },
    },
    ListedDifference {
        name: "A member cannot read or commit partitions that its group has not assigned to it",
        changes_state: true,
        explains: |mismatch| {
            mismatch.is_call("commit of a foreign partition") && mismatch.ours == "AssignmentLost"
        },
    },
    ListedDifference {
        name: "a member commits only the partitions that it owns",
        changes_state: true,
        explains: |mismatch| {
            let is_about_commit = mismatch.group_offsets().is_some()
                || mismatch.is_call("commit with foreign offsets")
                    && mismatch.only_replaces("ok", "AssignmentLost");
            is_about_commit && mismatch.omits_only_foreign_offsets()
        },
    },
    ListedDifference {
        name: "After `unsubscribe` and `assign`, commits work",
        changes_state: true,
        explains: |mismatch| {
            let is_refused = mismatch.theirs.starts_with("UnknownMemberId")
                || mismatch.theirs.is_empty() && mismatch.group_offsets().is_some();
            // These commits are asynchronous, so their refusal shows only in the offset that is
            // looked up.
            let finds_own_commit = (mismatch.line().split_once(" commit repeatedly "))
                .is_some_and(|(_, offset)| mismatch.ours == format!("[{offset}]"));
            (is_refused || finds_own_commit) && mismatch.follows_assignment_after_leaving()
        },
    },
    ListedDifference {
        name: "a stored offset is committed although it is lower",
        changes_state: true,
        explains: |mismatch| {
            let Some((partition, theirs, ours)) = mismatch.group_offsets() else { return false };
            let has_gone_back =
                mismatch.follows_rewind(partition) || mismatch.follows_named_start(partition);
            let is_named = ours.is_some_and(|offset| mismatch.follows_store(partition, offset));
            ours < theirs && (mismatch.theirs.is_empty() && has_gone_back || is_named)
        },
    },
    ListedDifference {
        name: "while a higher asynchronous commit has no result yet",
        changes_state: true,
        explains: |mismatch| {
            let Some((partition, theirs, ours)) = mismatch.group_offsets() else { return false };
            let [.., previous, _] = mismatch.our_steps else { return false };
            let commits_stored_offsets = mismatch.line().ends_with("commit sync");
            commits_stored_offsets
                && ours < theirs
                && previous.line.contains(&format!("commit async {partition}="))
        },
    },
    ListedDifference {
        name: "A member joins again only after its rebalance callback has returned",
        changes_state: true,
        explains: |mismatch| {
            mismatch.is_call("commit sync in post-revoke")
                && ["IllegalGeneration", "RebalanceInProgress"]
                    .iter()
                    .any(|error| mismatch.only_replaces(error, "ok"))
        },
    },
    ListedDifference {
        name: "A seek to the beginning or the tail discards it",
        changes_state: false,
        explains: |mismatch| {
            // Without a stored offset, no request is sent that could meet the injected error.
            let [_, "failing-commit", _] = mismatch.line().split(' ').collect::<Vec<_>>()[..]
            else {
                return false;
            };
            let mut since_last_record = mismatch.our_steps.iter().rev().take_while(|step| {
                !step.observations.keys().any(|subject| subject.contains(" records "))
            });
            mismatch.is_call("commit")
                && mismatch.ours == "ok"
                && since_last_record.any(|step| step.line.contains(" seek "))
        },
    },
    ListedDifference {
        name: "A seek back also lowers the stored offset",
        changes_state: true,
        explains: |mismatch| {
            let Some((partition, theirs, ours)) = mismatch.group_offsets() else { return false };
            // Without a stored offset, the last auto-commit does not overwrite the commit of a
            // hook.
            let is_from_hook = mismatch.follows(&format!("commit sync *={}", mismatch.ours));
            (ours < theirs || mismatch.ours.is_empty() || is_from_hook)
                && mismatch.follows_rewind(partition)
        },
    },
];

/// A subject with different values in one step. A value is empty if the client has not observed the
/// subject.
pub(crate) struct Mismatch<'a> {
    pub(crate) subject: &'a str,
    pub(crate) theirs: &'a str,
    pub(crate) ours: &'a str,
    /// The steps so far, including this one.
    pub(crate) their_steps: &'a [ObservedStep],
    pub(crate) our_steps: &'a [ObservedStep],
}

impl Mismatch<'_> {
    fn line(&self) -> &str {
        self.our_steps.last().map_or("", |step| &step.line)
    }

    /// Whether the last subscription before this step repeats an earlier one of its member.
    fn follows_repeated_subscription(&self) -> bool {
        let mut lines = self
            .our_steps
            .iter()
            .rev()
            .skip(1)
            .map(|step| &step.line)
            .filter(|line| line.contains("subscribe"));
        lines.next().is_some_and(|last| lines.find(|line| line[..1] == last[..1]) == Some(last))
    }

    /// Whether the last subscription of a member lacks this topic.
    fn has_member_without(&self, topic: &str) -> bool {
        ["a subscribe ", "b subscribe "].into_iter().any(|call| {
            let last = self.our_steps.iter().rev().find_map(|step| step.line.strip_prefix(call));
            last.is_some_and(|topics| topics.split(' ').all(|other| other != topic))
        })
    }

    fn is_call(&self, name: &str) -> bool {
        self.subject.split_once(' ').is_some_and(|(_, call)| call.starts_with(name))
    }

    /// Whether all values are equal, except that we have `replacement` where librdkafka has
    /// `original`.
    fn only_replaces(&self, original: &str, replacement: &str) -> bool {
        let theirs = self.theirs.split(", ");
        let ours = self.ours.split(", ");
        theirs.clone().count() == ours.clone().count()
            && theirs
                .zip(ours)
                .all(|(theirs, ours)| theirs == ours || theirs == original && ours == replacement)
    }

    fn follows(&self, text: &str) -> bool {
        self.our_steps.iter().any(|step| step.line.contains(text))
    }

    fn follows_assignment_after_leaving(&self) -> bool {
        let earlier = &self.our_steps[..self.our_steps.len() - 1];
        earlier
            .windows(2)
            .any(|pair| pair[0].line == "a unsubscribe" && pair[1].line.starts_with("a assign "))
    }

    fn follows_rewind(&self, partition: &str) -> bool {
        self.follows(&format!("seek {partition}"))
            || self.follows("seek *")
            || self.follows(&format!("{partition} OFFSET_OUT_OF_RANGE"))
    }

    /// Whether the program has stored the record before this offset with `store_offset`.
    fn follows_store(&self, partition: &str, offset: i64) -> bool {
        let call = format!(" store {partition} {}", offset - 1);
        self.our_steps.iter().any(|step| step.line.ends_with(&call))
    }

    fn follows_named_start(&self, partition: &str) -> bool {
        let names_start =
            |line: &str| line.contains("assign ") && line.contains(&format!("{partition}="));
        self.follows("pre-assign start")
            || self.our_steps.iter().any(|step| names_start(&step.line))
    }

    /// Whether this step commits a list with foreign partitions, of which the package has committed
    /// all others as librdkafka has, and none of the foreign ones. The comparison ends at such a
    /// step, so this is the only check of its offsets.
    fn omits_only_foreign_offsets(&self) -> bool {
        let Some(step) = self.our_steps.last() else { return false };
        let foreign = step.value("foreign offsets");
        let is_as_listed = |word: &str| {
            let Some((partition, offset)) = word.split_once('=') else { return true };
            let subject = format!("group offset {partition}");
            if foreign.contains(word) {
                step.value(&subject) != offset
            } else {
                current_offset(self.our_steps, &subject)
                    == current_offset(self.their_steps, &subject)
            }
        };
        !foreign.is_empty() && step.line.split(' ').all(is_as_listed)
    }

    /// If the subject is a committed offset, returns its partition with librdkafka's current offset
    /// and ours.
    fn group_offsets(&self) -> Option<(&str, Option<i64>, Option<i64>)> {
        let partition = self.subject.strip_prefix("group offset ")?;
        Some((
            partition,
            current_offset(self.their_steps, self.subject),
            current_offset(self.our_steps, self.subject),
        ))
    }
}

fn current_offset(steps: &[ObservedStep], subject: &str) -> Option<i64> {
    steps.iter().rev().find_map(|step| step.value(subject).rsplit(", ").next()?.parse().ok())
}
