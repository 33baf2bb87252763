//! Kafka's programs for ACLs, quotas and the settings of groups.

use anyhow::{Result, ensure};
use milena::{AclBinding, AclFilter, AclOperation, Admin, QuotaEntity, ResourcePattern};
use milena_broker::EmbeddedCluster;
use milena_interop::tools;

async fn cluster() -> Result<Option<EmbeddedCluster>> {
    if !tools::available() {
        return Ok(None);
    }
    let builder = EmbeddedCluster::builder().brokers(3).memory().configure(|config| {
        config.authorizer.enabled = true;
        config.authorizer.super_users = vec!["User:ANONYMOUS".to_owned()];
    });
    Ok(Some(builder.start().await?))
}

fn run(cluster: &EmbeddedCluster, class: &str, arguments: &str) -> Result<String> {
    let arguments = format!("--bootstrap-server {} {arguments}", cluster.bootstrap());
    tools::output(&format!("org.apache.kafka.tools.{class}"), &arguments.split(' ').collect::<Vec<_>>())
}

#[tokio::test(flavor = "multi_thread")]
async fn acl_command_adds_lists_and_removes_acls() -> Result<()> {
    let Some(cluster) = cluster().await? else { return Ok(()) };
    let admin = Admin::new(cluster.bootstrap())?;
    let acl = "--allow-principal User:a --allow-host 10.0.0.1 --operation Read --topic or --resource-pattern-type prefixed";
    run(&cluster, "AclCommand", &format!("--add {acl}"))?;
    let expected = AclBinding::allow("User:a", AclOperation::Read, ResourcePattern::topic("or").prefixed());
    assert_eq!(admin.describe_acls(AclFilter::default()).await?, [expected.host("10.0.0.1")]);
    let listed = run(&cluster, "AclCommand", "--list --topic orders --resource-pattern-type match")?;
    ensure!(
        listed.contains("(principal=User:a, host=10.0.0.1, operation=READ, permissionType=ALLOW)"),
        "{listed}"
    );
    run(&cluster, "AclCommand", &format!("--remove --force {acl}"))?;
    assert_eq!(admin.describe_acls(AclFilter::default()).await?, []);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn config_command_changes_quotas_and_groups() -> Result<()> {
    let Some(cluster) = cluster().await? else { return Ok(()) };
    for (entity, setting) in [
        ("--user a --client-defaults", "producer_byte_rate=1024"),
        ("--entity-type groups --entity-name g", "consumer.session.timeout.ms=50000"),
    ] {
        run(&cluster, "ConfigCommand", &format!("--alter {entity} --add-config {setting}"))?;
        let described = run(&cluster, "ConfigCommand", &format!("--describe {entity}"))?;
        ensure!(described.contains(setting), "{described}");
    }
    let quotas = Admin::new(cluster.bootstrap())?.describe_client_quotas(QuotaEntity::new()).await?;
    assert_eq!(quotas[&QuotaEntity::new().user("a").client_id(None)]["producer_byte_rate"], 1024.0);
    Ok(())
}
