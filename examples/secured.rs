//! Connects to a cluster with TLS, logins and ACLs, and shows the error of a wrong password.
//!
//! `cargo run -p milena-examples --example secured`
#![allow(clippy::print_stdout, reason = "an example")]

use milena::security::{Sasl, Tls};
use milena::{ClientConfig, ErrorKind, Producer, Record};
use milena_broker::EmbeddedCluster;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = EmbeddedCluster::builder().brokers(1).secured().start().await?;
    cluster.create_topic("orders", 1, 1).await?;

    // `client_config` has the cluster's CA, and the login of a user who may write.
    let producer = Producer::builder(cluster.client_config()).build()?;
    producer.send_and_wait(Record::to("orders").value("created")).await?;

    let intruder = ClientConfig::new(cluster.bootstrap())
        .tls(Tls::new().ca_pem(cluster.ca_pem().ok_or("the cluster has no CA")?))
        .sasl(Sasl::scram_sha_512("client", "a guess"));
    let error = intruder.check().await.expect_err("the password is wrong");
    println!("{error}");
    assert_eq!(error.kind(), ErrorKind::NotAuthenticated);
    Ok(())
}
