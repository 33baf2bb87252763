//! Tests the checker of processors with short histories, each with one mistake.

use std::time::Duration;

use milena::processor::Order;

use super::processor;
use crate::history::WorkStep::{
    Acknowledged, Completed, Ended, GaveUp, Lost, Polled, Revoked, Started, Written,
};
use crate::history::{
    CallEnd, CommitResponse, ConsumerId, ConsumerState, History, ProcessorRules, Release, Step,
    WorkMetrics, WorkStep,
};

/// The events of three records. The first two have the same key.
const RECORDS: [usize; 3] = [1, 3, 5];

/// Returns the mistake in a history in which a processor has polled the records. Each step has its
/// time in milliseconds.
fn mistake(is_healthy: bool, steps: &[(u64, Step)]) -> Option<String> {
    mistake_in_partitions(is_healthy, steps.iter().cloned().map(|(millis, step)| (millis, 0, step)))
}

/// Like `mistake`, with the partition after the time of each step.
fn mistake_in_partitions(
    is_healthy: bool,
    steps: impl Iterator<Item = (u64, i32, Step)>,
) -> Option<String> {
    let second = Duration::from_secs(1);
    let rules = ProcessorRules {
        order: Order::ByKey,
        concurrency: 2,
        attempts: 2,
        pause: second,
        handler_timeout: None,
        max_poll_interval: second * 300,
        waiting_records: 3,
        waiting_bytes: 100,
        has_dead_letters: false,
        max_dead_letters_in_a_row: None,
        drain_timeout: second * 10,
        commit_timeout: second,
        is_healthy,
        has_short_rebalance_timeout: false,
        may_freeze: false,
        has_batches: false,
    };
    let mut history = History::default();
    history
        .consumers
        .consumers
        .push(ConsumerState { processor: Some(rules), ..ConsumerState::default() });
    let record =
        |(offset, key)| [Step::Returned(offset), Step::Work(WorkStep::Queued { key, bytes: 1 })];
    let start = [Step::GotReader]
        .into_iter()
        .chain([(0, Some(1)), (1, Some(1)), (2, None)].into_iter().flat_map(record));
    for (millis, partition, step) in start.map(|step| (0, 0, step)).chain(steps) {
        history.consumers.push(
            Duration::from_millis(millis),
            ConsumerId(0),
            ("orders", partition),
            step,
        );
    }
    super::Verdict::of(&history, &[processor::check])
        .pop()
        .and_then(|violation| Some(violation.split_once(':')?.0.to_owned()))
}

#[test]
fn each_broken_promise_is_found() {
    let [first, second, third] = RECORDS;
    let work = |step| (0, Step::Work(step));
    let call = |record, end| vec![work(Started(record)), work(Ended(record, end))];
    let commit = |offset| vec![(0, Step::Commit(offset, CommitResponse::Accepted(0)))];
    let done = |record| call(record, CallEnd::Succeeded);
    let refused = call(first, CallEnd::Refused);
    let revoked = vec![work(Revoked)];
    let released = |millis| vec![(millis, Step::Released(Release::Lost))];
    let measured = |metrics| vec![(5, Step::Work(WorkStep::Measured(metrics)))];
    let waiting = WorkMetrics { waiting: 3, ..WorkMetrics::default() };
    let cases = [
        (
            "",
            vec![
                measured(waiting),
                done(third),
                revoked.clone(),
                done(first),
                done(second),
                commit(3),
                released(0),
            ],
        ),
        ("committed past an unfinished record", vec![done(first), done(third), commit(3)]),
        ("started out of order", vec![done(second)]),
        ("polled beyond its bound", vec![vec![work(Polled)]]),
        ("started more work in a drain", vec![done(first), revoked.clone(), done(third)]),
        (
            "ended its drain with unfinished records",
            vec![done(third), revoked.clone(), released(0)],
        ),
        (
            "released a partition without its commit",
            vec![done(first), revoked.clone(), released(0)],
        ),
        ("drained beyond its deadline", vec![revoked.clone(), released(12_000)]),
        (
            "released a partition with running handlers",
            vec![vec![work(Started(first)), work(Lost)], released(0)],
        ),
        ("kept a lost partition", vec![vec![work(Lost)], released(1)]),
        ("dropped a handler without a reason", vec![call(first, CallEnd::Dropped)]),
        ("retried without its pause", vec![call(first, CallEnd::Failed), done(first)]),
        (
            "gave up a record with attempts",
            vec![call(first, CallEnd::Unavailable), vec![work(GaveUp(0))]],
        ),
        ("called too often", vec![refused.clone(), done(first)]),
        ("skipped a failed record in silence", vec![refused.clone(), vec![work(Completed)]]),
        (
            "gave up a record with attempts",
            vec![call(first, CallEnd::Failed), vec![work(GaveUp(0))]],
        ),
        (
            "passed a dead letter without an acknowledgement",
            vec![refused.clone(), vec![work(Written(first, 0))]],
        ),
        (
            "the dead letter is missing, or has wrong content",
            vec![refused, vec![work(Acknowledged), work(Written(first, 0))]],
        ),
        (
            "continued with a partition after its thread was blocked for too long",
            vec![
                vec![work(WorkStep::Unblocked { after: Duration::from_mins(6), is_overdue: true })],
                done(first),
            ],
        ),
        (
            "was ready although a record waited for a dependency",
            vec![
                call(first, CallEnd::Unavailable),
                vec![(
                    2_000,
                    Step::Work(WorkStep::Measured(WorkMetrics { is_ready: true, ..waiting })),
                )],
            ],
        ),
        ("wrong counts in the metrics", vec![measured(WorkMetrics { retries: 1, ..waiting })]),
        ("wrong number of waiting records in the metrics", vec![measured(WorkMetrics::default())]),
        (
            "wrong age in the metrics",
            vec![measured(WorkMetrics { oldest_age: Duration::from_secs(1), ..waiting })],
        ),
    ];
    for (expected, steps) in cases {
        assert_eq!(mistake(false, &steps.concat()).unwrap_or_default(), expected);
    }
    for (expected, step) in [
        ("held up a record whose key is free", (500, Step::Work(Started(first)))),
        ("lost a partition in a healthy cluster", work(Lost)),
    ] {
        assert_eq!(mistake(true, &[step]).as_deref(), Some(expected));
    }
}

/// Partition 0 starts two calls while partition 1 has an untried record.
#[test]
fn unfair_starts_are_found() {
    let [first, _, third] = RECORDS;
    let failures =
        [first, third].map(|record| [Started(record), Ended(record, CallEnd::Failed)]).concat();
    for (expected, earlier) in [
        ("passed over a partition twice", vec![]),
        ("gave retries more than half of the slots", failures),
    ] {
        let other = [
            Step::GotReader,
            Step::Returned(0),
            Step::Work(WorkStep::Queued { key: None, bytes: 1 }),
        ];
        let mut steps = Vec::from_iter(earlier.into_iter().map(|step| (0, 0, Step::Work(step))));
        steps.extend(other.map(|step| (0, 1, step)));
        steps.push((1_000, 0, Step::Work(Started(first))));
        assert_eq!(mistake_in_partitions(false, steps.iter().cloned()), None);
        steps.push((1_000, 0, Step::Work(Started(third))));
        assert_eq!(mistake_in_partitions(false, steps.into_iter()).as_deref(), Some(expected));
    }
}
