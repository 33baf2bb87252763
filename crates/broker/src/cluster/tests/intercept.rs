//! Intercepted requests.

use std::thread;

use milena_protocol::messages::{
    ApiVersionsRequest, FetchRequest, MetadataRequest, MetadataRequestTopic, ProduceRequest,
};
use milena_protocol::{ApiKey, Request};

use super::faults::{address, connect, end_offset, produce, produce_request, three_brokers};
use crate::cluster::*;
use crate::{Intercept, InterceptAction};

/// The client id of all connections in these tests.
const CLIENT_ID: &str = "milena-broker";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn error_applies_to_the_selected_requests_only() {
    let cluster = three_brokers().await;
    let leader = cluster.leader("orders", 0).unwrap();
    let other = cluster.broker_ids().into_iter().find(|id| *id != leader).unwrap();
    let mut client = connect(address(&cluster, leader)).await;
    let request = produce_request(&cluster, 0, 10);
    let error = || InterceptAction::error(ErrorCode::NOT_ENOUGH_REPLICAS);
    let on = || Intercept::on(ApiKey::Produce);
    let _not_it = cluster.intercept(on().client_id("another"), error()).unwrap();
    let _not_there = cluster.intercept(on().broker(other), error()).unwrap();
    let twice =
        cluster.intercept(on().client_id(CLIENT_ID).broker(leader).times(2), error()).unwrap();
    for expected in
        [ErrorCode::NOT_ENOUGH_REPLICAS, ErrorCode::NOT_ENOUGH_REPLICAS, ErrorCode::NONE]
    {
        assert_eq!(produce(&mut client, &request).await, expected);
    }
    assert_eq!(end_offset(&cluster, leader), 1, "a rejected record was appended");
    drop(twice);
    let guard = cluster.intercept(on(), error()).unwrap();
    assert_eq!(produce(&mut client, &request).await, ErrorCode::NOT_ENOUGH_REPLICAS);
    assert_eq!(cluster.faults(leader).unwrap().len(), 2);
    drop(guard);
    assert_eq!(produce(&mut client, &request).await, ErrorCode::NONE);
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_can_be_changed_or_replaced() {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await.unwrap();
    let mut client = connect(address(&cluster, 1)).await;
    let change_host = InterceptAction::change::<MetadataRequest>(|response| {
        for broker in &mut response.brokers {
            broker.host = "elsewhere".to_owned();
        }
    });
    let changed = cluster.intercept(Intercept::on(ApiKey::Metadata), change_host).unwrap();
    let all = MetadataRequest { topics: None, ..Default::default() };
    assert_eq!(client.call(12, &all).await.unwrap().brokers[0].host, "elsewhere");
    drop(changed);
    assert_eq!(client.call(12, &all).await.unwrap().brokers[0].host, "127.0.0.1");

    let nothing = InterceptAction::respond::<MetadataRequest>(|_| Default::default());
    let _made_up = cluster.intercept(Intercept::on(ApiKey::Metadata).times(1), nothing).unwrap();
    assert!(client.call(12, &all).await.unwrap().brokers.is_empty());
    assert_eq!(client.call(12, &all).await.unwrap().brokers.len(), 1);
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_request_is_not_handled_but_a_lost_response_is() {
    let cluster = three_brokers().await;
    let leader = cluster.leader("orders", 0).unwrap();
    let on = || Intercept::on(ApiKey::Produce).client_id(CLIENT_ID).times(1);
    for (action, appended) in
        [(InterceptAction::lose_request(), 0), (InterceptAction::lose_response(), 1)]
    {
        let _lost = cluster.intercept(on(), action).unwrap();
        let mut client = connect(address(&cluster, leader)).await;
        let request = produce_request(&cluster, 0, 10);
        let unanswered = tokio::spawn(async move { produce(&mut client, &request).await });
        // The intercept counts a request when it arrives.
        let taken = |cluster: &EmbeddedCluster| cluster.intercepts.all_used_up();
        cluster.wait("the request", taken).await.unwrap();
        cluster
            .wait("its record", |cluster| end_offset(cluster, leader) == appended)
            .await
            .unwrap();
        // The connection with the lost response is blocked, so use another one.
        let mut client = connect(address(&cluster, leader)).await;
        client.call(0, &ApiVersionsRequest::default()).await.unwrap();
        assert!(!unanswered.is_finished());
        unanswered.abort();
    }
    assert_eq!(end_offset(&cluster, leader), 1);
    let _broken = cluster.intercept(on(), InterceptAction::disconnect()).unwrap();
    let mut client = connect(address(&cluster, leader)).await;
    client.call(13, &produce_request(&cluster, 0, 10)).await.unwrap_err();
    assert_eq!(end_offset(&cluster, leader), 1);
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropped_guard_releases_a_delayed_request() {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await.unwrap();
    let hour = InterceptAction::delay(Duration::from_hours(1));
    let guard = cluster.intercept(Intercept::on(ApiKey::ApiVersions).times(1), hour).unwrap();
    let mut client = connect(address(&cluster, 1)).await;
    let delayed = tokio::spawn(async move { client.call(0, &ApiVersionsRequest::default()).await });
    cluster.wait("the request", |cluster| cluster.intercepts.all_used_up()).await.unwrap();
    let mut other = connect(address(&cluster, 1)).await;
    other.call(0, &ApiVersionsRequest::default()).await.unwrap();
    assert!(!delayed.is_finished());
    drop(guard);
    delayed.await.unwrap().unwrap();
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fault_list_shows_the_remaining_intercepts() {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await.unwrap();
    let twice = Intercept::on(ApiKey::ApiVersions).times(2);
    let _guard = cluster.intercept(twice, InterceptAction::disconnect()).unwrap();
    for left in [
        &["intercepts ApiVersions: disconnect (2 more)"][..],
        &["intercepts ApiVersions: disconnect (1 more)"],
        &[],
    ] {
        assert_eq!(cluster.faults(1).unwrap(), left);
        let response =
            connect(address(&cluster, 1)).await.call(0, &ApiVersionsRequest::default()).await;
        assert_eq!(response.is_ok(), left.is_empty());
    }
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_intercept_is_rejected() {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await.unwrap();
    let of_fetch = InterceptAction::change::<FetchRequest>(|_| ());
    let refused = cluster.intercept(Intercept::on(ProduceRequest::API_KEY), of_fetch).unwrap_err();
    assert!(refused.to_string().contains("Fetch"), "{refused}");
    let error = InterceptAction::error(ErrorCode::UNKNOWN_SERVER_ERROR);
    let refused = cluster.intercept(Intercept::on(ApiKey::SaslHandshake), error).unwrap_err();
    assert!(refused.to_string().contains("SaslHandshake"), "{refused}");
    let never = Intercept::on(ApiKey::Produce).times(0);
    let refused = cluster.intercept(never, InterceptAction::disconnect()).unwrap_err();
    assert!(refused.to_string().contains("first 0"), "{refused}");
    let nowhere = Intercept::on(ApiKey::Produce).broker(7);
    let refused = cluster.intercept(nowhere, InterceptAction::lose_response()).unwrap_err();
    assert!(matches!(refused, ClusterError::UnknownBroker { id: 7, .. }), "{refused}");
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controller_retries_after_an_error_response() {
    let cluster = three_brokers().await;
    let controller = cluster.controller().unwrap();
    let other = cluster.broker_ids().into_iter().find(|id| *id != controller).unwrap();
    for api in [ApiKey::LeaderAndIsr, ApiKey::UpdateMetadata] {
        let refusal = InterceptAction::error(ErrorCode::UNKNOWN_SERVER_ERROR);
        let _twice = cluster.intercept(Intercept::on(api).broker(other).times(2), refusal).unwrap();
        cluster.create_topic(&format!("after-{}", api.name()), 3, 3).await.unwrap();
        assert!(cluster.intercepts.all_used_up());
    }
    assert_eq!(cluster.controller(), Some(controller));
    cluster.shutdown().await.unwrap();
}

/// STALE_CONTROLLER_EPOCH means that there is a newer controller, so this one must resign. There
/// are several rounds, because the same broker can win the next election.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn create_topics_returns_when_the_controller_resigns() {
    let cluster = three_brokers().await;
    for round in 0..6 {
        let refusal = InterceptAction::error(ErrorCode::STALE_CONTROLLER_EPOCH);
        let _once =
            cluster.intercept(Intercept::on(ApiKey::LeaderAndIsr).times(1), refusal).unwrap();
        let name = format!("topic-{round}");
        let created = tokio::time::timeout(WAIT_TIMEOUT, cluster.create_topic(&name, 3, 3)).await;
        created.expect("the request has waited for its own timeout").unwrap();
        assert!(cluster.intercepts.all_used_up());
    }
    cluster.shutdown().await.unwrap();
}

/// The intercept runs on the thread that handles the request. The runtime of this test has one
/// thread.
#[tokio::test]
async fn large_requests_are_handled_off_the_runtime() {
    let cluster = broker_on_this_runtime().await;
    let topics = |count| {
        let name = |number| MetadataRequestTopic {
            name: Some(format!("t{number}")),
            ..Default::default()
        };
        Some((0..count).map(name).collect())
    };
    assert!(is_handled_on_the_runtime(&cluster, topics(1)).await);
    assert!(!is_handled_on_the_runtime(&cluster, topics(5_000)).await);
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn large_responses_are_created_outside_the_runtime_threads() {
    let cluster = broker_on_this_runtime().await;
    cluster.create_topic("small", 10, 1).await.unwrap();
    assert!(is_handled_on_the_runtime(&cluster, None).await);
    cluster.create_topic("large", 1_000, 1).await.unwrap();
    assert!(!is_handled_on_the_runtime(&cluster, None).await);
    cluster.shutdown().await.unwrap();
}

async fn broker_on_this_runtime() -> EmbeddedCluster {
    EmbeddedCluster::builder()
        .runtime(tokio::runtime::Handle::current())
        .brokers(1)
        .start()
        .await
        .unwrap()
}

async fn is_handled_on_the_runtime(
    cluster: &EmbeddedCluster,
    topics: Option<Vec<MetadataRequestTopic>>,
) -> bool {
    let handled_on = Arc::new(Mutex::new(None));
    let seen = handled_on.clone();
    let inspect = InterceptAction::change::<MetadataRequest>(move |_| {
        *seen.lock() = Some(thread::current().id());
    });
    let _intercept = cluster.intercept(Intercept::on(ApiKey::Metadata), inspect).unwrap();
    let mut client = connect(address(cluster, 1)).await;
    client.call(12, &MetadataRequest { topics, ..Default::default() }).await.unwrap();
    let handled_on = handled_on.lock().unwrap();
    handled_on == thread::current().id()
}
