//! `milena configs` and `milena topics alter`. Kafka: `ConfigCommand`.

use anyhow::Context as _;
use milena::Admin;
use milena::admin::{ConfigAlteration, ConfigEntry, ConfigResource, ConfigSource, NewPartitions};
use serde_json::{Value, json};

use crate::Outcome;
use crate::args::Global;
use crate::args::admin::{AlterConfigsArgs, AlterTopicArgs, ConfigsCommand};
use crate::client::{Access, with_admin, with_existing_cluster};
use crate::output::{print, print_lines, print_rows, successes};

pub(crate) async fn run(global: &Global, command: &ConfigsCommand) -> anyhow::Result<Outcome> {
    match command {
        ConfigsCommand::Describe { resources, all, common } => {
            with_existing_cluster(global, Access::Read, &common.properties, async |admin| {
                describe(admin, resources.selected(), *all, common.json).await
            })
            .await
        }
        ConfigsCommand::Alter(args) => {
            with_admin(global, Access::Change, &args.common.properties, async |admin| {
                alter(admin, args).await
            })
            .await
        }
    }
}

async fn describe(
    admin: &Admin,
    mut resources: Vec<ConfigResource>,
    shows_all: bool,
    is_json: bool,
) -> anyhow::Result<Outcome> {
    let is_overview = resources.is_empty();
    if is_overview {
        resources = admin
            .list_config_resources()
            .await
            .context("cannot list the resources: specify one, for example with -t")?;
        resources.retain(|resource| !matches!(resource, ConfigResource::BrokerLogger(_)));
        resources.push(ConfigResource::BrokerDefaults);
    }

    let (described, outcome) = successes(admin.describe_configs(resources).await?);
    let mut rows = Vec::new();
    for (resource, entries) in &described {
        let is_shown = |entry: &&ConfigEntry| {
            if shows_all {
                true
            } else if is_overview {
                is_set_on(resource, entry.source)
            } else {
                !entry.is_default
            }
        };
        rows.extend(entries.iter().filter(is_shown).map(|entry| {
            let mut row = identify(resource);
            row["key"] = json!(entry.name);
            row["value"] =
                if entry.is_sensitive && !is_json { json!("(hidden)") } else { json!(entry.value) };
            row["source"] = json!(entry.source.to_string());
            row["sensitive"] = json!(entry.is_sensitive);
            row["read_only"] = json!(entry.read_only);
            row
        }));
    }

    print_rows(is_json, ["type", "name", "source", "key", "value"], rows).and(Ok(outcome))
}

/// Whether a value is set dynamically on this very resource, rather than inherited.
fn is_set_on(resource: &ConfigResource, source: ConfigSource) -> bool {
    match source {
        ConfigSource::Default | ConfigSource::StaticBroker => false,
        ConfigSource::DynamicBroker => matches!(resource, ConfigResource::Broker(_)),
        ConfigSource::DynamicDefaultBroker => *resource == ConfigResource::BrokerDefaults,
        _ => true,
    }
}

/// Returns a row with the type and the name of a resource, which is displayed as `TYPE NAME`.
fn identify(resource: &ConfigResource) -> Value {
    let text = resource.to_string();
    let mut parts = text.splitn(2, ' ');
    json!({ "type": parts.next(), "name": parts.next() })
}

async fn alter(admin: &Admin, args: &AlterConfigsArgs) -> anyhow::Result<Outcome> {
    let alterations = args.resources.selected().into_iter().map(|resource| {
        let mut alteration = ConfigAlteration::new(resource);
        for key in &args.delete {
            alteration = alteration.delete(key);
        }
        for setting in &args.set {
            alteration = alteration.set(&setting.key, &setting.value);
        }
        for setting in &args.append {
            alteration = alteration.append(&setting.key, &setting.value);
        }
        for setting in &args.subtract {
            alteration = alteration.subtract(&setting.key, &setting.value);
        }
        alteration
    });

    let (changed, outcome) =
        successes(admin.incremental_alter_configs(alterations).validate_only(args.dry_run).await?);
    for (resource, ()) in changed {
        print_change(&resource, args.dry_run, args.common.json)?;
    }
    Ok(outcome)
}

pub(crate) async fn alter_topic(admin: &Admin, args: &AlterTopicArgs) -> anyhow::Result<Outcome> {
    let resource = ConfigResource::topic(args.topic.as_str());
    let mut alteration = ConfigAlteration::new(resource.clone());
    for key in &args.delete_config {
        alteration = alteration.delete(key);
    }
    for setting in &args.config {
        alteration = alteration.set(&setting.key, &setting.value);
    }

    let changes_settings = !args.config.is_empty() || !args.delete_config.is_empty();
    let settings = changes_settings.then_some(alteration);
    let partitions = args.partitions.map(|total| NewPartitions::new(args.topic.as_str(), total));

    // Check the settings first, so that a mistake in them adds no partitions.
    admin.incremental_alter_configs(settings.clone()).validate_only(true).await?.all()?;
    admin.create_partitions(partitions).validate_only(args.dry_run).await?.all()?;
    admin.incremental_alter_configs(settings.filter(|_| !args.dry_run)).await?.all()?;
    print_change(&resource, args.dry_run, args.common.json)
}

fn print_change(
    resource: &ConfigResource,
    is_dry_run: bool,
    is_json: bool,
) -> anyhow::Result<Outcome> {
    if !is_json {
        let verb = if is_dry_run { "dry run: can change" } else { "changed" };
        return print(&format!("{verb} {resource}\n"));
    }

    let mut row = identify(resource);
    row["changed"] = json!(!is_dry_run);
    print_lines([row])
}
