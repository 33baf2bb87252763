//! A rebalance of 50 members on 200 partitions.

use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::*;

#[derive(Default)]
struct GroupRecord {
    /// The member of each partition.
    owners: BTreeMap<i32, usize>,
    /// How often a partition was assigned.
    assignments: usize,
    values: Vec<i32>,
}

/// Commits only when partitions are revoked.
struct RecordingListener(usize, watch::Sender<GroupRecord>);

impl RebalanceListener for RecordingListener {
    async fn assigned(
        &mut self,
        _: &GroupControl,
        partitions: &[TopicPartition],
    ) -> milena::Result<()> {
        self.1.send_modify(|record| {
            record.assignments += partitions.len();
            assert!(
                partitions.iter().all(|of| record.owners.insert(of.partition, self.0).is_none()),
                "two owners"
            );
        });
        Ok(())
    }

    async fn revoked(
        &mut self,
        control: &GroupControl,
        partitions: &[TopicPartition],
    ) -> milena::Result<()> {
        control.commit().await?;
        self.1.send_modify(|record| {
            record.owners.retain(|id, _| partitions.iter().all(|of| of.partition != *id));
        });
        Ok(())
    }
}

/// Starts a member. It closes when the sender is dropped.
fn start(
    builder: milena::GroupConsumerBuilder,
    number: usize,
    record: &watch::Sender<GroupRecord>,
) -> (oneshot::Sender<()>, JoinHandle<milena::Result<()>>) {
    let record = record.clone();
    let (stop, mut stopped) = oneshot::channel();
    let task = tokio::spawn(async move {
        let mut consumer = builder
            .auto_commit(false)
            .rebalance_listener(RecordingListener(number, record.clone()))
            .build()?;
        consumer.subscribe(["t"])?;
        while let Some(records) =
            tokio::select! { records = consumer.poll() => records?, _ = &mut stopped => None }
        {
            let values = records
                .iter()
                .filter_map(|record| record.ok()?.value_str().ok()?.parse::<i32>().ok());
            record.send_modify(|record| record.values.extend(values));
        }
        // The stop can come before the next poll, which would have marked the last records.
        consumer.mark_handled();
        consumer.close(LIMIT).await
    });
    (stop, task)
}

/// The 50th member joins and leaves again. Returns how many partitions each of the two rebalances
/// has moved, and all values read.
async fn rebalance(
    settings: &[(&str, &str)],
) -> Result<([usize; 2], Vec<i32>), Box<dyn std::error::Error>> {
    let (broker, _dir) = broker(200).await?;
    let (record, mut changes) = watch::channel(GroupRecord::default());
    let builder =
        || settings.iter().fold(member(&broker), |builder, (key, value)| builder.set(key, value));
    let mut sent = 0;
    // The second records arrive after the rebalance, so a record that comes twice is before one of
    // them.
    let mut settle = async |members: usize| {
        let mut assignments = 0;
        for _ in 0..2 {
            produce(&broker, 200, sent..sent + 200).await?;
            sent += 200;
            let is_settled = |record: &GroupRecord| {
                let share =
                    |member| record.owners.values().filter(|owner| **owner == member).count();
                record.values.len() >= sent as usize
                    && record.owners.len() == 200
                    && (0..members).all(|member| (4..=5).contains(&share(member)))
            };
            assignments =
                tokio::time::timeout(LIMIT * 2, changes.wait_for(is_settled)).await??.assignments;
        }
        Ok::<_, Box<dyn std::error::Error>>(assignments)
    };
    let others: Vec<_> = (0..49).map(|number| start(builder(), number, &record)).collect();
    let before = settle(49).await?;
    let (stop, task) = start(builder(), 49, &record);
    let joined = settle(50).await?;
    drop(stop);
    task.await??;
    let left = settle(49).await?;
    let mut values = record.borrow().values.clone();
    values.sort_unstable();
    others.iter().for_each(|(_, task)| task.abort());
    broker.shutdown().await?;
    Ok(([joined - before, left - joined], values))
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_49_fifty_members_move_little_and_repeat_nothing() -> TestResult {
    let settings =
        [("partition.assignment.strategy", "cooperative-sticky"), ("heartbeat.interval.ms", "250")];
    assert_eq!(rebalance(&settings).await?, ([4, 4], (0..1_200).collect()));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_54_fifty_members_move_little_and_repeat_nothing() -> TestResult {
    assert_eq!(rebalance(&[("group.protocol", "consumer")]).await?, ([4, 4], (0..1_200).collect()));
    Ok(())
}

/// Two members join between two heartbeats of the classic member.
#[tokio::test(flavor = "multi_thread")]
async fn consumer_75_classic_member_of_a_kip_848_group_may_skip_epochs() -> TestResult {
    let (broker, _dir) = broker(1).await?;
    let mut others = tokio::task::JoinSet::new();
    let mut join = || {
        let mut other = member(&broker).set("group.protocol", "consumer").build()?;
        other.subscribe(["other"])?;
        let control = other.control();
        others.spawn(async move { other.poll().await });
        Ok::<_, milena::Error>(control)
    };
    let first = join()?;
    wait_until(|| first.group_metadata().generation > 0).await?;
    let classic = member(&broker).set("partition.assignment.strategy", "cooperative-sticky");
    let mut classic = classic.set("heartbeat.interval.ms", "500").build()?;
    classic.subscribe(["t"])?;
    let mut partitions = classic.into_partitions();
    let reader = partitions.next().await?.ok_or("closed")?;
    let control = partitions.control();
    let before = partitions.control().group_metadata().generation;
    join()?;
    join()?;
    wait_until(|| control.group_metadata().generation >= before + 2).await?;
    assert!(
        tokio::time::timeout(Duration::ZERO, reader.lost()).await.is_err(),
        "the partition is lost"
    );
    broker.shutdown().await?;
    Ok(())
}
