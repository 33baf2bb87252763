//! [`Application`]: the real clients of a set-up.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, Result};
use milena::properties::{ClientKind, clients_of};
use milena::{GroupConsumer, Producer, Record, TransactionalProducer};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::setups::{Client, Setup};
use super::stage::Cluster;

/// The number of partitions of each set-up's topic.
pub(super) const PARTITIONS: i32 = 3;
/// The value of the record that each partition has before the clients start.
pub(super) const FIRST_VALUE: &str = "first";
/// A client that has not finished after this time does not work.
const PATIENCE: Duration = Duration::from_secs(45);

pub(super) type Outcome = (Client, Result<()>);

#[derive(Clone)]
pub(super) struct Application {
    /// The name of the topic and of the group, and the transactional id.
    pub(super) id: String,
    /// The settings of all its clients, as in a shared properties file.
    pub(super) settings: BTreeMap<String, String>,
    clients: &'static [Client],
}

impl Application {
    pub(super) fn new(cluster: &Cluster, number: usize, setup: &Setup) -> Self {
        let id = Cluster::id_in_partition(number, setup.coordinator_partition) + setup.id_suffix;
        let mut lines = vec!["bootstrap.servers={PLAINTEXT}"];
        if setup.clients.contains(&Client::Member) {
            lines.extend(["group.id={ID}", "auto.offset.reset=earliest"]);
        }
        if setup.clients.contains(&Client::Transaction) {
            lines.push("transactional.id={ID}");
        }
        lines.extend(&setup.settings);
        Self {
            settings: cluster.settings(&lines.join(" ").replace("{ID}", &id)),
            id,
            clients: setup.clients,
        }
    }

    pub(super) async fn run(self) -> Vec<Outcome> {
        let mut runs = JoinSet::new();
        for &client in self.clients {
            let application = self.clone();
            runs.spawn(async move {
                let work = async {
                    match client {
                        Client::Producer => application.produce().await,
                        Client::Member => application.consume().await,
                        Client::Transaction => application.transact().await,
                    }
                };
                (client, timeout(PATIENCE, work).await.context("it is still waiting").flatten())
            });
        }
        runs.join_all().await
    }

    fn settings_of(&self, kind: ClientKind) -> impl Iterator<Item = (&String, &String)> {
        self.settings
            .iter()
            .filter(move |(key, _)| clients_of(key).is_ok_and(|kinds| kinds.contains(&kind)))
    }

    fn addresses(&self) -> impl Iterator<Item = &str> {
        self.settings["bootstrap.servers"].split(',')
    }

    /// A client may start with any bootstrap address. So one producer starts with each, and sends
    /// that address to all partitions.
    async fn produce(&self) -> Result<()> {
        for address in self.addresses() {
            let settings = self
                .settings_of(ClientKind::Producer)
                .filter(|(key, _)| !key.starts_with("transaction"));
            let producer =
                Producer::from_properties(settings).set("bootstrap.servers", address).build()?;
            for partition in 0..PARTITIONS {
                producer
                    .send(Record::to(&self.id).partition(partition).value(address))
                    .await?
                    .await?;
            }
        }
        Ok(())
    }

    /// Reads the records that were there before and those of the producers, and commits.
    async fn consume(&self) -> Result<()> {
        let produced = self.addresses().filter(|_| self.clients.contains(&Client::Producer));
        let mut missing = BTreeSet::new();
        for value in produced.chain([FIRST_VALUE]) {
            missing.extend((0..PARTITIONS).map(|partition| (partition, value.to_owned())));
        }
        let mut consumer =
            GroupConsumer::from_properties(self.settings_of(ClientKind::GroupConsumer)).build()?;
        consumer.subscribe([&self.id])?;
        while !missing.is_empty() {
            for record in &consumer.poll().await?.context("the consumer was closed")? {
                let record = record?;
                missing.remove(&(record.partition, record.value_str()?.to_owned()));
            }
        }
        Ok(consumer.commit().await?)
    }

    /// Commits two transactions, because the second one can begin only when the coordinator has
    /// written the markers of the first.
    async fn transact(&self) -> Result<()> {
        let mut producer =
            TransactionalProducer::from_properties(self.settings_of(ClientKind::Producer))
                .build()
                .await?;
        for _ in 0..2 {
            let mut transaction = producer.begin().await?;
            for partition in 0..PARTITIONS {
                transaction
                    .send(Record::to(&self.id).partition(partition).value("transactional"))
                    .await?;
            }
            transaction.commit().await?;
        }
        Ok(())
    }
}
