//! Transactions in the log, with batches and markers made by hand.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::records::{EndTransactionMarker, RecordBatch, RecordBatches, Seal};
use milena_storage::fs::{
    CrashPlan, FaultyFileSystem, SharedFileSystem, read_file, write_file_atomically,
};
use milena_storage::{
    AppendOrigin, ErrorKind, Log, LogOptions, TransactionCheck, ValidatedRecords,
};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::support::*;

const DAY: i64 = 86_400_000;
const INDEX: &str = "data/orders-0/00000000000000000000.txnindex";

/// One record. All records have the same key.
fn data(producer: i64, epoch: i16, sequence: i32) -> (Bytes, AppendOrigin) {
    let batch = Batch::of(&["a"]).produced_by(producer, epoch, sequence);
    (batch.sealed(Seal { transactional: true, ..Seal::default() }), AppendOrigin::Client)
}

fn marker(
    producer: i64,
    epoch: i16,
    commit: bool,
    coordinator_epoch: i32,
) -> (Bytes, AppendOrigin) {
    let batch = EndTransactionMarker { commit, coordinator_epoch }.to_batch(
        NOW,
        producer,
        epoch,
        Vec::new(),
    );
    (batch.into(), AppendOrigin::Coordinator)
}

fn try_append(
    log: &mut Log,
    (records, origin): (Bytes, AppendOrigin),
    check: Option<TransactionCheck>,
) -> Result<(), ErrorKind> {
    let records = ValidatedRecords::new(records, origin).unwrap().with_check(check);
    log.append_validated(records, 0, NOW).map(drop).map_err(|error| error.kind())
}

/// Plays a script: `a` is a record of producer 0, `b` of producer 1; `a+` commits, `a-` aborts.
fn play(log: &mut Log, script: &str) {
    for step in script.split(' ') {
        let producer = i64::from(step.as_bytes()[0] - b'a');
        let sequence =
            log.producer_state().last_entry(producer).map_or(0, |entry| entry.last_sequence() + 1);
        let batch = if step.len() == 1 {
            data(producer, 0, sequence)
        } else {
            marker(producer, 0, step.ends_with('+'), 1)
        };
        try_append(log, batch, None).unwrap();
    }
}

fn log_of(fs: &SharedFileSystem, script: &str) -> Log {
    let mut log = open(fs, options(compacted()));
    play(&mut log, script);
    log
}

/// The offsets of the records that a consumer with `read_committed` gets, and of the markers that
/// it passes.
fn read_committed(log: &Log) -> (Vec<i64>, Vec<i64>) {
    let reader = log.reader();
    let mut offset = log.log_start_offset();
    let stable = reader.last_stable_offset(log.log_end_offset());
    let mut records = Vec::new();
    let mut markers = Vec::new();
    while offset < stable {
        let read = reader.read(offset, 160, stable, true).unwrap();
        assert!(read.next_offset > offset, "reading at {offset} makes no progress");
        let mut listed = reader.aborted_transactions(offset, read.next_offset);
        listed.sort_by_key(|aborted| aborted.first_offset);
        let mut listed = listed.into_iter().peekable();
        let mut aborted = BTreeSet::new();
        let batches = RecordBatches::new(read.records).map(Result::unwrap);
        for batch in batches.filter(|batch: &RecordBatch| batch.header().record_count > 0) {
            let header = batch.header();
            while let Some(begun) = listed.next_if(|next| next.first_offset <= header.base_offset) {
                aborted.insert(begun.producer_id);
            }
            if batch.is_control() {
                aborted.remove(&header.producer_id);
                markers.push(header.base_offset);
            } else if !aborted.contains(&header.producer_id) {
                records.push(header.base_offset);
            }
        }
        offset = read.next_offset;
    }
    (records, markers)
}

#[test]
fn transactions_40_marker_voids_a_verification() {
    let mut log = log_of(&disk(), "a a+");
    let guard = log.begin_verification(0, 0, 1).unwrap();
    let check = Some(TransactionCheck::NoMarkerSince(guard));
    assert!(guard.needs_coordinator);
    play(&mut log, "b b-");
    assert_eq!(try_append(&mut log, data(0, 0, 1), check), Ok(()));
    assert!(!log.begin_verification(0, 0, 2).unwrap().needs_coordinator);
    play(&mut log, "a-");
    assert_eq!(try_append(&mut log, data(0, 0, 2), check), Err(ErrorKind::InvalidTxnState));
}

