//! The start of a subscription of 10,000 partitions, each time in a new process.

use std::time::Duration;

use anyhow::Result;
use milena::{Admin, NewTopic, Producer, Record, TopicPartition};
use milena_bench::Program;
use milena_bench::contest::{Column, Contestant, in_turns, spreads};
use tokio::runtime::Runtime;

const TOPICS: usize = 10;
const PARTITIONS_PER_TOPIC: i32 = 1_000;
const ROUNDS: usize = 5;
const TIMEOUT: Duration = Duration::from_secs(120);
const COLUMNS: [Column; 3] = [("first record, ms", 0), ("all partitions, ms", 0), ("CPU ms", 0)];

pub fn run(runtime: &Runtime, bootstrap: &str) -> Result<()> {
    let topics: Vec<_> = (0..TOPICS).map(|number| format!("subscribe-{number}")).collect();
    let admin = Admin::new(bootstrap)?;
    runtime.block_on(fill(&admin, bootstrap, &topics))?;
    let partitions = || {
        topics
            .iter()
            .flat_map(|topic| (0..PARTITIONS_PER_TOPIC).map(|id| TopicPartition::new(topic.as_str(), id)))
    };
    let count = partitions().count().to_string();
    let program = Program::new(std::env::current_exe()?.with_file_name("subscribe"));
    let mut cases = Vec::new();
    for protocol in ["classic", "consumer"] {
        cases.push(Contestant::new(format!("{protocol}, new group"), (protocol, false)));
        cases.push(Contestant::new(format!("{protocol}, committed offsets"), (protocol, true)));
    }
    in_turns(&mut cases, ROUNDS, |case, round, at| {
        let (protocol, has_offsets) = case.program;
        let group = format!("subscribe-{}-{round}-{at}", std::process::id());
        if has_offsets {
            runtime
                .block_on(
                    admin
                        .alter_group_offsets(&group, partitions().map(|partition| (partition, 0)))
                        .into_future(),
                )?
                .all()?;
        }
        let mut arguments = vec![bootstrap, &group, protocol, &count];
        arguments.extend(topics.iter().map(String::as_str));
        let output = program.run(&arguments, TIMEOUT)?.stdout;
        Ok(Some(output.split_whitespace().map(str::parse).collect::<Result<_, _>>()?))
    })?;
    println!(
        "{count} partitions in {TOPICS} topics, {ROUNDS} rounds: least / middle / greatest\n{}",
        spreads(&cases, &COLUMNS)
    );
    Ok(())
}

/// Creates the topics that an earlier run has not created, with one record in each partition.
async fn fill(admin: &Admin, bootstrap: &str, topics: &[String]) -> Result<()> {
    let producer = Producer::builder(bootstrap).set("allow.auto.create.topics", "false").build()?;
    for (topic, _) in
        admin.describe_topics(topics).await?.into_iter().filter(|(_, described)| described.is_err())
    {
        admin.create_topic(NewTopic::new(&topic).partitions(PARTITIONS_PER_TOPIC)).await?;
        let records =
            (0..PARTITIONS_PER_TOPIC).map(|id| Record::to(&topic).partition(id).value(&[b'x'; 100]));
        producer.send_all(records).await?.all().await?;
    }
    Ok(producer.close(TIMEOUT).await?)
}
