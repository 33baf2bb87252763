//! Creates, changes and deletes a topic. A call for several items has a result for each.
//!
//! `cargo run -p milena-examples --example admin`
#![allow(clippy::print_stdout, reason = "an example")]

use milena::Admin;
use milena::admin::{ConfigAlteration, ConfigResource, NewPartitions, NewTopic};
use milena_broker::EmbeddedCluster;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    let admin = Admin::new(cluster.bootstrap())?;

    admin.create_topic(NewTopic::new("orders").partitions(3)).await?;

    // The call can succeed although some of its items fail. `all` returns an error if any has.
    admin.create_partitions([NewPartitions::new("orders", 6)]).await?.all()?;

    let one_day =
        ConfigAlteration::new(ConfigResource::topic("orders")).set("retention.ms", "86400000");
    admin.incremental_alter_configs([one_day]).await?.all()?;

    for topic in admin.list_topics().await? {
        println!("{} has {} partitions", topic.name, topic.partitions.len());
    }

    // The missing topic does not keep the other one from being deleted.
    for (topic, result) in admin.delete_topics(["orders", "missing"]).await? {
        assert_eq!(result.is_ok(), topic == "orders");
        if let Err(error) = result {
            println!("{error}");
        }
    }

    Ok(())
}
