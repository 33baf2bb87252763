//! The transactional producer in virtual time, with scripted brokers.

mod errors;
mod unhealthy;

use milena_core::producer::{ProduceError, ProducerIdentity, TransactionError, TransactionHandle};
use milena_protocol::ApiKey::{
    self, AddOffsetsToTxn, AddPartitionsToTxn, EndTxn, FindCoordinator, InitProducerId, Produce,
    TxnOffsetCommit,
};
use milena_protocol::messages::{
    AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest, TxnOffsetCommitRequest,
};
use milena_protocol::{ErrorCode, Request};

use crate::support::producer::Fault::{Lose, Refuse, Slow};
use crate::support::producer::transactions::{CallResult, TransactionTest};
use crate::support::{ms, secs};

const TWO_PHASES: &[(&str, &str)] = &[("transaction.two.phase.commit.enable", "true")];

#[track_caller]
fn assert_fails(result: CallResult, text: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(text), "{error}");
}

fn last<R: Request>(test: &TransactionTest) -> R {
    test.harness.peer.asked(R::API_KEY).last().unwrap().decode()
}

#[test]
fn transactions_01_call_in_a_wrong_state_changes_nothing() {
    let mut test = TransactionTest::new(2, &[]);
    assert_fails(test.handle.begin(), "state Uninitialized");
    test.init().unwrap();
    for result in [test.init(), test.commit(), test.abort(), test.send_offsets()] {
        assert_fails(result, "state Ready");
    }
    test.begin();
    assert_fails(test.handle.begin(), "state InTransaction");
    test.commit().unwrap();
    assert_eq!(test.take_requests(), "InitProducerId 5");
}

#[test]
fn transactions_02_init_waits_for_the_earlier_transaction() {
    let mut test = TransactionTest::new(2, &[]);
    assert_fails(test.handle.check_open(), "state Uninitialized");
    test.inject(InitProducerId, Refuse(ErrorCode::CONCURRENT_TRANSACTIONS));
    test.init().unwrap();
    assert_eq!(test.take_requests(), "InitProducerId 5, InitProducerId 5");
    assert_fails(test.handle.check_open(), "state Ready");
}

#[test]
fn transactions_03_finalized_feature_selects_the_protocol() {
    let old = "AddPartitionsToTxn 3, Produce 11, EndTxn 4";
    for (version, api, max, expected) in [
        (0, EndTxn, 5, old),
        (1, EndTxn, 5, old),
        (2, EndTxn, 4, old),
        (2, Produce, 11, old),
        (2, EndTxn, 5, "Produce 13, EndTxn 5"),
    ] {
        let mut test = TransactionTest::new(version, &[]).with_max_version(api, max).initialized();
        test.transact(0);
        assert_eq!(test.take_requests(), expected);
    }
}

#[test]
fn transactions_03_upgrade_waits_for_the_next_transaction() {
    let mut test = TransactionTest::ready(1).with_record(0);
    // Broker 2 has the new level. Broker 3 is connected later, and still has the old one.
    for (partition, features) in [(1, (2, 2)), (2, (1, 1))] {
        test.harness.peer.cluster.transaction_version = Some(features);
        test.harness.disconnect(partition + 1, "restart");
        test.send(partition, "v");
        test.harness.advance(secs(1));
    }
    test.commit().unwrap();
    assert_eq!(test.transact(0), (4, 1, 0));
    let requests = test.take_requests();
    assert!(
        requests.ends_with("Produce 11, EndTxn 4, InitProducerId 5, Produce 13, EndTxn 5"),
        "{requests}"
    );
}

#[test]
fn transactions_04_batches_wait_for_one_addition() {
    let mut test = TransactionTest::ready(1);
    test.inject(AddPartitionsToTxn, Slow(secs(1)));
    test.begin();
    let topic = test.topic();
    let sent = (0..3).map(|partition| test.send_to(&topic, partition, "v")).collect();
    test.harness.advance(ms(900));
    assert_eq!(
        last::<AddPartitionsToTxnRequest>(&test).v3_and_below_topics[0].partitions,
        [0, 1, 2]
    );
    assert_eq!(test.take_requests(), "AddPartitionsToTxn 3");
    assert!(test.outcomes(sent).iter().all(Result::is_ok));
    test.commit().unwrap();
    assert_eq!(test.transact(0), (4, 0, 1), "the sequence continues");
}

#[test]
fn transactions_05_commit_flushes_and_waits_for_the_records() {
    let mut test = TransactionTest::new(2, &[("linger.ms", "10000")]).initialized();
    test.inject(Produce, Slow(ms(100)));
    test.begin();
    let mut delivery = test.send(1, "v");
    let started = test.harness.now;
    test.commit().unwrap();
    assert!((ms(100)..ms(120)).contains(&(test.harness.peer.asked(EndTxn)[0].at - started)));
    assert!(delivery.result().unwrap().is_ok());
}

