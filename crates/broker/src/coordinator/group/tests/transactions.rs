//! Offsets in transactions.

use milena_protocol::records::EndTransactionMarker;

use super::super::state::MAX_STATE_BYTES;
use super::*;
use crate::coordinator::runtime::{ProducerInstance, TransactionalWrite, TxnMarker};

impl Groups {
    fn commit_in(
        &mut self,
        producer_id: i64,
        committer: MemberInGeneration,
        value: i64,
    ) -> Result<(), ErrorCode> {
        let offsets = vec![OffsetToCommit {
            topic: "t".to_owned(),
            partition: 0,
            value: offset(1, value, self.shard.now_ms),
        }];
        let write = Some(TransactionalWrite::Records(ProducerInstance::new(producer_id, 0), None));
        response_of(self.shard.submit(key(), move |context, to| {
            committed::commit(context, to, &committer, offsets, write);
        }))
    }

    fn end(&mut self, producer_id: i64, commit: bool) {
        let end = EndTransactionMarker { commit, coordinator_epoch: 0 };
        let marker =
            TxnMarker { producer: ProducerInstance::new(producer_id, 0), end, bumps_epoch: false };
        response_of(self.shard.submit(OperationKey::All, move |context, to| {
            committed::write_marker(context, to, marker);
        }))
        .unwrap();
    }

    /// The committed offset, and whether it is stable.
    fn position(&mut self) -> (Option<i64>, bool) {
        let found = response_of(
            self.shard.submit(key(), |context, to| committed::fetch(context, to, "g", None, None)),
        )
        .unwrap();
        (
            found.committed.get("t").map(|partitions| partitions[&0].offset),
            found.unstable.is_empty(),
        )
    }
}

#[test]
fn coordinator_35_marker_commits_or_discards_offsets() {
    for (commit, expected) in [(true, 9), (false, 7)] {
        let mut groups = Groups::pair();
        groups.commit_as("m1", 2).unwrap();
        let bytes = groups.shard.state().bytes;
        groups.commit_in(1, member("m1", 2), 8).unwrap();
        groups.commit_in(1, member("m1", 2), 9).unwrap();
        groups.shard.change_leader();
        assert_eq!(groups.position(), (Some(7), false));
        groups.end(1, commit);
        assert_eq!(groups.position(), (Some(expected), true));
        assert_eq!(groups.shard.state().bytes, bytes);
    }
}

#[test]
fn coordinator_35_later_commit_in_the_log_wins() {
    let mut groups = Groups::pair();
    groups.commit_in(1, member("m1", 2), 9).unwrap();
    groups.commit_as("m1", 2).unwrap();
    groups.end(1, true);
    assert_eq!(groups.position(), (Some(7), true));
    for (commit, expected) in [(true, 20), (false, 10)] {
        groups.commit_in(1, member("m1", 2), 10).unwrap();
        groups.commit_in(2, member("m2", 2), 20).unwrap();
        groups.end(2, commit);
        groups.end(1, true);
        assert_eq!(groups.position(), (Some(expected), true));
    }
}

#[test]
fn coordinator_35_open_transaction_holds_off_expiry() {
    let mut groups = Groups::new();
    let month = Duration::from_hours(30 * 24);
    groups.commit_as("", -1).unwrap();
    groups.commit_in(1, member("", -1), 9).unwrap();
    groups.shard.advance(month);
    assert_eq!(groups.position(), (Some(7), false));
    groups.end(1, false);
    groups.shard.advance(month);
    assert_eq!(groups.position(), (None, true));
}

#[test]
fn coordinator_35_only_members_are_fenced() {
    let mut groups = Groups::pair();
    assert_eq!(groups.commit_in(1, member("m1", 1), 9), Err(ErrorCode::ILLEGAL_GENERATION));
    assert_eq!(groups.commit_in(1, member("m3", 2), 9), Err(ErrorCode::UNKNOWN_MEMBER_ID));
    assert_eq!(groups.commit_in(1, member("", -1), 9), Ok(()));
}

#[test]
fn commit_marker_does_not_restore_a_deleted_group() {
    let mut groups = Groups::new();
    groups.commit_as("", -1).unwrap();
    groups.commit_in(1, member("", -1), 9).unwrap();
    groups.delete("g").unwrap();
    groups.end(1, true);
    assert_eq!(groups.list(), []);
}

#[test]
fn full_shard_lets_a_transaction_replace_offsets() {
    let mut groups = Groups::pair();
    groups.commit_as("m1", 2).unwrap();
    let mut count = 0;
    let mut bytes = MAX_STATE_BYTES / 32;
    while bytes > 0 {
        let other = MemberInGeneration { group_id: format!("other-{count}"), ..member("", -1) };
        let large = OffsetCommitValue { metadata: "x".repeat(bytes), ..offset(1, 7, 0) };
        match response_of(groups.commit(other, "t", large)) {
            Ok(()) => count += 1,
            Err(_) => bytes /= 2,
        }
    }
    for producer_id in 1..10 {
        assert_eq!(groups.commit_in(producer_id, member("m1", 2), 8), Ok(()));
    }
}
