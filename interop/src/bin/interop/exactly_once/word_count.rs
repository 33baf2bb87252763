//! Kafka Streams counts words with `exactly_once_v2`, while brokers are killed. Once, the
//! application is killed too.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use milena::{Producer, Record};
use milena_interop::{Program, tools};

use super::readers::{Readers, Series};
use super::{INPUT, OUTPUT, VICTIMS, find_victim};
use crate::support::{Brokers, PARTITIONS, create_topic};

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/java/WordCount.java");
const LINES_PER_ROUND: i32 = 10_000;

pub(crate) async fn run(brokers: &Brokers) -> Result<String> {
    let bootstrap = brokers.bootstrap();
    let state = tempfile::tempdir()?;
    create_topic(&bootstrap, INPUT).await?;
    create_topic(&bootstrap, OUTPUT).await?;
    let start = || {
        tools::start_with_streams(
            SOURCE,
            &[&bootstrap, INPUT, OUTPUT, &state.path().to_string_lossy()],
        )
    };
    let mut streams = start()?;
    let mut readers = Readers::start(&bootstrap, Series::Key)?;
    let producer = Producer::builder(&bootstrap).build()?;
    let mut expected = BTreeMap::new();
    let mut words = send_lines(&producer, &mut expected).await?;
    wait_for_words(&mut readers, &mut streams, words).await?;
    for topic in VICTIMS {
        let broker = find_victim(brokers, topic).await?;
        let before = std::mem::replace(&mut words, send_lines(&producer, &mut expected).await?);
        wait_for_words(&mut readers, &mut streams, before + 1).await?;
        brokers.kill(broker)?;
        eprintln!(
            "killed with {} of {words} words counted",
            readers.counts().by_partition.iter().sum::<i64>()
        );
        if topic == OUTPUT {
            // The new instance restores its counts from the changelog topic.
            streams.kill()?;
            streams = start()?;
        }
        wait_for_words(&mut readers, &mut streams, words).await?;
        readers.check()?;
        brokers.restart(broker).await?;
    }
    streams.finish()?;
    let summary = readers.finish(&bootstrap).await?;
    ensure!(readers.counts().by_key == expected, "wrong counts: {:?}", readers.counts());
    Ok(format!("{summary}; the counts of all {} words are right", expected.len()))
}

/// Sends lines, and adds their words to `counts`. Returns the sum of all counts.
async fn send_lines(producer: &Producer, counts: &mut BTreeMap<String, i64>) -> Result<i64> {
    for number in 0..LINES_PER_ROUND {
        let words = [7, 11, 31, 53, 101].map(|choices| format!("word{}", number % choices));
        drop(
            producer
                .send(Record::to(INPUT).partition(number % PARTITIONS).value(&words.join(" ")))
                .await?,
        );
        words.into_iter().for_each(|word| *counts.entry(word).or_default() += 1);
    }
    Ok(counts.values().sum())
}

async fn wait_for_words(readers: &mut Readers, streams: &mut Program, words: i64) -> Result<()> {
    let counted = readers.read_until(|counts| {
        streams.available_lines().map(|_| counts.by_partition.iter().sum::<i64>() >= words)
    });
    counted.await.with_context(|| streams.tail())
}
