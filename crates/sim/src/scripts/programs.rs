//! The programs that scripts direct: a [`ScriptedWriter`] and a [`ScriptedReader`], each in a
//! process of its own.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use milena::consumer::StartAt;
use milena::{
    Consumer, ConsumerRecord, ConsumerRecords, Error, ErrorKind, GroupConsumer, Producer, Record,
    Result, TopicPartition,
};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::{ScriptResult, wait_until, wait_until_resolved};
use crate::choices::{DrawnSettings, SeedChoices, Setting};
use crate::network::MachineId;
use crate::note;
use crate::plan::{ms, secs};
use crate::process::Process;
use crate::rng::SimRng;
use crate::sim::Sim;

const WRITER_MACHINE: u32 = 80;
const READER_MACHINE: u32 = 81;
/// How long a program waits for records before it looks whether it should stop.
pub(super) const POLL_TIMEOUT: Duration = ms(200);
pub(super) const CLOSE_TIMEOUT: Duration = secs(30);

/// The settings of a reader that change how it learns of a new leader or of a new topic.
const READER_SETTINGS: &[Setting] = &[
    Setting::one_of("auto.offset.reset", &["none"]).percent(30),
    Setting::one_of("max.poll.records", &["1", "2"]).percent(30),
    Setting::one_of("max.partition.fetch.bytes", &["1"]).percent(20),
    Setting::one_of("client.rack", &["rack-1", "rack-2", "rack-3"]).percent(30),
    Setting::one_of("isolation.level", &["read_committed"]).percent(20),
    Setting::range("metadata.max.age.ms", 100, 5_000).percent(50),
];

/// A record in a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LogEntry {
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) value: String,
}

impl LogEntry {
    pub(super) fn of(record: &ConsumerRecord) -> Self {
        let value =
            String::from_utf8_lossy(record.value.as_deref().unwrap_or_default()).into_owned();
        Self { partition: record.partition, offset: record.offset, value }
    }
}

/// Groups entries by their partition, because only the order within a partition is defined.
pub(super) fn by_partition(mut entries: Vec<LogEntry>) -> Vec<LogEntry> {
    entries.sort_by_key(|entry| entry.partition);
    entries
}

/// A process whose program runs until it is asked to stop. Dropping it is a crash.
pub(super) struct StoppableProcess {
    process: Process,
    is_stopping: Arc<AtomicBool>,
}

impl StoppableProcess {
    pub(super) fn start<F: Future<Output = ()> + Send + 'static>(
        sim: &Arc<Sim>,
        machine: u32,
        program: impl FnOnce(Arc<AtomicBool>) -> F,
    ) -> Self {
        let is_stopping = Arc::default();
        Self {
            process: Process::start(sim, machine, program(Arc::clone(&is_stopping))),
            is_stopping,
        }
    }

    /// Lets the program close its clients.
    pub(super) async fn stop(&self, sim: &Sim) -> ScriptResult {
        self.is_stopping.store(true, Ordering::Relaxed);
        wait_until(sim, "a program has closed its clients", || self.process.has_ended()).await
    }
}

impl Drop for StoppableProcess {
    fn drop(&mut self) {
        self.process.crash();
    }
}

/// The records to write, and where to report their offsets.
type WriteOrder = (Vec<LogEntry>, oneshot::Sender<Result<Vec<Option<i64>>>>);

/// One idempotent producer with acks=all, which lives as long as the script.
pub(super) struct ScriptedWriter {
    _service: StoppableProcess,
    orders: mpsc::UnboundedSender<WriteOrder>,
    /// The offset that the next record of each partition must get.
    pub(super) end_offsets: Vec<i64>,
}