#[test]
fn transactions_40_truncation_voids_a_verification() {
    let mut log = log_of(&disk(), "a a+ b b b");
    for end in [4, 3] {
        let check = Some(TransactionCheck::NoMarkerSince(log.begin_verification(0, 0, 1).unwrap()));
        log.truncate_to(end, NOW).unwrap();
        assert_eq!(try_append(&mut log, data(0, 0, 1), check), Err(ErrorKind::StaleVerification));
    }
}

#[test]
fn transactions_40_expired_marker_voids_a_verification() {
    for check in [TransactionCheck::NoMarkerSince, TransactionCheck::KnowsMarkersSince] {
        let mut log = log_of(&disk(), "b");
        let guard = log.begin_verification(0, 0, 0).unwrap();
        try_append(&mut log, marker(0, 1, false, 1), None).unwrap();
        log.remove_expired_producers(NOW + 2 * DAY);
        assert_eq!(
            try_append(&mut log, data(0, 0, 0), Some(check(guard))),
            Err(ErrorKind::StaleVerification)
        );
        let guard = log.begin_verification(0, 1, 0).unwrap();
        assert_eq!(try_append(&mut log, data(0, 1, 0), Some(check(guard))), Ok(()));
    }
}

/// The producer can expire before the append, which then no longer knows the newer epoch.
#[test]
fn transactions_40_fenced_epoch_is_refused_before_the_append() {
    for batch in [data(0, 1, 0), marker(0, 1, false, 0)] {
        let mut log = open(&disk(), options(compacted()));
        try_append(&mut log, batch, None).unwrap();
        let refusal = log.begin_verification(0, 0, 1).map_err(|error| error.kind());
        assert_eq!(refusal, Err(ErrorKind::InvalidProducerEpoch));
    }
}

#[test]
fn only_a_new_transaction_needs_the_coordinator() {
    for (is_open, expected) in [(true, [false, true]), (false, [true, true])] {
        let mut log = open(&disk(), options(compacted()));
        try_append(&mut log, if is_open { data(0, 1, 0) } else { marker(0, 1, true, 0) }, None)
            .unwrap();
        assert_eq!(
            [1, 2].map(|epoch| log.begin_verification(0, epoch, 0).unwrap().needs_coordinator),
            expected
        );
        assert!(log.begin_verification(7, 0, 0).unwrap().needs_coordinator, "an unknown producer");
    }
}

#[test]
fn later_batch_waits_for_an_unverified_first_one() {
    let mut log = open(&disk(), options(compacted()));
    for (producer, sequence) in [(0, 5), (1, 0), (0, 6)] {
        log.begin_verification(producer, 0, sequence).unwrap();
    }
    assert_eq!(try_append(&mut log, data(0, 0, 6), None), Err(ErrorKind::OutOfOrderSequence));
    assert_eq!(
        [5, 6].map(|sequence| try_append(&mut log, data(0, 0, sequence), None)),
        [Ok(()); 2]
    );
}

#[test]
fn transactions_41_epochs_of_a_marker_are_checked() {
    let mut log = log_of(&disk(), "a");
    let mut end = |epoch, coordinator| {
        try_append(
            &mut log,
            marker(0, epoch, true, coordinator),
            Some(TransactionCheck::MarkerBumpsEpoch),
        )
    };
    assert_eq!(end(0, 3), Err(ErrorKind::InvalidProducerEpoch));
    assert_eq!([end(1, 3), end(1, 4)], [Ok(()); 2]);
    assert_eq!(end(1, 3), Err(ErrorKind::CoordinatorFenced));
    assert_eq!(end(0, 4), Err(ErrorKind::InvalidProducerEpoch));
}

#[test]
fn transactions_42_batch_must_fit_epoch_and_transaction() {
    let mut log = log_of(&disk(), "a");
    let plain = append(&mut log, &Batch::of(&["plain"]).produced_by(0, 0, 1));
    assert_eq!(plain.unwrap_err().kind(), ErrorKind::InvalidTxnState);
    try_append(&mut log, marker(0, 1, true, 0), None).unwrap();
    assert_eq!(try_append(&mut log, data(0, 0, 1), None), Err(ErrorKind::InvalidProducerEpoch));
    assert_eq!(try_append(&mut log, data(0, 1, 1), None), Err(ErrorKind::OutOfOrderSequence));
    assert_eq!(try_append(&mut log, data(0, 1, 0), None), Ok(()));
}

