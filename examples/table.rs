//! Loads a compacted topic into a table, becomes ready, and then follows the topic. docs/consume.md
//! quotes this file.
//!
//! `cargo run -p milena-examples --example table`
#![allow(clippy::print_stdout, reason = "an example")]

use std::collections::HashMap;
use std::sync::{Arc, RwLock};
use std::time::Duration;

use milena::consumer::{IsolationLevel, StartAt};
use milena::{BoxError, Consumer, Producer, Record, TopicPartition};
use milena_broker::EmbeddedCluster;

type Table = Arc<RwLock<HashMap<Vec<u8>, Vec<u8>>>>;

struct TableReader {
    consumer: Consumer,
    topic: String,
    partition_count: usize,
    table: Table,
}

impl TableReader {
    /// Returns when the table has every record that the topic had at the time of the call.
    async fn load(bootstrap: &str, topic: &str, table: Table) -> milena::Result<Self> {
        // For a read_committed consumer, a partition ends at its first open transaction, although
        // committed records can follow. So a second consumer looks up the real ends.
        let lookup = Consumer::builder(bootstrap).build()?;
        let partitions = lookup.partitions_for(topic).await?;
        let partitions = partitions.iter().map(|info| TopicPartition::new(topic, info.partition));
        let queries = partitions.map(|partition| (partition, StartAt::End));
        let ends = lookup.offsets_for(queries).await?;

        let consumer = Consumer::builder(bootstrap)
            .isolation_level(IsolationLevel::ReadCommitted)
            .set("metadata.max.age.ms", "2000") // how soon an added partition is noticed
            .build()?;
        let mut reader = Self { consumer, topic: topic.to_owned(), partition_count: 0, table };
        reader.assign(ends.len())?;

        let control = reader.consumer.control();
        for (partition, end) in ends {
            while control.position(&partition).is_none_or(|position| position < end) {
                reader.read().await?;
            }
        }
        Ok(reader)
    }

    /// Keeps the table up to date, and returns only with an error.
    async fn follow(mut self) -> milena::Result<()> {
        loop {
            let metadata = self.consumer.metadata().view();
            if let Some(topic) = metadata.cluster.topic(&self.topic)
                && topic.partitions.len() > self.partition_count
            {
                self.assign(topic.partitions.len())?;
            }
            self.read().await?;
        }
    }

    /// The partitions that are already assigned keep their positions.
    fn assign(&mut self, partition_count: usize) -> milena::Result<()> {
        self.partition_count = partition_count;
        let partitions = (0..).take(partition_count).map(|id| TopicPartition::new(&self.topic, id));
        self.consumer.assign(partitions.map(|partition| (partition, StartAt::Beginning)))
    }

    async fn read(&mut self) -> milena::Result<()> {
        // `poll` does not return for an empty partition or an added one, so it needs a timeout.
        let polled = tokio::time::timeout(Duration::from_millis(100), self.consumer.poll()).await;
        let Some(records) = polled.unwrap_or(Ok(None))? else { return Ok(()) };

        let mut table = self.table.write().expect("no writer has panicked");
        for record in &records {
            let record = record?;
            let Some(key) = record.key else { continue };
            match record.value {
                Some(value) => table.insert(key.to_vec(), value.to_vec()),
                None => table.remove(&key[..]), // a tombstone
            };
        }
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic_with("prices", 3, 1, &[("cleanup.policy", "compact")]).await?;
    let bootstrap = cluster.bootstrap();
    let producer = Producer::builder(&bootstrap).build()?;
    producer.send_and_wait(Record::to("prices").key("apple").value("30")).await?;

    let prices = Table::default();
    let reader = TableReader::load(&bootstrap, "prices", Arc::clone(&prices)).await?;
    let following = tokio::spawn(reader.follow()); // the service is ready until this task ends

    println!("ready with {} prices", prices.read().expect("no writer has panicked").len());
    following.abort();
    Ok(())
}

#[cfg(test)]
mod tests {
    use milena::Admin;
    use milena::admin::{NewPartitions, NewTopic};
    use tokio::time::{interval, timeout};

    use super::*;

    type TestResult<T = ()> = Result<T, BoxError>;

    const TOPIC: &str = "prices";
    const PATIENCE: Duration = Duration::from_secs(30);

    /// A compacted topic with two partitions, and the table that a reader fills from it.
    struct Fixture {
        cluster: EmbeddedCluster,
        bootstrap: String,
        admin: Admin,
        producer: Producer,
        table: Table,
    }