impl ScriptedWriter {
    pub(super) fn start(sim: &Arc<Sim>, topic: &'static str, partitions: i32) -> Self {
        let (orders, mut inbox) = mpsc::unbounded_channel::<WriteOrder>();
        let bootstrap = sim.plan.bootstrap();
        let mut rng = sim.plan.choices.rng("script/writer");
        let program = async move {
            let builder = Producer::builder(bootstrap).set("allow.auto.create.topics", "false");
            let Ok(producer) = builder.build() else { return };
            while let Some((entries, reply)) = inbox.recv().await {
                let _script_has_ended =
                    reply.send(send_all(&producer, topic, &entries, &mut rng).await);
            }
        };
        let end_offsets = (0..partitions).map(|_| 0).collect();
        Self {
            _service: StoppableProcess::start(sim, WRITER_MACHINE, |_| program),
            orders,
            end_offsets,
        }
    }

    /// Writes `count` records to each partition, with values such as `LABEL-0`. Each must be
    /// acknowledged at the next offset of its log.
    pub(super) async fn write(&mut self, label: &str, count: u64) -> ScriptResult<Vec<LogEntry>> {
        let mut entries = Vec::new();
        for _ in 0..count {
            for (partition, end_offset) in (0..).zip(&mut self.end_offsets) {
                entries.push(LogEntry {
                    partition,
                    offset: *end_offset,
                    value: format!("{label}-{}", entries.len()),
                });
                *end_offset += 1;
            }
        }
        let (reply, result) = oneshot::channel();
        let _reported_below = self.orders.send((entries.clone(), reply));
        match result.await {
            Ok(Ok(offsets))
                if offsets.iter().copied().eq(entries.iter().map(|entry| Some(entry.offset))) =>
            {
                Ok(entries)
            }
            Ok(Ok(offsets)) => {
                Err(format!("written to other offsets: {entries:?} are at {offsets:?}"))
            }
            Ok(Err(error)) => Err(format!("not written: {entries:?}: {error}")),
            Err(_) => Err("not written: the writer has ended".to_owned()),
        }
    }
}

async fn send_all(
    producer: &Producer,
    topic: &str,
    entries: &[LogEntry],
    rng: &mut SimRng,
) -> Result<Vec<Option<i64>>> {
    let mut deliveries = Vec::new();
    for entry in entries {
        deliveries.push(
            producer.send(Record::to(topic).partition(entry.partition).value(&entry.value)).await?,
        );
        // A pause ends the batch.
        if rng.one_in(2) {
            sleep(ms(20)).await;
        }
    }
    let mut offsets = Vec::new();
    for delivery in deliveries {
        offsets.push(delivery.await?.offset);
    }
    Ok(offsets)
}

/// The consumer of a reader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReaderKind {
    Standalone,
    ClassicMember,
    Kip848Member,
}

/// What keeps a reader from watching the cluster change. It then has to find out afterwards what
/// has happened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Absence {
    None,
    /// The program does not poll, but its consumer goes on fetching.
    Busy,
    Frozen,
    CutOff,
    /// The member closes, and its successor starts at the committed offset.
    Stopped,
}

/// What the programs of a reader have got so far.
#[derive(Debug, Default)]
pub(super) struct Received {
    pub(super) entries: Vec<LogEntry>,
    pub(super) errors: Vec<Error>,
    /// The number of entries that need no further commit.
    committed: usize,
    /// The positions of the running consumer.
    positions: BTreeMap<i32, i64>,
    is_busy: bool,
}

/// Reads a topic from its beginning. A member commits after each poll.
pub(super) struct ScriptedReader {
    program: ReaderProgram,
    service: StoppableProcess,
}

#[derive(Clone)]
struct ReaderProgram {
    sim: Arc<Sim>,
    topic: &'static str,
    partitions: i32,
    settings: DrawnSettings,
    received: Arc<Mutex<Received>>,
}

impl ScriptedReader {
    /// Draws the kind of a reader, what keeps it away, and its settings.
    pub(super) fn draw(choices: &SeedChoices) -> (ReaderKind, Absence, DrawnSettings) {
        use Absence::{Busy, CutOff, Frozen, Stopped};
        use ReaderKind::{ClassicMember, Kip848Member, Standalone};
        let kind = choices.pick("script/reader", &[Standalone, ClassicMember, Kip848Member]);
        let absence =
            match choices.pick("script/absence", &[Absence::None, Busy, Frozen, CutOff, Stopped]) {
                Stopped if kind == Standalone => Frozen,
                absence => absence,
            };
        (kind, absence, choices.settings("script/reader", READER_SETTINGS))
    }