#[test]
fn transactions_05_failed_record_prevents_the_commit() {
    for version in [1, 2] {
        let mut test = TransactionTest::ready(version).with_record(0);
        test.inject(Produce, Slow(ms(100)));
        test.inject(Produce, Refuse(ErrorCode::INVALID_RECORD));
        let mut sent = [test.send(0, "slow"), test.send(1, "bad")];
        assert_fails(test.commit(), "t-1: INVALID_RECORD");
        assert!(sent.iter_mut().all(|delivery| delivery.result().is_some()));
        assert_eq!(test.harness.peer.count(EndTxn), 0);
    }
}

#[test]
fn transactions_06_abort_waits_only_for_batches_in_flight() {
    let mut test = TransactionTest::new(1, &[("linger.ms", "5")]).initialized().with_record(1);
    test.inject(Produce, Slow(ms(100)));
    let mut in_flight = test.send(1, "sent");
    test.harness.advance(ms(10));
    let mut queued = test.send(1, "queued");
    test.abort().unwrap();
    assert!(in_flight.result().unwrap().is_ok());
    assert_eq!(queued.result(), Some(Err(ProduceError::TransactionAborted)));
    assert_eq!(test.take_requests(), "Produce 11, EndTxn 4");
    test.settle();
}

#[test]
fn transactions_07_empty_transaction_sends_no_request() {
    for version in [1, 2] {
        let mut test = TransactionTest::ready(version);
        for end in [TransactionTest::commit, TransactionTest::abort] {
            test.begin();
            end(&mut test).unwrap();
        }
        assert_eq!(test.take_requests(), "");
    }
}

#[test]
fn transactions_07_abort_is_sent_if_all_records_failed() {
    let mut test = TransactionTest::ready(2);
    test.inject(Produce, Refuse(ErrorCode::INVALID_RECORD));
    test.begin();
    test.send(0, "bad");
    test.commit().unwrap_err();
    test.abort().unwrap();
    assert_eq!(test.take_requests(), "Produce 13, EndTxn 5");
}

#[test]
fn transactions_08_each_transaction_has_its_own_epoch() {
    let test = TransactionTest::new(2, &[]);
    test.coordinator.borrow_mut().identity.1 = 32_764;
    let mut test = test.initialized();
    assert_eq!(
        [0; 3].map(|partition| test.transact(partition)),
        [(4, 32_765, 0), (4, 32_766, 0), (5, 0, 0)]
    );
}

#[test]
fn transactions_09_only_the_same_call_follows_a_timeout() {
    let ends = [TransactionTest::commit, TransactionTest::abort];
    for (end, other, state) in [(ends[0], ends[1], "Committing"), (ends[1], ends[0], "Aborting")] {
        let mut test =
            TransactionTest::new(2, &[("max.block.ms", "1000")]).initialized().with_record(0);
        test.inject(EndTxn, Slow(secs(2)));
        assert_fails(
            end(&mut test),
            "`max.block.ms` (1s): waiting for the coordinator of transactional.id `tx`",
        );
        test.harness.advance(secs(5));
        assert_fails(other(&mut test), state);
        assert_fails(test.handle.begin(), state);
        end(&mut test).unwrap();
        assert_eq!(test.take_requests(), "EndTxn 5");
    }
}

#[test]
fn transactions_09_abandoned_commit_reports_its_failure() {
    let mut test = TransactionTest::new(2, &[("max.block.ms", "50")]).initialized().with_record(0);
    test.inject(Produce, Refuse(ErrorCode::NOT_ENOUGH_REPLICAS));
    test.inject(EndTxn, Refuse(ErrorCode::TRANSACTION_ABORTABLE));
    test.send(0, "retried");
    assert_fails(test.commit(), "max.block.ms");
    test.handle.abandon();
    test.harness.advance(secs(1));
    assert!(!last::<EndTxnRequest>(&test).committed, "the driver has aborted it");
    assert_fails(test.call(TransactionHandle::finish_abandoned), "TRANSACTION_ABORTABLE");
    test.call(TransactionHandle::finish_abandoned).unwrap();
    assert_eq!(test.transact(0), (4, 1, 0));
}

#[test]
fn transactions_09_repeated_commit_waits_for_its_abort() {
    let mut test =
        TransactionTest::new(2, &[("max.block.ms", "1000")]).initialized().with_record(0);
    test.inject(EndTxn, Refuse(ErrorCode::TRANSACTION_ABORTABLE));
    test.inject(EndTxn, Slow(ms(1_500)));
    assert_fails(test.call(TransactionHandle::commit_or_abort), "max.block.ms");
    assert_fails(test.call(TransactionHandle::commit_or_abort), "TRANSACTION_ABORTABLE");
    assert_eq!(test.transact(0), (4, 1, 0));
}

