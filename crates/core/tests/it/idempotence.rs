//! Tests of idempotence: idempotence_31 to idempotence_34, and the error handling of Kafka's
//! TransactionManager.

use milena_core::config::ProducerConfig;
use milena_core::error::Error;
use milena_core::producer::{Append, AppendError, ProduceError};
use milena_core::record::Record;
use milena_protocol::messages::{InitProducerIdRequest, PartitionProduceResponse};
use milena_protocol::{ApiKey, ErrorCode};

use crate::support::producer::{Fault, Test, config};
use crate::support::{Reply, ms, secs};

/// The epoch, sequence number and result of each batch for partition 0.
fn sequences(test: &Test) -> Vec<(i16, i32, ErrorCode)> {
    let of = |p: &crate::support::producer::Produced| {
        (p.header.producer_epoch, p.header.base_sequence, p.response)
    };
    test.produced().iter().filter(|p| p.partition == 0).map(of).collect()
}

#[test]
fn idempotence_31_duplicate_succeeds_without_an_offset() {
    let mut test = Test::warm(config(), 1, &[1]);
    test.logs.borrow_mut().duplicates_are_errors = true;
    test.fault(Fault::WriteAndLose);
    let delivery = test.send(0, "a");
    let metadata = test.outcome(delivery).expect("the broker has it");
    assert_eq!(metadata.offset, None);
    assert_eq!(sequences(&test)[1].2, ErrorCode::DUPLICATE_SEQUENCE_NUMBER);
    assert_eq!(test.values(0), ["a"]);
    test.settle();
}

#[test]
fn idempotence_32_out_of_order_batch_is_retried() {
    let mut test = Test::warm(config(), 1, &[1]);
    test.fault(Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS));
    let sent: Vec<_> = ["a", "b", "c"].iter().map(|value| test.send_now(0, value)).collect();
    for outcome in test.outcomes(sent) {
        outcome.expect("written");
    }
    assert_eq!(test.values(0), ["a", "b", "c"]);
    let responses: Vec<ErrorCode> =
        sequences(&test).iter().map(|(_, _, response)| *response).collect();
    assert_eq!(responses[1..3], [ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER; 2]);
    assert!(sequences(&test).iter().all(|(epoch, _, _)| *epoch == 0), "no gap, no new epoch");
}

