//! A broker with all protocols, the captured log, and checks of errors.

use std::io::{self, Write};
use std::sync::{LazyLock, Mutex, Once};
use std::time::Duration;

use milena::security::{Sasl, Tls};
use milena::{ClientConfig, Error, ErrorKind, Producer, Record};
use milena_broker::security::CertificateAuthority;
use milena_broker::{Broker, BrokerConfig};
use tempfile::TempDir;

use crate::MARKER;

/// Shorter than the timeouts of all calls, and much longer than any test.
pub(crate) const LIMIT: Duration = Duration::from_secs(50);
pub(crate) static CA: LazyLock<CertificateAuthority> =
    LazyLock::new(|| CertificateAuthority::new().unwrap());
/// The log of all tests. Each line has the name of its thread.
static LOG: Mutex<String> = Mutex::new(String::new());

struct LogWriter;

impl Write for LogWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        LOG.lock().unwrap().push_str(&String::from_utf8_lossy(bytes));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Starts to capture the log, and returns it so far.
pub(crate) fn log() -> String {
    static START: Once = Once::new();
    START.call_once(|| {
        tracing_subscriber::fmt()
            .with_max_level(tracing::Level::TRACE)
            .with_thread_names(true)
            .with_writer(|| LogWriter)
            .init();
    });
    LOG.lock().unwrap().clone()
}

/// Searches the text and the log for secrets, also as the numbers that `Debug` prints for bytes.
#[track_caller]
pub(crate) fn assert_no_secret(text: &str) {
    let all = log() + text;
    for secret in [MARKER, "PRIVATE KEY--"] {
        let numbers = format!("{:?}", secret.as_bytes()).replace(['[', ']'], "");
        assert_eq!(all.lines().find(|line| line.contains(secret) || line.contains(&numbers)), None);
    }
}

#[track_caller]
pub(crate) fn assert_error(error: &Error, kind: ErrorKind, expected: &str) {
    assert_no_secret(&format!("{error:?} {:?}", std::error::Error::source(error)));
    assert!(
        error.kind() == kind && error.to_string().contains(expected),
        "{error:?} is not {kind:?}({expected})"
    );
}

pub(crate) async fn assert_refused(config: &ClientConfig, expected: &str) {
    assert_no_secret(&format!("{config:?}"));
    assert_error(&config.check().await.expect_err(expected), ErrorKind::NotAuthenticated, expected);
}

pub(crate) async fn send(producer: &Producer) -> milena::Result<Option<i64>> {
    Ok(producer.send(Record::to("t").partition(0).value("v")).await?.await?.offset)
}

pub(crate) fn with(config: ClientConfig, settings: &[(&str, &str)]) -> ClientConfig {
    settings.iter().fold(config, |config, (key, value)| config.set(key, value))
}

pub(crate) fn trust() -> Tls {
    Tls::new().ca_pem(CA.certificate())
}

pub(crate) fn ada() -> Sasl {
    Sasl::plain("ada", MARKER)
}

/// Has a listener for each protocol, with the protocol as its name.
pub(crate) struct TestBroker {
    broker: Broker,
    _folder: TempDir,
}

impl TestBroker {
    pub(crate) async fn start(more: &[(&str, &str)]) -> Self {
        log();
        let folder = tempfile::tempdir().unwrap();
        let identity = CA.issue("CN=broker", &["127.0.0.1"]).unwrap();
        let listeners = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]
            .map(|name| format!("{name}://127.0.0.1:0"));
        let users = "PlainLoginModule required user_ada=MARKER;";
        let settings = [
            ("listeners", &*listeners.join(",")),
            ("ssl.keystore.certificate.chain", &identity.certificate),
            ("ssl.keystore.key", identity.key.expose()),
            ("ssl.truststore.certificates", CA.certificate()),
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512"),
            ("listener.name.sasl_ssl.plain.sasl.jaas.config", users),
            ("listener.name.sasl_plaintext.plain.sasl.jaas.config", users),
        ];
        let mut config = BrokerConfig::new(folder.path());
        settings.iter().chain(more).for_each(|(key, value)| config.set(key, value).unwrap());
        Self { broker: Broker::start(config).await.unwrap(), _folder: folder }
    }

    /// Returns only the address of a listener.
    pub(crate) fn at(&self, listener: &str) -> ClientConfig {
        ClientConfig::new(self.address_of(listener))
    }

    pub(crate) fn address_of(&self, listener: &str) -> String {
        self.broker.listener_address(listener).unwrap().to_string()
    }
}

/// Accepts TLS connections with a certificate of [`CA`].
pub(crate) fn tls_acceptor() -> tokio_rustls::TlsAcceptor {
    use milena_security::tls::{Pem, provider};

    let issued = CA.issue("CN=server", &["127.0.0.1"]).unwrap();
    let pem = Pem::parse((issued.certificate + issued.key.expose()).as_bytes()).unwrap();
    let builder = rustls::ServerConfig::builder_with_provider(provider().unwrap())
        .with_safe_default_protocol_versions();
    let key = pem.private_key(None).unwrap();
    std::sync::Arc::new(
        builder.unwrap().with_no_client_auth().with_single_cert(pem.certificates, key).unwrap(),
    )
    .into()
}

/// Serves each connection in its own task, until the test ends. Returns the address.
pub(crate) async fn serve<F: Future<Output = io::Result<()>> + Send + 'static>(
    handle: impl Fn(tokio::net::TcpStream) -> F + Send + 'static,
) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(handle(socket));
        }
    });
    address
}

/// An attempt that had started before a change can still fail.
pub(crate) async fn send_until_accepted(producer: &Producer) {
    tokio::time::timeout(LIMIT, async { while send(producer).await.is_err() {} }).await.unwrap();
}
