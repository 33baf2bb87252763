//! Milena's producer for `hard_links.py`, which describes the arguments, the input and the output.

use anyhow::{Context as _, Result};
use milena::{Producer, Record};

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(arguments: &[&str]) -> Result<()> {
    let (topic, settings) = arguments.split_first().context("usage: TOPIC KEY=VALUE...")?;
    let settings = settings.iter().filter_map(|setting| setting.split_once('='));
    let producer = Producer::from_properties(settings).build()?;
    let mut numbers = 0..;
    for line in std::io::stdin().lines() {
        let line = line?;
        let (count, size) = line.split_once(' ').context("expected COUNT SIZE")?;
        let (count, size): (usize, usize) = (count.parse()?, size.parse()?);
        let mut deliveries = Vec::new();
        for number in numbers.by_ref().take(count) {
            deliveries.push(producer.send(Record::to(topic).value(&format!("{number:<size$}"))).await);
        }
        let mut acknowledged = 0;
        for delivery in deliveries.into_iter().flatten() {
            acknowledged += usize::from(delivery.await.is_ok());
        }
        println!("{acknowledged}");
    }
    Ok(())
}
