//! `milena replay`.

use std::time::{Duration, SystemTime};

use anyhow::{Context as _, ensure};
use milena::admin::NewTopic;
use milena::record::Header;
use milena::{Admin, Producer, Record, TopicPartition};
use milena_broker::{EmbeddedCluster, Intercept, InterceptAction};
use milena_protocol::{ApiKey, ErrorCode};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::support::{Finished, Sandbox, words};

const GROUP: &str = "milena-replay";

fn letter(value: &str) -> String {
    let headers = r#"["own","1","__dlq.errors.topic","orders","__dlq.errors.partition","2","__dlq.errors.copy","complete"]"#;
    format!("{{\"key\":\"k\",\"payload\":\"{value}\",\"headers\":{headers}}}\n")
}

#[test]
fn processor_18_dead_letters_return_once_without_their_error_headers() {
    let sandbox = Sandbox::new();
    let _broker = sandbox.broker("0");
    sandbox.ok(&words("topics create -t orders -p 3"));
    sandbox.ok(&words("topics create -t dlq -p 2"));
    let add = |lines: String| sandbox.run_with(&words("produce dlq --json -p 1"), lines).ok();
    add(letter("a") + &letter("b"));
    assert_eq!(sandbox.ok(&words("replay dlq")), "dead letters replayed from dlq: 2\n");

    add(letter("c") + "{\"key\":\"k\",\"payload\":\"no headers\"}\n");
    for _ in 0..2 {
        let error = sandbox.run(&words("replay dlq")).error(1);
        assert!(
            error.contains("offset 3 of dlq-1") && error.contains("not a dead letter"),
            "{error}"
        );
    }
    let orders = sandbox.ok(&["consume", "orders", "-e", "-f", r"%p %k %s %h\n"]);
    assert_eq!(orders, "2 k a own=1\n2 k b own=1\n2 k c own=1\n");
}

