//! The login between the brokers of a cluster without security settings.

use std::io::ErrorKind;

use milena_protocol::messages::StopReplicaRequest;
use tokio::net::{TcpListener, TcpStream};

use crate::tests::test_cluster::{INTERNAL, TestCluster, connect};

#[tokio::test]
async fn security_55_plain_cluster_refuses_other_programs() {
    let cluster = TestCluster::start([1]).await;
    let other = TestCluster::start([1]).await;
    let address = cluster.brokers[&1].listener_address(INTERNAL).unwrap();
    let without_login =
        connect(address).await.unwrap().call(4, &StopReplicaRequest::default()).await;
    assert_eq!(without_login.unwrap_err().kind(), ErrorKind::UnexpectedEof);
    let other_secret =
        other.brokers[&1].context().connector.connect(1, "127.0.0.1", address.port()).await;
    assert!(other_secret.unwrap_err().to_string().contains("invalid credentials"));
}

/// A program takes the port of a stopped broker, and passes the login that arrives there on to a
/// running broker.
#[tokio::test]
async fn security_55_relayed_login_fails() {
    let cluster = TestCluster::start([1]).await;
    let victim = cluster.brokers[&1].listener_address(INTERNAL).unwrap();
    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = relay.local_addr().unwrap().port();
    tokio::spawn(async move {
        tokio::io::copy_bidirectional(
            &mut relay.accept().await?.0,
            &mut TcpStream::connect(victim).await?,
        )
        .await
    });
    let relayed = cluster.brokers[&1].context().connector.connect(2, "127.0.0.1", port).await;
    assert_eq!(relayed.unwrap_err().kind(), ErrorKind::PermissionDenied);
}
