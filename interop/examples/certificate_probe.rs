//! Milena's side of `chains/compare.py`. Each line of the input names a check, and gets the line
//! `ok USER_IN_HEX` or `refused REASON`.
//!
//! Each check is a real handshake with a peer that presents `chain.pem` and has `key.pem`. The
//! files are in the working directory.

use std::io::{self, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use milena_rdkafka::consumer::{BaseConsumer, Consumer as _};
use milena_security::tls::{Pem, SslSettings, provider, server_name, signing_key};
use milena_server_security::ListenerSettings;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, ConnectionCommon, ServerConfig, ServerConnection};

fn main() -> Result<()> {
    for line in io::stdin().lines() {
        let user = match &*line? {
            "client" => check_client(),
            "server" => check_server(Some("trusted.pem")).map(|()| String::new()),
            "system" => check_server(None).map(|()| String::new()),
            "folder" => check_server_with_rdkafka().map(|()| String::new()),
            other => bail!("unknown check `{other}`"),
        };
        match user {
            Ok(user) => writeln!(io::stdout(), "ok {:x}", Bytes::from(user))?,
            Err(error) => writeln!(io::stdout(), "refused {:?}", error.to_string())?,
        }
    }
    Ok(())
}

/// Unlike Milena's own settings, this presents any chain without looking at it.
fn peer_identity() -> Result<Arc<SingleCertAndKey>> {
    let pem = Pem::parse(&[fs::read("chain.pem")?, fs::read("key.pem")?].concat())?;
    let key = signing_key(pem.private_key(None)?)?;
    Ok(Arc::new(CertifiedKey::new(pem.certificates, key).into()))
}

fn peer_server() -> Result<ServerConnection> {
    let builder =
        ServerConfig::builder_with_provider(provider()?).with_safe_default_protocol_versions()?;
    Ok(ServerConnection::new(Arc::new(
        builder.with_no_client_auth().with_cert_resolver(peer_identity()?),
    ))?)
}

/// Returns the user as which a broker logs the peer in.
fn check_client() -> Result<String> {
    let mut listener = ListenerSettings::default();
    let mut peer = SslSettings::default();
    listener.set("ssl.client.auth", "required")?;
    listener.set("ssl.truststore.location", "trusted.pem")?;
    listener.set("ssl.keystore.location", "broker.pem")?;
    peer.accepts_any_certificate = true;
    let tls = listener.open_tls()?;
    let mut client = peer.client_config()?;
    Arc::make_mut(&mut client).client_auth_cert_resolver = peer_identity()?;
    let mut server = ServerConnection::new(tls.config())?;
    shake_hands(client, &mut server)?;
    tls.user_of(&server)?.context("no user")
}

/// Without a trust store, the client reads the file in `SSL_CERT_FILE`.
fn check_server(truststore: Option<&str>) -> Result<()> {
    let mut ssl = SslSettings::default();
    // Java's trust manager does not get a host name either.
    ssl.accepts_any_name = true;
    ssl.truststore.location = truststore.map(Into::into);
    shake_hands(ssl.client_config()?, &mut peer_server()?)
}

fn check_server_with_rdkafka() -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let consumer: BaseConsumer = milena_rdkafka::ClientConfig::new()
        .set("bootstrap.servers", listener.local_addr()?.to_string())
        .set("security.protocol", "ssl")
        .set("ssl.endpoint.identification.algorithm", "none")
        .set("ssl.ca.location", "folder")
        .create()?;
    let server =
        thread::spawn(move || anyhow::Ok(peer_server()?.complete_io(&mut listener.accept()?.0)?));
    while !server.is_finished() {
        let _never_answered = consumer.fetch_metadata(None, Duration::from_millis(10));
    }
    server.join().expect("the server does not panic").map(drop)
}

fn shake_hands(client: Arc<ClientConfig>, server: &mut ServerConnection) -> Result<()> {
    let mut client = ClientConnection::new(client, server_name("localhost")?)?;
    for _ in 0..2 {
        transfer(&mut client, server)?;
        transfer(server, &mut client)?;
    }
    ensure!(!server.is_handshaking(), "the handshake has not ended");
    Ok(())
}

fn transfer<A, B>(from: &mut ConnectionCommon<A>, to: &mut ConnectionCommon<B>) -> Result<()> {
    let mut wire = Vec::new();
    while from.write_tls(&mut wire)? > 0 {}
    let mut unread = &wire[..];
    while !unread.is_empty() {
        to.read_tls(&mut unread)?;
        to.process_new_packets()?;
    }
    Ok(())
}