#[test]
fn idempotence_32_sequence_gap_bumps_the_epoch() {
    let mut test = Test::warm(config(), 1, &[1]);
    test.fault(Fault::Refuse(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
    let sent: Vec<_> = ["a", "b", "c"].iter().map(|value| test.send_now(0, value)).collect();
    for outcome in test.outcomes(sent) {
        outcome.expect("written");
    }
    assert_eq!(test.values(0), ["a", "b", "c"]);
    let accepted: Vec<_> =
        sequences(&test).into_iter().filter(|(_, _, response)| response.is_ok()).collect();
    let epochs: Vec<_> = accepted.iter().map(|(epoch, sequence, _)| (*epoch, *sequence)).collect();
    assert_eq!(epochs, [(1, 0), (1, 1), (1, 2)], "all three get new sequences, in order");
    assert_eq!(
        test.harness.peer.count(ApiKey::InitProducerId),
        1,
        "the epoch is bumped without asking"
    );
    test.settle();
}

#[test]
fn idempotence_32_new_sequence_waits_for_batches_in_flight() {
    let mut test = Test::warm(config(), 1, &[1]);
    // The first batch is rejected permanently. The response to the second one comes late, with an
    // out-of-order error.
    test.fault(Fault::Refuse(ErrorCode::INVALID_RECORD));
    test.fault(Fault::Slow(ms(300)));
    let first = test.send_now(0, "a");
    let second = test.send_now(0, "b");
    assert_eq!(test.outcome(first).expect_err("refused").code(), Some(ErrorCode::INVALID_RECORD));
    let third = test.send_now(0, "c");
    test.harness.advance(ms(200));
    assert_eq!(
        sequences(&test).len(),
        2,
        "nothing is sent while the result of the second is unknown"
    );
    for outcome in test.outcomes(vec![second, third]) {
        outcome.expect("written");
    }
    assert_eq!(test.values(0), ["b", "c"]);
    let last: Vec<_> = sequences(&test)[2..].to_vec();
    assert_eq!(last, [(1, 0, ErrorCode::NONE), (1, 1, ErrorCode::NONE)]);
    test.settle();
}

fn short_lived() -> ProducerConfig {
    let mut config = ProducerConfig { delivery_timeout: secs(5), ..config() };
    config.client.request_timeout = secs(4);
    // A suspected broker would get no further batches.
    config.client.unresponsive_timeout_min = ms(0);
    config
}

#[test]
fn idempotence_33_expired_batch_in_flight_blocks_partition() {
    let mut config = short_lived();
    config.client.request_timeout = secs(20);
    let mut test = Test::warm(config, 1, &[1, 1]);
    test.fault(Fault::Slow(secs(8)));
    let expired = test.send_now(0, "a");
    test.outcome(expired).expect_err("it took too long");
    let blocked = test.send_now(0, "b");
    test.harness.advance(secs(2));
    assert_eq!(sequences(&test).len(), 1, "nothing new before the result of \"a\" is known");
    test.outcome(blocked).expect("\"a\" was written after all: no gap");
    assert_eq!(test.values(0), ["a", "b"]);
    assert!(sequences(&test).iter().all(|(epoch, _, _)| *epoch == 0));
    test.settle();
}

#[test]
fn idempotence_33_lost_batch_with_unknown_result_bumps_epoch() {
    for fault in [Fault::Swallow, Fault::WriteAndSwallow] {
        let mut test = Test::warm(short_lived(), 1, &[1]);
        let written = matches!(fault, Fault::WriteAndSwallow);
        test.fault(fault.clone());
        test.fault(fault);
        let expired = test.send_now(0, "a");
        test.outcome(expired).expect_err("no broker answered");
        let next = test.send(0, "b");
        test.outcome(next).expect("written");
        assert_eq!(test.values(0), if written { vec!["a", "b"] } else { vec!["b"] });
        let last = *sequences(&test).last().expect("some");
        assert_eq!(
            last,
            (1, 0, ErrorCode::NONE),
            "whether \"a\" was written is not known: the next epoch begins"
        );
        test.settle();
    }
}

#[test]
fn idempotence_33_later_batches_resolve_an_expired_one() {
    let mut config = short_lived();
    config.client.request_timeout = secs(2);
    let mut test = Test::warm(config, 1, &[1]);
    test.fault(Fault::WriteAndSwallow);
    let expired = test.send_now(0, "a");
    test.harness.advance(ms(1_900));
    let behind = test.send_now(0, "b");
    // Both batches are written. The retries of "a" get no response either, until it expires.
    test.fault(Fault::Swallow);
    test.fault(Fault::Swallow);
    test.outcome(expired).expect_err("no broker answered");
    test.outcome(behind).expect("the broker remembers it, and so it has \"a\" as well");
    let next = test.send(0, "c");
    test.outcome(next).expect("written");
    assert_eq!(test.values(0), ["a", "b", "c"]);
    assert!(sequences(&test).iter().all(|(epoch, _, _)| *epoch == 0), "no gap, no new epoch");
    test.settle();
}

#[test]
fn idempotence_60_later_acknowledgement_proves_nothing() {
    let mut config = short_lived();
    config.client.request_timeout = secs(20);
    let mut test = Test::warm(config, 1, &[1]);
    test.fault(Fault::WriteAndRefuse(ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND));
    let mut first = test.send_now(0, "a");
    let second = test.send_now(0, "b");
    for _ in 0..5 {
        test.fault(Fault::Swallow);
    }
    test.outcome(second).expect("written");
    test.harness.advance(secs(5));
    assert!(
        matches!(first.result(), Some(Err(ProduceError::TimedOut { .. }))) && first.maybe_written()
    );
    assert_eq!(test.values(0), ["a", "b"]);
}

#[test]
fn idempotence_34_five_batches_in_flight_stay_in_order() {
    let trouble = [
        Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS),
        Fault::WriteAndRefuse(ErrorCode::REQUEST_TIMED_OUT),
        Fault::Lose,
        Fault::WriteAndLose,
    ];
    for fault in trouble {
        for bad in 0..5 {
            let mut test = Test::warm(config(), 1, &[1]);
            for _ in 0..bad {
                test.fault(Fault::None);
            }
            test.fault(fault.clone());
            let values: Vec<String> = (0..12).map(|n| format!("{n:02}")).collect();
            let sent: Vec<_> = values.iter().map(|value| test.send_now(0, value)).collect();
            assert_eq!(
                test.harness.engine.network().in_flight(1),
                5,
                "five in flight, the others wait"
            );
            for outcome in test.outcomes(sent) {
                outcome.expect("written");
            }
            assert_eq!(test.values(0), values, "{fault:?} at {bad}");
            test.settle();
        }
    }
}

/// Tries every choice of the first eight requests that are written, but get an error.
#[test]
fn idempotence_34_leader_still_remembers_each_repeated_batch() {
    for choice in 0..=u8::MAX {
        let mut test = Test::warm(ProducerConfig { batch_max_records: 1, ..config() }, 1, &[1]);
        for request in 0..u8::BITS {
            let fails = (choice >> request) & 1 == 1;
            test.fault(if fails {
                Fault::WriteAndRefuse(ErrorCode::REQUEST_TIMED_OUT)
            } else {
                Fault::None
            });
        }
        let values: Vec<String> = (0..12).map(|n| format!("{n:02}")).collect();
        let sent: Vec<_> = values.iter().map(|value| test.send_now(0, value)).collect();
        assert!(test.outcomes(sent).iter().all(Result::is_ok), "{}", test.transcript(0));
        assert_eq!(test.values(0), values, "{choice:08b}");
    }
}

#[test]
fn idempotence_34_first_batch_of_a_sequence_is_sent_alone() {
    let mut test = Test::new(config(), 1, &[1]);
    test.topic();
    // A broker without state for this producer would accept the second batch without the first.
    test.fault(Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS));
    let sent: Vec<_> = ["a", "b", "c"].iter().map(|value| test.send_now(0, value)).collect();
    for outcome in test.outcomes(sent) {
        outcome.expect("written");
    }
    assert_eq!(test.values(0), ["a", "b", "c"]);
}

