//! The settings of listeners, and connections before and after their login.

use std::time::{Duration, Instant};

use milena_broker::Broker;
use milena_protocol::messages::*;
use milena_protocol::{ApiKey, ErrorCode};

use super::{ADA, FAILED, config, handshake, start, token};
use crate::support::Client;

#[tokio::test]
async fn security_34_each_listener_has_its_settings_and_endpoints() {
    let settings = [
        ("listeners", "LOGIN://127.0.0.1:0,other://127.0.0.1:0"),
        ("advertised.listeners", "OTHER://kafka.example:9"),
        ("listener.security.protocol.map", "LOGIN:SASL_PLAINTEXT, Other:sasl_plaintext"),
        ("listener.name.other.sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.other.plain.sasl.jaas.config", "PlainLoginModule required user_bob=right;"),
        ADA,
    ];
    let broker = start(&settings).await.unwrap();
    for (listener, mechanisms, user, foreign_user, endpoint) in [
        ("LOGIN", 2, "ada", "bob", broker.bootstrap().as_str()),
        ("OTHER", 1, "bob", "ada", "kafka.example:9"),
    ] {
        assert_eq!(
            Client::on(&broker, listener).await.call(1, &handshake("PLAIN")).await.mechanisms.len(),
            mechanisms
        );
        assert_eq!(Client::on(&broker, listener).await.plain(foreign_user, "right").await, FAILED);
        let mut client = Client::on(&broker, listener).await;
        assert_eq!(client.plain(user, "right").await, ErrorCode::NONE);
        let named = client.metadata(&[]).await.brokers.remove(0);
        assert_eq!(format!("{}:{}", named.host, named.port), endpoint);
    }
}

#[tokio::test]
async fn security_34_wrong_settings_prevent_the_start() {
    for (name, value, expected) in [
        ("listener.security.protocol.map", "LOGN:SASL_PLAINTEXT", "listener LOGIN has no protocol"),
        ("listener.security.protocol.map", "LOGIN:PLAINTEXT", "no listener has SASL"),
        (
            "listener.security.protocol.map",
            "LOGIN:SASL_SSL",
            "listener LOGIN: TLS needs ssl.keystore.location",
        ),
        ("listener.name.logn.sasl.enabled.mechanisms", "PLAIN", "no listener named LOGN has SASL"),
        ("ssl.client.auth", "required", "no listener has TLS"),
        ("ssl.client.auth", "yes", "`ssl.client.auth`: expected none, requested or required"),
        ("sasl.enabled.mechanisms", "", "SASL needs sasl.enabled.mechanisms"),
        ("sasl.enabled.mechanisms", "GSSAPI", "does not support GSSAPI"),
        ("sasl.enabled.mechanisms", "OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url"),
        ("sasl.jaas.config", ADA.1, "listener.name.NAME.MECHANISM.sasl.jaas.config"),
        (ADA.0, "ScramLoginModule required;", "PLAIN needs the PlainLoginModule"),
        ("listeners", "localhost:9092", "expected a list such as"),
        ("advertised.listeners", "OTHER://host:1", "no listener is named OTHER"),
        ("inter.broker.listener.name", "OTHER", "no listener of a broker has that name"),
        ("security.inter.broker.protocol", "SSL", "no listener of a broker has that name"),
        ("controller.listener.names", "PLAINTXT", "must name the controller's entries"),
        ("process.roles", "broker,controller", "must name the controller's entries"),
        ("controller.listener.names", "LOGIN,PLAINTEXT", "add one for clients"),
        ("listener.security.protocol.map", "LOGIN:SASL_PLAINTEXT,LOGIN:PLAINTEXT", "two protocols"),
    ] {
        let error = start(&[(name, value)]).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{name}={value}: {error}");
    }
}

#[tokio::test]
async fn security_36_no_other_api_is_answered_before_the_login() {
    let broker = start(&[]).await.unwrap();
    let apis = Client::to(&broker).await.call(0, &ApiVersionsRequest::default()).await.api_keys;
    assert!(apis.len() > 40);
    for api in apis.iter().filter(|api| api.api_key != ApiKey::SaslHandshake as i16) {
        let mut client = Client::to(&broker).await;
        client.call(0, &ApiVersionsRequest::default()).await;
        client
            .send_raw(
                &[
                    &[0, 0, 0, 104][..],
                    &api.api_key.to_be_bytes(),
                    &api.min_version.to_be_bytes(),
                    &[0; 100],
                ]
                .concat(),
            )
            .await;
        client.expect_closed().await;
    }
}

#[tokio::test]
async fn security_36_listener_without_sasl_reports_illegal_state() {
    let broker = start(&[]).await.unwrap();
    let mut client = Client::on(&broker, "PLAINTEXT").await;
    let response = client.call(1, &handshake("PLAIN")).await;
    assert_eq!(
        (response.error_code, response.mechanisms.len()),
        (ErrorCode::ILLEGAL_SASL_STATE, 0)
    );
    assert_eq!(
        client.call(2, &token("\0ada\0right")).await.error_code,
        ErrorCode::ILLEGAL_SASL_STATE
    );
}

