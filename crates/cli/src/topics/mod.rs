//! `milena topics`: lists, creates, describes, empties and deletes topics.

mod records;

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use milena::admin::{
    ConfigEntry, CreatedTopic, NewTopic, PartitionDescription, PerItem, TopicDescription,
};
use milena::{Admin, ErrorCode, ErrorKind};
use serde_json::{Value, json};

use crate::args::{CreateArgs, DeleteArgs, DescribeArgs, Global, ListArgs, TopicsCommand};
use crate::client::{Access, topic_error, with_admin};
use crate::cluster::Cluster;
use crate::output::{Align, node_list, print, print_lines, table};
use crate::{Outcome, configs, in_one_line, reassign, say};

/// How long brokers may take to learn of a new topic.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(30);
const PROPAGATION_BACKOFF: Duration = Duration::from_millis(100);

pub(crate) async fn run(global: &Global, command: &TopicsCommand) -> anyhow::Result<Outcome> {
    if let Some(reason) = Cluster::without_data(global)
        && !matches!(command, TopicsCommand::Create(_))
    {
        let TopicsCommand::List(_) = command else { bail!("there are no topics: {reason}") };
        say(&format!("there are no topics: {reason}"));
        return Ok(Outcome::Done);
    }

    match command {
        TopicsCommand::List(args) => {
            with_admin(global, Access::Read, &args.properties, async |admin| {
                list(admin, args).await
            })
            .await
        }
        TopicsCommand::Create(args) => {
            with_admin(global, Access::Change, &args.properties, async |admin| {
                create(admin, args).await
            })
            .await
        }
        TopicsCommand::Describe(args) => {
            with_admin(global, Access::Read, &args.properties, async |admin| {
                describe(admin, args).await
            })
            .await
        }
        TopicsCommand::Offsets(args) => records::offsets(global, args).await,
        TopicsCommand::Empty(args) => {
            with_admin(global, Access::Change, &args.properties, async |admin| {
                records::empty(admin, args).await
            })
            .await
        }
        TopicsCommand::Delete(args) => {
            with_admin(global, Access::Change, &args.properties, async |admin| {
                delete(admin, args).await
            })
            .await
        }
        TopicsCommand::Alter(args) => {
            with_admin(global, Access::Change, &args.common.properties, async |admin| {
                configs::alter_topic(admin, args).await
            })
            .await
        }
        TopicsCommand::Reassign(args) => {
            with_admin(global, Access::Change, &args.common.properties, async |admin| {
                reassign::run(admin, args).await
            })
            .await
        }
    }
}

async fn list(admin: &Admin, args: &ListArgs) -> anyhow::Result<Outcome> {
    let mut topics = admin.list_topics().await.context("cannot list the topics")?;
    topics.retain(|topic| args.all || !topic.is_internal);

    if args.json {
        let objects = topics.iter().map(|topic| {
            json!({
                "topic": topic.name,
                "id": topic.id.to_string(),
                "internal": topic.is_internal,
                "partitions": topic.partitions.len(),
                "replicas": replicas_of(topic),
            })
        });
        return print_lines(objects);
    }

    if topics.is_empty() {
        say("there are no topics; create one with `milena topics create NAME`, or produce to it");
        return Ok(Outcome::Done);
    }

    let columns =
        [("TOPIC", Align::Left), ("PARTITIONS", Align::Right), ("REPLICAS", Align::Right)];
    let rows = topics.iter().map(|topic| {
        [topic.name.clone(), topic.partitions.len().to_string(), replicas_of(topic).to_string()]
    });
    print(&table(columns, rows))
}

/// Returns the topics that the options describe.
pub(crate) fn new_topics(args: &CreateArgs) -> Vec<NewTopic> {
    // −1 stands for the broker's default.
    let topics = args.topics().into_iter().map(|name| {
        NewTopic::new(name)
            .partitions(args.partitions.unwrap_or(-1))
            .replication_factor(args.replication_factor.unwrap_or(-1))
            .configs(args.configs.iter().map(|config| (&config.key, &config.value)))
    });
    topics.collect()
}

