//! `milena consume`: records of a topic, printed in order within each partition.

mod ends;

use std::collections::BTreeMap;

use anyhow::{anyhow, bail};
use milena::{Consumer, ConsumerRecord, ConsumerRecords, ErrorKind, StartAt, TopicPartition};

use self::ends::Ends;
use crate::{
    Outcome,
    args::{ConsumeArgs, Global, StartOffset},
    client,
    cluster::Cluster,
    output::{Format, Sink, write_json},
    say,
    signals::Stop,
    usage_error,
};

pub(crate) async fn run(global: &Global, args: &ConsumeArgs) -> anyhow::Result<Outcome> {
    let format = args.format().map_err(usage_error)?;
    if let Some(reason) = Cluster::without_data(global) {
        bail!("there is no topic {}: {reason}", args.topic);
    }
    let stop = Stop::listen()?;
    Cluster::with(global, async |cluster| {
        let defaults = args.exit_at_end.then_some(client::MISSING_TOPIC_TIMEOUT);
        let consumer = client::consumer(cluster, defaults.as_slice(), &args.properties.properties)?;
        tokio::select! {
            outcome = consume(consumer, args, format.as_ref()) => outcome,
            // A consumer that follows a topic usually ends with Ctrl-C.
            () = stop.asked(1) => Ok(Outcome::Done),
        }
    })
    .await
}

async fn consume(
    mut consumer: Consumer,
    args: &ConsumeArgs,
    format: Option<&Format>,
) -> anyhow::Result<Outcome> {
    let starts = starts(&consumer, args).await?;
    let ends = if args.exit_at_end { Some(ends(&consumer, &starts).await?) } else { None };
    let mut reading = Reading {
        open: starts.len(),
        printer: Printer { format, sink: Sink::stdout(), left: args.count },
        ends,
        failed: false,
    };
    consumer.assign(starts.into_iter().map(|(partition, start)| (partition, StartAt::Offset(start))))?;
    while !reading.is_done() {
        let records = match consumer.poll().await {
            Ok(Some(records)) => records,
            Ok(None) => break,
            Err(error) => {
                reading.end_partition(error)?;
                continue;
            }
        };
        if !reading.print(&records)? {
            break;
        }
    }
    consumer.close().await;
    Ok(if reading.failed { Outcome::Failed } else { Outcome::Done })
}

/// The offsets to start from, by partition.
async fn starts(consumer: &Consumer, args: &ConsumeArgs) -> anyhow::Result<BTreeMap<TopicPartition, i64>> {
    let known = consumer.partitions_for(&args.topic).await.map_err(|error| match error.kind() {
        ErrorKind::UnknownTopic => {
            anyhow!("there is no topic {}; list the topics with `milena topics list`", args.topic)
        }
        _ => error.into(),
    })?;
    let known: Vec<i32> = known.iter().map(|known| known.partition).collect();
    let wanted = match args.partition {
        None => known,
        Some(partition) if known.contains(&partition) => vec![partition],
        Some(partition) => {
            let (topic, count) = (&args.topic, known.len());
            bail!("topic {topic} has no partition {partition}: it has the partitions [0, {count})")
        }
    };
    let start = match args.offset {
        StartOffset::Beginning => StartAt::Beginning,
        StartOffset::End => StartAt::End,
        StartOffset::At(offset) => StartAt::Offset(offset),
        StartOffset::Last(count) => StartAt::Tail(count),
        StartOffset::Time(millis) => StartAt::Timestamp(millis),
    };
    let wanted = wanted.into_iter().map(|partition| (TopicPartition::new(&*args.topic, partition), start));
    Ok(consumer.offsets_for(wanted).await?)
}

async fn ends(consumer: &Consumer, starts: &BTreeMap<TopicPartition, i64>) -> anyhow::Result<Ends> {
    let mut ends = Ends::default();
    let found =
        consumer.offsets_for(starts.keys().map(|partition| (partition.clone(), StartAt::End))).await?;
    for ((partition, start), end) in starts.iter().zip(found.into_values()) {
        ends.expect(partition.partition, *start, end);
    }
    Ok(ends)
}

/// The partitions to read, and where to stop.
struct Reading<'a> {
    /// The partitions that are still being read.
    open: usize,
    printer: Printer<'a>,
    /// The end offsets at which to stop, with `-e`.
    ends: Option<Ends>,
    failed: bool,
}

impl Reading<'_> {
    fn is_done(&self) -> bool {
        self.printer.left == Some(0) || self.open == 0 || self.ends.as_ref().is_some_and(Ends::are_reached)
    }

    /// Returns false if the output was closed.
    fn print(&mut self, records: &ConsumerRecords) -> anyhow::Result<bool> {
        for record in records {
            let record = record?;
            let beyond =
                self.ends.as_ref().is_some_and(|ends| ends.is_beyond(record.partition, record.offset));
            if beyond || self.printer.left == Some(0) {
                break;
            }
            if !self.printer.print(&record)? {
                return Ok(false);
            }
        }
        if let Some(ends) = &mut self.ends {
            ends.passed(records.partition, records.next_offset);
        }
        self.printer.sink.flush()
    }

    /// One partition has failed. Continue with the others.
    fn end_partition(&mut self, error: milena::Error) -> anyhow::Result<()> {
        let Some(partition) = error.partition().filter(|_| error.kind() != ErrorKind::UnknownTopic) else {
            return Err(error.into());
        };
        say(&error.to_string());
        self.failed = true;
        self.open = self.open.saturating_sub(1);
        if let Some(ends) = &mut self.ends {
            ends.passed(partition, i64::MAX);
        }
        Ok(())
    }
}

struct Printer<'a> {
    /// The format. None for JSON.
    format: Option<&'a Format>,
    sink: Sink,
    /// The number of records that may still be printed.
    left: Option<u64>,
}

impl Printer<'_> {
    /// Returns false if the output was closed.
    fn print(&mut self, record: &ConsumerRecord) -> anyhow::Result<bool> {
        if let Some(left) = &mut self.left {
            *left -= 1;
        }
        let format = self.format;
        self.sink.print(|out| match format {
            Some(format) => format.write(out, record),
            None => write_json(out, record),
        })
    }
}
