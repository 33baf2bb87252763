//! Milena as a member of the group, in its own process so that it can be killed. `history`
//! describes the output.

use anyhow::Result;
use milena::consumer::{GroupControl, OffsetReset, RebalanceListener};
use milena::{Consumer, TopicPartition};

use crate::support::exit_with_input;

/// Reads in a group until the input ends.
pub(crate) async fn run(bootstrap: &str, topic: &str, group: &str, protocol: &str) -> Result<()> {
    exit_with_input();
    let builder =
        Consumer::builder(bootstrap).group(group).auto_offset_reset(OffsetReset::Earliest);
    let builder = match protocol {
        "consumer" => builder.set("group.protocol", protocol),
        assignor => builder
            .set("partition.assignment.strategy", assignor)
            .set("session.timeout.ms", "10000")
            .set("heartbeat.interval.ms", "500"),
    };
    let mut consumer = builder.auto_commit(false).rebalance_listener(PrintingListener).build()?;
    consumer.subscribe([topic])?;
    let control = consumer.control();
    let generation = || control.group_metadata().generation;
    while let Some(records) = consumer.poll().await? {
        let partition = records.partition;
        for record in &records {
            let record = record?;
            let value = String::from_utf8_lossy(record.value.as_deref().unwrap_or_default());
            println!("consumed {partition} {} {value}", record.offset);
        }
        let topic_partition = TopicPartition::new(topic, partition);
        if control.lag(&topic_partition).is_some_and(|lag| lag > 0) {
            // A poll returns one batch, here one record. With a commit for each, the member could
            // not catch up.
            continue;
        }
        let before = generation();
        match control.commit_offsets([(topic_partition, records.next_offset)]).await {
            Ok(()) => {
                println!("committed {before} {} {partition} {}", generation(), records.next_offset);
            }
            Err(error) => eprintln!("not committed: {error}"),
        }
    }
    Ok(())
}

struct PrintingListener;

impl RebalanceListener for PrintingListener {
    async fn assigned(
        &mut self,
        control: &GroupControl,
        partitions: &[TopicPartition],
    ) -> milena::Result<()> {
        println!("assigned {}{}", control.group_metadata().generation, numbers(partitions));
        Ok(())
    }

    async fn revoked(
        &mut self,
        _: &GroupControl,
        partitions: &[TopicPartition],
    ) -> milena::Result<()> {
        println!("revoked{}", numbers(partitions));
        Ok(())
    }
}

fn numbers(partitions: &[TopicPartition]) -> String {
    partitions.iter().map(|partition| format!(" {}", partition.partition)).collect()
}