#[test]
fn sequences_count_records() {
    let mut test = Test::warm(config(), 1, &[1]);
    for n in 0..20 {
        let delivery = test.send(0, &n.to_string());
        test.outcome(delivery).expect("written");
    }
    let sequences: Vec<i32> = test.produced().iter().map(|p| p.header.base_sequence).collect();
    assert_eq!(sequences, (1..=20).collect::<Vec<i32>>());
}

#[test]
fn broker_that_rejects_sequences_is_retried_with_backoff() {
    let mut test = Test::warm(config(), 1, &[1]);
    let refusals = [ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER; 1_000];
    test.logs.borrow_mut().refusals.insert(0, refusals.into());
    let delivery = test.send_now(0, "a");
    test.harness.advance(secs(5));
    let tries = sequences(&test).len();
    assert!((5..=15).contains(&tries), "{tries} tries in 5 s");
    test.logs.borrow_mut().refusals.clear();
    test.outcome(delivery).expect("written");
    assert_eq!(test.values(0), ["a"]);
    test.settle();
}

#[test]
fn unknown_producer_id_starts_a_new_sequence() {
    let mut test = Test::warm(config(), 1, &[1]);
    let unknown = |log_start_offset| {
        let error_code = ErrorCode::UNKNOWN_PRODUCER_ID;
        Fault::ResponseFrame(Box::new(PartitionProduceResponse {
            error_code,
            log_start_offset,
            ..Default::default()
        }))
    };
    test.fault(unknown(-1));
    test.fault(unknown(1));
    let delivery = test.send(0, "a");
    test.outcome(delivery).expect("written");
    let seen: Vec<_> =
        sequences(&test).iter().map(|(epoch, sequence, _)| (*epoch, *sequence)).collect();
    assert_eq!(
        seen,
        [(0, 1), (0, 1), (1, 0)],
        "without the log's start just again, with it in a new epoch"
    );
}

#[test]
fn fenced_producer_fails_permanently() {
    let mut test = Test::warm(config(), 1, &[1, 1]);
    test.fault(Fault::Refuse(ErrorCode::PRODUCER_FENCED));
    let fenced = test.send_now(0, "a");
    let error = test.outcome(fenced).expect_err("fenced");
    assert!(
        matches!(&error, ProduceError::Fatal { code: Some(ErrorCode::PRODUCER_FENCED), .. }),
        "{error:?}"
    );
    let topic = test.topic();
    let refused = test
        .append(&topic, &Record::to("t").value("b"), 0)
        .expect_err("the producer has failed permanently");
    assert_eq!(refused, AppendError::Fatal(error));
    test.settle();
}