#[test]
fn transactions_09_failed_commit_and_abort_share_a_timeout() {
    let mut test =
        TransactionTest::new(2, &[("max.block.ms", "1000")]).initialized().with_record(0);
    for _ in 0..3 {
        test.inject(Produce, Refuse(ErrorCode::NOT_ENOUGH_REPLICAS));
    }
    test.inject(EndTxn, Refuse(ErrorCode::TRANSACTION_ABORTABLE));
    test.inject(EndTxn, Slow(ms(700)));
    test.send(0, "retried");
    assert_fails(test.call(TransactionHandle::commit_or_abort), "max.block.ms");
    assert_fails(test.call(TransactionHandle::commit_or_abort), "TRANSACTION_ABORTABLE");
}

#[test]
fn transactions_10_close_aborts_unless_its_timeout_is_zero() {
    for (timeout, expected) in [(secs(1), &[false][..]), (ms(0), &[])] {
        let mut test = TransactionTest::ready(2).with_record(0);
        test.close(timeout);
        let ends = test.harness.peer.asked(EndTxn);
        assert_eq!(
            ends.iter().map(|end| end.decode::<EndTxnRequest>().committed).collect::<Vec<_>>(),
            expected
        );
    }
}

#[test]
fn transactions_11_records_pass_a_request_to_the_coordinator() {
    let mut test = TransactionTest::ready(1).with_record(0);
    test.inject(AddPartitionsToTxn, Slow(secs(10)));
    test.send_now(1, "new");
    test.harness.advance(secs(5));
    let (mut joined, _) = (test.send(0, "joined"), test.send(2, "new"));
    test.harness.advance(ms(5));
    assert!(joined.result().unwrap().is_ok());
    assert_eq!(test.take_requests(), "AddPartitionsToTxn 3, Produce 11");
    test.send_offsets().unwrap();
    test.commit().unwrap();
    assert_eq!(
        test.take_requests().replace("Produce 11, ", ""),
        "AddPartitionsToTxn 3, AddOffsetsToTxn 4, TxnOffsetCommit 4, EndTxn 4"
    );
}

#[test]
fn transactions_14_offsets_have_membership_and_leader_epoch() {
    let mut test = TransactionTest::ready(2);
    test.begin();
    test.send_offsets().unwrap();
    test.commit().unwrap();
    let request: TxnOffsetCommitRequest = last(&test);
    let offset = &request.topics[0].partitions[0];
    assert_eq!(
        (&*request.group_id, &*request.member_id, request.generation_id_or_member_epoch),
        ("g", "m", 5)
    );
    assert_eq!((offset.committed_offset, offset.committed_leader_epoch), (7, 2));
    assert_eq!(test.take_requests(), "TxnOffsetCommit 6, EndTxn 5");
}

/// The topic `t` now has a different id than the one from which the records were read.
#[test]
fn transactions_81_offset_of_a_former_topic_is_not_sent() {
    let mut test = TransactionTest::ready(1);
    test.transact(0);
    test.take_requests();
    test.begin();
    let error = test.send_offsets_of("t").unwrap_err().to_string();
    assert!(error.contains("recreated"), "{error}");
    test.abort().unwrap();
    assert!(!test.take_requests().contains("TxnOffsetCommit"));
    test.transact(0);
}

#[test]
fn transactions_26_first_request_has_all_partitions() {
    for codec in ["none", "lz4"] {
        let mut test = TransactionTest::new(2, &[("linger.ms", "5"), ("compression.type", codec)]);
        test.harness.peer.cluster.create("t", &[1; 4]);
        let mut test = test.initialized();
        test.transact(0);
        test.take_requests();
        test.begin();
        for partition in 0..4 {
            test.send_now(partition, &"v".repeat(100_000));
        }
        test.commit().unwrap();
        assert_eq!(test.take_requests(), "Produce 13, EndTxn 5", "{codec}");
    }
}

#[test]
fn transactions_26_first_request_waits_for_earlier_markers() {
    // The round trip, the responses until the markers are written, and the wait of the batch.
    for (latency, responses, expected) in
        [(1, 0, 1), (1, 2, 3), (0, 18, 2), (1, 100, 20), (15, 100, 0)]
    {
        let mut test = TransactionTest::ready(2);
        test.harness.peer.latency = ms(latency);
        test.transact(0);
        test.coordinator.borrow_mut().unwritten_markers = responses;
        let started = test.harness.now;
        test.transact(0);
        assert_eq!(test.produced()[1].at - started, ms(expected));
    }
}

