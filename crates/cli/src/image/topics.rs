//! The actions of `kafka-topics`, with its output. Kafka: `TopicCommand`.

use std::fmt::Write as _;

use anyhow::{Context as _, ensure};
use milena::admin::{ConfigEntry, NewPartitions, TopicDescription};
use milena::{Admin, ErrorCode};
use regex_lite::Regex;

use crate::args::{CreateArgs, Global, KafkaTopicsCommand, Properties, TopicFilter};
use crate::client::{Access, with_admin};
use crate::output::{node_list, print};
use crate::{Outcome, topics};

pub(super) async fn run(global: &Global, command: &KafkaTopicsCommand) -> anyhow::Result<Outcome> {
    // Even a change counts as `Read`, because Kafka's tool does not announce which cluster it uses.
    with_admin(global, Access::Read, &Properties::default(), async |admin| match command {
        KafkaTopicsCommand::Create(args) => create(admin, args).await,
        KafkaTopicsCommand::List(filter) => list(admin, filter).await,
        KafkaTopicsCommand::Describe(filter) => describe(admin, filter).await,
        KafkaTopicsCommand::Alter { filter, partitions } => alter(admin, filter, *partitions).await,
        KafkaTopicsCommand::Delete(filter) => delete(admin, filter).await,
    })
    .await
}

async fn create(admin: &Admin, args: &CreateArgs) -> anyhow::Result<Outcome> {
    for (name, created) in admin.create_topics(topics::new_topics(args)).await? {
        let exists = |error: &milena::Error| error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS);
        if args.if_not_exists && created.as_ref().is_err_and(exists) {
            continue;
        }

        created.with_context(|| format!("cannot create topic {name}"))?;
        topics::wait_until_known(admin, &name).await;
        print(&format!("Created topic {name}.\n"))?;
    }
    Ok(Outcome::Done)
}

async fn list(admin: &Admin, filter: &TopicFilter) -> anyhow::Result<Outcome> {
    let topics = matching_topics(admin, filter).await?;
    let lines: Vec<String> = topics.iter().map(|topic| format!("{}\n", topic.name)).collect();
    print(&lines.concat())
}

async fn describe(admin: &Admin, filter: &TopicFilter) -> anyhow::Result<Outcome> {
    for topic in existing_topics(admin, filter).await? {
        let configs = admin.describe_topic_configs(&topic.name).await?;
        print(&description(&topic, &configs)?)?;
    }
    Ok(Outcome::Done)
}

async fn alter(admin: &Admin, filter: &TopicFilter, partitions: i32) -> anyhow::Result<Outcome> {
    let topics = existing_topics(admin, filter).await?;
    let changes = topics.iter().map(|topic| NewPartitions::new(topic.name.as_str(), partitions));
    admin.create_partitions(changes).await?.all()?;
    Ok(Outcome::Done)
}

async fn delete(admin: &Admin, filter: &TopicFilter) -> anyhow::Result<Outcome> {
    let topics = existing_topics(admin, filter).await?;
    admin.delete_topics(topics.iter().map(|topic| topic.name.as_str())).await?.all()?;
    Ok(Outcome::Done)
}

/// Like [`matching_topics`], but it is an error if `--topic` matches none, unless the user has
/// allowed that with `--if-exists`.
async fn existing_topics(
    admin: &Admin,
    filter: &TopicFilter,
) -> anyhow::Result<Vec<TopicDescription>> {
    let topics = matching_topics(admin, filter).await?;
    if let Some(pattern) = &filter.topic {
        // This is Kafka's text, which scripts search for.
        ensure!(
            !topics.is_empty() || filter.if_exists,
            "Topic '{pattern}' does not exist as expected"
        );
    }
    Ok(topics)
}

async fn matching_topics(
    admin: &Admin,
    filter: &TopicFilter,
) -> anyhow::Result<Vec<TopicDescription>> {
    let pattern = whole_name_pattern(filter.topic.as_deref().unwrap_or(".*"))?;

    let mut topics = admin.list_topics().await.context("cannot list the topics")?;
    topics.retain(|topic| pattern.is_match(&topic.name));
    if filter.exclude_internal {
        topics.retain(|topic| !topic.is_internal);
    }
    Ok(topics)
}

/// Reads `--topic` as Kafka does: a comma separates alternatives, and neither spaces nor enclosing
/// quotes count. Kafka: `TopicFilter`.
fn whole_name_pattern(text: &str) -> anyhow::Result<Regex> {
    let pattern = text.replace(',', "|").replace(' ', "");
    let pattern = pattern.trim_matches(['"', '\'']);

    // Check the expression alone first. In our parentheses, `a)|(b` would be valid, and would match
    // every name that begins with `a`.
    Regex::new(pattern)
        .and_then(|_| Regex::new(&format!("^(?:{pattern})$")))
        .with_context(|| format!("--topic {text} is not a regular expression"))
}

fn description(topic: &TopicDescription, configs: &[ConfigEntry]) -> anyhow::Result<String> {
    let name = &topic.name;
    let changed_configs: Vec<String> = configs
        .iter()
        .filter(|config| !config.is_default)
        .map(|config| format!("{}={}", config.name, config.value.as_deref().unwrap_or("null")))
        .collect();

    let mut text = format!(
        "Topic: {name}\tTopicId: {}\tPartitionCount: {}\tReplicationFactor: {}\tConfigs: {}\n",
        topic.id,
        topic.partitions.len(),
        topics::replicas_of(topic),
        changed_configs.join(",")
    );
    for partition in &topic.partitions {
        writeln!(
            text,
            "\tTopic: {name}\tPartition: {}\tLeader: {}\tReplicas: {}\tIsr: {}",
            partition.partition,
            partition.leader.map_or("none".to_owned(), |leader| leader.to_string()),
            node_list(&partition.replicas),
            node_list(&partition.isr)
        )?;
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_matches_only_whole_names() {
        for (text, expected) in [
            ("orders", vec!["orders"]),
            ("orders.*", vec!["orders", "orders.dlq"]),
            ("'orders, refunds'", vec!["orders", "refunds"]),
            ("order|funds", vec![]),
            ("", vec![]),
        ] {
            let pattern = whole_name_pattern(text).unwrap();
            let mut names = vec!["orders", "orders.dlq", "refunds"];
            names.retain(|name| pattern.is_match(name));
            assert_eq!(names, expected, "{text}");
        }
        assert!(whole_name_pattern("a)|(b").is_err());
    }
}
