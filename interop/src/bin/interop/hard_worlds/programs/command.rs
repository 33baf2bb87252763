//! The arguments, the input and the output of a program.

use std::fmt::{self, Display};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};

/// For the calls that need a timeout.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The argument that makes Milena's member report the partitions that return after a session
/// timeout.
pub(crate) const REPORT_SESSION_TIMEOUTS: &str = "report-session-timeouts";

pub(super) struct Arguments<'a> {
    pub(super) role: &'a str,
    pub(super) topic: &'a str,
    pub(super) filler: Vec<u8>,
    settings: &'a [&'a str],
}

impl<'a> Arguments<'a> {
    pub(super) fn parse(arguments: &'a [&'a str]) -> Result<Self> {
        let [role, topic, filler, settings @ ..] = arguments else {
            bail!("usage: ROLE TOPIC FILLER ...")
        };
        Ok(Self { role, topic, filler: std::fs::read(filler)?, settings })
    }

    /// `prefix` is `producer.` or `consumer.`.
    pub(super) fn settings(&self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.settings
            .iter()
            .filter_map(move |setting| setting.strip_prefix(prefix)?.split_once('='))
    }

    pub(super) fn reports_session_timeouts(&self) -> bool {
        self.settings.contains(&REPORT_SESSION_TIMEOUTS)
    }

    pub(super) fn commits_manually(&self) -> bool {
        self.settings.contains(&"consumer.enable.auto.commit=false")
    }
}

/// A line of the input that asks for numbered records.
pub(crate) struct SendCommand {
    pub(crate) numbers: Range<usize>,
    /// The bytes of a value. It is a part of the filler that starts with the number and a space.
    pub(crate) size: usize,
    /// The distance between the parts of two records. With 0, the values are almost equal.
    pub(crate) stride: usize,
    /// The number of different keys. With 0, the records have no key.
    pub(crate) keys: usize,
    /// Milliseconds since the Unix epoch. With 0, the client sets the timestamp.
    pub(crate) timestamp: i64,
}

impl SendCommand {
    pub(super) fn parse(line: &str) -> Result<Self> {
        let numbers: Vec<usize> =
            line.split(' ').skip(1).map(str::parse).collect::<Result<_, _>>()?;
        let [first, count, size, stride, keys, timestamp] = numbers[..] else {
            bail!("invalid line: {line}")
        };
        Ok(Self {
            numbers: first..first + count,
            size,
            stride,
            keys,
            timestamp: timestamp.try_into()?,
        })
    }

    pub(super) fn key(&self, number: usize) -> Option<String> {
        number.checked_rem(self.keys).map(|key| key.to_string())
    }

    pub(super) fn value(&self, number: usize, filler: &[u8]) -> Vec<u8> {
        let start = number * self.stride % (filler.len() - self.size);
        let mut value = format!("{number} ").into_bytes();
        value.extend_from_slice(&filler[start + value.len()..start + self.size]);
        value
    }
}

impl Display for SendCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { numbers, size, stride, keys, timestamp } = self;
        write!(f, "send {} {} {size} {stride} {keys} {timestamp}", numbers.start, numbers.len())
    }
}

/// The input of a member of a group.
#[derive(Default)]
pub(super) struct MemberInput {
    stall_ms: AtomicU64,
    has_ended: AtomicBool,
}

impl MemberInput {
    pub(super) fn start() -> Arc<Self> {
        let input = Arc::new(Self::default());
        let shared = Arc::clone(&input);
        std::thread::spawn(move || {
            for line in std::io::stdin().lines().map_while(Result::ok) {
                let stall_ms = line.strip_prefix("stall ").and_then(|ms| ms.parse().ok());
                shared.stall_ms.store(stall_ms.unwrap_or(0), Ordering::Relaxed);
            }
            shared.has_ended.store(true, Ordering::Relaxed);
        });
        input
    }

    /// Runs `member` until the input ends, and again after each error.
    pub(super) fn supervise(&self, mut member: impl FnMut() -> Result<()>) {
        while !self.has_ended() {
            if let Err(fatal) = member() {
                println!("restarted {fatal}");
            }
        }
    }

    /// Blocks the thread if the input has asked for a stall.
    pub(super) fn stall(&self) {
        std::thread::sleep(Duration::from_millis(self.stall_ms.swap(0, Ordering::Relaxed)));
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }
}

pub(super) fn report(result: &str, numbers: &Range<usize>, reason: impl Display) {
    println!("{result} {} {} {reason}", numbers.start, numbers.len());
}

pub(super) fn report_record(partition: i32, value: Option<&[u8]>) -> Result<()> {
    let number =
        value.and_then(|value| value.split(|&byte| byte == b' ').next()).context("no value")?;
    println!("record {partition} {}", String::from_utf8_lossy(number));
    Ok(())
}
