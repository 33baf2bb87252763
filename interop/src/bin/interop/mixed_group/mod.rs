//! Members of Milena, the Java client, librdkafka and franz-go share one group, while members and
//! brokers are killed.
//!
//! `cargo run -p milena-interop -- mixed-group [CLUSTER
//! PROTOCOL…]` runs the given cases, or all of [`CASES`]. CLUSTER is `embedded` or a version of
//! Kafka. PROTOCOL is `range` or `cooperative-sticky` for a classic group, and `consumer` for
//! KIP-848. With a list such as `range,consumer,range`, the members return with the next protocol:
//! a rolling upgrade and downgrade.
//!
//! Each member is killed in turn, together with a broker; every second time that is the
//! coordinator. Records arrive all the time. The record checker verifies that each record is
//! consumed. `history` checks that no member skips one, that no partition has two owners in a
//! generation, and that no commit goes back within a generation.

mod history;
mod members;
mod milena_member;

use std::time::Instant;

use anyhow::{Context as _, Result, bail, ensure};
use milena::Admin;
use milena::admin::GroupType;
use milena_interop::record_checker::{DeliverySemantics, RecordReport};
use tokio::sync::watch;

use self::members::Members;
use crate::support::{
    BROKERS, Brokers, Library, PARTITIONS, TIMEOUT, input_sends, start_input, wait_for_replicas,
};

const CASES: [(&str, &[&str]); 3] = [
    (
        "embedded",
        &[
            "range",
            "cooperative-sticky",
            "consumer",
            "cooperative-sticky,consumer,cooperative-sticky",
        ],
    ),
    ("4.4.0", &["cooperative-sticky", "consumer"]),
    ("3.9.1", &["range"]),
];

#[tokio::main]
pub(crate) async fn run(arguments: &[&str]) -> Result<()> {
    let cases = match arguments {
        ["member", bootstrap, topic, group, protocol] => {
            return milena_member::run(bootstrap, topic, group, protocol).await;
        }
        [] => CASES.to_vec(),
        [_] => {
            bail!("name a cluster and a protocol, for example `embedded consumer` or `3.9.1 range`")
        }
        [cluster, protocols @ ..] => vec![(*cluster, protocols)],
    };
    for (cluster, cases) in cases {
        let brokers = Brokers::start(cluster).await?;
        for protocols in cases {
            let started_at = Instant::now();
            let mut case = Case::new(&brokers, protocols.replace(',', "-")).await?;
            let outcome = case.run(&protocols.split(',').collect::<Vec<_>>()).await;
            let report = outcome
                .with_context(|| format!("{cluster} {protocols} failed{}", case.members.tails()))?;
            let history = &case.members.history;
            println!(
                "{cluster} {protocols}: ok in {:.0?}: {report}, {history}",
                started_at.elapsed()
            );
        }
    }
    Ok(())
}

/// One group that reads one topic.
struct Case<'a> {
    brokers: &'a Brokers,
    admin: Admin,
    /// The name of the group and of the topic.
    name: String,
    members: Members,
    /// The number of records sent to each partition. Dropping it stops the producer.
    sent: watch::Receiver<i64>,
}

impl<'a> Case<'a> {
    async fn new(brokers: &'a Brokers, name: String) -> Result<Self> {
        let admin = Admin::new(brokers.bootstrap())?;
        let sent = start_input(&brokers.bootstrap(), &name).await?;
        Ok(Self { brokers, admin, name, members: Members::default(), sent })
    }

    async fn run(&mut self, protocols: &[&str]) -> Result<RecordReport<(i64, i64)>> {
        for library in Library::ALL {
            self.start_member(library, protocols[0])?;
        }
        let mut end = self.wait_for_progress().await?;
        for protocol in protocols.iter().skip(usize::from(protocols.len() > 1)) {
            for (round, library) in Library::ALL.into_iter().enumerate() {
                let coordinator =
                    wait_for_replicas(&self.admin, &["__consumer_offsets", &self.name]).await?;
                let broker = if round % 2 == 1 { coordinator } else { coordinator % BROKERS + 1 };
                eprintln!(
                    "killing {library:?} and broker {broker}; the coordinator is {coordinator}"
                );
                self.members.kill(library)?;
                self.brokers.kill(broker)?;
                self.wait_for_progress().await?;
                self.start_member(library, protocol)?;
                self.brokers.restart(broker).await?;
                end = self.wait_for_progress().await?;
            }
            self.check_coordinator(protocol, end).await?;
        }
        self.members.read_output()?;
        let sends = input_sends(end, *self.sent.borrow());
        self.members.history.consumed.check(sends, DeliverySemantics::AtLeastOnce).into_result()
    }

    fn start_member(&mut self, library: Library, protocol: &str) -> Result<()> {
        self.members.start(
            library,
            &["member", &self.brokers.bootstrap(), &self.name, &self.name, protocol],
        )
    }

    /// Waits until the members share the partitions evenly, and have committed records that are not
    /// sent yet. Returns that offset.
    async fn wait_for_progress(&mut self) -> Result<i64> {
        let offset = *self.sent.borrow() + 2;
        let started_at = Instant::now();
        while !self.members.have_reached(offset) {
            ensure!(
                started_at.elapsed() < TIMEOUT,
                "timed out waiting for commits of offset {offset}"
            );
            self.sent.changed().await?;
            self.members.read_output()?;
        }
        Ok(offset)
    }

    /// Checks that the coordinator has a group of this protocol, with commits of at least `end`.
    async fn check_coordinator(&self, protocol: &str, end: i64) -> Result<()> {
        let group = self.admin.describe_groups([&self.name]).await?.all()?.remove(0);
        let is_consumer_group = group.group_type == GroupType::Consumer;
        ensure!(is_consumer_group == (protocol == "consumer"), "wrong type of group: {group:?}");
        let offsets = self.admin.list_group_offsets([&self.name]).await?.all()?.remove(0);
        let complete = offsets.values().filter(|committed| committed.offset >= end).count();
        ensure!(complete == PARTITIONS as usize, "commits of offset {end} are lost: {offsets:?}");
        Ok(())
    }
}
