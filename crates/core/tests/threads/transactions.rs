//! An application runs transactions with records from two threads, while the real driver ends them.

use std::collections::BTreeSet;
use std::sync::Arc;

use milena_protocol::messages::{EndTxnRequest, ProduceRequest, TxnOffsetCommitRequest};
use milena_protocol::records::RecordBatches;
use milena_protocol::{ApiKey, Uuid};

use super::producer::send;
use super::random::{draw, one_in, pick};
use super::runner::{Caller, cancel, check, drive, go_on, join_callers, now, spawn, wait};
use super::scheduler::pause;
use crate::cluster::TopicPartition;
use crate::producer::{
    ConsumedOffset, ProducerShared, TransactionError, TransactionHandle, TransactionOffsets,
};
use crate::record::Record;
use crate::support::producer::transactions::TransactionTest;
use crate::support::producer::{Fault, INVALID_VALUE};
use crate::support::{PeerRequest, ms};

/// The timestamps of a transaction's records, and its offsets. Each divided by 10 is the number of
/// the transaction.
type Content = BTreeSet<i64>;

#[test]
fn transactions_05_commit_has_all_its_records_and_no_others() {
    check(120, || {
        let linger = pick(&["0", "2", "30000"]);
        let mut test = TransactionTest::new(pick(&[1, 2]), &[("linger.ms", linger)]).initialized();
        test.topic();
        let shared = Arc::clone(&test.shared);
        let application = spawn(move || {
            (0..5).filter_map(|number| transact(&shared, number)).collect::<Vec<_>>()
        });
        let signal = Arc::clone(test.shared.signal());
        drive(&mut test.harness, &signal, go_on);
        join_callers();
        let mut committed = application.join();
        committed.retain(|content| !content.is_empty());
        assert_eq!(
            committed_by_brokers(&test.harness.peer.requests),
            committed,
            "in the brokers, and in the application"
        );
        assert_eq!(test.shared.accumulator().incomplete_batches(), 0);
    });
}

/// The purge and the commit can both come between the driver's check for failed records and its
/// check for queued ones.
#[test]
#[ignore = "second tier: it is slow"]
fn transactions_05_purge_just_before_the_commit_fails_it() {
    check(200, || {
        let mut test = TransactionTest::new(2, &[("linger.ms", "30000")]).initialized();
        test.topic();
        let shared = Arc::clone(&test.shared);
        let signal = Arc::clone(test.shared.signal());
        spawn(move || {
            let handle = shared.transactions().unwrap();
            for _ in 0..8 {
                handle.begin().unwrap();
                let mut delivery =
                    wait(send(&shared, Record::to("t").partition(0).value("v"), 0)).unwrap();
                pause();
                shared.accumulator().purge();
                let result = wait(handle.commit());
                assert_eq!(result.is_ok(), delivery.result().unwrap().is_ok(), "{result:?}");
                if result.is_err() {
                    wait(handle.abort()).unwrap();
                }
            }
        });
        drive(&mut test.harness, &signal, go_on);
        join_callers();
    });
}

/// The driver must not end a repeated call because the deadline of the cancelled one has passed.
#[test]
fn repeated_commit_gets_its_whole_time() {
    check(60, || {
        let mut test = TransactionTest::new(2, &[("max.block.ms", "2")]);
        while test.init().is_err() {}
        let mut test = test.with_record(0);
        test.inject(ApiKey::EndTxn, Fault::Slow(ms(30)));
        let handle = Arc::clone(&test.handle);
        let signal = Arc::clone(test.shared.signal());
        spawn(move || {
            while cancel(handle.commit()).is_none() {
                let called_at = now();
                let Err(error) = wait(handle.commit()) else { return };
                assert!(matches!(error, TransactionError::TimedOut { .. }), "{error}");
                assert!(now() >= called_at + ms(2), "the commit has timed out early");
            }
        });
        drive(&mut test.harness, &signal, go_on);
        join_callers();
    });
}

