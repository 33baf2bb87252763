//! [`TransactionPlan`]: the programs with transactions, their topics, and the brokers' settings for
//! them.

use std::time::Duration;

use milena_broker::BrokerConfig;

use super::clients;
use super::cluster::ClusterPlan;
use super::consumer_settings::{CONSUMER, limit_fetch_wait};
use super::coordinator::CoordinatorPlan;
use super::producers::{self, PRODUCER};
use super::programs::ProgramPlan;
use crate::choices::{DrawnSettings, SeedChoices, Setting};
use crate::history::TransactionRules;

/// The topic of the writers. It keeps all records, and is an input of processors and workers.
pub const LEDGER: &str = "ledger";
/// The topic with the results. Retention and compaction may run while it is read.
pub const OUTPUT: &str = "invoices";
/// The number of partitions of these two topics.
pub(crate) const OWN_PARTITIONS: i32 = 2;
/// Their max.message.bytes.
pub(crate) const OWN_BATCH_BYTES_MAX: usize = 2_048;

const TRUE_OR_FALSE: &[&str] = &["true", "false"];

/// The brokers' settings for transactions.
pub(crate) const BROKER_SETTINGS: &[Setting] = &[
    Setting::one_of("transaction.version", &["0", "1"]).percent(45),
    Setting::range("transaction.max.timeout.ms", 60_000, 900_000).percent(10),
    Setting::range("transactional.id.expiration.ms", 1_000, 30_000).percent(5),
    Setting::one_of("transaction.partition.verification.enable", TRUE_OR_FALSE).percent(10),
    Setting::one_of("transaction.two.phase.commit.enable", &["true"]).percent(15),
    Setting::range("add.partitions.to.txn.retry.backoff.ms", 1, 1_000),
    Setting::range("add.partitions.to.txn.retry.backoff.max.ms", 0, 5_000),
    Setting::range("transaction.state.log.num.partitions", 1, 3),
    Setting::range("transaction.state.log.replication.factor", 1, 5).percent(10),
    Setting::range("transaction.state.log.min.isr", 1, 3).percent(10),
    // The broker accepts a smaller size, but then cannot create the internal topic.
    Setting::range("transaction.state.log.segment.bytes", 1 << 20, 1 << 30).percent(5),
];

/// The settings that only a transactional producer has.
const TRANSACTIONAL: &[Setting] =
    &[Setting::range("transaction.timeout.ms", 1_000, 20_000).percent(80)];
/// Boundary values with which a producer cannot commit, until the simulated operator reads its
/// errors and corrects the setting.
const TRANSACTIONAL_ENDS: &[Setting] =
    &[Setting::one_of("transaction.timeout.ms", &["0", "1", "30", "200", "900000", "900001"])
        .percent(5)];

const OUTPUT_SETTINGS: &[Setting] = &[
    Setting::one_of("cleanup.policy", &["compact", "compact,delete"]).percent(25),
    Setting::range("retention.ms", 100, 5_000).percent(40),
    Setting::range("retention.bytes", 0, 5_000).percent(10),
    Setting::range("segment.ms", 50, 3_000).percent(70),
    Setting::range("delete.retention.ms", 10_000, 60_000).percent(10),
    Setting::one_of("min.cleanable.dirty.ratio", &["0", "0.1"]).percent(70),
];

/// The group of the processors.
pub(crate) const PROCESSOR_GROUP: &str = "billing";
/// How often a `TransactSession` renews its offsets while it gets no input (behaviour
/// transactions_82).
pub(crate) const RENEWAL_INTERVAL: Duration = Duration::from_secs(20);

/// The parameters of the transactions.
#[derive(Debug, Clone)]
pub struct TransactionPlan {
    /// The brokers' settings.
    pub broker: DrawnSettings,
    /// The first epoch of each transactional.id.
    pub first_epoch: i16,
    /// The rules of the processors' group.
    pub coordinator: CoordinatorPlan,
    /// The settings of [`OUTPUT`] that differ from those of [`LEDGER`].
    pub output: DrawnSettings,
    /// The programs that consume, transform and produce.
    pub processors: Vec<ProgramPlan>,
    /// The programs that only produce.
    pub writers: Vec<ProgramPlan>,
    /// The consumers with read_committed.
    pub readers: Vec<ProgramPlan>,
    /// Whether the processors get no input for longer than offsets.retention.minutes, after they
    /// have done their work.
    pub has_quiet_night: bool,
}

impl TransactionPlan {
    /// Draws all kinds of programs.
    pub(crate) fn draw(choices: &SeedChoices) -> Self {
        let mut plan = Self::draw_writers(choices, choices.pick("writers", &[0, 1, 1, 2]));
        let reset = choices
            .pick("processor-reset", &["earliest", "earliest", "latest", "by_duration:PT1S"]);
        let are_static = choices.has("static-processors", 25);
        plan.has_quiet_night = choices.has("quiet-night", 4);
        if plan.has_quiet_night {
            plan.broker.set("offsets.retention.minutes", 1);
            plan.broker.set("offsets.retention.check.interval.ms", 1_000);
        }
        for index in 0..choices.pick("processors", &[1, 2, 2, 3]) {
            let name = format!("processor-{index}");
            let mut consumer = plan.coordinator.member_settings(choices, &name);
            limit_fetch_wait(&mut consumer);
            plan.leave_time_to_join(consumer.number("fetch.max.wait.ms"));
            consumer.set("group.id", PROCESSOR_GROUP);
            consumer.set("isolation.level", "read_committed");
            consumer.set("enable.auto.commit", false);
            consumer.set("auto.offset.reset", reset);
            if plan.has_quiet_night {
                consumer.set("metadata.max.age.ms", RENEWAL_INTERVAL.as_millis());
            }
            if are_static {
                consumer.set("group.instance.id", &name);
            }
            plan.processors.push(ProgramPlan {
                producer: draw_producer(choices, &name),
                consumer,
                name,
            });
        }
        let name = "auditor".to_owned();
        let mut consumer = clients::draw(choices, &name, &[CONSUMER]);
        limit_fetch_wait(&mut consumer);
        consumer.set("isolation.level", "read_committed");
        consumer.set("auto.offset.reset", "earliest");
        plan.readers.push(ProgramPlan { name, consumer, ..ProgramPlan::default() });
        plan
    }

