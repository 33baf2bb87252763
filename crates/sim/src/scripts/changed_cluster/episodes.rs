//! Longer stories around one recreation, each with a topic and clients of its own.

use std::time::Duration;

use milena::{ErrorKind, GroupConsumer, Record, Result, TopicPartition, TransactionalProducer};
use tokio::time::{Instant, timeout, timeout_at};

use super::cluster::{ModelledCluster, PARTITIONS_MAX};
use super::readers::Received;
use super::{
    CALL_TIMEOUT, OrViolation, client_properties, draw_protocol, expect_refusal,
    producer_properties,
};
use crate::plan::{ms, secs};
use crate::rng::SimRng;
use crate::scripts::ScriptResult;
use crate::sim::Sim;

/// The default of session.timeout.ms.
const SESSION_TIMEOUT: Duration = secs(45);

/// Two members share one partition, so one of them is idle and does not see the recreation. When
/// it takes over, it must continue at the commit that the other one has made in the new topic.
pub(super) async fn take_over(
    sim: &Sim,
    cluster: &mut ModelledCluster,
    rng: &mut SimRng,
) -> ScriptResult {
    const TOPIC: &str = "shifts";
    let partition = TopicPartition::new(TOPIC, 0);
    cluster.create(TOPIC, 1).await?;
    if rng.one_in(3) {
        cluster.raise_leader_epoch(TOPIC).await?;
    }

    let own = [
        ("group.id", "relief"),
        ("group.protocol", draw_protocol(sim, rng)),
        ("enable.auto.commit", "false"),
        ("auto.offset.reset", "earliest"),
    ];
    let join = || {
        let mut member = GroupConsumer::from_properties(client_properties(sim, &own)).build()?;
        member.subscribe([TOPIC]).map(|()| member)
    };
    let mut members = [join().or_violation("join")?, join().or_violation("join")?];

    cluster.write(&partition, rng.range(1, 3)).await?;
    commit_whole_log(&mut members, cluster, &partition).await?;
    cluster.recreate(TOPIC, 1).await?;
    cluster.write(&partition, rng.range(1, 3)).await?;
    if commit_whole_log(&mut members, cluster, &partition).await? == 1 {
        members.reverse();
    }

    let [active, mut idle] = members;
    let epoch_before = coordinator_epoch(sim);
    active.close(CALL_TIMEOUT).await.or_violation("close")?;
    let committed = log_of(cluster, &partition).len();
    cluster.write(&partition, 2).await?;

    let mut received = Received::default();
    while received.of(0).len() < 2 {
        let mut polled = timeout(CALL_TIMEOUT, idle.poll()).await;

        // After a restart, the coordinator returns to its preferred broker at some later time. As
        // in Kafka, a classic group is stored only when its rebalance is complete, so the next
        // coordinator may still have the member that has left, until its session ends.
        if polled.is_err() && coordinator_epoch(sim) != epoch_before {
            sim.visit("changed cluster: the coordinator moved during a takeover");
            polled = timeout(SESSION_TIMEOUT, idle.poll()).await;
        }
        received.add(polled.map_err(|_| "stalled after a change: the takeover")?, "takeover")?;
    }

    let expected = &log_of(cluster, &partition)[committed..];
    if received.of(0) != expected {
        return Err(format!("wrong start: the takeover returns {received:?}, not {expected:?}"));
    }
    sim.visit("changed cluster: an idle member took over");
    Ok(())
}

/// The leader epoch of the only partition that stores the groups.
fn coordinator_epoch(sim: &Sim) -> Option<i32> {
    let state = sim.registry.cluster_state();
    Some(state.topics.get("__consumer_offsets")?.partitions.first()?.leader_epoch)
}

fn log_of<'a>(cluster: &'a ModelledCluster, partition: &TopicPartition) -> &'a [i64] {
    let model = cluster.topic(&partition.topic);
    model.and_then(|model| model.log(partition.partition)).unwrap_or_default()
}

/// Polls both members until one of them has committed the last record. Returns its index.
async fn commit_whole_log(
    members: &mut [GroupConsumer; 2],
    cluster: &mut ModelledCluster,
    partition: &TopicPartition,
) -> ScriptResult<usize> {
    let until = Instant::now() + CALL_TIMEOUT * 2;
    while Instant::now() < until {
        for (index, member) in members.iter_mut().enumerate() {
            let Ok(polled) = timeout(ms(100), member.poll()).await else { continue };
            let mut received = Received::default();
            received.add(polled, "poll of a member")?;
            if received.of(0).last() != log_of(cluster, partition).last() {
                continue;
            }

            match member.commit().await {
                Ok(()) => return Ok(index),
                // The other member has just joined. A further record lets the next owner commit.
                Err(error)
                    if matches!(
                        error.kind(),
                        ErrorKind::RebalanceInProgress | ErrorKind::CommitFailed
                    ) =>
                {
                    cluster.write(partition, 1).await?;
                }
                Err(error) => return Err(error).or_violation("commit of a member"),
            }
        }
    }
    Err(format!("stalled after a change: no member reads {partition} to its end"))
}

/// A transactional producer writes to the last partition of a topic, which then returns with
/// another number of partitions.
pub(super) async fn transact(
    sim: &Sim,
    cluster: &mut ModelledCluster,
    rng: &mut SimRng,
) -> ScriptResult {
    const TOPIC: &str = "ledger-lines";
    let mut properties = producer_properties(sim);
    properties.push(("transactional.id", "bookkeeper".to_owned()));
    let producer = TransactionalProducer::from_properties(properties).build().await;
    let mut producer = producer.or_violation("build a transactional producer")?;

    let before = rng.pick(&[2, PARTITIONS_MAX]);
    cluster.create(TOPIC, before).await?;
    let mut commit_to = async |partition| {
        let until = Instant::now() + CALL_TIMEOUT - ms(1);
        let result = timeout_at(until, commit_one(&mut producer, TOPIC, partition)).await;
        result.map_err(|_| format!("stalled after a change: a transaction to {TOPIC}-{partition}"))
    };
    commit_to(before - 1).await?.or_violation("first transaction")?;

    let after = cluster.draw_partition_count();
    cluster.recreate(TOPIC, after).await?;
    let result = commit_to(before - 1).await?;
    if after < before {
        let kinds = [ErrorKind::UnknownPartition, ErrorKind::Aborted];
        expect_refusal(result, &kinds, "a transaction to a deleted partition")?;
        sim.visit("changed cluster: a transaction lost its partition");
    } else {
        result.or_violation("transaction after the recreation")?;
    }

    commit_to(after - 1).await?.or_violation("last transaction")
}

async fn commit_one(
    producer: &mut TransactionalProducer,
    topic: &str,
    partition: i32,
) -> Result<()> {
    let mut transaction = producer.begin().await?;
    transaction.send(Record::to(topic).partition(partition).value("v")).await?;
    transaction.commit().await
}