#[tokio::test]
async fn security_36_handshake_0_is_followed_by_bare_tokens() {
    let broker = start(&[ADA]).await.unwrap();
    for (message, responses) in
        [(b"\0\0\0\x0a\0ada\0right", true), (b"\0\0\0\x0a\0ada\0wrong", false)]
    {
        let mut client = Client::to(&broker).await;
        client.call(0, &handshake("PLAIN")).await;
        client.send_raw(message).await;
        client.send(12, &MetadataRequest::default()).await;
        assert_eq!(client.receive_frame().await.map(|token| token.len()), responses.then_some(0));
        assert_eq!(
            client.receive_frame().await.is_some(),
            responses,
            "the request behind the token"
        );
    }
}

#[tokio::test]
async fn security_67_failure_comes_after_the_delay_and_closes() {
    let broker = start(&[ADA]).await.unwrap();
    let mut client = Client::to(&broker).await;
    let started_at = Instant::now();
    assert_eq!(client.plain("ada", "wrong").await, FAILED);
    assert!(started_at.elapsed() >= Duration::from_millis(100));
    client.expect_closed().await;
}

#[tokio::test]
async fn security_67_delayed_failure_holds_up_no_other_login() {
    let broker =
        start(&[ADA, ("connection.failed.authentication.delay.ms", "3600000")]).await.unwrap();
    let mut failing = Client::to(&broker).await;
    failing.call(1, &handshake("PLAIN")).await;
    failing.send(2, &token("\0ada\0wrong")).await;
    assert_eq!(Client::to(&broker).await.plain("ada", "right").await, ErrorCode::NONE);
    assert_eq!(
        failing.stream.try_read(&mut [0]).unwrap_err().kind(),
        std::io::ErrorKind::WouldBlock
    );
}

#[tokio::test]
async fn security_37_silent_connection_without_login_is_closed() {
    let mut config = config(&[]).unwrap();
    config.socket.login_timeout = Duration::from_millis(50);
    let broker = Broker::start(config).await.unwrap();
    Client::to(&broker).await.expect_closed().await;
}

#[tokio::test]
async fn security_37_large_frame_is_refused_at_its_length() {
    let broker = start(&[]).await.unwrap();
    let mut client = Client::to(&broker).await;
    client.send_raw(&16_385_u32.to_be_bytes()).await;
    client.expect_closed().await;
}

#[tokio::test]
async fn security_37_pending_logins_cannot_block_users() {
    let broker = start(&[ADA]).await.unwrap();
    let mut early = Client::to(&broker).await;
    early.plain("ada", "right").await;
    let mut strangers = Vec::new();
    let started_at = Instant::now();
    for _ in 0..128 {
        strangers.push(Client::to(&broker).await);
    }
    assert_eq!(Client::to(&broker).await.plain("ada", "right").await, ErrorCode::NONE);
    assert!(
        started_at.elapsed() >= Duration::from_secs(1),
        "it has waited until an unauthenticated connection was closed"
    );
    assert_eq!(early.metadata(&[]).await.brokers.len(), 1);
}

#[tokio::test]
async fn security_37_full_listener_closes_pending_logins_first() {
    let broker = start(&[ADA, ("max.connections", "2")]).await.unwrap();
    let mut user = Client::to(&broker).await;
    user.plain("ada", "right").await;
    let mut first = Client::to(&broker).await;
    let _second = Client::to(&broker).await;
    first.expect_closed().await;
    assert_eq!(user.metadata(&[]).await.brokers.len(), 1);
}

#[tokio::test]
async fn security_43_token_requests_are_refused_as_in_kafka() {
    let broker = start(&[ADA]).await.unwrap();
    let mut ada = Client::to(&broker).await;
    ada.plain("ada", "right").await;
    let anonymous = Client::on(&broker, "PLAINTEXT").await;
    for (mut client, expected) in [
        (ada, ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED),
        (anonymous, ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED),
    ] {
        assert_eq!(
            client.call(2, &CreateDelegationTokenRequest::default()).await.error_code,
            expected
        );
        assert_eq!(
            client.call(2, &RenewDelegationTokenRequest::default()).await.error_code,
            expected
        );
        assert_eq!(
            client.call(2, &ExpireDelegationTokenRequest::default()).await.error_code,
            expected
        );
        assert_eq!(
            client.call(2, &DescribeDelegationTokenRequest::default()).await.error_code,
            expected
        );
    }
}

#[tokio::test]
async fn security_57_controller_listener_has_no_port() {
    let mut settings = [
        ("controller.listener.names", "controller"),
        ("advertised.listeners", "CONTROLLER://controller.example:1,LOGIN://kafka.example:9"),
        ("listeners", "CONTROLLER://127.0.0.1:0,LOGIN://127.0.0.1:0"),
        ("inter.broker.listener.name", "LOGIN"),
        ADA,
    ];
    for _ in 0..settings.len() {
        settings.rotate_left(1);
        let broker = start(&settings).await.unwrap();
        assert_eq!(
            (broker.listener_address("CONTROLLER"), &*broker.bootstrap()),
            (None, "kafka.example:9")
        );
        assert_eq!(Client::to(&broker).await.plain("ada", "right").await, ErrorCode::NONE);
    }
}

#[tokio::test]
async fn security_57_listener_needs_a_protocol_also_without_a_map() {
    let mut config = milena_broker::BrokerConfig::new("unused");
    config.set("listeners", "SASL_TLS://127.0.0.1:0").unwrap();
    let error = Broker::start(config).await.unwrap_err().to_string();
    assert!(error.contains("listener SASL_TLS has no protocol"), "{error}");
}
