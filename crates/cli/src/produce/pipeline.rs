//! Reads the input, sends records, and collects the results. Sending does not wait for earlier
//! records.

use std::convert::Infallible;
use std::future::Future;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use milena::producer::{RecordMetadata, Transaction};
use milena::record::Header;
use milena::{Delivery, ErrorKind, Producer, Record};

use super::encoder::RecordEncoder;
use super::input_end::InputEnd;
use super::outstanding::{FinishedDelivery, Outstanding, Pending};
use super::pace::Pace;
use super::progress::{INTERVAL, Progress};
use super::topic_creation::TopicCreation;
use super::totals::records;
use super::{End, Totals};
use crate::args::{HeaderArg, PartitionArg, ProduceArgs};
use crate::hints::InputHints;
use crate::input::{Chunk, LineError, LineFormat, Source, SourceChunks};
use crate::signals::Stop;

/// How long to wait for records in flight after Ctrl-C.
pub(super) const FLUSH_LIMIT: Duration = Duration::from_secs(10);
/// How long the sockets may take to send the last records with acks=0. It is long enough for
/// megabytes on a slow link.
const CLOSE_LIMIT: Duration = Duration::from_mins(10);
/// The number of records to send before the results are checked again.
const COUNT_RESULTS_EVERY: u32 = 256;

/// The state of one run of `milena produce`.
pub(super) struct Pipeline<'a> {
    topic: &'a str,
    /// None to use the partition from the input line, if it has one.
    partition: Option<PartitionArg>,
    /// The headers for every record.
    headers: Vec<Header<'a>>,
    format: LineFormat,
    hints: InputHints,
    encoder: RecordEncoder,
    pace: Option<Pace>,
    pub(super) outstanding: Outstanding<Delivery>,
    pub(super) totals: Totals,
    progress: Progress,
    pub(super) topic_creation: TopicCreation,
    pub(super) stop: Stop,
    bytes_read: u64,
    sent_since_count: u32,
}

/// The reason why sending ended before the end of the input.
pub(super) enum StopReason {
    Interrupted,
    Failed(anyhow::Error),
}

/// Where the records go.
#[derive(Clone, Copy)]
pub(super) enum Destination<'a> {
    Producer(&'a Producer),
    Transaction(&'a Transaction<'a>),
}

impl Destination<'_> {
    async fn send(self, record: Record<'_>) -> milena::Result<Delivery> {
        match self {
            Self::Producer(producer) => producer.send(record).await,
            Self::Transaction(transaction) => transaction.send_with_delivery(record).await,
        }
    }
}

/// When a transaction ends before the end of the input.
#[derive(Clone, Copy, Default)]
pub(super) struct LineLimits {
    pub(super) lines: Option<u64>,
    /// The time after its first line.
    pub(super) time: Option<Duration>,
}

/// The lines that were not sent yet.
pub(super) struct LineInput {
    name: String,
    chunks: SourceChunks,
    /// The chunk in which the last transaction has ended.
    rest: Option<UnsentChunk>,
    /// None once the end of the input is confirmed.
    end: Option<InputEnd>,
}

/// A chunk whose lines must still be sent, except for the first `sent_lines`.
struct UnsentChunk {
    chunk: Chunk,
    sent_lines: usize,
}

impl LineInput {
    pub(super) fn new(source: Source, end: InputEnd) -> anyhow::Result<Self> {
        Ok(Self {
            name: source.name().to_owned(),
            chunks: source.read()?,
            rest: None,
            end: Some(end),
        })
    }

    /// Returns the next chunk. Cancel-safe.
    async fn next(&mut self) -> Result<Option<UnsentChunk>, StopReason> {
        if self.rest.is_some() {
            return Ok(self.rest.take());
        }

        match self.chunks.next().await {
            Some(Ok(chunk)) => Ok(Some(UnsentChunk { chunk, sent_lines: 0 })),
            Some(Err(error)) => Err(StopReason::Failed(anyhow!("{}: {error}", self.name))),
            None => Ok(None),
        }
    }
}

impl Pending for Delivery {
    fn result(&mut self) -> Option<Self::Output> {
        Delivery::result(self)
    }
}