#[test]
fn transactions_27_idle_producer_renews_its_epoch_daily() {
    let mut test = TransactionTest::ready(2);
    test.harness.advance(secs(25 * 3_600));
    let request: InitProducerIdRequest = last(&test);
    assert_eq!((request.producer_id, request.producer_epoch), (4, 0));
    assert_eq!(test.transact(0), (4, 1, 0));
    test.inject(InitProducerId, Refuse(ErrorCode::PRODUCER_FENCED));
    test.harness.advance(secs(25 * 3_600));
    assert_fails(test.handle.begin(), "PRODUCER_FENCED");
}

#[test]
fn transactions_28_two_phases_need_a_broker_that_has_them() {
    let mut test = TransactionTest::new(2, TWO_PHASES);
    assert_fails(test.init(), "`transaction.two.phase.commit.enable` needs brokers with KIP-939");
    assert_eq!(test.take_requests(), "");
}

#[test]
fn transactions_29_prepared_transaction_can_only_be_ended() {
    let mut test =
        TransactionTest::new(2, TWO_PHASES).with_max_version(InitProducerId, 6).initialized();
    test.begin();
    let mut delivery = test.send(0, "v");
    assert_eq!(test.call(TransactionHandle::prepare), Ok(ProducerIdentity { id: 4, epoch: 0 }));
    assert!(delivery.result().unwrap().is_ok());
    test.handle.abandon();
    test.harness.advance(secs(3_600));
    for result in [test.handle.check_open(), test.handle.begin(), test.send_offsets()] {
        assert_fails(result, "state Prepared");
    }
    test.commit().unwrap();
    assert_eq!(test.take_requests(), "Produce 13, EndTxn 5");
}

#[test]
fn transactions_29_refused_commit_aborts_nothing() {
    for code in [
        ErrorCode::TRANSACTION_ABORTABLE,
        ErrorCode::UNKNOWN_PRODUCER_ID,
        ErrorCode::INVALID_TXN_STATE,
    ] {
        let mut test =
            TransactionTest::new(2, TWO_PHASES).with_max_version(InitProducerId, 6).initialized();
        test.begin();
        let _delivery = test.send(0, "v");
        test.call(TransactionHandle::prepare).unwrap();
        test.inject(EndTxn, Refuse(code));
        let result = test.call(TransactionHandle::commit_or_abort);
        assert!(matches!(result, Err(TransactionError::Fatal(_))), "{result:?}");
        assert_eq!(test.take_requests(), "Produce 13, EndTxn 5");
    }
}

/// No other system can rely on a transaction that was never prepared.
#[test]
fn transactions_29_refused_commit_without_a_prepare_is_abortable() {
    for code in [
        ErrorCode::TRANSACTION_ABORTABLE,
        ErrorCode::UNKNOWN_PRODUCER_ID,
        ErrorCode::INVALID_TXN_STATE,
    ] {
        let mut test =
            TransactionTest::new(2, TWO_PHASES).with_max_version(InitProducerId, 6).initialized();
        test.begin();
        let _prepared = test.send(0, "prepared");
        test.call(TransactionHandle::prepare).unwrap();
        test.commit().unwrap();

        test.begin();
        let _unprepared = test.send(0, "not prepared");
        test.inject(EndTxn, Refuse(code));
        let result = test.commit();
        assert!(matches!(result, Err(TransactionError::Abortable(_))), "{code}: {result:?}");
        test.abort().unwrap();
    }
}

#[test]
fn transactions_29_refused_commit_of_a_kept_transaction_is_fatal() {
    let mut test = TransactionTest::new(2, TWO_PHASES).with_max_version(InitProducerId, 6);
    test.coordinator.borrow_mut().identity.1 = 7;
    test.call(async |handle| handle.init(true).await).unwrap();

    test.inject(EndTxn, Refuse(ErrorCode::TRANSACTION_ABORTABLE));
    let result = test.commit();
    assert!(matches!(result, Err(TransactionError::Fatal(_))), "{result:?}");
}

#[test]
fn transactions_29_complete_commits_only_the_decided_state() {
    for (epoch, is_committed) in [(7, true), (6, false)] {
        let mut test = TransactionTest::new(2, TWO_PHASES).with_max_version(InitProducerId, 6);
        test.coordinator.borrow_mut().identity.1 = 7;
        test.call(async |handle| handle.init(true).await).unwrap();
        test.call(async |handle| handle.complete(Some(ProducerIdentity { id: 4, epoch })).await)
            .unwrap();
        assert_eq!(last::<EndTxnRequest>(&test).committed, is_committed);
        assert_eq!(test.transact(0), (4, 9, 0));
    }
}