    impl Fixture {
        async fn start(configs: &[(&str, &str)]) -> TestResult<Self> {
            let cluster = EmbeddedCluster::builder()
                .brokers(1)
                .set("log.cleaner.backoff.ms", "20")
                .start()
                .await?;
            let bootstrap = cluster.bootstrap();
            let admin = Admin::new(&bootstrap)?;
            let topic = NewTopic::new(TOPIC)
                .partitions(2)
                .config("cleanup.policy", "compact")
                .configs(configs.iter().copied());
            admin.create_topic(topic).wait_for_leaders().await?;

            let producer = Producer::builder(&bootstrap).build()?;
            Ok(Self { cluster, bootstrap, admin, producer, table: Table::default() })
        }

        async fn write(&self, record: Record<'_>) -> TestResult {
            self.producer.send_and_wait(record).await?;
            Ok(())
        }

        /// Writes the record in a transaction, which is committed or aborted.
        async fn write_in_transaction(&self, record: Record<'_>, commits: bool) -> TestResult {
            let mut producer =
                Producer::builder(&self.bootstrap).transactional("writer").build().await?;
            let mut transaction = producer.begin().await?;
            transaction.send_with_delivery(record).await?.await?;
            if commits {
                transaction.commit().await?;
            } else {
                transaction.abort().await?;
            }
            Ok(())
        }

        fn load(&self) -> impl Future<Output = TestResult<TableReader>> + use<> {
            let bootstrap = self.bootstrap.clone();
            let table = Arc::clone(&self.table);
            async move {
                let loading = TableReader::load(&bootstrap, TOPIC, table);
                Ok(timeout(PATIENCE, loading).await??)
            }
        }

        /// Returns the entries of the table as `key=value`, sorted by key.
        fn entries(&self) -> Vec<String> {
            let table = self.table.read().unwrap();
            let mut entries =
                Vec::from_iter(table.iter().map(|(key, value)| {
                    format!("{}={}", key.escape_ascii(), value.escape_ascii())
                }));
            entries.sort();
            entries
        }

        async fn wait_for_entries(&self, expected: &[&str]) -> TestResult {
            let mut pause = interval(Duration::from_millis(10));
            let wait = async {
                while self.entries() != expected {
                    pause.tick().await;
                }
            };
            timeout(PATIENCE, wait)
                .await
                .map_err(|_| format!("the table has {:?}", self.entries()).into())
        }
    }

    fn tombstone(partition: i32, key: &str) -> Record<'_> {
        Record::to(TOPIC).partition(partition).key(key)
    }

    fn entry<'a>(partition: i32, key: &'a str, value: &'a str) -> Record<'a> {
        tombstone(partition, key).value(value)
    }

    #[tokio::test]
    async fn table_01_empty_topic_is_loaded() -> TestResult {
        let fixture = Fixture::start(&[]).await?;
        fixture.load().await?;
        assert!(fixture.entries().is_empty());
        Ok(())
    }

    /// The records need several polls in each partition.
    #[tokio::test]
    async fn table_01_loaded_table_has_the_last_value_of_every_key() -> TestResult {
        let fixture = Fixture::start(&[]).await?;
        let keys = Vec::from_iter((0..2_000).map(|number| format!("{number:04}")));
        for value in ["old", "new"] {
            let records = keys
                .iter()
                .zip([0, 1].into_iter().cycle())
                .map(|(key, partition)| entry(partition, key, value));
            fixture.producer.send_all(records).await?.all().await?;
        }
        fixture.write(tombstone(0, &keys[0])).await?;

        fixture.load().await?;
        assert_eq!(
            fixture.entries(),
            Vec::from_iter(keys[1..].iter().map(|key| format!("{key}=new")))
        );
        Ok(())
    }

    #[tokio::test]
    async fn table_01_logs_that_end_in_transaction_markers_are_loaded() -> TestResult {
        let fixture = Fixture::start(&[]).await?;
        fixture.write_in_transaction(entry(0, "a", "committed"), true).await?;
        fixture.write_in_transaction(entry(1, "b", "aborted"), false).await?;

        fixture.load().await?;
        assert_eq!(fixture.entries(), ["a=committed"]);
        Ok(())
    }

    #[tokio::test]
    async fn table_01_logs_whose_records_were_deleted_are_loaded() -> TestResult {
        let fixture = Fixture::start(&[("cleanup.policy", "compact,delete")]).await?;
        for record in [entry(0, "a", "1"), entry(1, "b", "1"), entry(1, "c", "1")] {
            fixture.write(record).await?;
        }
        fixture
            .admin
            .delete_records([0, 1].map(|id| (TopicPartition::new(TOPIC, id), 1)))
            .await?
            .all()?;

        fixture.load().await?;
        assert_eq!(fixture.entries(), ["c=1"]);
        Ok(())
    }

