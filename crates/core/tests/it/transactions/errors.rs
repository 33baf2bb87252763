//! What each error of each request leads to.

use milena_core::config::Compatibility;
use milena_core::metadata::RefreshReason;

use super::*;
use crate::support::Reach;
use crate::support::producer::config;

const TO_COORDINATORS: [ApiKey; 4] = [AddPartitionsToTxn, AddOffsetsToTxn, TxnOffsetCommit, EndTxn];
const ALL: [ApiKey; 5] = [AddPartitionsToTxn, AddOffsetsToTxn, TxnOffsetCommit, EndTxn, Produce];

/// Runs a transaction with a record and offsets, in which the first request of `api` gets an error.
fn run(version: i16, api: ApiKey, code: ErrorCode) -> (TransactionTest, CallResult) {
    let mut test = TransactionTest::ready(version);
    test.inject(api, Refuse(code));
    test.begin();
    test.send(0, "v");
    let result = test.send_offsets().and_then(|()| test.commit());
    (test, result)
}

/// Returns each transaction version with each of these requests that it has, and each error.
fn cases(apis: &[ApiKey], codes: &[ErrorCode]) -> Vec<(i16, ApiKey, ErrorCode)> {
    let used = apis.iter().flat_map(|api| [(1, *api), (2, *api)]);
    let used = used.filter(|case| !matches!(case, (2, AddPartitionsToTxn | AddOffsetsToTxn)));
    used.flat_map(|(version, api)| codes.iter().map(move |code| (version, api, *code))).collect()
}

#[test]
fn transaction_errors_01_moved_coordinator_is_looked_up() {
    for (code, lookups) in [
        (ErrorCode::NOT_COORDINATOR, 1),
        (ErrorCode::COORDINATOR_NOT_AVAILABLE, 1),
        (ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, 0),
    ] {
        for (version, api, code) in cases(&TO_COORDINATORS, &[code]) {
            let (test, result) = run(version, api, code);
            let peer = &test.harness.peer;
            // One lookup is for the group.
            assert_eq!(
                (result, peer.count(api), peer.count(FindCoordinator)),
                (Ok(()), 2, 1 + lookups),
                "{api} {code}"
            );
        }
    }
}

#[test]
fn transaction_errors_01_failed_lookup_does_not_abort_a_commit() {
    let mut test = TransactionTest::ready(2).with_record(0);
    test.inject(EndTxn, Refuse(ErrorCode::NOT_COORDINATOR));
    test.inject(FindCoordinator, Refuse(ErrorCode::INVALID_TXN_STATE));
    assert_eq!(test.commit(), Ok(()));
}

#[test]
fn transaction_errors_01_busy_coordinator_is_asked_soon() {
    for (version, api, code) in cases(&ALL, &[ErrorCode::CONCURRENT_TRANSACTIONS]) {
        let (test, result) = run(version, api, code);
        assert_eq!((result, test.harness.peer.gaps(api)), (Ok(()), vec![ms(21)]), "{api}");
    }
}

#[test]
fn transaction_errors_01_unknown_result_is_asked_again() {
    for (version, api, code) in cases(&[EndTxn], &[ErrorCode::UNKNOWN_SERVER_ERROR, ErrorCode(999)])
    {
        let (test, result) = run(version, api, code);
        assert_eq!((result, test.harness.peer.count(EndTxn)), (Ok(()), 2));
    }
}

#[test]
fn transaction_errors_02_abortable_errors_keep_the_producer() {
    let of_records = [
        ErrorCode::INVALID_PRODUCER_EPOCH,
        ErrorCode::INVALID_TXN_STATE,
        ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorCode::MESSAGE_TOO_LARGE,
        ErrorCode::INVALID_RECORD,
    ];
    let of_members = [
        ErrorCode::UNKNOWN_MEMBER_ID,
        ErrorCode::ILLEGAL_GENERATION,
        ErrorCode::STALE_MEMBER_EPOCH,
        ErrorCode::GROUP_ID_NOT_FOUND,
        ErrorCode::FENCED_INSTANCE_ID,
    ];
    for (cases, text) in [
        (cases(&[Produce], &of_records), "t-0"),
        (cases(&[TxnOffsetCommit], &of_members), "commit failed"),
        (
            cases(&ALL, &[ErrorCode::TRANSACTION_ABORTABLE, ErrorCode::UNKNOWN_PRODUCER_ID]),
            "cannot be committed",
        ),
        (cases(&[Produce, AddPartitionsToTxn], &[ErrorCode::TOPIC_AUTHORIZATION_FAILED]), "t-0"),
        (cases(&[TxnOffsetCommit], &[ErrorCode::TOPIC_AUTHORIZATION_FAILED]), "in-0"),
        (
            cases(&[AddOffsetsToTxn, TxnOffsetCommit], &[ErrorCode::GROUP_AUTHORIZATION_FAILED]),
            "group `g`",
        ),
        (vec![(2, EndTxn, ErrorCode::INVALID_TXN_STATE)], "timed out"),
    ] {
        for (version, api, code) in cases {
            let (mut test, result) = run(version, api, code);
            assert!(
                matches!(
                    &result,
                    Err(TransactionError::Abortable(cause)) if cause.code == Some(code)
                ),
                "{api}: {result:?}"
            );
            assert_fails(result, text);
            test.abort().unwrap();
            assert_eq!(test.transact(0), (4, 1, 0), "{api} {code}");
        }
    }
}

