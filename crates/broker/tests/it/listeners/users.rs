//! SCRAM credentials.

use bytes::Bytes;
use milena_broker::Broker;
use milena_protocol::ErrorCode;
use milena_protocol::messages::*;
use milena_security::hash::Hash;
use milena_security::sasl::scram::{ScramClient, ScramKeys, ServerFirst};

use super::{FAILED, config, start, token};
use crate::support::Client;

fn upsertion(name: &str, password: &str) -> ScramCredentialUpsertion {
    let salted_password =
        Bytes::from_owner(Hash::Sha256.pbkdf2(password.as_bytes(), b"salt", 4096));
    ScramCredentialUpsertion {
        name: name.to_owned(),
        mechanism: 1,
        iterations: 4096,
        salt: "salt".into(),
        salted_password,
    }
}

async fn alter(
    broker: &Broker,
    upsertions: Vec<ScramCredentialUpsertion>,
    deletions: &[(&str, i8)],
) -> Vec<ErrorCode> {
    let deletions = deletions
        .iter()
        .map(|&(name, mechanism)| ScramCredentialDeletion { name: name.to_owned(), mechanism })
        .collect();
    let response = Client::on(broker, "PLAINTEXT")
        .await
        .call(0, &AlterUserScramCredentialsRequest { deletions, upsertions })
        .await;
    response.results.iter().map(|result| result.error_code).collect()
}

async fn scram(client: &mut Client, user: &str, password: &str) -> ErrorCode {
    let scram = ScramClient::new(Hash::Sha256, user, false, "nonce".to_owned());
    let response = client.begin_login("SCRAM-SHA-256", scram.first_message()).await;
    let challenge = scram.handle_server_first(&response.auth_bytes).unwrap();
    let keys =
        ScramKeys::derive(Hash::Sha256, password.as_bytes(), &challenge.salt, challenge.iterations);
    client.call(2, &token(challenge.final_message(&keys))).await.error_code
}

#[tokio::test]
async fn security_42_each_user_succeeds_or_fails_alone() {
    let broker = start(&[]).await.unwrap();
    let valid = upsertion("", "p");
    let cases = [
        ("", 1, 4096, ErrorCode::UNACCEPTABLE_CREDENTIAL),
        ("a", 1, 4095, ErrorCode::UNACCEPTABLE_CREDENTIAL),
        ("b", 1, 4096, ErrorCode::NONE),
        ("c", 1, 16_384, ErrorCode::NONE),
        ("d", 1, 16_385, ErrorCode::UNACCEPTABLE_CREDENTIAL),
        ("e", 3, 4096, ErrorCode::UNSUPPORTED_SASL_MECHANISM),
        ("twice", 1, 4096, ErrorCode::DUPLICATE_RESOURCE),
    ];
    let upsertions = cases.map(|(name, mechanism, iterations, _)| ScramCredentialUpsertion {
        name: name.to_owned(),
        mechanism,
        iterations,
        ..valid.clone()
    });
    let mut codes = alter(&broker, upsertions.to_vec(), &[("twice", 2), ("unknown", 1)]).await;
    assert_eq!(codes.pop(), Some(ErrorCode::RESOURCE_NOT_FOUND));
    assert_eq!(codes, cases.map(|(.., code)| code));

    let mut client = Client::on(&broker, "PLAINTEXT").await;
    let all = client.call(0, &DescribeUserScramCredentialsRequest { users: None }).await.results;
    let all: Vec<_> =
        all.iter().map(|result| (result.user.as_str(), result.credential_infos.clone())).collect();
    let sha_256 = |iterations| vec![CredentialInfo { mechanism: 1, iterations }];
    assert_eq!(all, [("b", sha_256(4096)), ("c", sha_256(16_384))]);
    let users = Some(["a", "b", "c", "c"].map(|name| UserName { name: name.to_owned() }).to_vec());
    let named = client.call(0, &DescribeUserScramCredentialsRequest { users }).await.results;
    let codes: Vec<_> = named.iter().map(|result| result.error_code).collect();
    assert_eq!(
        codes,
        [ErrorCode::RESOURCE_NOT_FOUND, ErrorCode::NONE, ErrorCode::DUPLICATE_RESOURCE]
    );
}