async fn create(admin: &Admin, args: &CreateArgs) -> anyhow::Result<Outcome> {
    let topics = new_topics(args);
    let mut outcome = Outcome::Done;
    for (name, created) in admin.create_topics(topics).await.context("cannot create topics")? {
        match created {
            Ok(created) => report_created(admin, &name, &created).await?,
            Err(error)
                if args.if_not_exists && error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) =>
            {
                print(&format!("{name} exists already\n"))?;
            }
            Err(error) => {
                say(&format!("cannot create topic {name}: {error}"));
                outcome = Outcome::Failed;
            }
        }
    }
    Ok(outcome)
}

/// Waits until a broker knows a new topic. Kafka's brokers learn of it after the controller, so the
/// next command of a script could miss it.
///
/// Any other error only ends the wait. `wait_for_leaders` would fail the command if one broker is
/// behind a firewall.
pub(crate) async fn wait_until_known(admin: &Admin, name: &str) {
    let started_at = Instant::now();
    while let Err(error) = admin.describe_topics([name]).await.and_then(PerItem::one)
        && error.kind() == ErrorKind::UnknownTopic
        && started_at.elapsed() < PROPAGATION_TIMEOUT
    {
        tokio::time::sleep(PROPAGATION_BACKOFF).await;
    }
}

async fn report_created(admin: &Admin, name: &str, created: &CreatedTopic) -> anyhow::Result<()> {
    wait_until_known(admin, name).await;

    let plural = |count: i32| if count == 1 { "" } else { "s" };
    let size = match (created.partitions, created.replication_factor) {
        (Some(partitions), Some(replicas)) => {
            let many = plural(partitions);
            let copies = plural(replicas.into());
            format!(": {partitions} partition{many} of {replicas} replica{copies}")
        }
        _ => String::new(),
    };
    print(&format!("created {name}{size}\n")).map(drop)
}

async fn describe(admin: &Admin, args: &DescribeArgs) -> anyhow::Result<Outcome> {
    let names = args.topics();
    let topics = if names.is_empty() {
        let all = admin.list_topics().await.context("cannot list the topics")?;
        all.into_iter().filter(|topic| !topic.is_internal).map(Ok).collect()
    } else {
        described(admin, &names).await?
    };

    let mut outcome = Outcome::Done;
    for (index, topic) in topics.into_iter().enumerate() {
        let topic = match topic {
            Ok(topic) => topic,
            Err(error) => {
                say(&in_one_line(&error));
                outcome = Outcome::Failed;
                continue;
            }
        };

        // Tolerate a missing permission: a producer's or a consumer's user can see the partitions,
        // but usually not the settings.
        let configs = match admin.describe_topic_configs(&topic.name).await {
            Ok(configs) => {
                Some(configs.into_iter().filter(|config| !config.is_default).collect::<Vec<_>>())
            }
            Err(error) if error.kind() == ErrorKind::NotAuthorized => {
                say(&format!("cannot describe the settings: {error}"));
                outcome = Outcome::Failed;
                None
            }
            Err(error) => return Err(error).context("cannot describe the settings"),
        };

        if args.json {
            print_lines([description_as_json(&topic, configs.as_deref())])?;
        } else {
            let gap = if index > 0 { "\n" } else { "" };
            print(&format!("{gap}{}", description(&topic, configs.as_deref())))?;
        }
    }
    Ok(outcome)
}

async fn delete(admin: &Admin, args: &DeleteArgs) -> anyhow::Result<Outcome> {
    let mut outcome = Outcome::Done;
    for (topic, deleted) in
        admin.delete_topics(args.topics()).await.context("cannot delete topics")?
    {
        match deleted {
            Ok(()) => {
                print(&format!("deleted {topic}\n"))?;
            }
            Err(error) => {
                say(&format!("cannot delete topic {topic}: {error}"));
                outcome = Outcome::Failed;
            }
        }
    }
    Ok(outcome)
}