    /// Raises transactional.id.expiration.ms above the time that a processor with this
    /// fetch.max.wait.ms needs to get its first records.
    ///
    /// A processor sends nothing until its group has rebalanced and a fetch has returned. If its id
    /// always expired in that time, it could never commit, with any client.
    pub(crate) fn leave_time_to_join(&mut self, fetch_max_wait_ms: Option<i64>) {
        let idle_ms = 5_000 + fetch_max_wait_ms.unwrap_or(500);
        if self.broker.number("transactional.id.expiration.ms").is_some_and(|ms| ms < idle_ms) {
            self.broker.set("transactional.id.expiration.ms", idle_ms);
        }
    }

    /// Draws only writers.
    pub(crate) fn draw_writers(choices: &SeedChoices, count: usize) -> Self {
        let mut broker = DrawnSettings::default();
        broker.extend(choices.settings("transactions", BROKER_SETTINGS));
        let writers = (0..count).map(|index| {
            let name = format!("writer-{index}");
            let mut producer = draw_producer(choices, &name);
            if broker.get("transaction.two.phase.commit.enable").is_some()
                && choices.has(&format!("{name}-prepares"), 70)
            {
                producer.set("transaction.two.phase.commit.enable", true);
                producer.remove("transaction.timeout.ms");
            }
            ProgramPlan { name, producer, ..ProgramPlan::default() }
        });
        Self {
            writers: writers.collect(),
            broker,
            first_epoch: choices.pick("first-epoch", &[0, 0, 32_760, 32_764, 32_765, 32_766]),
            coordinator: CoordinatorPlan::draw(choices, false),
            output: choices.settings(OUTPUT, OUTPUT_SETTINGS),
            processors: Vec::new(),
            readers: Vec::new(),
            has_quiet_night: false,
        }
    }

    pub(crate) fn configure(&self, broker: &mut BrokerConfig) {
        self.coordinator.configure(broker);
        broker.transactions.first_producer_epoch = self.first_epoch;
        for (name, value) in self.broker.iter() {
            if let Err(error) = broker.set(name, value) {
                panic!("{error}");
            }
        }
    }

    /// The number of its programs. Each one has its own machine.
    pub(crate) fn machines(&self) -> usize {
        self.processors.len() + self.writers.len() + self.readers.len()
    }

    /// Returns the settings of [`LEDGER`] or [`OUTPUT`]. They replace the brokers' defaults that
    /// would refuse or remove records.
    pub(crate) fn topic_settings(&self, topic: &str) -> DrawnSettings {
        let mut settings = ClusterPlan::plain_topic_settings();
        settings.set("max.message.bytes", OWN_BATCH_BYTES_MAX);
        settings.set("delete.retention.ms", 86_400_000);
        if topic == OUTPUT {
            settings.extend(self.output.clone());
        }
        settings
    }

    /// Whether [`OUTPUT`] refuses records without a key.
    pub(crate) fn is_compacted(&self) -> bool {
        self.output.get("cleanup.policy").is_some()
    }

    pub(crate) fn rules(&self, choices: &SeedChoices) -> TransactionRules {
        let reset = self
            .processors
            .first()
            .and_then(|processor| processor.consumer.get("auto.offset.reset"));
        TransactionRules {
            has_processors: reset.is_some(),
            starts_at_beginning: reset == Some("earliest"),
            has_v2: self.broker.get("transaction.version").is_none(),
            has_old_brokers: choices.enabled().contains_key("versions"),
            lacks_verification: self.broker.get("transaction.partition.verification.enable")
                == Some("false"),
        }
    }

    /// How long the programs may need to continue when the cluster works again.
    pub(crate) fn recovery_time(&self) -> Duration {
        let of_group = self
            .processors
            .iter()
            .map(|processor| self.coordinator.recovery_time(&processor.consumer));
        let programs = self.processors.iter().chain(&self.writers).chain(&self.readers);
        let of_clients = programs.map(|program| {
            clients::recovery_time(&program.producer) + clients::recovery_time(&program.consumer)
        });
        of_group.max().unwrap_or_default() + of_clients.max().unwrap_or_default()
    }
}

fn draw_producer(choices: &SeedChoices, program: &str) -> DrawnSettings {
    let name = format!("{program}-producer");
    let mut drawn = clients::draw(choices, &name, &[PRODUCER, TRANSACTIONAL]);
    drawn.extend(choices.settings(&format!("{name}-ends"), TRANSACTIONAL_ENDS));
    drawn.set("transactional.id", program);
    drawn.set("acks", "all");
    drawn.set("enable.idempotence", true);
    if drawn.get("retries") == Some("0") {
        drawn.set("retries", 1);
    }
    producers::repair(&mut drawn);
    drawn
}