#[test]
fn transactions_43_stable_offset_waits_for_replication() {
    let fs = disk();
    let mut log = log_of(&fs, "a b a- b+ a a-");
    log.close().unwrap();
    let reopened =
        open(&fs, LogOptions { clean_shutdown: true, high_watermark: 2, ..options(compacted()) });
    for log in [log, reopened] {
        assert_eq!(
            [2, 3, 4, 5, 6].map(|high_watermark| log.reader().last_stable_offset(high_watermark)),
            [0, 1, 4, 4, 6]
        );
        assert_eq!(read_committed(&log).0, [1]);
    }
}

#[test]
fn transactions_44_aborted_are_in_the_order_of_their_markers() {
    let reader = log_of(&disk(), "a b b- c c+ c- a- b b-").reader();
    for (from, to, expected) in
        [(0, 9, &[1, 0, 7][..]), (0, 1, &[0]), (2, 7, &[1, 0]), (3, 8, &[0, 7]), (9, 9, &[])]
    {
        let found: Vec<_> = reader
            .aborted_transactions(from, to)
            .iter()
            .map(|aborted| aborted.first_offset)
            .collect();
        assert_eq!(found, expected, "{from}..{to}");
    }
}

#[test]
fn transactions_45_index_is_rebuilt_cut_and_deleted() {
    let fs = disk();
    let path = Path::new(INDEX);
    let entry = [vec![0, 0], [1, 0, 1, 2].map(i64::to_be_bytes).concat()].concat();
    let content = || read_file(&*fs, path, 1_000).unwrap();
    drop(log_of(&fs, "b b- a a+ a"));
    assert_eq!(content(), entry);
    fs.remove_file(path).unwrap();
    open(&fs, LogOptions { high_watermark: 5, ..options(compacted()) }).close().unwrap();
    assert_eq!(content(), entry);
    write_file_atomically(&*fs, path, b"corrupt").unwrap();
    let mut log = open(
        &fs,
        LogOptions { clean_shutdown: true, high_watermark: 5, ..options(small_segments(200)) },
    );
    assert_eq!(content(), entry);
    log.truncate_to(1, NOW).unwrap();
    assert!(content().is_empty());
    log.delete_old_segments(NOW + 30 * DAY, 1).unwrap();
    assert!(!fs.exists(path));
}

#[test]
fn transactions_45_deleted_indexes_are_rebuilt() {
    for suffixes in [&["txnindex"][..], &["txnindex", "hasaborts", "index"]] {
        let fs = disk();
        log_of(&fs, "a a- a a+").close().unwrap();
        for suffix in suffixes {
            fs.remove_file(&Path::new(INDEX).with_extension(suffix)).unwrap();
        }
        let log = open(
            &fs,
            LogOptions { clean_shutdown: true, high_watermark: 4, ..options(compacted()) },
        );
        assert_eq!(read_committed(&log).0, [2], "{suffixes:?}");
    }
}

#[test]
fn transactions_45_index_cut_between_entries_is_rebuilt() {
    let fs = disk();
    let path = Path::new(INDEX);
    log_of(&fs, "a a- a a- a a+").close().unwrap();
    let content = read_file(&*fs, path, 1_000).unwrap();
    for length in [34, 0] {
        write_file_atomically(&*fs, path, &content[..length]).unwrap();
        let log = open(
            &fs,
            LogOptions { clean_shutdown: true, high_watermark: 6, ..options(compacted()) },
        );
        assert_eq!(read_committed(&log).0, [4], "{length} bytes");
    }
}

#[test]
fn marker_is_exempt_from_the_limits_of_its_topic() {
    let mut log = log_of(&disk(), "a");
    log.set_config(changed(compacted(), |config| config.max_message_bytes = 10));
    play(&mut log, "a+");
    assert_eq!(read_committed(&log).0, [0]);
}

#[test]
fn transactions_46_open_transaction_keeps_its_producer() {
    let fs = disk();
    log_of(&fs, "a a+ b b+ a").close().unwrap();
    let mut log =
        open(&fs, LogOptions { clean_shutdown: true, high_watermark: 5, ..options(compacted()) });
    log.remove_expired_producers(NOW + 2 * DAY);
    log.remove_expired_producers(NOW + 3 * DAY);
    let producers = log.producer_state().producers();
    let kept: Vec<_> = producers
        .map(|(id, entry)| {
            (id, entry.last_sequence(), entry.coordinator_epoch, entry.current_txn_first_offset)
        })
        .collect();
    assert_eq!(kept, [(0, 1, 1, Some(4))]);
}

