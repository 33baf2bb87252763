//! `milena consume` with a reader that is slow or has stopped.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Lines};
use std::process::ChildStdout;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use rustix::process::Signal;

use crate::support::{LIMIT, Running, Sandbox, words};

/// One poll, which is several times as large as a pipe.
const RECORDS: usize = 400;
/// The time that a slow reader needs for a line.
const PACE: Duration = Duration::from_millis(40);

const GROUP: &str = "-g g";
const SHARE_GROUP: &str = "--share-group q -o beginning";

const SHORT_LOCKS: &str =
    "group.share.min.record.lock.duration.ms=6000 group.share.record.lock.duration.ms=6000";
const QUICK_HEARTBEATS: &str =
    "group.consumer.min.heartbeat.interval.ms=100 group.consumer.heartbeat.interval.ms=100";

/// A broker whose topic `t` has [`RECORDS`] numbered records of 1,000 bytes.
struct Topic {
    sandbox: Sandbox,
    _broker: Running,
}

impl Topic {
    fn new(partitions: usize, broker_settings: &str) -> Self {
        let sandbox = Sandbox::new();
        let mut args = words("broker --port 0");
        args.extend(broker_settings.split_whitespace().flat_map(|setting| ["-X", setting]));
        let mut broker = sandbox.start(&args);
        broker.first_line();

        sandbox.ok(&words(&format!("topics create t -p {partitions}")));
        let line = |number| {
            format!("{{\"partition\":{},\"payload\":\"{number:01000}\"}}\n", number % partitions)
        };
        let lines: String = (0..RECORDS).map(line).collect();
        sandbox.run_with(&words("produce t --json -X linger.ms=5000"), lines).ok();
        Self { sandbox, _broker: broker }
    }

    /// Starts a consumer, and waits for its first line.
    fn consume(&self, options: &str) -> Reader {
        let mut consumer = self.sandbox.start(&words(&format!("consume t {options}")));
        let lines = BufReader::with_capacity(1_001, consumer.stdout()).lines();
        let mut reader = Reader { consumer, lines, numbers: Vec::new() };
        assert!(reader.read_line(), "{:?}", reader.consumer.finish());
        reader
    }

    /// Returns the records that a group has not finished.
    fn rest(&self, group: &str) -> Vec<usize> {
        let printed = self.sandbox.ok(&words(&format!("consume t -e {group}")));
        printed.lines().map(parse_number).collect()
    }
}

/// The other end of a consumer's pipe.
struct Reader {
    consumer: Running,
    lines: Lines<BufReader<ChildStdout>>,
    numbers: Vec<usize>,
}

impl Reader {
    /// Returns false at the end of the output.
    fn read_line(&mut self) -> bool {
        let Some(line) = self.lines.next().map(Result::unwrap) else { return false };
        self.numbers.push(parse_number(&line));
        true
    }

    /// Reads the rest of the output, and returns all numbers.
    fn finish(mut self) -> Vec<usize> {
        while self.read_line() {}
        self.numbers
    }
}

fn parse_number(line: &str) -> usize {
    assert_eq!(line.len(), 1_000, "a line is cut");
    line.parse().unwrap()
}

#[track_caller]
fn assert_each_record_once(mut numbers: Vec<usize>, case: &str) {
    numbers.sort_unstable();
    assert!(numbers.iter().copied().eq(0..RECORDS), "{case}: {} lines", numbers.len());
}

/// The reader needs 13 s for the part of the poll that does not fit into the pipe, which is twice
/// the poll interval and twice a lock.
async fn check_slow_reader(group: &str) {
    let topic = Topic::new(1, SHORT_LOCKS);
    let mut reader = topic.consume(&format!("-e {group} -X max.poll.interval.ms=6000"));

    let mut pace = tokio::time::interval(PACE);
    while reader.numbers.len() <= RECORDS && reader.read_line() {
        pace.tick().await;
    }

    assert_each_record_once(reader.numbers, group);
    let finished = reader.consumer.finish();
    assert!(finished.status.success() && !finished.stderr.contains("leaving"), "{finished:?}");
}

#[tokio::test]
#[ignore = "second tier: it outlasts the poll interval"]
async fn command_11_slow_reader_gets_each_record_of_a_group_once() {
    check_slow_reader(GROUP).await;
}

#[tokio::test]
#[ignore = "second tier: it outlasts the poll interval and the locks"]
async fn command_11_slow_reader_gets_each_record_of_a_share_group_once() {
    check_slow_reader(SHARE_GROUP).await;
}

/// For 10 s, which is longer than the poll interval and a lock, the reader takes 2,500 bytes. That
/// is less than a page, so the pipe never has room.
#[cfg(target_os = "linux")]
async fn check_reader_of_less_than_a_page(group: &str) {
    use std::io::Read as _;

    let topic = Topic::new(1, SHORT_LOCKS);
    let command = format!("consume t -e {group} -X max.poll.interval.ms=6000");
    let mut consumer = topic.sandbox.start(&words(&command));
    let mut output = consumer.stdout();

    let mut printed = String::new();
    output.by_ref().take(10).read_to_string(&mut printed).unwrap();
    let mut pace = tokio::time::interval(PACE);
    for _ in 0..250 {
        pace.tick().await;
        output.by_ref().take(10).read_to_string(&mut printed).unwrap();
    }
    output.read_to_string(&mut printed).unwrap();

    assert_each_record_once(printed.lines().map(parse_number).collect(), group);
    let finished = consumer.finish();
    assert!(finished.status.success() && !finished.stderr.contains("leaving"), "{finished:?}");
}

