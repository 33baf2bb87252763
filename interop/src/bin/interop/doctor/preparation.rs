//! Puts into the cluster what is [`Given`] in each set-up.

use std::future::pending;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use milena::admin::{
    AclBinding, ConfigAlteration, ConfigResource, NewTopic, ResourcePattern, TransactionFilter,
};
use milena::{GroupConsumer, Producer, Record, TopicPartition};
use milena_protocol::encode_request;
use milena_protocol::messages::{JoinGroupRequest, JoinGroupRequestProtocol};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::{interval, timeout};

use super::clients::{Application, FIRST_VALUE, PARTITIONS};
use super::setups::{Given, Setup};
use super::stage::Cluster;

/// The doctor reports a transaction that has been open for a minute.
const LONG_TRANSACTION: Duration = Duration::from_secs(62);
/// The timeout of the members and transactions that must last until the end.
const LIFETIME: Duration = Duration::from_mins(15);
const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) async fn prepare(
    cluster: &Cluster,
    setups: &[Setup],
    applications: &[Application],
) -> Result<()> {
    let producer = Producer::builder(cluster.kafka.bootstrap()).build()?;
    let mut open_transactions = 0;
    for (setup, Application { id, .. }) in setups.iter().zip(applications) {
        if !setup.given.contains(&Given::NoTopic) {
            create_topic(cluster, &producer, id, &setup.given).await?;
        }
        for (number, given) in setup.given.iter().enumerate() {
            let applied = timeout(TIMEOUT, apply(cluster, &producer, (id, number), *given)).await;
            applied
                .context("timed out")
                .flatten()
                .with_context(|| format!("{}: {given:?}", setup.name))?;
            if matches!(given, Given::OpenTransaction | Given::PendingOffsets) {
                open_transactions += 1;
            }
        }
    }
    timeout(2 * TIMEOUT, wait_for_old_transactions(cluster, open_transactions)).await?
}

async fn wait_for_old_transactions(cluster: &Cluster, count: usize) -> Result<()> {
    let mut ticks = interval(Duration::from_secs(1));
    let mut old = 0;
    while old < count {
        ticks.tick().await;
        let filter = TransactionFilter::default().states(["Ongoing"]).older_than(LONG_TRANSACTION);
        old = cluster.admin.list_transactions(filter).await?.all()?.iter().map(Vec::len).sum();
    }
    Ok(())
}

async fn create_topic(
    cluster: &Cluster,
    producer: &Producer,
    name: &str,
    given: &[Given],
) -> Result<()> {
    let mut topic = NewTopic::new(name);
    for given in given {
        if let Given::Replicas(brokers) = given {
            topic = topic.assignments((0..PARTITIONS).map(|_| brokers.to_vec()).collect());
        }
    }
    cluster.admin.create_topic(topic).wait_for_leaders().await?;
    let records =
        (0..PARTITIONS).map(|partition| Record::to(name).partition(partition).value(FIRST_VALUE));
    Ok(producer.send_all(records).await?.all().await?)
}

async fn apply(
    cluster: &Cluster,
    producer: &Producer,
    (id, number): (&str, usize),
    given: Given,
) -> Result<()> {
    let admin = &cluster.admin;
    let offsets =
        |offset| (0..PARTITIONS).map(move |partition| (TopicPartition::new(id, partition), offset));
    match given {
        Given::NoTopic | Given::Replicas(_) => {}
        Given::TopicSetting(name, value) => {
            let alteration = ConfigAlteration::new(ConfigResource::topic(id)).set(name, value);
            admin.incremental_alter_configs([alteration]).await?.all()?;
        }
        Given::Denied(operation, kind) => {
            admin
                .create_acls([AclBinding::deny(
                    "User:ada",
                    operation,
                    ResourcePattern::new(kind, id),
                )])
                .await?
                .all()?;
        }
        Given::Member(settings) => {
            let topic = format!("{id}-{number}");
            create_topic(cluster, producer, &topic, &[]).await?;
            let mut member = join(cluster, id, &topic, settings).await?;
            tokio::spawn(async move { while let Ok(Some(_)) = member.poll().await {} });
        }
        Given::ForeignMember(protocol_type) => {
            // This waits for the coordinator.
            admin.list_group_offsets([id]).await?.all()?;
            join_as(cluster, id, protocol_type).await?;
        }
        Given::ShareGroup => drop(admin.alter_share_group_offsets(id, offsets(0)).await?.all()?),
        Given::Committed(offset) => {
            admin.alter_group_offsets(id, offsets(offset)).await?.all()?;
        }
        Given::OpenTransaction => leave_transaction_open(cluster, id, None).await?,
        Given::PendingOffsets => {
            let member = join(cluster, id, id, "enable.auto.commit=false").await?;
            leave_transaction_open(cluster, id, Some(member)).await?;
        }
    }
    Ok(())
}

/// Returns a member that has received its first records.
async fn join(
    cluster: &Cluster,
    group: &str,
    topic: &str,
    settings: &str,
) -> Result<GroupConsumer> {
    let text = format!(
        "bootstrap.servers={{PLAINTEXT}} group.id={group} auto.offset.reset=earliest {settings}"
    );
    let mut member = GroupConsumer::from_properties(cluster.settings(&text)).build()?;
    member.subscribe([topic])?;
    member
        .poll()
        .await?
        .context("the member was closed")?
        .iter()
        .try_for_each(|record| record.map(drop))?;
    Ok(member)
}

/// Joins a group on broker 1 in the way that Kafka Connect and the Schema Registry do.
async fn join_as(cluster: &Cluster, group: &str, protocol_type: &str) -> Result<()> {
    /// The last version in which one request is enough to join.
    const VERSION: i16 = 3;
    let request = JoinGroupRequest {
        group_id: group.to_owned(),
        session_timeout_ms: LIFETIME.as_millis().try_into()?,
        rebalance_timeout_ms: LIFETIME.as_millis().try_into()?,
        protocol_type: protocol_type.to_owned(),
        protocols: vec![JoinGroupRequestProtocol {
            name: "default".to_owned(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let mut socket = TcpStream::connect(("127.0.0.1", cluster.kafka.port(1))).await?;
    socket.write_all(&encode_request(&request, VERSION, 1, Some("worker"))?.to_bytes()).await?;
    // The length, the correlation id and the throttle time come before the error code.
    socket.read_exact(&mut [0; 12]).await?;
    let code = socket.read_i16().await?;
    ensure!(code == 0, "JoinGroup has failed with the error code {code}");
    Ok(())
}

/// The transaction contains the offsets of `member`, or else a record.
async fn leave_transaction_open(
    cluster: &Cluster,
    id: &str,
    member: Option<GroupConsumer>,
) -> Result<()> {
    let builder = Producer::builder(cluster.kafka.bootstrap()).transactional(format!("stuck-{id}"));
    let mut producer = builder.transaction_timeout(LIFETIME).build().await?;
    let topic = id.to_owned();
    let (opened, is_open) = oneshot::channel();
    let task = tokio::spawn(async move {
        let mut transaction = producer.begin().await?;
        if let Some(member) = member {
            transaction.send_offsets(&member).await?;
            member.close(TIMEOUT).await?;
        } else {
            transaction.send_with_delivery(Record::to(&topic).value("uncommitted")).await?.await?;
        }
        _ = opened.send(());
        pending::<Result<()>>().await
    });
    if is_open.await.is_err() {
        bail!("cannot open the transaction: {:?}", task.await?);
    }
    Ok(())
}
