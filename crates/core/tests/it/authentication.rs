//! Logins in virtual time: their order, their renewal, and which callers see a refusal.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use milena_core::metadata::{MetadataError, MetadataWait};
use milena_core::producer::ProduceError;
use milena_core::time::Instant;
use milena_protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeResponse};
use milena_protocol::{ApiKey, ErrorCode, VersionRange};

use crate::support::producer::Test;
use crate::support::{PeerRequest, Reach, Reply, TOKEN, assert_gaps, ms, secs};

/// A producer with SASL. All brokers are bootstrap addresses, and broker N leads partition N − 1.
fn producer(
    brokers: i32,
    session: Duration,
    mut is_refused: impl FnMut(&PeerRequest) -> bool + 'static,
) -> Test {
    let mut config = crate::support::producer::config();
    config.client.bootstrap = (1..=brokers).map(|id| (format!("b{id}"), 9092)).collect();
    config.set("security.protocol", "sasl_ssl").expect("valid");
    config.set("sasl.mechanism", "PLAIN").expect("valid");
    let mut test = Test::new(config, brokers, &(1..=brokers).collect::<Vec<_>>());
    respond_handshakes(&mut test, ErrorCode::NONE, &["PLAIN"]);
    test.harness.peer.script(ApiKey::SaslAuthenticate, move |request, _| {
        assert_eq!(request.decode::<SaslAuthenticateRequest>().auth_bytes, TOKEN);
        request.respond(&SaslAuthenticateResponse {
            error_code: if is_refused(request) {
                ErrorCode::SASL_AUTHENTICATION_FAILED
            } else {
                ErrorCode::NONE
            },
            error_message: Some("wrong password".to_owned()),
            session_lifetime_ms: session.as_millis() as i64,
            ..Default::default()
        })
    });
    test
}

fn respond_handshakes(test: &mut Test, error_code: ErrorCode, mechanisms: &[&str]) {
    let response = SaslHandshakeResponse {
        error_code,
        mechanisms: mechanisms.iter().map(ToString::to_string).collect(),
    };
    test.harness.peer.script(ApiKey::SaslHandshake, move |request, _| request.respond(&response));
}

/// Waits for the topic like `send`, at most for `limit`.
#[track_caller]
fn wait_for_topic(test: &mut Test, limit: Duration) -> Result<(), MetadataError> {
    let mut wait = MetadataWait::new("t", None, Instant::FAR_FUTURE);
    let mut outcome = wait.poll(test.shared.metadata(), test.harness.now);
    test.harness.run_until(limit, |harness| {
        outcome = wait.poll(test.shared.metadata(), harness.now);
        outcome.is_ready()
    });
    let Poll::Ready(outcome) = outcome else { unreachable!("the result is ready after the wait") };
    outcome
}

/// Sends a record every 20 ms for 10 s, to a broker that takes 50 ms. Returns the number of connections that carried them.
fn produce_steadily(test: &mut Test) -> usize {
    test.harness.peer.broker(1).delay = ms(50);
    let values: Vec<_> = (0..500).map(|number| number.to_string()).collect();
    let topic = test.topic();
    for value in &values {
        drop(test.send_to(&topic, 0, value));
        test.harness.advance(ms(20));
    }
    test.harness.advance(secs(2));
    assert_eq!(test.values(0), values);
    test.harness
        .peer
        .asked(ApiKey::Produce)
        .iter()
        .map(|request| request.connection)
        .collect::<BTreeSet<_>>()
        .len()
}

#[test]
fn security_16_login_follows_api_versions() {
    use ApiKey::{ApiVersions, SaslAuthenticate, SaslHandshake};

    for version in 0..=2 {
        let mut test = producer(1, Duration::ZERO, |_| false);
        test.harness.peer.broker(1).api_versions = VersionRange::new(0, 3);
        test.harness.peer.broker(1).max_versions.insert(SaslAuthenticate as i16, version);
        wait_for_topic(&mut test, secs(1)).unwrap();
        let requests: Vec<_> =
            test.harness.peer.requests.iter().map(|request| (request.api, request.version)).collect();
        assert_eq!(requests[0].0, ApiVersions, "answered with UNSUPPORTED_VERSION");
        assert_eq!(requests[1..4], [(ApiVersions, 3), (SaslHandshake, 1), (SaslAuthenticate, version)]);
    }
}