#[test]
fn transaction_errors_02_delivery_timeout_is_abortable() {
    let mut test =
        TransactionTest::new(1, &[("delivery.timeout.ms", "30000")]).initialized().with_record(1);
    test.harness.peer.broker(2).silent = true;
    test.send(1, "v");
    assert_fails(test.commit(), "delivery.timeout.ms");
    test.abort().unwrap();
    test.harness.peer.broker(2).silent = false;
    assert_eq!(test.transact(1), (4, 1, 0));
}

#[test]
fn transaction_errors_02_recreated_topic_is_abortable() {
    let mut test = TransactionTest::ready(2).with_record(0);
    test.harness.peer.cluster.create("t", &[1, 2, 3]);
    test.send(0, "v");
    assert_fails(test.commit(), "deleted and recreated");
    test.abort().unwrap();
    assert_eq!(test.transact(0), (4, 1, 0));
}

#[test]
fn transaction_errors_12_topic_that_was_recreated_before_the_transaction_aborts_nothing() {
    let mut test = TransactionTest::ready(2);
    test.transact(0);
    test.harness.advance(secs(1));

    test.harness.peer.cluster.create("t", &[1, 2, 3]);
    assert_eq!(test.transact(0), (4, 1, 0));
}

#[test]
fn transaction_errors_12_late_acknowledgement_of_the_former_topic_aborts() {
    for version in [1, 2] {
        let mut test = TransactionTest::ready(version);
        test.inject(Produce, Slow(secs(20)));
        test.begin();
        let first = test.send_now(0, "in the former topic");
        test.harness.advance(ms(100));

        let id = test.harness.peer.cluster.create("t", &[1, 2, 3]).id;
        test.shared.metadata().request_update(RefreshReason::Requested);
        test.harness.advance(secs(10));
        assert_eq!(test.shared.metadata().view().cluster.topic_id("t"), Some(id));

        test.send(0, "in the new topic");
        test.outcome(first).expect("the former topic has written it");
        assert_fails(test.commit(), "deleted and recreated");
    }
}

#[test]
fn transaction_errors_03_fatal_errors_end_the_producer() {
    let always = [
        ErrorCode::PRODUCER_FENCED,
        ErrorCode::INVALID_PRODUCER_ID_MAPPING,
        ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ErrorCode::UNSUPPORTED_VERSION,
        ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT,
    ];
    let mut all = [
        cases(&ALL, &always),
        cases(&TO_COORDINATORS, &[ErrorCode::INVALID_PRODUCER_EPOCH, ErrorCode::INVALID_TXN_STATE]),
    ]
    .concat();
    all.retain(|case| *case != (2, EndTxn, ErrorCode::INVALID_TXN_STATE));
    for (version, api, code) in all {
        let (mut test, result) = run(version, api, code);
        assert!(
            matches!(&result, Err(TransactionError::Fatal(cause)) if cause.code == Some(code)),
            "{api}: {result:?}"
        );
        assert_eq!([test.abort(), test.handle.begin()], [result.clone(), result]);
        test.close(secs(1));
    }
}

#[test]
fn transaction_errors_03_failed_abort_is_fatal() {
    for code in [
        ErrorCode::TRANSACTION_ABORTABLE,
        ErrorCode::UNKNOWN_PRODUCER_ID,
        ErrorCode::PRODUCER_FENCED,
    ] {
        let (mut test, _) = run(2, Produce, ErrorCode::INVALID_PRODUCER_EPOCH);
        test.inject(EndTxn, Refuse(code));
        assert_fails(test.abort(), "failed permanently");
    }
}

