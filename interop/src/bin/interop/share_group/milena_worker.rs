//! Milena as a member of the share group, in its own process so that it can be killed. `history`
//! describes the input and the output.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Result;
use milena::{Consumer, ShareRecord, TopicPartition};

static MUST_HOLD: AtomicBool = AtomicBool::new(false);

/// Works until the input ends.
pub(crate) async fn run(bootstrap: &str, topic: &str, group: &str) -> Result<()> {
    std::thread::spawn(|| {
        std::io::stdin()
            .lines()
            .map_while(Result::ok)
            .for_each(|_| MUST_HOLD.store(true, Ordering::Relaxed));
        std::process::exit(0);
    });
    let mut consumer = Consumer::builder(bootstrap)
        .share_group(group)
        .set("share.acknowledgement.mode", "explicit")
        .build()?;
    consumer.subscribe([topic])?;
    while let Some(records) = consumer.poll().await? {
        if MUST_HOLD.load(Ordering::Relaxed) {
            records.iter().for_each(|record| print("hold", record));
            return std::future::pending().await;
        }
        for record in &records {
            let (event, acknowledge) = decide(record);
            print(event, record);
            acknowledge(record);
        }
        let results = consumer.commit_per_partition().await;
        for record in records.iter().filter(|record| decide(record).0 != "release") {
            if let Some(Ok(())) = results.get(&TopicPartition::new(topic, record.partition)) {
                print("confirmed", record);
            }
        }
    }
    Ok(())
}

fn decide(record: &ShareRecord) -> (&'static str, fn(&ShareRecord)) {
    match (record.offset % 10, record.delivery_count) {
        (3, 1) => ("release", ShareRecord::release),
        (7, _) => ("reject", ShareRecord::reject),
        _ => ("accept", ShareRecord::accept),
    }
}

fn print(event: &str, record: &ShareRecord) {
    println!(
        "{event} {} {} {}",
        record.partition,
        record.offset,
        record.value_str().unwrap_or_default()
    );
}
