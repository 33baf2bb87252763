//! The warnings about a position that has moved without a seek.

use super::*;
use crate::support::{Warnings, subscribe};

fn replace_log(consumer: &Consumer, start: i64, records: usize) {
    consumer.logs().logs.insert(("t".to_owned(), 0), FakeLog { start, epochs: vec![0; records] });
}

/// The consumer has read up to offset 5 before each fault.
#[test]
fn warnings_04_reset_is_logged_with_both_offsets_and_the_reason() {
    type Fault = fn(&mut Consumer);
    let cases: [(&str, Fault, i64, &str); 7] = [
        ("earliest", |consumer| replace_log(consumer, 8, 2), 8, "are skipped"),
        ("latest", |consumer| replace_log(consumer, 8, 2), 10, "are skipped"),
        // No record is that young, so this reset needs a second lookup.
        ("by_duration:PT0S", |consumer| replace_log(consumer, 0, 1), 1, "out of range"),
        ("earliest", |consumer| replace_log(consumer, 0, 2), 0, "may be read again"),
        (
            "earliest",
            |consumer| {
                consumer.cluster().move_leader("t", 0, 2);
                replace_log(consumer, 0, 3);
            },
            3,
            "truncated",
        ),
        (
            "earliest",
            |consumer| {
                consumer.cluster().move_leader("t", 0, 2);
                consumer.harness.peer.script(ApiKey::OffsetForLeaderEpoch, |request, _| {
                    let partitions = vec![EpochEndOffset::default()];
                    let topics =
                        vec![OffsetForLeaderTopicResult { topic: "t".to_owned(), partitions }];
                    request.respond(&OffsetForLeaderEpochResponse { topics, ..Default::default() })
                });
            },
            0,
            "does not know the epoch",
        ),
        ("latest", |consumer| _ = consumer.cluster().create("t", &[1]), 5, "recreated"),
    ];
    for (policy, fault, new, reason) in cases {
        let warnings = Warnings::default();
        let _guard = subscribe(warnings.clone());
        let mut consumer = Consumer::reading(&[("auto.offset.reset", policy)]);
        fault(&mut consumer);
        consumer.run(secs(8));
        let start = format!("the position in t-0 was reset from offset 5 to offset {new}: ");
        let logged = warnings.0.lock();
        assert!(
            matches!(&logged[..], [text] if text.starts_with(&start) && text.contains(reason)),
            "{reason}: {logged:?}"
        );
    }
}
