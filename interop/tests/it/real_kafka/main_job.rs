//! The main use of the project: produce a file with keys to a real cluster.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use milena_interop::{milena, tools};

use super::cluster::cluster;
use crate::support::earthquakes;

/// The lines of each key, in order.
type ByKey = BTreeMap<String, Vec<String>>;

#[tokio::test(flavor = "multi_thread")]
async fn produced_file_is_consumed_by_us_and_by_kafka() -> Result<()> {
    let Some(kafka) = cluster().await else { return Ok(()) };
    let bootstrap = kafka.bootstrap();
    let file = earthquakes();
    tools::create_topic(&bootstrap, "quakes", 6, 3)?;
    let path = file.to_str().context("the path is not UTF-8")?;
    let produce = ["-b", &bootstrap, "produce", "-t", "quakes", "--json-key", "net", path];
    let totals = milena(&produce, b"")?.text()?;
    ensure!(totals.starts_with("1,707 records acknowledged, "), "{totals}");

    let text = std::fs::read_to_string(&file)?;
    let wanted = wanted(&text)?;
    let with_keys =
        ["--formatter-property", "print.key=true", "--formatter-property", "print.partition=true"];
    let theirs = tools::console_consumer(&bootstrap, "quakes", 1_707, &with_keys)?;
    ensure!(by_key(&theirs)? == wanted, "Kafka's consumer returned other records");
    let consume =
        ["-b", &bootstrap, "consume", "-t", "quakes", "-e", "-f", r"Partition:%p\t%k\t%s\n"];
    let ours = milena(&consume, b"")?.text()?;
    ensure!(by_key(&ours)? == wanted, "our consumer returned other records");
    ensure!(
        partitions(&theirs) == partitions(&ours),
        "the consumers returned different partitions for a key"
    );
    Ok(())
}

fn wanted(text: &str) -> Result<ByKey> {
    let mut wanted = ByKey::new();
    for line in text.lines() {
        let record: serde_json::Value = serde_json::from_str(line)?;
        let net = record["net"].as_str().context("a line without `net`")?;
        wanted.entry(net.to_owned()).or_default().push(line.to_owned());
    }
    Ok(wanted)
}

/// Parses lines with partition, key and value.
fn by_key(consumed: &str) -> Result<ByKey> {
    let mut found = ByKey::new();
    for line in consumed.lines() {
        let mut fields = line.splitn(3, '\t').skip(1);
        let key = fields.next().with_context(|| format!("no key in {line}"))?;
        let value = fields.next().with_context(|| format!("no value in {line}"))?;
        found.entry(key.to_owned()).or_default().push(value.to_owned());
    }
    Ok(found)
}

/// The keys in each partition.
fn partitions(consumed: &str) -> BTreeMap<&str, Vec<&str>> {
    let mut found: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (partition, rest) in consumed.lines().filter_map(|line| line.split_once('\t')) {
        let keys = found.entry(partition).or_default();
        let key = rest.split('\t').next().unwrap_or_default();
        if !keys.contains(&key) {
            keys.push(key);
        }
    }
    found.values_mut().for_each(|keys| keys.sort_unstable());
    found
}