#[test]
fn processor_18_large_dead_letter_and_one_with_only_headers_are_replayed() {
    let sandbox = Sandbox::new();
    let _broker = sandbox.broker("0");
    sandbox.ok(&words("topics create -t orders -p 3 -c max.message.bytes=2000"));
    sandbox.ok(&words("topics create -t dlq -p 1"));
    let only_headers = letter("v").replace(r#""k""#, "null").replace(r#""v""#, "null");
    let letters = [letter(&"a".repeat(50_000)), only_headers];
    sandbox.run_with(&words("produce dlq --json"), letters.concat()).ok();
    sandbox.ok(&words("replay dlq"));
    assert_eq!(
        sandbox.ok(&["consume", "orders", "-e", "-f", r"%S %h\n"]),
        "50000 own=1\n-1 own=1\n"
    );
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Letter {
    Good,
    /// The original topic is compacted, so it refuses this one.
    WithoutKey,
    /// It has lost the headers of its record.
    OfShareGroup,
}

/// A dead-letter topic with two partitions, and an operator who follows the command's advice.
struct Model {
    sandbox: Sandbox,
    cluster: EmbeddedCluster,
    admin: Admin,
    letters: [Vec<Letter>; 2],
    /// The first dead letter of each partition that is neither replayed nor skipped.
    positions: [usize; 2],
    /// The values that the original topic must have.
    replayed: Vec<String>,
}

impl Model {
    async fn start(retention_minutes: u64) -> anyhow::Result<Self> {
        let cluster = EmbeddedCluster::builder()
            .brokers(1)
            .set("offsets.retention.minutes", &retention_minutes.to_string());
        let cluster = cluster.start().await?;
        let admin = Admin::new(cluster.bootstrap())?;
        let orders = NewTopic::new("orders").config("cleanup.policy", "compact");
        let letters = NewTopic::new("dlq").partitions(2).config("retention.ms", "-1");
        admin.create_topics([orders, letters]).wait_for_leaders().await?.all()?;
        let letters = Default::default();
        Ok(Self {
            sandbox: Sandbox::new(),
            cluster,
            admin,
            letters,
            positions: [0; 2],
            replayed: Vec::new(),
        })
    }

    async fn add_letters(&mut self, random: &mut SmallRng, age: Duration) -> anyhow::Result<()> {
        let producer = Producer::builder(self.cluster.bootstrap()).build()?;
        for (partition, letters) in (0..).zip(&mut self.letters) {
            for _ in 0..random.random_range(1..4) {
                let letter = match random.random_range(0..10) {
                    0 => Letter::WithoutKey,
                    1 => Letter::OfShareGroup,
                    _ => Letter::Good,
                };
                let mut headers = vec![
                    Header::new("__dlq.errors.topic", "orders"),
                    Header::new("__dlq.errors.partition", "0"),
                ];
                if letter != Letter::OfShareGroup {
                    headers.push(Header::new("__dlq.errors.copy", "complete"));
                }
                let name = format!("{partition}/{}", letters.len());
                let record =
                    Record::to("dlq").partition(partition).timestamp(SystemTime::now() - age);
                let record = record.maybe_key((letter != Letter::WithoutKey).then_some(&name));
                producer.send(record.value(&name).headers(&headers)).await?.await?;
                letters.push(letter);
            }
        }
        Ok(())
    }

    /// Runs the command, and compares the original topic with the model.
    async fn run(&self) -> anyhow::Result<Finished> {
        let finished = self.sandbox.run(&[
            "replay",
            "dlq",
            "-X",
            "fetch.max.wait.ms=10",
            "-b",
            &self.cluster.bootstrap(),
        ]);
        let records = self.cluster.records("orders").await?;
        let values = Vec::from_iter(records.into_iter().filter_map(|record| record.value));
        ensure!(
            values == self.replayed,
            "{values:?} instead of {:?} from {:?}",
            self.replayed,
            self.letters
        );
        Ok(finished)
    }

    async fn reset(&self, partition: usize) -> anyhow::Result<()> {
        let offset = (
            TopicPartition::new("dlq", partition.try_into()?),
            i64::try_from(self.positions[partition])?,
        );
        self.admin.alter_group_offsets(GROUP, [offset]).await?.all()?;
        Ok(())
    }

    /// The command must send nothing, and ask for the starts of exactly these partitions.
    async fn choose_starts(&self, partitions: &[usize]) -> anyhow::Result<()> {
        let list = Vec::from_iter(partitions.iter().map(usize::to_string)).join(",");
        let error = self.run().await?.error(1);
        ensure!(
            error.contains(&format!("`milena groups reset {GROUP} --create -t dlq:{list}`")),
            "{error}"
        );
        for partition in partitions {
            self.reset(*partition).await?;
        }
        Ok(())
    }

    /// The command must replay everything before the first bad dead letter. The operator may skip
    /// that one, or just try again.
    async fn replay(&mut self, skips: bool) -> anyhow::Result<()> {
        for partition in 0..2 {
            while self.letters[partition].get(self.positions[partition]) == Some(&Letter::Good) {
                self.replayed.push(format!("{partition}/{}", self.positions[partition]));
                self.positions[partition] += 1;
            }
            let offset = self.positions[partition];
            if offset < self.letters[partition].len() {
                let error = self.run().await?.error(1);
                ensure!(error.contains(&format!("offset {offset} of dlq-{partition}")), "{error}");
                if skips {
                    self.positions[partition] += 1;
                    self.reset(partition).await?;
                }
                return Ok(());
            }
        }
        self.run().await?.ok();
        Ok(())
    }
}

/// The command uses the real clock. So the dead letters are dated back, and if they are older than
/// the retention, offsets can be deleted.
async fn check_history(seed: u64) -> anyhow::Result<()> {
    let random = &mut SmallRng::seed_from_u64(seed);
    let retention_minutes = [7, 1, 30][seed as usize % 3] * 24 * 60;
    let is_old = seed.is_multiple_of(2);
    let hides_settings = seed >= 6;
    let age =
        Duration::from_mins(if is_old { retention_minutes + 60 } else { retention_minutes - 60 });
    let mut model = Model::start(retention_minutes).await?;
    let denial = InterceptAction::error(ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    let deny = || model.cluster.intercept(Intercept::on(ApiKey::DescribeConfigs), denial);
    let _guard = hides_settings.then(deny).transpose()?;
    model.add_letters(random, age).await?;
    if is_old || hides_settings {
        model.choose_starts(&[0, 1]).await?;
    }
    for _ in 0..3 {
        model.replay(random.random()).await?;
        if is_old && random.random() {
            let expired = [&[0][..], &[1], &[0, 1]][random.random_range(0..3)];
            let partitions =
                expired.iter().map(|partition| TopicPartition::new("dlq", *partition as i32));
            model.admin.delete_group_offsets(GROUP, partitions).await?.all()?;
            model.choose_starts(expired).await?;
        }
        model.add_letters(random, Duration::ZERO).await?;
    }
    model.replay(false).await
}

#[tokio::test]
#[ignore = "second tier: it is slow"]
async fn processor_18_random_histories_replay_each_whole_dead_letter_once() -> anyhow::Result<()> {
    for seed in 0..8 {
        check_history(seed).await.with_context(|| format!("seed {seed}"))?;
    }
    Ok(())
}