#[test]
fn transactions_47_aborted_and_open_records_replace_nothing() {
    let mut log = log_of(&disk(), "a a+ a a- b a a+ a a+");
    assert!(clean(&mut log, NOW).unwrap());
    assert_eq!(read_committed(&log).0, [0]);
    let offsets: Vec<_> = read_all(&log, 1_000).into_iter().map(|(offset, _)| offset).collect();
    assert_eq!(offsets, [0, 1, 3, 4, 5, 6, 7, 8]);
}

#[test]
fn transactions_47_marker_outlives_its_records() {
    let fs = disk();
    let mut log = log_of(&fs, "a a- a a+");
    for (now_ms, first_marker) in [(NOW, 1), (NOW + DAY - 1, 1), (NOW + DAY, 3)] {
        play(&mut log, "a a-");
        assert!(clean(&mut log, now_ms).unwrap());
        log.close().unwrap();
        log = open(
            &fs,
            LogOptions {
                clean_shutdown: true,
                high_watermark: log.log_end_offset(),
                ..options(compacted())
            },
        );
        let (records, markers) = read_committed(&log);
        assert_eq!((records, markers[0]), (vec![2], first_marker));
        assert_eq!(log.reader().aborted_transactions(0, 2).len(), usize::from(first_marker == 1));
    }
}

/// The offsets of the committed records before the first open transaction of a script.
fn expected(steps: &[String]) -> Vec<i64> {
    let mut open = BTreeMap::<_, Vec<i64>>::new();
    let mut committed = BTreeSet::new();
    for (offset, step) in (0..).zip(steps) {
        match step.split_at(1) {
            (producer, "") => open.entry(producer).or_default().push(offset),
            (producer, end) => {
                committed.extend(open.remove(producer).filter(|_| end == "+").unwrap_or_default());
            }
        }
    }
    let stable = open.into_values().flatten().min().unwrap_or(i64::MAX);
    committed.range(..stable).copied().collect()
}

/// The steps that give a log. A power cut can lose appends.
fn script_of(log: &Log) -> Vec<String> {
    let step = |offset| {
        let batch =
            RecordBatch::parse(&mut log.reader().read(offset, 0, i64::MAX, true).unwrap().records)
                .unwrap();
        let end = EndTransactionMarker::from_batch(&batch)
            .map_or("", |end| if end.commit { "+" } else { "-" });
        format!("{}{end}", batch.header().producer_id)
    };
    (0..log.log_end_offset()).map(step).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn transactions_46_state_survives_power_cuts_and_truncation(
        rounds in prop::collection::vec(
            (prop::collection::vec("[abc][+-]?", 1..12), 0..4, any::<u64>()),
            1..8,
        ),
    ) {
        let faulty = FaultyFileSystem::new(disk());
        let fs: SharedFileSystem = Arc::new(faulty.clone());
        let mut log = open(&fs, options(small_segments(400)));
        for (script, event, seed) in rounds {
            play(&mut log, &script.join(" "));
            let offset = (seed % log.log_end_offset() as u64) as i64;
            match event {
                0 => log.truncate_to(offset, NOW).unwrap(),
                1 => log.close().unwrap(),
                _ => log.flush(offset).unwrap(),
            }
            if event > 0 {
                let recovery_point = log.recovery_point();
                let high_watermark = offset;
                faulty.restart(CrashPlan::Torn(seed)).unwrap();
                let restart =
                    LogOptions { recovery_point, high_watermark, ..options(small_segments(400)) };
                log = open(&fs, LogOptions { clean_shutdown: event == 1, ..restart });
            }
            prop_assert_eq!(read_committed(&log).0, expected(&script_of(&log)));
        }
    }

    #[test]
    fn transactions_47_last_committed_record_survives(
        scripts in prop::collection::vec(prop::collection::vec("[abc][+-]?", 1..12), 1..8),
    ) {
        let fs = disk();
        let mut log = open(&fs, options(compacted()));
        let mut steps = Vec::new();
        for (day, script) in (0..).zip(scripts) {
            play(&mut log, &script.join(" "));
            steps.extend(script);
            clean(&mut log, NOW + day * DAY).unwrap();
            if day % 2 == 1 {
                log = open(&fs, options(compacted()));
            }
            let found = read_committed(&log).0;
            let expected = expected(&steps);
            prop_assert_eq!(found.last(), expected.last());
            prop_assert!(found.iter().all(|offset| expected.contains(offset)));
        }
    }
}