    /// Compaction removes the records before and after `b`, so that only aborted records and
    /// transaction markers follow it.
    #[tokio::test]
    async fn table_01_log_whose_first_and_last_records_were_compacted_is_loaded() -> TestResult {
        let configs =
            [("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0"), ("delete.retention.ms", "0")];
        let fixture = Fixture::start(&configs).await?;
        for record in
            [entry(0, "a", "1"), entry(0, "b", "1"), entry(0, "a", "2"), tombstone(0, "a")]
        {
            fixture.write(record).await?;
        }

        // The cleaner needs two passes to remove a tombstone, and each pass needs a newly closed
        // segment.
        let mut pause = interval(Duration::from_millis(20));
        let compacted = async {
            while fixture
                .cluster
                .records(TOPIC)
                .await?
                .iter()
                .any(|record| record.key.as_deref() == Some(b"a"))
            {
                fixture.write_in_transaction(entry(0, "c", "aborted"), false).await?;
                pause.tick().await;
            }
            TestResult::Ok(())
        };
        timeout(PATIENCE, compacted).await??;

        fixture.load().await?;
        assert_eq!(fixture.entries(), ["b=1"]);
        Ok(())
    }

    #[tokio::test]
    async fn table_01_load_waits_for_a_record_behind_an_open_transaction() -> TestResult {
        let fixture = Fixture::start(&[]).await?;
        let mut producer =
            Producer::builder(&fixture.bootstrap).transactional("writer").build().await?;
        let mut transaction = producer.begin().await?;
        fixture.write(entry(0, "a", "before")).await?;
        transaction.send_with_delivery(entry(0, "b", "aborted")).await?.await?;
        fixture.write(entry(0, "c", "behind")).await?;

        // A reader that returned at the open transaction would never read `d`.
        let loading = tokio::spawn(fixture.load());
        fixture.wait_for_entries(&["a=before"]).await?;
        fixture.write(entry(1, "d", "later")).await?;
        fixture.wait_for_entries(&["a=before", "d=later"]).await?;
        assert!(!loading.is_finished());

        transaction.abort().await?;
        loading.await??;
        assert_eq!(fixture.entries(), ["a=before", "c=behind", "d=later"]);
        Ok(())
    }

    #[tokio::test]
    async fn table_02_reader_follows_updates_tombstones_and_added_partitions() -> TestResult {
        let fixture = Fixture::start(&[]).await?;
        fixture.write(entry(0, "a", "1")).await?;
        fixture.write(entry(0, "b", "1")).await?;
        let reader = fixture.load().await?;
        let metadata = reader.consumer.metadata();
        let following = tokio::spawn(reader.follow());

        fixture.write(entry(0, "a", "2")).await?;
        fixture.write(tombstone(0, "b")).await?;
        fixture.wait_for_entries(&["a=2"]).await?;

        // A refresh that is left over from the start would find the partition even without
        // metadata.max.age.ms.
        timeout(PATIENCE, metadata.changed(metadata.view().version)).await?;

        // If the new assignment made the reader start again, `a` would return to the table.
        fixture.table.write().unwrap().clear();
        fixture.admin.create_partitions([NewPartitions::new(TOPIC, 3)]).await?.all()?;
        fixture
            .cluster
            .wait("the added partition", |cluster| cluster.leader(TOPIC, 2).is_some())
            .await?;
        fixture.write(entry(2, "c", "1")).await?;
        fixture.wait_for_entries(&["c=1"]).await?;
        fixture.write(entry(0, "d", "1")).await?;
        fixture.wait_for_entries(&["c=1", "d=1"]).await?;
        assert!(!following.is_finished());
        Ok(())
    }

    #[tokio::test]
    async fn table_02_recreated_topic_ends_the_reader_with_an_error() -> TestResult {
        let fixture = Fixture::start(&[]).await?;
        fixture.write(entry(0, "a", "1")).await?;
        let reader = fixture.load().await?;

        fixture.admin.delete_topics([TOPIC]).await?.all()?;
        fixture.admin.create_topic(NewTopic::new(TOPIC).partitions(2)).await?;
        assert!(timeout(PATIENCE, reader.follow()).await?.is_err());
        Ok(())
    }

    #[test]
    fn example_runs() -> TestResult {
        main()
    }

    #[test]
    fn book_quotes_this_file() -> TestResult {
        let unindented = |text: &str| Vec::from_iter(text.lines().map(str::trim)).join("\n");
        let chapter = std::fs::read_to_string("../docs/consume.md")?;
        let samples = Vec::from_iter(
            chapter.split("```").filter_map(|part| part.strip_prefix("rust,ignore")),
        );
        assert!(!samples.is_empty());
        for sample in samples {
            assert!(unindented(include_str!("table.rs")).contains(&unindented(sample)), "{sample}");
        }
        Ok(())
    }
}