#[cfg(target_os = "linux")]
#[tokio::test]
#[ignore = "second tier: it outlasts the poll interval and the locks"]
async fn command_11_reader_that_takes_less_than_a_page_gets_each_record_once() {
    for group in [GROUP, SHARE_GROUP] {
        check_reader_of_less_than_a_page(group).await;
    }
}

#[tokio::test]
async fn command_11_refused_renewal_is_not_repeated() {
    let locks =
        "group.share.min.record.lock.duration.ms=2000 group.share.record.lock.duration.ms=2000";
    let topic = Topic::new(1, locks);
    topic.sandbox.ok(&words("configs alter -g q share.renew.acknowledge.enable=false"));
    let mut reader = topic.consume(SHARE_GROUP);

    // The reader never gets to the last record, so only a renewal can fail for it.
    let errors = reader.consumer.error_lines();
    let (sender, refusals) = mpsc::channel();
    thread::spawn(move || {
        for line in errors.filter(|line| line.contains("to 399 may be processed twice")) {
            _ = sender.send(line);
        }
    });
    refusals.recv_timeout(LIMIT).expect("a refused renewal");

    let mut pace = tokio::time::interval(PACE);
    for _ in 0..20 {
        pace.tick().await;
        assert!(reader.read_line());
    }

    reader.consumer.kill();
    assert_eq!(Vec::from_iter(refusals), Vec::<String>::new());
}

#[test]
#[ignore = "second tier: it outlasts the poll interval and the locks"]
fn command_11_reader_that_stops_leaves_the_records_to_other_members() {
    for group in [GROUP, SHARE_GROUP] {
        let topic = Topic::new(1, SHORT_LOCKS);
        let pager = topic.consume(&format!("-e {group} -X max.poll.interval.ms=4000"));

        let mut numbers = topic.rest(group);
        assert!(numbers.contains(&(RECORDS - 1)), "{group}");

        numbers.extend(pager.finish());
        assert_eq!(BTreeSet::from_iter(numbers).len(), RECORDS, "{group}");
    }
}

/// The slow member is in the middle of a poll when it has to give up partitions.
#[test]
fn command_11_rebalance_during_a_poll_neither_skips_nor_repeats_a_record() {
    for protocol in [
        "partition.assignment.strategy=range -X heartbeat.interval.ms=100",
        "partition.assignment.strategy=cooperative-sticky -X heartbeat.interval.ms=100",
        "group.protocol=consumer",
    ] {
        let topic = Topic::new(2, QUICK_HEARTBEATS);
        let options = format!("{GROUP} -X {protocol}");
        let Reader { consumer: slow, lines: slow_lines, mut numbers } = topic.consume(&options);
        let mut second = topic.sandbox.start(&words(&format!("consume t {options}")));
        let second_lines = second.lines();

        let (slow_sender, printed) = mpsc::channel();
        let second_sender = slow_sender.clone();
        let (has_begun, second_has_begun) = mpsc::channel();
        thread::spawn(move || {
            for line in second_lines {
                second_sender.send(line).unwrap();
                _ = has_begun.send(());
            }
        });

        // The first reader is slow only until the second member has got a partition.
        thread::spawn(move || {
            let mut is_slow = true;
            for line in slow_lines {
                slow_sender.send(line.unwrap()).unwrap();
                is_slow = is_slow && second_has_begun.recv_timeout(PACE).is_err();
            }
        });

        while numbers.len() < RECORDS {
            numbers.push(parse_number(&printed.recv_timeout(LIMIT).expect("a further record")));
        }

        // A member that left the group would begin another rebalance.
        slow.kill();
        second.kill();
        numbers.extend(printed.iter().map(|line| parse_number(&line)));
        assert_each_record_once(numbers, protocol);
    }
}

#[test]
fn command_12_signal_ends_after_a_whole_line_and_a_commit_and_tells_of_a_missed_end() {
    let topic = Topic::new(1, "");
    for (group, end, code) in [
        ("--group=", "-e", 130),
        ("--group=", "--until 399", 130),
        ("--group=", "-c 999", 0),
        ("-g ends", "-e", 130),
        ("-g follows", "-c 999", 0),
        ("--share-group q-ends -o beginning", "-e", 130),
        ("--share-group q-follows -o beginning", "-c 999", 0),
    ] {
        let case = format!("{group} {end}");
        let Reader { consumer, lines, mut numbers } = topic.consume(&case);

        // The pipe is not read until the command has ended, so it cannot reach the end.
        consumer.signal(Signal::INT);
        assert_eq!(consumer.finish().status.code(), Some(code), "{case}");
        numbers.extend(lines.map(|line| parse_number(&line.unwrap())));

        if group != "--group=" {
            assert_each_record_once([numbers, topic.rest(group)].concat(), &case);
        }
    }
}

/// Ctrl-C in a terminal also ends the reader. The command is suspended meanwhile, so that it finds
/// the signal and the closed output at the same moment.
#[test]
fn command_12_signal_that_also_closes_the_output_tells_of_a_missed_end() {
    let topic = Topic::new(1, "");
    for group in ["--group=", GROUP, SHARE_GROUP] {
        let Reader { consumer, lines, .. } = topic.consume(&format!("-e {group}"));

        consumer.signal(Signal::STOP);
        consumer.signal(Signal::INT);
        drop(lines);
        consumer.signal(Signal::CONT);
        assert_eq!(consumer.finish().status.code(), Some(130), "{group}");
    }
}

#[test]
fn command_12_closed_output_before_the_end_is_no_error() {
    let topic = Topic::new(1, "");
    for group in ["--group=", GROUP, SHARE_GROUP] {
        let Reader { consumer, lines, .. } = topic.consume(&format!("-e {group}"));
        drop(lines);

        let finished = consumer.finish();
        assert!(finished.status.success(), "{group}: {finished:?}");
    }
}