    /// Starts the reader, and waits until it has a position in each partition.
    pub(super) async fn start(
        sim: &Arc<Sim>,
        topic: &'static str,
        partitions: i32,
        kind: ReaderKind,
        own_settings: DrawnSettings,
    ) -> ScriptResult<Self> {
        let mut settings = DrawnSettings::default();
        settings.set("bootstrap.servers", sim.plan.bootstrap());
        settings.set("allow.auto.create.topics", false);
        settings.set("auto.offset.reset", "earliest");
        if kind != ReaderKind::Standalone {
            settings.set("group.id", format!("{topic}-readers"));
            settings.set("enable.auto.commit", false);
            settings.set(
                "group.protocol",
                if kind == ReaderKind::ClassicMember { "classic" } else { "consumer" },
            );
        }
        settings.extend(own_settings);
        let program = ReaderProgram {
            sim: Arc::clone(sim),
            topic,
            partitions,
            settings,
            received: Arc::default(),
        };
        let reader = Self { service: program.start(), program };
        wait_until(sim, "the reader has its positions", || {
            (0..partitions).all(|of| reader.received().positions.contains_key(&of))
        })
        .await?;
        // With auto.offset.reset=none, a new group has had an error for each partition.
        reader.received().errors.retain(|error| error.kind() != ErrorKind::OffsetOutOfRange);
        Ok(reader)
    }

    pub(super) fn received(&self) -> MutexGuard<'_, Received> {
        self.program.received.lock()
    }

    /// Waits until the reader has got these entries, and has committed all that it has got.
    pub(super) async fn wait_for(&self, wanted: &[LogEntry]) -> ScriptResult {
        wait_until_resolved(|| {
            let received = self.received();
            let has_got = |wanted: &&LogEntry| {
                received.entries.iter().any(|entry| entry.value == wanted.value)
            };
            match wanted.iter().find(|wanted| !has_got(wanted)) {
                Some(missing) => Some(format!("never read: {missing:?} is not in {received:?}")),
                None if received.committed < received.entries.len() => {
                    Some(format!("never committed: {received:?}"))
                }
                None => None,
            }
        })
        .await
    }

    pub(super) async fn leave(&self, absence: Absence) -> ScriptResult {
        note!(self.program.sim.trace, "the reader's absence begins: {absence:?}");
        match absence {
            Absence::None => {}
            Absence::Busy => self.received().is_busy = true,
            Absence::Frozen => self.service.process.freeze(),
            Absence::CutOff => {
                self.links().for_each(|(from, to)| self.program.sim.network.block(from, to));
            }
            Absence::Stopped => self.service.stop(&self.program.sim).await?,
        }
        Ok(())
    }

    pub(super) fn come_back(&mut self, absence: Absence) {
        note!(self.program.sim.trace, "the reader's absence ends");
        match absence {
            Absence::None => {}
            Absence::Busy => self.received().is_busy = false,
            Absence::Frozen => self.service.process.resume(),
            Absence::CutOff => {
                self.links().for_each(|(from, to)| self.program.sim.network.heal(from, to));
            }
            Absence::Stopped => self.service = self.program.start(),
        }
    }

    /// Replaces a member by its successor, so that the next records show where the group has
    /// committed.
    pub(super) async fn restart_member(&mut self) -> ScriptResult {
        if self.program.settings.get("group.id").is_some() {
            self.leave(Absence::Stopped).await?;
            self.come_back(Absence::Stopped);
        }
        Ok(())
    }

    fn links(&self) -> impl Iterator<Item = (MachineId, MachineId)> {
        let own = MachineId::Client(READER_MACHINE);
        self.program
            .sim
            .hosts
            .iter()
            .flat_map(move |host| [(own, host.machine()), (host.machine(), own)])
    }
}

enum AnyConsumer {
    Standalone(Consumer),
    Member(GroupConsumer),
}