#[tokio::test]
async fn security_42_salted_password_has_any_size_but_zero() {
    let broker = start(&[]).await.unwrap();
    let valid = upsertion("ada", "p");
    for (size, expected) in
        [(0, ErrorCode::UNACCEPTABLE_CREDENTIAL), (18, ErrorCode::NONE), (200, ErrorCode::NONE)]
    {
        let salted_password = Bytes::from(vec![1_u8; size]);
        let upsertions = vec![ScramCredentialUpsertion { salted_password, ..valid.clone() }];
        assert_eq!(alter(&broker, upsertions, &[]).await, [expected], "{size} bytes");
    }
}

#[tokio::test]
async fn security_42_change_applies_from_the_next_login() {
    let broker = start(&[]).await.unwrap();
    let log_in = async |password| {
        [
            scram(&mut Client::to(&broker).await, "a=,b", password).await,
            Client::to(&broker).await.plain("a=,b", password).await,
        ]
    };
    alter(&broker, vec![upsertion("a=,b", "old")], &[]).await;
    let mut open = Client::to(&broker).await;
    assert_eq!(scram(&mut open, "a=,b", "old").await, ErrorCode::NONE);
    alter(&broker, vec![upsertion("a=,b", "new")], &[]).await;
    assert_eq!((log_in("old").await, log_in("new").await), ([FAILED; 2], [ErrorCode::NONE; 2]));
    alter(&broker, vec![], &[("a=,b", 1)]).await;
    assert_eq!(log_in("new").await, [FAILED; 2]);
    assert_eq!(open.metadata(&[]).await.brokers.len(), 1);
    assert_eq!(scram(&mut open, "a=,b", "old").await, FAILED);
    open.expect_closed().await;
}

#[tokio::test]
async fn security_38_restart_keeps_users_and_decoy_salts() {
    let salt_of_eve = async |broker: &Broker| {
        let response = Client::to(broker).await.begin_login("SCRAM-SHA-256", "n,,n=eve,r=x").await;
        ServerFirst::parse(&response.auth_bytes).unwrap().salt
    };
    let first = config(&[]).unwrap();
    let mut second = config(&[]).unwrap();
    second.file_system = first.file_system.clone();
    let broker = Broker::start(first).await.unwrap();
    let other = start(&[]).await.unwrap();
    for broker in [&broker, &other] {
        alter(broker, vec![upsertion("ada", "right")], &[]).await;
    }
    let salt = salt_of_eve(&broker).await;
    assert_ne!(salt_of_eve(&other).await, salt, "the decoy salt must differ between clusters");
    broker.shutdown().await.unwrap();
    let broker = Broker::start(second).await.unwrap();
    assert_eq!(salt_of_eve(&broker).await, salt);
    assert_eq!(scram(&mut Client::to(&broker).await, "ada", "right").await, ErrorCode::NONE);
}

#[tokio::test]
async fn security_55_users_cannot_act_as_brokers() {
    let mut config = config(&[(
        "listeners",
        "LOGIN://127.0.0.1:0,PLAINTEXT://127.0.0.1:0,BROKERS://127.0.0.1:0",
    )])
    .unwrap();
    config.inter_broker_listener_name = Some("BROKERS".to_owned());
    let broker = Broker::start(config).await.unwrap();
    for (listener, expected) in [("BROKERS", FAILED), ("LOGIN", ErrorCode::NONE)] {
        let mut client = Client::on(&broker, listener).await;
        let name = format!("broker@{}", client.stream.local_addr().unwrap());
        alter(&broker, vec![upsertion(&name, "right")], &[]).await;
        assert_eq!(scram(&mut client, &name, "right").await, expected);
        if expected.is_ok() {
            assert_eq!(
                client.call(4, &StopReplicaRequest::default()).await.error_code,
                ErrorCode::CLUSTER_AUTHORIZATION_FAILED
            );
        }
    }
}