impl<'a> Pipeline<'a> {
    pub(super) fn new(
        args: &'a ProduceArgs,
        encoder: RecordEncoder,
        progress: Progress,
        stop: Stop,
    ) -> Self {
        let header = |arg: &'a HeaderArg| Header {
            key: &arg.key,
            value: arg.value.as_deref().map(str::as_bytes),
        };
        Self {
            topic: args.topic(),
            partition: args.partition,
            headers: args.headers.iter().map(header).collect(),
            format: encoder.line_format(args),
            hints: InputHints::default(),
            encoder,
            pace: args.rate.map(|rate| Pace::new(rate, Instant::now())),
            outstanding: Outstanding::new(),
            totals: Totals::new(),
            progress,
            topic_creation: TopicCreation::default(),
            stop,
            bytes_read: 0,
            sent_since_count: 0,
        }
    }

    /// Sends all input, until its end or an error, and then waits for the records in flight.
    pub(super) async fn run(mut self, producer: Producer, mut input: LineInput) -> End {
        self.topic_creation = TopicCreation::new(producer.metadata());
        let halt = self
            .send_lines(Destination::Producer(&producer), &mut input, LineLimits::default())
            .await
            .err();

        let is_interrupted = matches!(halt, Some(StopReason::Interrupted));
        let has_finished = self.finish(&producer, is_interrupted).await;
        if halt.is_none() && !has_finished {
            return self.end(Some(StopReason::Interrupted));
        }
        self.end(halt)
    }

    pub(super) fn end(mut self, halt: Option<StopReason>) -> End {
        self.outstanding.take_finished(|finished| add_to_totals(&mut self.totals, finished));
        self.progress.clear();
        if let Some(hint) = self.hints.check_end(&self.format) {
            self.progress.say(&hint);
        }

        let (interrupted, error) = match halt {
            None => (false, None),
            Some(StopReason::Interrupted) => (true, None),
            Some(StopReason::Failed(error)) => (false, Some(error)),
        };
        End { totals: self.totals, commits: None, interrupted, error }
    }

    /// Sends lines until a limit or the end of the input. Returns how many were sent.
    pub(super) async fn send_lines(
        &mut self,
        to: Destination<'_>,
        input: &mut LineInput,
        limits: LineLimits,
    ) -> Result<u64, StopReason> {
        let mut sent = 0;
        let mut due = None;

        while let Some(UnsentChunk { chunk, sent_lines }) = self.next_chunk(to, input, due).await? {
            for (index, (number, line)) in chunk.lines().enumerate().skip(sent_lines) {
                if self.pace.is_some() {
                    self.wait_for_pace().await?;
                }
                if self.outstanding.is_full() {
                    self.wait_for_room().await?;
                }

                self.send_line(to, number, line, &input.name).await?;
                sent += 1;
                self.bytes_read += line.len() as u64 + 1;
                self.sent_since_count += 1;
                if self.sent_since_count >= COUNT_RESULTS_EVERY {
                    self.count_finished_deliveries();
                }

                // The time limit counts from the first line.
                if due.is_none()
                    && let Some(time) = limits.time
                {
                    due = Instant::now().checked_add(time);
                }
                if Some(sent) == limits.lines || due.is_some_and(|due| Instant::now() >= due) {
                    input.rest = Some(UnsentChunk { chunk, sent_lines: index + 1 });
                    return Ok(sent);
                }
            }
            input.chunks.give_back(chunk);
        }
        Ok(sent)
    }

    /// Waits for input until `due`, and collects results meanwhile.
    async fn next_chunk(
        &mut self,
        to: Destination<'_>,
        input: &mut LineInput,
        due: Option<Instant>,
    ) -> Result<Option<UnsentChunk>, StopReason> {
        let next = loop {
            tokio::select! {
                biased;
                () = self.stop.first_signal() => return Err(StopReason::Interrupted),
                next = input.next() => break next?,
                () = tokio::time::sleep_until(due.unwrap_or_else(Instant::now).into()),
                    if due.is_some() => return Ok(None),
                finished = self.outstanding.next() => add_to_totals(&mut self.totals, finished),
                () = tokio::time::sleep(INTERVAL) => {}
            }
            self.count_finished_deliveries();
        };

        // The input may have ended only because a signal has killed its writer. See `InputEnd`.
        let is_at_end = next.as_ref().is_none_or(|next| next.chunk.is_unterminated());
        if is_at_end && let Some(end) = input.end.take() {
            let decides_a_write = next.is_some() || matches!(to, Destination::Transaction(_));
            if end.wait_for_signal(&self.stop, decides_a_write).await {
                return Err(StopReason::Interrupted);
            }
        }
        Ok(next)
    }

    async fn send_line(
        &mut self,
        to: Destination<'_>,
        number: u64,
        line: &[u8],
        name: &str,
    ) -> Result<(), StopReason> {
        let parsed = match self.format.parse(line) {
            Ok(parsed) => parsed,
            // Only this line is invalid. Continue with the next one.
            Err(error @ LineError::HeaderKey) if matches!(to, Destination::Producer(_)) => {
                self.totals.failed(number, error);
                return Ok(());
            }
            Err(error) => return Err(StopReason::Failed(anyhow!("{name}:{number}: {error}"))),
        };

        if let Some(hint) = self.hints.check_line(&self.format, line, &parsed) {
            self.progress.say(&hint);
        }

        let own = parsed.headers.iter().filter(|header| !self.encoder.replaces_header(&header.key));
        let own = own.map(|header| Header { key: &header.key, value: header.value.as_deref() });
        let headers: Vec<_> = own.chain(self.headers.iter().copied()).collect();
        let (key, value) = self
            .encoder
            .encode(&parsed)
            .map_err(|error| StopReason::Failed(anyhow!("{name}:{number}: {error}")))?;

        let record = Record {
            topic: self.topic,
            partition: match self.partition {
                None => parsed.partition,
                Some(PartitionArg::Any) => None,
                Some(PartitionArg::At(partition)) => Some(partition),
            },
            timestamp: parsed.timestamp,
            key,
            value,
            headers: &headers,
            forwarded_headers: None,
        };

        let at = Instant::now();
        let bytes = key.map_or(0, <[u8]>::len) + value.map_or(0, <[u8]>::len);
        // If `send` does not wait, do not check for signals here. They are checked after each
        // chunk.
        let sent = tokio::select! {
            biased;
            sent = to.send(record) => sent,
            () = self.stop.first_signal() => return Err(StopReason::Interrupted),
            never = collect_results(&mut self.outstanding, &mut self.totals) => match never {},
        };
        if let Some(notice) = self.topic_creation.take_notice(self.topic) {
            self.progress.say(&notice);
        }

        match sent {
            Ok(delivery) => {
                self.outstanding.push(delivery.partition(), delivery, at, number, bytes);
            }
            // Only this record cannot be sent. Continue with the next one.
            Err(error) if concerns_only_its_record(&error) => {
                self.totals.failed(number, error);
            }
            Err(error)
                if error.kind() == ErrorKind::UnknownPartition && self.partition.is_none() =>
            {
                let hint = "create the topic with as many partitions as the source topic, or \
                    partition by key with `-p any`";
                return Err(StopReason::Failed(anyhow!("{name}:{number}: {error}; {hint}")));
            }
            Err(error) => {
                return Err(StopReason::Failed(anyhow!(error).context(format!("{name}:{number}"))));
            }
        }
        Ok(())
    }

    /// Waits until the next record is due.
    async fn wait_for_pace(&mut self) -> Result<(), StopReason> {
        let stop = self.stop.clone();
        let Some(pace) = &mut self.pace else { return Ok(()) };
        let due = pace.due();
        pace.sent(Instant::now());
        if due <= Instant::now() {
            return Ok(());
        }

        let wait = tokio::time::sleep_until(due.into());
        tokio::pin!(wait);
        loop {
            tokio::select! {
                biased;
                () = stop.first_signal() => return Err(StopReason::Interrupted),
                () = &mut wait => return Ok(()),
                finished = self.outstanding.next() => add_to_totals(&mut self.totals, finished),
                () = tokio::time::sleep(INTERVAL) => {}
            }
            self.count_finished_deliveries();
        }
    }

    /// Waits until fewer records are outstanding.
    async fn wait_for_room(&mut self) -> Result<(), StopReason> {
        let stop = self.stop.clone();
        while self.outstanding.is_full() {
            tokio::select! {
                biased;
                () = stop.first_signal() => return Err(StopReason::Interrupted),
                finished = self.outstanding.next() => add_to_totals(&mut self.totals, finished),
                () = tokio::time::sleep(INTERVAL) => {}
            }
            self.count_finished_deliveries();
        }
        Ok(())
    }

    /// Collects the available results, and shows the progress.
    pub(super) fn count_finished_deliveries(&mut self) {
        self.sent_since_count = 0;
        let totals = &mut self.totals;
        self.outstanding.take_finished(|finished| add_to_totals(totals, finished));

        if let Some(warning) = self.totals.take_warning(Instant::now()) {
            self.progress.say(&warning);
        }

        let acknowledged = self.totals.records_acknowledged();
        let failed = self.totals.records_failed();
        self.progress.show(self.bytes_read, acknowledged, self.outstanding.len(), failed);
    }

    /// Waits for the records in flight, at most for delivery.timeout.ms, or for [`FLUSH_LIMIT`]
    /// after Ctrl-C. Then closes the producer, which fails the rest. Returns false if Ctrl-C was
    /// pressed in the meantime.
    async fn finish(&mut self, producer: &Producer, mut interrupted: bool) -> bool {
        let stop = self.stop.clone();
        // Stop waiting at the next signal, which is the second one if the user has already pressed
        // Ctrl-C.
        let next_signal = stop.signal_number(u32::from(interrupted) + 1);
        let is_drained =
            self.drain(producer, next_signal, interrupted.then_some(FLUSH_LIMIT)).await;
        if !is_drained && !interrupted {
            interrupted = true;
            self.drain(producer, stop.second_signal(), Some(FLUSH_LIMIT)).await;
        }

        // If deliveries are still outstanding, we have given up on them, so close at once.
        // Otherwise give `close` time: with acks=0, a record counts as delivered while it may still
        // be in the socket, and only `close` waits for the broker to receive it.
        let timeout = if !self.outstanding.is_empty() {
            Duration::ZERO
        } else if interrupted {
            FLUSH_LIMIT
        } else {
            CLOSE_LIMIT
        };
        tokio::select! {
            biased;
            // Ignore the error: the result of each record is counted.
            _ = producer.close(timeout) => !interrupted,
            () = stop.signal_number(u32::from(interrupted) + 1) => false,
        }
    }

    /// Sends all queued records, and waits for their results. Returns false if `given_up` or the
    /// limit came first.
    async fn drain(
        &mut self,
        producer: &Producer,
        given_up: impl Future<Output = ()>,
        limit: Option<Duration>,
    ) -> bool {
        if self.outstanding.is_empty() {
            return true;
        }

        if let Some(limit) = limit {
            let seconds = limit.as_secs();
            let waiting = records(self.outstanding.len() as u64);
            self.progress.say(&format!(
                "stopping; waiting at most {seconds} s for the acknowledgement of {waiting}"
            ));
        }

        let expired = async {
            match limit {
                Some(limit) => tokio::time::sleep(limit).await,
                None => std::future::pending().await,
            }
        };
        tokio::pin!(given_up, expired);

        let Self { outstanding, totals, progress, bytes_read, .. } = self;
        let flush = producer.flush();
        tokio::pin!(flush);
        let mut flushed = false;
        while !outstanding.is_empty() {
            tokio::select! {
                biased;
                () = &mut given_up => return false,
                // Ignore the error: the result of each record is counted.
                _ = &mut flush, if !flushed => flushed = true,
                finished = outstanding.next() => add_to_totals(totals, finished),
                () = &mut expired => return false,
                () = tokio::time::sleep(INTERVAL) => {}
            }

            outstanding.take_finished(|finished| add_to_totals(totals, finished));
            progress.show(
                *bytes_read,
                totals.records_acknowledged(),
                outstanding.len(),
                totals.records_failed(),
            );
        }
        true
    }
}

/// Whether `send` has refused a record for a reason that does not affect the next ones.
fn concerns_only_its_record(error: &milena::Error) -> bool {
    let is_refusal = matches!(
        error.kind(),
        ErrorKind::RecordTooLarge | ErrorKind::BufferFull | ErrorKind::Refused
    );
    is_refusal && error.code().is_none() && !error.is_abortable()
}

/// Collects results as they arrive. Run it during any other long wait, which would otherwise count
/// as the latency of these records.
pub(super) async fn collect_results(
    outstanding: &mut Outstanding<Delivery>,
    totals: &mut Totals,
) -> Infallible {
    loop {
        add_to_totals(totals, outstanding.next().await);
        outstanding.take_finished(|finished| add_to_totals(totals, finished));
    }
}

fn add_to_totals(totals: &mut Totals, finished: FinishedDelivery<milena::Result<RecordMetadata>>) {
    match finished.outcome {
        Ok(placed) => {
            totals.acknowledged(placed.partition, placed.offset, finished.bytes, finished.latency);
        }
        Err(error) if error.maybe_written() => {
            totals.failed(finished.line, format_args!("{error} (may have been written)"));
        }
        Err(error) => totals.failed(finished.line, error),
    }
}