/// Runs one transaction. Returns its content if the application was told that it is committed.
fn transact(shared: &Arc<ProducerShared>, number: i64) -> Option<Content> {
    let handle = shared.transactions().unwrap();
    handle.begin().unwrap();
    let other = Arc::clone(shared);
    let helper = one_in(3).then(|| spawn(move || send_records(&other, 10 * number + 4)));
    let mut content = send_records(shared, 10 * number);

    content.extend(helper.into_iter().flat_map(Caller::join));
    pause();
    let offset = 10 * number + 9;
    let has_offset = match draw(6) {
        0 => wait(handle.send_offsets(offsets(offset))).is_ok(),
        1 => handle.add_offsets(offsets(offset)).is_ok(),
        _ => false,
    };
    content.extend(has_offset.then_some(offset));
    if one_in(3) {
        shared.accumulator().purge();
    }
    end_transaction(handle).then_some(content)
}

fn send_records(shared: &ProducerShared, first_id: i64) -> Content {
    let mut content = Content::new();
    for id in (first_id..).take(1 + draw(2)) {
        pause();
        let value = if one_in(12) { INVALID_VALUE } else { "v" };
        if shared.transactions().unwrap().check_open().is_ok() {
            wait(send(shared, Record::to("t").partition(pick(&[0, 1])).value(value), id)).unwrap();
            content.insert(id);
        }
    }
    content
}

fn offsets(offset: i64) -> TransactionOffsets {
    let partition = TopicPartition::new("in", 0);
    let topic_id = Uuid([9; 16]);
    TransactionOffsets {
        group_id: "g".into(),
        generation: 1,
        member_id: "m".to_owned(),
        instance_id: None,
        offsets: vec![ConsumedOffset {
            partition,
            topic_id,
            offset,
            leader_epoch: None,
            metadata: String::new(),
        }],
        on_commit: Box::new(|_| ()),
        consumer_metadata: None,
    }
}

/// Ends the transaction in one of the ways that an application has. Returns whether it is
/// committed.
fn end_transaction(handle: &TransactionHandle) -> bool {
    let result = match draw(8) {
        0 => return wait(handle.abort()).map(|()| false).unwrap(),
        1 => {
            handle.abandon();
            pause();
            return wait(handle.finish_abandoned()).map(|()| false).unwrap();
        }
        2 => return wait(handle.commit_or_abort()).is_ok(),
        3 => match cancel(handle.commit()) {
            Some(result) => result,
            None => return wait(handle.finish_abandoned()).is_ok(),
        },
        _ => wait(handle.commit()),
    };
    result.inspect_err(|_| wait(handle.abort()).unwrap()).is_ok()
}

/// Returns the content of the committed transactions. A broker adds each record and offset to the
/// transaction that is open.
fn committed_by_brokers(requests: &[PeerRequest]) -> Vec<Content> {
    let mut committed = Vec::new();
    let mut open = Content::new();
    for request in requests {
        match request.api {
            ApiKey::Produce => {
                let topics = request.decode::<ProduceRequest>().topic_data;
                for data in topics.into_iter().flat_map(|topic| topic.partition_data) {
                    let batch = RecordBatches::new(data.records.unwrap()).next().unwrap().unwrap();
                    open.extend(
                        batch.records(usize::MAX).unwrap().map(|record| record.unwrap().timestamp),
                    );
                }
            }
            ApiKey::TxnOffsetCommit => {
                open.insert(
                    request.decode::<TxnOffsetCommitRequest>().topics[0].partitions[0]
                        .committed_offset,
                );
            }
            ApiKey::EndTxn => {
                let content = std::mem::take(&mut open);
                assert_eq!(
                    content.first().map(|id| id / 10),
                    content.last().map(|id| id / 10),
                    "{content:?}"
                );
                committed.extend(request.decode::<EndTxnRequest>().committed.then_some(content));
            }
            _ => {}
        }
    }
    assert_eq!(open, Content::new(), "sent after the end of the last transaction");
    committed
}