#[test]
fn last_epoch_is_followed_by_a_new_producer_id() {
    let mut test = Test::new(config(), 1, &[1]);
    test.logs.borrow_mut().first_epoch = i16::MAX;
    test.warm_up(1);
    test.fault(Fault::Refuse(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
    let delivery = test.send(0, "a");
    test.outcome(delivery).expect("written");
    assert_eq!(test.harness.peer.count(ApiKey::InitProducerId), 2);
    let ids: Vec<i64> = test.produced().iter().map(|p| p.header.producer_id).collect();
    assert_ne!(ids[0], ids[1]);
    assert_eq!(test.produced()[1].header.base_sequence, 0);
}

#[test]
fn unauthorized_producer_fails_with_advice() {
    let mut test = Test::new(config(), 1, &[1]);
    test.logs.borrow_mut().init_errors.push_back(ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    let topic = test.topic();
    let record = Record::to("t").value("a");
    let refused = match test.append(&topic, &record, 0) {
        Ok(Append::Appended(delivery)) => test.outcome(delivery).expect_err("no id").to_string(),
        other => format!("{other:?}"),
    };
    assert!(
        refused.contains("IDEMPOTENT_WRITE") && refused.contains("enable.idempotence=false"),
        "{refused}"
    );
}

#[test]
fn cluster_without_idempotence_is_named_in_the_error() {
    let mut test = Test::new(config(), 1, &[1]);
    test.harness.peer.broker(1).max_versions.insert(ApiKey::InitProducerId as i16, -1);
    let topic = test.topic();
    let error = match test.append(&topic, &Record::to("t").value("a"), 0) {
        Ok(Append::Appended(delivery)) => test.outcome(delivery).expect_err("no id").to_string(),
        other => format!("{other:?}"),
    };
    assert!(error.contains("enable.idempotence=false"), "{error}");
}

#[test]
fn producer_id_is_requested_again_after_a_retriable_error() {
    let mut test = Test::new(config(), 1, &[1]);
    test.logs.borrow_mut().init_errors.push_back(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    let delivery = test.send(0, "a");
    test.outcome(delivery).expect("written");
    let asked = test.harness.peer.asked(ApiKey::InitProducerId);
    assert_eq!(asked.len(), 2);
    let request: InitProducerIdRequest = asked[0].decode();
    assert_eq!(
        (request.transactional_id, request.producer_id, request.producer_epoch),
        (None, -1, -1)
    );
}

#[test]
fn silent_broker_does_not_delay_the_producer_id() {
    let mut config = config();
    config.client.bootstrap = (1..=3).map(|n| (format!("b{n}"), 9092)).collect();
    let mut test = Test::new(config, 3, &[1, 2, 3]);
    let mut first = None;
    let logs = std::rc::Rc::clone(&test.logs);
    test.harness.peer.script(ApiKey::InitProducerId, move |request, cluster| {
        if *first.get_or_insert(request.broker) == request.broker {
            return Reply::Nothing;
        }
        logs.borrow_mut().serve(request, cluster)
    });
    let start = test.harness.now;
    let delivery = test.send(0, "a");
    test.outcome(delivery).expect("written");
    assert!(
        test.harness.now - start < secs(2),
        "another broker was asked: {:?}",
        test.harness.now - start
    );
}

#[test]
fn producer_id_is_requested_again_after_an_error_without_a_code() {
    let mut test = Test::new(config(), 1, &[1]);
    test.logs.borrow_mut().init_errors.extend([ErrorCode::UNKNOWN_SERVER_ERROR; 3]);
    let delivery = test.send(0, "a");
    test.outcome(delivery).expect("written");
    assert_eq!(test.values(0), ["a"]);
}

#[test]
fn idempotence_35_producer_continues_when_it_gets_its_right() {
    let mut test = Test::new(config(), 1, &[1]);
    test.logs.borrow_mut().init_errors.extend([ErrorCode::CLUSTER_AUTHORIZATION_FAILED; 3]);
    let refused = test.send(0, "refused");
    let error = test.outcome(refused).expect_err("no producer id");
    assert_eq!(error.code(), Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED));
    test.harness.advance(secs(5));
    let accepted = test.send(0, "accepted");
    test.outcome(accepted).expect("written");
    assert_eq!(test.values(0), ["accepted"]);
}

#[test]
fn idempotence_65_invalid_producer_id_mapping_is_fatal() {
    let code = ErrorCode::INVALID_PRODUCER_ID_MAPPING;
    let mut test = Test::warm(config(), 1, &[1]);
    let topic = test.topic();
    test.fault(Fault::Refuse(code));

    let delivery = test.send(0, "a");
    let refused = Error::of_delivery(&test.outcome(delivery).expect_err("refused"), false);
    assert!(refused.is_fatal() && refused.code() == Some(code), "{refused}");
    assert!(refused.to_string().contains("create a new producer"), "{refused}");

    let later = test.append(&topic, &Record::to("t").value("b"), 0).expect_err("it has failed");
    assert!(Error::from(later).is_fatal());
    test.settle();
}
