//! Tests of addresses that lead to a different cluster than the metadata says (KIP-1242).

use milena_core::admin::{RetryPolicy, Target};
use milena_core::config::ClientConfig;
use milena_core::error::Error;
use milena_core::network::Response;
use milena_protocol::messages::{
    ApiVersionsRequest, DescribeClusterRequest, DescribeClusterResponse,
};
use milena_protocol::{ApiKey, VersionRange};

use crate::support::{Client, FakeCluster, Peer, Reach, config, ms, secs};

/// Brokers from 4.4 on check their identity in ApiVersions. Older ones do not.
const NEW: VersionRange = VersionRange::new(0, 5);
const OLD: VersionRange = VersionRange::new(0, 4);

fn another_cluster() -> Option<FakeCluster> {
    let mut cluster = FakeCluster::new(2);
    cluster.id = Some("other".to_owned());
    Some(cluster)
}

/// Two brokers that support DescribeCluster.
fn two_brokers(versions: VersionRange) -> Peer {
    let mut peer = Peer::new(2);
    peer.script(ApiKey::DescribeCluster, |request, _| {
        request.respond(&DescribeClusterResponse::default())
    });
    (1..=2).for_each(|id| peer.broker(id).api_versions = versions);
    peer
}

/// Sends a request to broker 2, with a timeout of five seconds.
fn ask_broker_2(client: &mut Client) -> Result<Response, Error> {
    let deadline = client.harness.now + secs(5);
    let request = DescribeClusterRequest::default();
    let mut pending = client.handle.submit(Target::Node(2), request, deadline, RetryPolicy::lost());
    let mut outcome = None;
    client.harness.run_until(secs(6), |_| {
        outcome = pending.try_take();
        outcome.is_some()
    });
    outcome.expect("the result is ready after the wait")
}

fn cluster_id(client: &Client) -> Option<String> {
    client.cluster().cluster_id().map(ToString::to_string)
}

#[test]
fn connections_41_broker_of_another_cluster_gets_no_request() {
    for (versions, found) in [(NEW, "another broker"), (OLD, "cluster `other`")] {
        let mut peer = two_brokers(versions);
        peer.broker(2).other_cluster = another_cluster();
        let mut client = Client::connected(peer, &config(1));
        let error = ask_broker_2(&mut client)
            .expect_err("the address leads to another cluster")
            .to_string();
        let cause = format!(
            "cannot connect to b2:9092: this address leads to {found}, not to broker 2 of cluster \
             `pretended`: check `advertised.listeners` of the brokers"
        );
        assert!(error.ends_with(&cause), "{error}");
        assert_eq!(client.harness.peer.count(ApiKey::DescribeCluster), 0);
        assert_eq!(cluster_id(&client).as_deref(), Some("pretended"));
    }
}

#[test]
fn connections_41_requests_contain_the_expected_broker_id() {
    let mut client = Client::connected(two_brokers(NEW), &config(1));
    ask_broker_2(&mut client).expect("an answer");
    let asked = client.harness.peer.asked(ApiKey::ApiVersions);
    let identities = asked.iter().map(|request| {
        let ApiVersionsRequest { cluster_id, node_id, .. } = request.decode();
        (cluster_id, node_id)
    });
    // A bootstrap address may belong to any broker, so it has no expected identity.
    assert!(identities.eq([(None, -1), (Some("pretended".to_owned()), 2)]), "{asked:?}");
}

/// As in Kafka, the check requires `metadata.recovery.strategy=rebootstrap`.
#[test]
fn connections_41_check_can_be_disabled() {
    let disabled = ClientConfig { metadata_cluster_check: false, ..config(1) };
    let no_rebootstrap = ClientConfig { rebootstrap: false, ..config(1) };
    for (settings, versions) in [(&disabled, NEW), (&disabled, OLD), (&no_rebootstrap, NEW)] {
        let mut peer = two_brokers(versions);
        peer.broker(2).other_cluster = another_cluster();
        let mut client = Client::connected(peer, settings);
        assert!(ask_broker_2(&mut client).is_ok(), "the check is disabled");
    }
}

/// This happens when a test environment is deleted and recreated.
#[test]
fn connections_41_replaced_cluster_is_found_via_bootstrap() {
    for versions in [NEW, OLD] {
        let mut client = Client::connected(two_brokers(versions), &config(1));
        ask_broker_2(&mut client).expect("an answer");
        client.harness.peer.cluster.id = Some("new".to_owned());
        (1..=2).for_each(|id| client.harness.disconnect(id, "removed"));
        client.harness.advance(secs(1));
        assert_eq!(cluster_id(&client).as_deref(), Some("new"));
        ask_broker_2(&mut client).expect("an answer");
    }
}

#[test]
fn connections_41_learned_addresses_lead_to_no_other_cluster() {
    for versions in [NEW, OLD] {
        let mut client = Client::connected(two_brokers(versions), &config(1));
        ask_broker_2(&mut client).expect("an answer");
        // The only broker in bootstrap.servers is down, and another cluster uses the address of the
        // other broker.
        client.harness.peer.broker(1).reach = Reach::Refuses;
        client.harness.peer.broker(2).other_cluster = another_cluster();
        (1..=2).for_each(|id| client.harness.disconnect(id, "removed"));
        client.harness.advance(secs(20));
        assert_eq!(cluster_id(&client), None, "no cluster is known during the bootstrap");
        client.harness.peer.broker(1).reach = Reach::Accepts;
        client.harness.run_until(secs(2), |h| h.engine.metadata().cluster().cluster_id().is_some());
        client.harness.advance(ms(1));
        assert_eq!(cluster_id(&client).as_deref(), Some("pretended"));
    }
}