impl ReaderProgram {
    fn start(&self) -> StoppableProcess {
        let program = self.clone();
        StoppableProcess::start(&self.sim, READER_MACHINE, |is_stopping| async move {
            if let Err(error) = program.read(&is_stopping).await {
                program.sim.history().broken.push(format!("the reader has failed: {error}"));
            }
        })
    }

    fn build(&self) -> Result<AnyConsumer> {
        if self.settings.get("group.id").is_some() {
            let mut member = GroupConsumer::from_properties(self.settings.iter()).build()?;
            member.subscribe([self.topic])?;
            return Ok(AnyConsumer::Member(member));
        }
        let mut consumer = Consumer::from_properties(self.settings.iter()).build()?;
        consumer.assign(
            (0..self.partitions)
                .map(|of| (TopicPartition::new(self.topic, of), StartAt::Beginning)),
        )?;
        Ok(AnyConsumer::Standalone(consumer))
    }

    async fn read(&self, is_stopping: &AtomicBool) -> Result<()> {
        let mut consumer = self.build()?;
        while !is_stopping.load(Ordering::Relaxed) {
            if self.received.lock().is_busy {
                sleep(POLL_TIMEOUT).await;
                continue;
            }
            match timeout(POLL_TIMEOUT, consumer.poll()).await {
                Ok(Ok(Some(records))) => {
                    for record in &records {
                        let entry = LogEntry::of(&record?);
                        note!(self.sim.trace, "the reader gets {entry:?}");
                        self.received.lock().entries.push(entry);
                    }
                }
                Ok(Ok(None)) => {
                    return Err(Error::other("the poll has ended, but the consumer is not closed"));
                }
                Ok(Err(error)) => self.recover(&mut consumer, error)?,
                Err(_) => {}
            }
            self.commit(&mut consumer).await?;
            let positions = (0..self.partitions).filter_map(|of| {
                Some((of, consumer.position(&TopicPartition::new(self.topic, of))?))
            });
            self.received.lock().positions = positions.collect();
        }
        match consumer {
            AnyConsumer::Standalone(consumer) => {
                consumer.close().await;
                Ok(())
            }
            AnyConsumer::Member(member) => member.close(CLOSE_TIMEOUT).await,
        }
    }

    /// Seeks as docs/consume.md says for auto.offset.reset=none. Any other error ends the program.
    fn recover(&self, consumer: &mut AnyConsumer, error: Error) -> Result<()> {
        note!(self.sim.trace, "the reader gets an error: {error}");
        let (partition, start) = match (error.kind(), error.partition(), error.offset()) {
            (ErrorKind::LogTruncated, Some(partition), Some(offset)) => {
                (partition, StartAt::Offset(offset))
            }
            (ErrorKind::OffsetOutOfRange, Some(partition), _) => (partition, StartAt::Beginning),
            _ => return Err(error),
        };
        self.received.lock().errors.push(error);
        let partition = TopicPartition::new(self.topic, partition);
        match consumer {
            AnyConsumer::Standalone(consumer) => consumer.control().seek(&partition, start),
            AnyConsumer::Member(member) => member.control().seek(&partition, start),
        }
    }

    /// Commits the new entries. A commit that fails is repeated after the next poll.
    async fn commit(&self, consumer: &mut AnyConsumer) -> Result<()> {
        let (count, committed) = {
            let received = self.received.lock();
            (received.entries.len(), received.committed)
        };
        if let AnyConsumer::Member(member) = consumer
            && committed < count
            && let Err(error) = member.control().commit().await
        {
            self.sim.ignore_error(&error);
            return if error.is_fatal() { Err(error) } else { Ok(()) };
        }
        self.received.lock().committed = count;
        Ok(())
    }
}

impl AnyConsumer {
    async fn poll(&mut self) -> Result<Option<ConsumerRecords>> {
        match self {
            Self::Standalone(consumer) => consumer.poll().await,
            Self::Member(member) => member.poll().await,
        }
    }

    fn position(&self, partition: &TopicPartition) -> Option<i64> {
        match self {
            Self::Standalone(consumer) => consumer.control().position(partition),
            Self::Member(member) => member.control().position(partition),
        }
    }
}
