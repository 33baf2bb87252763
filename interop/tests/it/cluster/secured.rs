//! Other clients log in to a secured cluster, over TLS with SCRAM and PLAIN.

use anyhow::{Context as _, Result, ensure};
use milena::ClientConfig;
use milena::security::{Sasl, Tls};
use milena_broker::EmbeddedCluster;
use milena_interop::{Client, tools};
use tempfile::TempDir;

use super::kills::{lines, placed};

const MECHANISMS: [&str; 3] = ["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"];

struct SecuredCluster {
    cluster: EmbeddedCluster,
    bootstrap: String,
    /// Of the user `client`.
    password: String,
    folder: TempDir,
}

impl SecuredCluster {
    async fn start() -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let builder = EmbeddedCluster::builder()
            .secured()
            .data_dir(folder.path())
            .session_timeout(tools::TOOL_TIMEOUT);
        let cluster = builder
            .configure(|config| config.groups.initial_rebalance_delay = Default::default())
            .start()
            .await?;
        cluster.create_topic("t", 3, 3).await?;
        let config = cluster.client_config();
        let password = config
            .get("sasl.jaas.config")
            .and_then(|jaas| jaas.split('"').nth(3))
            .context("no password")?
            .to_owned();
        Ok(Self { bootstrap: cluster.bootstrap(), cluster, password, folder })
    }

    fn file(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn security_35_console_tools_take_the_properties_file() -> Result<()> {
    if !tools::available() {
        return Ok(());
    }
    let secured = SecuredCluster::start().await?;
    let scram = secured.file("client.properties");
    let plain = secured.file("plain.properties");
    std::fs::write(
        &plain,
        std::fs::read_to_string(&scram)?
            .replace("SCRAM-SHA-256", "PLAIN")
            .replace("scram.Scram", "plain.Plain"),
    )?;
    tools::console_producer(&secured.bootstrap, "t", "hello\n", &["--command-config", &scram])?;
    assert_eq!(
        tools::console_consumer(&secured.bootstrap, "t", 1, &["--command-config", &plain])?,
        "hello\n"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn security_42_kafka_configs_manages_users() -> Result<()> {
    if !tools::available() {
        return Ok(());
    }
    let secured = SecuredCluster::start().await?;
    let admin = secured.file("admin.properties");
    let configs = |line: &str| {
        let mut arguments = vec![
            "--bootstrap-server",
            &secured.bootstrap,
            "--command-config",
            &admin,
            "--entity-type",
            "users",
        ];
        arguments.extend(line.split(' '));
        tools::output("org.apache.kafka.tools.ConfigCommand", &arguments)
    };
    let tls = Tls::new().ca_pem(secured.cluster.ca_pem().context("no CA")?);
    let ada =
        ClientConfig::new(&secured.bootstrap).tls(tls).sasl(Sasl::scram_sha_512("ada", "secret"));
    configs(
        "--alter --entity-name ada --add-config SCRAM-SHA-512=[iterations=8192,password=secret]",
    )?;
    ada.check().await?;
    let described = configs("--describe")?;
    ensure!(described.contains("'ada' are SCRAM-SHA-512=iterations=8192"), "{described}");
    configs("--alter --entity-name ada --delete-config SCRAM-SHA-512")?;
    ensure!(ada.check().await.is_err(), "the deleted user can log in");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn security_35_kcat_logs_in() -> Result<()> {
    let secured = SecuredCluster::start().await?;
    let ca = format!("-Xssl.ca.location={}", secured.file("ca.pem"));
    let password = format!("-Xsasl.password={}", secured.password);
    for mechanism in MECHANISMS {
        let line = format!(
            "-b {} -t t -p 0 -m 60 -Xsecurity.protocol=SASL_SSL -Xsasl.username=client \
             -Xsasl.mechanism={mechanism}",
            secured.bootstrap
        );
        let kcat = |mode: &str, input: &str| {
            let arguments: Vec<&str> =
                mode.split(' ').chain(line.split(' ')).chain([&*ca, &password]).collect();
            tools::kcat(&arguments, input.as_bytes())?.map(milena_interop::Output::text).transpose()
        };
        let record = format!("{mechanism}\n");
        let Some(_) = kcat("-P", &record)? else { return Ok(()) };
        assert_eq!(kcat("-C -o -1 -c 1 -q", "")?, Some(record));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn security_35_franz_go_kafka_python_and_kafkajs_log_in() -> Result<()> {
    let secured = SecuredCluster::start().await?;
    let ca = secured.file("ca.pem");
    for client in [Client::FranzGo, Client::KafkaPython, Client::KafkaJs] {
        let start = |mechanism, arguments: &[&str]| {
            let login = [
                ("KAFKA_CA", &*ca),
                ("KAFKA_MECHANISM", mechanism),
                ("KAFKA_USER", "client"),
                ("KAFKA_PASSWORD", &secured.password),
            ];
            client.start_with(arguments, &login)
        };
        for mechanism in MECHANISMS {
            let Some(producer) = start(mechanism, &["produce", &secured.bootstrap, "t"])? else {
                continue;
            };
            producer.write(&lines(0..3));
            let acknowledged =
                producer.finish().with_context(|| format!("{client:?} with {mechanism}"))?;
            ensure!(
                acknowledged.iter().filter(|line| placed(line, "acked").is_ok()).count() == 3,
                "{client:?}: {acknowledged:?}"
            );
        }
        if let Some(mut consumer) =
            start(MECHANISMS[0], &["consume", &secured.bootstrap, "t", client.name()])?
        {
            consumer.wait_for(|line| line == "consumed 2 2 2")?;
        }
    }
    Ok(())
}