/// The first attempt ends without a clear result, and the retry gets an error.
#[test]
fn transaction_errors_11_repeated_commit_is_never_reported_as_aborted() {
    let unclear = [
        Lose,
        Refuse(ErrorCode::NOT_COORDINATOR),
        Refuse(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        Refuse(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
        Refuse(ErrorCode::UNKNOWN_SERVER_ERROR),
    ];
    for version in [1, 2] {
        for first in &unclear {
            // All codes are tried once. The other first attempts are followed by each code that
            // would be abortable without them.
            let codes = match first {
                Lose => (-1..140).map(ErrorCode).collect(),
                _ => vec![
                    ErrorCode::INVALID_TXN_STATE,
                    ErrorCode::TRANSACTION_ABORTABLE,
                    ErrorCode::UNKNOWN_PRODUCER_ID,
                ],
            };
            for code in codes {
                let mut test = TransactionTest::ready(version).with_record(0);
                test.inject(EndTxn, first.clone());
                test.inject(EndTxn, Refuse(code));
                match test.commit() {
                    Ok(()) => assert_eq!(
                        test.harness.peer.count(EndTxn),
                        if code.is_ok() { 2 } else { 3 }
                    ),
                    Err(TransactionError::Fatal(cause)) => {
                        assert!(cause.text.contains("may have committed"), "{cause}");
                    }
                    Err(error) => panic!("version {version}, {first:?}, then {code}: {error}"),
                }
            }
        }
    }
}

/// A failed lookup of the coordinator has sent no commit, so the refusal is that of the first
/// attempt.
#[test]
fn transaction_errors_11_commit_that_was_sent_only_once_can_be_abortable() {
    for version in [1, 2] {
        let mut test = TransactionTest::ready(version).with_record(1);
        test.coordinator.borrow_mut().node = 2;
        test.harness.peer.broker(1).reach = Reach::Refuses;
        test.harness.disconnect(1, "connection reset");
        test.harness.advance(ms(10));
        test.inject(FindCoordinator, Refuse(ErrorCode::INVALID_REQUEST));
        test.inject(EndTxn, Refuse(ErrorCode::TRANSACTION_ABORTABLE));

        let result = test.commit();
        assert!(test.coordinator.borrow().faults.is_empty(), "the lookup has failed");
        assert!(
            matches!(result, Err(TransactionError::Abortable(_))),
            "version {version}: {result:?}"
        );
        test.abort().unwrap();
    }
}

#[test]
fn transaction_errors_08_expired_id_can_be_abortable() {
    let expired = ErrorCode::INVALID_PRODUCER_ID_MAPPING;
    for (version, api, code) in cases(&ALL, &[expired]) {
        for has_successor in [false, true] {
            let mut config = config();
            config.client.compatibility = Compatibility::Librdkafka;
            let mut test = TransactionTest::with_config(version, config).initialized();
            test.inject(api, Refuse(code));
            test.begin();
            test.send(0, "v");
            let result = test.send_offsets().and_then(|()| test.commit());
            if api == EndTxn {
                assert_fails(result, "failed permanently");
                continue;
            }
            assert!(matches!(result, Err(TransactionError::Abortable(_))), "{api}: {result:?}");
            test.inject(EndTxn, Refuse(expired));
            if has_successor {
                test.inject(InitProducerId, Refuse(ErrorCode::PRODUCER_FENCED));
                assert_fails(test.abort(), "PRODUCER_FENCED");
            } else {
                test.abort().unwrap();
                assert_eq!(test.transact(0), (4, 1, 0), "{api}");
            }
        }
    }
}

#[test]
fn transaction_errors_04_init_can_follow_a_missing_right() {
    let mut test = TransactionTest::new(2, &[]);
    for (api, code) in [
        (FindCoordinator, ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
        (InitProducerId, ErrorCode::CLUSTER_AUTHORIZATION_FAILED),
    ] {
        test.inject(api, Refuse(code));
        assert!(matches!(test.init(), Err(TransactionError::NotAuthorized(_))));
    }
    test.init().unwrap();
}

#[test]
fn transaction_errors_10_invalid_timeout_names_the_setting() {
    let mut test = TransactionTest::new(2, &[]);
    test.inject(InitProducerId, Refuse(ErrorCode::INVALID_TRANSACTION_TIMEOUT));
    assert_fails(test.init(), "`transaction.timeout.ms` must be");
    assert_fails(test.init(), "failed permanently");
}

#[test]
fn transaction_errors_05_batch_after_a_retry_keeps_its_epoch() {
    let mut test = TransactionTest::ready(2).with_record(0);
    test.inject(Produce, Refuse(ErrorCode::NOT_ENOUGH_REPLICAS));
    test.send_now(0, "a");
    test.send_now(0, "b");
    test.commit().unwrap();
    assert!(
        test.produced()
            .iter()
            .any(|batch| batch.response == ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER)
    );
    assert!(test.produced().iter().all(|batch| batch.header.producer_epoch == 0));
    assert_eq!(test.values(0), ["first", "a", "b"]);
}

#[test]
fn transactions_12_abort_after_an_error_raises_the_epoch() {
    let (mut test, result) = run(1, Produce, ErrorCode::INVALID_RECORD);
    assert_eq!([test.handle.check_open(), test.commit()], [result.clone(), result]);
    test.abort().unwrap();
    let request: InitProducerIdRequest = last(&test);
    assert_eq!((request.producer_id, request.producer_epoch), (4, 0));
    assert!(test.take_requests().ends_with("EndTxn 4, InitProducerId 5"));
}

#[test]
fn transactions_12_abort_works_if_no_partition_was_added() {
    let (mut test, _) = run(1, AddPartitionsToTxn, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    test.inject(EndTxn, Refuse(ErrorCode::INVALID_TXN_STATE));
    test.abort().unwrap();
    assert_eq!(test.transact(0), (4, 1, 0));
}

#[test]
fn transaction_errors_01_long_busy_coordinator_gets_a_backoff() {
    for api in [Produce, EndTxn] {
        let mut test = TransactionTest::ready(2);
        (0..28).for_each(|_| test.inject(api, Refuse(ErrorCode::CONCURRENT_TRANSACTIONS)));
        test.transact(0);
        let is_soon: Vec<bool> =
            test.harness.peer.gaps(api).iter().map(|gap| *gap == ms(21)).collect();
        assert_eq!(is_soon, [&[true; 25][..], &[false; 3]].concat(), "{api}");
    }
}

/// A `TransactSession` repeats the transaction after a temporary failure, and returns the others.
#[test]
fn transaction_errors_02_failure_says_whether_it_is_temporary() {
    for (api, code, is_temporary) in [
        (Produce, ErrorCode::INVALID_PRODUCER_EPOCH, true),
        (Produce, ErrorCode::INVALID_RECORD, false),
        (TxnOffsetCommit, ErrorCode::ILLEGAL_GENERATION, true),
        (TxnOffsetCommit, ErrorCode::UNKNOWN_TOPIC_ID, true),
        (TxnOffsetCommit, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, true),
        (TxnOffsetCommit, ErrorCode::GROUP_AUTHORIZATION_FAILED, false),
    ] {
        let (_, result) = run(2, api, code);
        let Err(TransactionError::Abortable(failure)) = result else {
            panic!("{code}: {result:?}")
        };
        assert_eq!(failure.is_temporary, is_temporary, "{code}");
    }
}

#[test]
fn errors_of_transactions_explain_their_causes() {
    for (api, code, text) in [
        (EndTxn, ErrorCode::PRODUCER_FENCED, Some("a newer producer has the same")),
        (EndTxn, ErrorCode::UNSUPPORTED_VERSION, Some("does not support producers with")),
        (AddPartitionsToTxn, ErrorCode::INVALID_TXN_STATE, None),
        (TxnOffsetCommit, ErrorCode::GROUP_AUTHORIZATION_FAILED, None),
    ] {
        assert_fails(run(1, api, code).1, text.unwrap_or(code.message()));
    }
    let mut test = TransactionTest::new(2, TWO_PHASES).with_max_version(InitProducerId, 6);
    test.inject(InitProducerId, Refuse(ErrorCode::UNSUPPORTED_VERSION));
    assert_fails(test.init(), "does not support `transaction.two.phase.commit.enable`");
    let mut test = TransactionTest::new(2, &[("max.block.ms", "100")]);
    assert_fails(test.commit(), "cannot commit the transaction");
    (0..9).for_each(|_| test.inject(InitProducerId, Refuse(ErrorCode::CONCURRENT_TRANSACTIONS)));
    assert_fails(test.init(), "the previous transaction has not ended");
}

#[test]
fn transactions_12_only_an_empty_transaction_needs_no_abort() {
    for version in [1, 2] {
        let mut test = TransactionTest::ready(version).with_record(0);
        test.inject(EndTxn, Refuse(ErrorCode::INVALID_TXN_STATE));
        assert_fails(test.abort(), "failed permanently");
    }
    let (mut test, _) = run(1, AddPartitionsToTxn, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    test.inject(EndTxn, Refuse(ErrorCode::PRODUCER_FENCED));
    assert_fails(test.abort(), "failed permanently");
}
