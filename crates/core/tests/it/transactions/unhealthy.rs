//! Transactions while leaders and coordinators do not respond.

use super::*;
use crate::support::{Peer, Reach};

fn kill_host(test: &mut TransactionTest, id: i32) {
    let broker = test.harness.peer.broker(id);
    broker.silent = true;
    broker.reach = Reach::BlackHole;
}

fn brokers_asked(test: &TransactionTest, api: ApiKey) -> Vec<i32> {
    test.harness.peer.asked(api).iter().map(|request| request.broker).collect()
}

#[test]
fn transactions_19_another_broker_names_the_new_coordinator() {
    let mut test = TransactionTest::ready(2).with_record(1);
    kill_host(&mut test, 1);
    test.coordinator.borrow_mut().node = 3;
    let started = test.harness.now;
    test.commit().unwrap();
    assert_eq!(brokers_asked(&test, EndTxn), [1, 3]);
    assert!(test.harness.now - started < secs(2));
}

#[test]
fn transactions_19_fenced_coordinator_is_replaced_at_once() {
    // The leader is also the coordinator, and only the batch waits for it.
    let mut test = TransactionTest::ready(2).with_record(0);
    kill_host(&mut test, 1);
    let _delivery = test.send_now(0, "moved");
    test.harness.advance(secs(9));
    test.harness.peer.cluster.move_leader("t", 0, 3);
    test.harness.peer.cluster.brokers.remove(&1);
    test.coordinator.borrow_mut().node = 3;
    let moved_at = test.harness.now;
    test.commit().unwrap();
    assert_eq!(brokers_asked(&test, EndTxn), [3]);
    assert!(test.harness.now - moved_at < ms(500));
}

#[test]
fn transactions_19_former_coordinator_gets_records_again() {
    let mut test = TransactionTest::ready(2).with_record(0);
    test.inject(EndTxn, Lose);
    test.coordinator.borrow_mut().node = 3;
    test.commit().unwrap();
    assert_eq!(test.transact(0), (4, 1, 0));
}

/// Broker 1 does not know yet that broker 3 has replaced it, so it has never heard of the
/// transaction.
#[test]
fn transaction_errors_09_refusal_of_a_former_coordinator_does_not_count() {
    for code in [
        ErrorCode::INVALID_TXN_STATE,
        ErrorCode::PRODUCER_FENCED,
        ErrorCode::INVALID_PRODUCER_EPOCH,
        ErrorCode::INVALID_PRODUCER_ID_MAPPING,
    ] {
        for settings in [&[][..], TWO_PHASES] {
            let test = TransactionTest::new(2, settings).with_max_version(InitProducerId, 6);
            let mut test = test.initialized().with_record(1);
            test.inject(EndTxn, Refuse(code));
            test.coordinator.borrow_mut().node = 3;
            assert_eq!(test.commit(), Ok(()), "{code} {settings:?}");
            assert_eq!(brokers_asked(&test, EndTxn), [1, 3]);
            assert!(
                !brokers_asked(&test, FindCoordinator).contains(&1),
                "broker 1 would name itself"
            );
        }
    }
}

#[test]
fn transaction_errors_09_refusal_of_the_new_coordinator_counts() {
    let mut test = TransactionTest::ready(2).with_record(1);
    test.inject(EndTxn, Refuse(ErrorCode::INVALID_TXN_STATE));
    test.inject(EndTxn, Refuse(ErrorCode::PRODUCER_FENCED));
    test.coordinator.borrow_mut().node = 3;
    assert_fails(test.commit(), "PRODUCER_FENCED");
    assert_eq!(brokers_asked(&test, EndTxn), [1, 3]);
}

/// The lookup could name a former coordinator, which would take the request for a repetition of the
/// previous commit.
#[test]
fn transaction_errors_09_refusal_is_final_below_tv2() {
    let mut test = TransactionTest::ready(1).with_record(1);
    test.inject(EndTxn, Refuse(ErrorCode::PRODUCER_FENCED));
    test.coordinator.borrow_mut().node = 3;
    assert_fails(test.commit(), "PRODUCER_FENCED");
    assert_eq!(brokers_asked(&test, EndTxn), [1]);
}

#[test]
fn transactions_20_init_is_repeated_only_after_a_close() {
    let mut test = TransactionTest::new(2, &[("max.block.ms", "10000")]);
    test.inject(InitProducerId, Slow(secs(20)));
    assert_fails(test.init(), "max.block.ms");
    assert_eq!(brokers_asked(&test, InitProducerId), [1]);
    test.coordinator.borrow_mut().node = 2;
    test.init().unwrap();
    let peer = &test.harness.peer;
    let asked = test.harness.peer.asked(InitProducerId);
    assert!(!peer.connections_of(1).contains(&asked[0].connection));
    assert!(
        peer.closes.iter().all(|(at, address)| *address != Peer::address(1) || *at <= asked[1].at)
    );
    test.harness.advance(secs(20));
    assert_eq!(test.transact(0), (4, 1, 0));
}