#[test]
fn security_17_refused_mechanism_is_explained() {
    for (code, mechanisms, advice) in [
        (
            ErrorCode::UNSUPPORTED_SASL_MECHANISM,
            &["GSSAPI", "OAUTHBEARER"][..],
            "offers only [GSSAPI, OAUTHBEARER]",
        ),
        (ErrorCode::ILLEGAL_SASL_STATE, &[], "has no SASL: try security.protocol=SSL"),
    ] {
        let mut test = producer(1, Duration::ZERO, |_| false);
        respond_handshakes(&mut test, code, mechanisms);
        let Err(MetadataError::Authentication(failure)) = wait_for_topic(&mut test, ms(10)) else {
            panic!("{code}")
        };
        assert!(failure.code == Some(code) && failure.text.contains(advice), "{failure}");
    }
}

#[test]
fn security_12_missing_login_differs_from_a_restart() {
    for requires_login in [true, false] {
        let mut test = Test::new(crate::support::producer::config(), 1, &[1]);
        let mut first = Some(Reply::Disconnect);
        test.harness.peer.script(ApiKey::Metadata, move |_, _| first.take().unwrap_or(Reply::AsUsual));
        if requires_login {
            respond_handshakes(&mut test, ErrorCode::UNSUPPORTED_SASL_MECHANISM, &["PLAIN"]);
        }
        let expected = "cannot connect to b1:9092: this listener requires a login: try \
                        security.protocol=SASL_PLAINTEXT with a sasl.mechanism of [PLAIN]";
        let error = wait_for_topic(&mut test, ms(300)).err().map(|error| error.to_string());
        assert_eq!(error.as_deref(), requires_login.then_some(expected));
    }
}

#[test]
fn security_29_login_is_repeated_with_nothing_in_flight() {
    let mut test = producer(1, secs(3), |_| false);
    assert_eq!(produce_steadily(&mut test), 1);
    let connection = test.harness.peer.asked(ApiKey::Produce)[0].connection;
    let requests: Vec<_> =
        test.harness.peer.requests.iter().filter(|request| request.connection == connection).collect();
    let logins: Vec<_> = requests.windows(3).filter(|three| three[1].api == ApiKey::SaslHandshake).collect();
    assert!(logins.len() >= 4, "{}", logins.len());
    assert_eq!(test.metrics().get("successful-reauthentication-total"), Some((logins.len() - 1) as f64));
    for pair in logins.windows(2) {
        let [before, handshake, after] = pair[1] else { unreachable!("three requests") };
        let logged_in_at = pair[0][2].at + ms(51);
        assert!((ms(2550)..=ms(2850 + 51)).contains(&(handshake.at - logged_in_at)));
        assert!(handshake.at - before.at >= ms(51), "the request before has its response");
        assert_eq!(after.api, ApiKey::SaslAuthenticate);
    }
}

#[test]
fn security_29_failed_renewal_gets_a_new_connection() {
    let mut seen = BTreeSet::new();
    let mut test = producer(1, secs(3), move |request| !seen.insert(request.connection));
    assert_eq!(produce_steadily(&mut test), 4);
    assert_eq!(test.metrics().get("failed-reauthentication-total"), Some(3.0));
}

#[test]
fn security_29_short_session_gets_a_new_connection() {
    let mut seen = BTreeSet::new();
    let mut test = producer(1, ms(740), move |request| {
        assert!(seen.insert(request.connection), "a second login");
        false
    });
    assert!((10..20).contains(&produce_steadily(&mut test)));
}

#[test]
fn security_29_renewals_do_not_keep_an_idle_connection() {
    let mut test = producer(3, secs(10), |_| false);
    test.warm_up(3);
    test.harness.advance(secs(560));
    assert!((1..=3).any(|broker| test.harness.peer.connections_of(broker).is_empty()));
}