async fn described(
    admin: &Admin,
    names: &[&str],
) -> anyhow::Result<Vec<anyhow::Result<TopicDescription>>> {
    let topics = admin.describe_topics(names).await.context("cannot describe topics")?;
    Ok(topics
        .into_iter()
        .map(|(name, topic)| topic.map_err(|error| topic_error(&name, error)))
        .collect())
}

pub(crate) fn replicas_of(topic: &TopicDescription) -> usize {
    topic.partitions.first().map_or(0, |partition| partition.replicas.len())
}

fn description(topic: &TopicDescription, configs: Option<&[ConfigEntry]>) -> String {
    let columns = [
        ("PARTITION", Align::Right),
        ("LEADER", Align::Right),
        ("EPOCH", Align::Right),
        ("REPLICAS", Align::Left),
        ("IN SYNC", Align::Left),
        ("OFFLINE", Align::Left),
    ];

    let rows = topic.partitions.iter().map(|partition| {
        [
            partition.partition.to_string(),
            partition.leader.map_or("none".to_owned(), |leader| leader.to_string()),
            partition.leader_epoch.to_string(),
            node_list(&partition.replicas),
            node_list(&partition.isr),
            node_list(&partition.offline_replicas),
        ]
    });

    let configs = match configs {
        None => "the settings are unknown".to_owned(),
        Some([]) => "all settings are the defaults".to_owned(),
        Some(configs) => configs.iter().map(config).collect::<Vec<_>>().join("\n"),
    };

    format!("topic {}, id {}\n{}{configs}\n", topic.name, topic.id, table(columns, rows))
}

fn config(config: &ConfigEntry) -> String {
    format!("{}={}", config.name, config.value.as_deref().unwrap_or("(hidden)"))
}

fn description_as_json(topic: &TopicDescription, configs: Option<&[ConfigEntry]>) -> Value {
    let partition = |partition: &PartitionDescription| {
        json!({
            "partition": partition.partition,
            "leader": partition.leader,
            "leader_epoch": partition.leader_epoch,
            "replicas": partition.replicas,
            "isr": partition.isr,
            "offline_replicas": partition.offline_replicas,
        })
    };
    let entry = |config: &ConfigEntry| (config.name.clone(), json!(config.value));
    let configs =
        configs.map(|configs| configs.iter().map(entry).collect::<serde_json::Map<_, _>>());

    json!({
        "topic": topic.name,
        "id": topic.id.to_string(),
        "internal": topic.is_internal,
        "partitions": topic.partitions.iter().map(partition).collect::<Vec<_>>(),
        "configs": configs,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn description_shows_leaders_and_changed_settings() {
        let mut online = PartitionDescription::default();
        online.leader = Some(1);
        online.leader_epoch = 4;
        online.replicas = vec![1, 2, 3];
        online.isr = vec![1, 3];
        let mut offline = online.clone();
        offline.partition = 1;
        offline.leader = None;
        offline.offline_replicas = vec![2];
        let mut topic = TopicDescription::default();
        topic.name = "quakes".to_owned();
        topic.partitions = vec![online, offline];
        let mut config = ConfigEntry::default();
        config.name = "retention.ms".to_owned();
        config.value = Some("1000".to_owned());
        assert_eq!(
            description(&topic, Some(&[config])),
            "topic quakes, id AAAAAAAAAAAAAAAAAAAAAA\nPARTITION  LEADER  EPOCH  REPLICAS  IN \
             SYNC  OFFLINE\n        0       1      4  1,2,3     1,3\n        1    none      4  \
             1,2,3     1,3      2\nretention.ms=1000\n"
        );
        assert!(description(&topic, Some(&[])).ends_with("all settings are the defaults\n"));
        let json = description_as_json(&topic, Some(&[]));
        assert_eq!(
            (&json["partitions"][1]["leader"], &json["partitions"][0]["isr"]),
            (&Value::Null, &json!([1, 3]))
        );
    }
}
