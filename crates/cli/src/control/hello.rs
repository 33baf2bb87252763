//! The first line of the control protocol.

use std::collections::BTreeMap;

use milena_broker::EmbeddedCluster;
use milena_broker::security::ClientProperties;
use milena_control::{ClientSettings, Hello, Login, PROTOCOL_VERSION};
use milena_schemas::server::ClusterExt as _;

pub(super) fn hello(cluster: &EmbeddedCluster) -> Hello {
    Hello {
        protocol: PROTOCOL_VERSION,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        bootstrap: cluster.bootstrap(),
        cluster_id: cluster.cluster_id(),
        brokers: cluster.broker_ids(),
        ca_pem: cluster.ca_pem().map(str::to_owned),
        schema_registry_url: cluster.schema_registry_url(),
        client: settings(cluster, "client", &cluster.client_config()),
        admin: settings(cluster, "admin", &cluster.admin_config()),
    }
}

fn settings(cluster: &EmbeddedCluster, user: &str, java: &ClientProperties) -> ClientSettings {
    let password = cluster.password(user);
    let mechanism = java.get("sasl.mechanism");

    // The name in librdkafka, the name in kafka-python, and the value.
    let shared = [
        ("bootstrap.servers", "bootstrap_servers", java.get("bootstrap.servers")),
        ("security.protocol", "security_protocol", java.get("security.protocol")),
        ("sasl.mechanism", "sasl_mechanism", mechanism),
        ("sasl.username", "sasl_plain_username", password.and(Some(user))),
        ("sasl.password", "sasl_plain_password", password),
    ];
    let librdkafka = shared.map(|(key, _, value)| (key, value));

    ClientSettings {
        java: owned(java.iter().map(|(key, value)| (key, Some(value)))),
        librdkafka: owned(librdkafka.into_iter().chain([("ssl.ca.pem", cluster.ca_pem())])),
        // kafka-python accepts a CA only as a file or an `ssl_context`.
        kafka_python: owned(shared.map(|(_, key, value)| (key, value))),
        login: mechanism.zip(password).map(|(mechanism, password)| Login {
            mechanism: mechanism.to_owned(),
            username: user.to_owned(),
            password: password.to_owned(),
        }),
    }
}

fn owned<'a>(
    settings: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
) -> BTreeMap<String, String> {
    settings
        .into_iter()
        .filter_map(|(key, value)| Some((key.to_owned(), value?.to_owned())))
        .collect()
}