#[test]
fn security_30_refusal_ends_the_wait_and_is_retried_slowly() {
    let mut refusals = 0..6;
    let mut test = producer(1, Duration::ZERO, move |_| refusals.next().is_some());
    let error = wait_for_topic(&mut test, ms(10)).unwrap_err().to_string();
    assert!(
        error.starts_with("cannot connect to b1:9092: the PLAIN login failed")
            && error.ends_with("wrong password")
    );
    for attempts in 2..=6 {
        wait_for_topic(&mut test, secs(2)).unwrap_err();
        assert_eq!(test.harness.peer.count(ApiKey::SaslAuthenticate), attempts);
    }
    wait_for_topic(&mut test, secs(2)).unwrap();
    assert_gaps(&test.harness.peer.connect_gaps(), &[50, 100, 200, 400, 800]);
    assert_eq!(test.metrics().get("failed-authentication-total"), Some(6.0));
}

#[test]
fn security_30_dead_brokers_do_not_hide_a_refusal() {
    let mut test = producer(30, Duration::ZERO, |_| true);
    test.harness.peer.broker(2).reach = Reach::Refuses;
    test.harness.peer.broker(3).reach = Reach::BlackHole;
    assert!(matches!(wait_for_topic(&mut test, secs(1)), Err(MetadataError::Authentication(_))));
}

#[test]
fn security_30_disconnect_in_the_login_is_retried() {
    let mut test = producer(1, Duration::ZERO, |_| false);
    let mut first = Some(Reply::Disconnect);
    test.harness.peer.script(ApiKey::SaslAuthenticate, move |request, _| {
        first.take().unwrap_or_else(|| request.respond(&SaslAuthenticateResponse::default()))
    });
    assert_eq!(wait_for_topic(&mut test, secs(1)), Ok(()));
}

#[test]
fn security_30_queued_records_fail_until_the_login_works() {
    let is_revoked = Rc::new(Cell::new(false));
    let revoked = Rc::clone(&is_revoked);
    let mut test = producer(2, Duration::ZERO, move |_| revoked.get());
    test.warm_up(2);
    is_revoked.set(true);
    (1..=2).for_each(|broker| test.harness.disconnect(broker, "restart"));
    let (started, delivery) = (test.harness.now, test.send(0, "refused"));
    assert!(matches!(test.outcome(delivery), Err(ProduceError::Authentication { .. })));
    assert!(test.harness.now - started < ms(200));
    is_revoked.set(false);
    let delivery = test.send(0, "accepted");
    test.outcome(delivery).unwrap();
    assert_eq!(test.values(0), ["accepted"]);
    test.settle();
}

#[test]
fn security_31_one_refusing_broker_delays_only_its_partition() {
    let spread_at = crate::support::START + secs(30);
    let mut test = producer(2, Duration::ZERO, move |request| request.broker == 1 && request.at < spread_at);
    // The refusal arrives long before the first success.
    test.harness.peer.broker(2).delay = ms(400);
    wait_for_topic(&mut test, secs(5)).unwrap();
    let (held_up, other) = (test.send(0, "held up"), test.send(1, "other"));
    test.outcome(other).unwrap();
    assert!(test.harness.now < spread_at);
    test.outcome(held_up).unwrap();
    assert!(test.harness.now >= spread_at);
}

#[test]
fn security_31_old_refusal_does_not_count_in_a_later_outage() {
    let spread_at = crate::support::START + secs(30);
    let mut test = producer(2, Duration::ZERO, move |request| request.broker == 1 && request.at < spread_at);
    let (held_up, other) = (test.send(0, "held up"), test.send(1, "other"));
    test.outcome(other).unwrap();
    test.harness.advance(spread_at - test.harness.now);
    // Broker 2 dies before the client has learned that broker 1 accepts it.
    test.harness.peer.broker(1).delay = ms(100);
    test.harness.peer.broker(2).reach = Reach::Refuses;
    test.harness.disconnect(2, "killed");
    assert!(test.outcome(held_up).is_ok());
}