#[test]
fn transactions_21_slow_end_is_not_hedged() {
    let mut test = TransactionTest::ready(2).with_record(0);
    test.inject(EndTxn, Slow(secs(20)));
    test.commit().unwrap();
    assert_eq!(test.take_requests(), "EndTxn 5");
}

#[test]
fn transactions_21_repeated_end_is_followed_by_a_new_epoch() {
    for (version, inits) in [(1, 1), (2, 0)] {
        let mut test = TransactionTest::ready(version).with_record(0);
        test.inject(EndTxn, Lose);
        test.coordinator.borrow_mut().node = 2;
        test.commit().unwrap();
        assert!(test.harness.peer.gaps(EndTxn)[0] < ms(10));
        assert_eq!(test.transact(0), (4, 1, 0));
        assert_eq!(test.harness.peer.count(InitProducerId), inits);
    }
}

#[test]
fn transactions_22_batch_is_taken_back_if_brokers_verify() {
    for (version, max, is_taken_back) in [(2, 5, true), (1, 5, true), (0, 3, false)] {
        let mut test = TransactionTest::new(version, &[])
            .with_max_version(AddPartitionsToTxn, max)
            .initialized()
            .with_record(1);
        kill_host(&mut test, 2);
        let (_, started) = (test.send_now(1, "moved"), test.harness.now);
        test.harness.peer.cluster.move_leader("t", 1, 3);
        test.commit().unwrap();
        assert_eq!(test.harness.now - started < secs(30), is_taken_back);
        let moved = test.produced().pop().unwrap();
        assert_eq!(
            (moved.broker, moved.header.producer_epoch, moved.header.base_sequence),
            (3, 0, 1)
        );
        assert_eq!(test.transact(1), (4, 1, 0));
    }
}

#[test]
fn transactions_24_abort_waits_for_no_leader() {
    // The leader is also the coordinator.
    let mut test = TransactionTest::ready(2).with_record(0);
    test.inject(Produce, Slow(secs(20)));
    let mut delivery = test.send_now(0, "v");
    let started = test.harness.now;
    test.abort().unwrap();
    assert_eq!(test.harness.now - started, ms(1));
    assert_eq!(delivery.result(), Some(Err(ProduceError::TransactionAborted)));
    assert_eq!(test.transact(0), (4, 1, 0));
    test.settle();
}

#[test]
fn transactions_25_records_fail_at_the_transaction_timeout() {
    let mut test =
        TransactionTest::new(2, &[("transaction.timeout.ms", "5000")]).initialized().with_record(1);
    kill_host(&mut test, 2);
    test.harness.advance(secs(2));
    test.send(1, "v");
    assert_fails(
        test.commit(),
        "t-1: timed out after `transaction.timeout.ms` (5s) waiting for broker 2",
    );
    assert_eq!(test.harness.now - test.produced()[0].at, secs(5));
    test.abort().unwrap();
    assert_eq!(test.transact(0), (4, 1, 0));
}

#[test]
fn transactions_25_client_aborts_before_the_coordinator() {
    for version in [1, 2] {
        let mut test = TransactionTest::new(version, &[("transaction.timeout.ms", "5000")])
            .initialized()
            .with_record(0);
        test.inject(EndTxn, Refuse(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
        test.harness.advance(secs(6));
        assert!(!last::<EndTxnRequest>(&test).committed);
        assert_fails(test.commit(), "timed out after `transaction.timeout.ms`");
        test.abort().unwrap();
        assert_eq!(test.harness.peer.count(EndTxn), 2, "the refused one and its retry");
        assert_eq!(test.transact(0), (4, 1, 0));
    }
}

#[test]
fn transaction_errors_06_offsets_end_at_max_block() {
    let mut test =
        TransactionTest::new(2, &[("max.block.ms", "5000")]).initialized().with_record(0);
    test.coordinator.borrow_mut().node = 2;
    test.harness.peer.broker(2).reach = Reach::Refuses;
    let result = test.send_offsets();
    assert_fails(result.clone(), "the coordinator of group `g`");
    assert_fails(result, "connection refused");
    test.abort().unwrap();
}

/// A copy that reaches the coordinator within a second comes before the repeated request, and
/// fences nothing.
#[test]
fn transactions_20_repeated_init_waits_for_a_delayed_copy() {
    let mut test = TransactionTest::new(2, &[]);
    test.inject(InitProducerId, Lose);
    test.init().unwrap();
    assert!(test.harness.peer.gaps(InitProducerId)[0] > secs(1));
}
