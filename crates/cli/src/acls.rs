//! `milena acls`: lists, adds and removes ACLs.

use std::collections::BTreeSet;

use anyhow::Context as _;
use milena::Admin;
use milena::admin::{
    AclBinding, AclFilter, AclOperation, AclPermission, PatternType, ResourcePattern, ResourceType,
};
use serde_json::{Value, json};

use crate::args::Global;
use crate::args::acls::{AclArgs, AclsCommand};
use crate::client::{Access, with_admin};
use crate::output::{Align, print, print_lines, table};
use crate::{Outcome, say, usage_error};

const NO_MATCH: &str = "no ACL matches; `milena acls list` shows the existing ones, and a \
    prefixed ACL needs --prefixed";

pub(crate) async fn run(global: &Global, command: &AclsCommand) -> anyhow::Result<Outcome> {
    match command {
        AclsCommand::List { resources, principal, json, properties } => {
            let is_prefixed = false;
            let filters = all_or(
                resources.patterns(is_prefixed).into_iter().map(AclFilter::from),
                AclFilter::default(),
            );

            // `Match` finds every ACL that applies to a resource, including prefixed and wildcard
            // ones.
            let to_match_filter = |filter| AclFilter {
                pattern_type: PatternType::Match,
                principal: principal.clone(),
                ..filter
            };
            let filters = filters.into_iter().map(to_match_filter).collect();

            with_admin(global, Access::Read, properties, async |admin| {
                print_acls(&describe(admin, filters).await?, *json)
            })
            .await
        }
        AclsCommand::Add(args) => {
            let acls = combinations(args)?.into_iter().filter_map(to_binding).collect();
            with_admin(global, Access::Change, &args.properties, async |admin| {
                add(admin, acls).await
            })
            .await
        }
        AclsCommand::Remove { acls, dry_run } => {
            let filters = combinations(acls)?;
            with_admin(global, Access::Change, &acls.properties, async |admin| {
                remove(admin, filters, *dry_run).await
            })
            .await
        }
    }
}

/// Returns a filter for each combination of the options. An option that is left out matches any
/// value.
fn combinations(args: &AclArgs) -> anyhow::Result<Vec<AclFilter>> {
    let allowed = args.allow_principal.iter().map(|name| (Some(name), AclPermission::Allow));
    let denied = args.deny_principal.iter().map(|name| (Some(name), AclPermission::Deny));
    let principals = all_or(allowed.chain(denied), (None, AclPermission::Any));
    let hosts = all_or(args.host.iter().map(Some), None);

    let mut filters = Vec::new();
    for pattern in args.resources.patterns(args.prefixed) {
        for operation in operations(args, pattern.resource_type)? {
            for &(principal, permission) in &principals {
                let filter = AclFilter {
                    principal: principal.cloned(),
                    operation,
                    permission,
                    ..pattern.clone().into()
                };
                filters.extend(
                    hosts.iter().map(|host| AclFilter { host: host.cloned(), ..filter.clone() }),
                );
            }
        }
    }

    Ok(filters)
}

/// `--producer` and `--consumer` have the meaning that they have in `kafka-acls`.
fn operations(args: &AclArgs, resource_type: ResourceType) -> anyhow::Result<Vec<AclOperation>> {
    use AclOperation::{Any, Create, Describe, Read, Write};
    let (producer, consumer): (&[_], &[_]) = match resource_type {
        ResourceType::Topic => (&[Write, Describe, Create], &[Read, Describe]),
        ResourceType::Group => (&[], &[Read]),
        ResourceType::TransactionalId => (&[Write, Describe], &[]),
        _ => (&[], &[]),
    };

    let mut operations = BTreeSet::from_iter(args.operation.iter().copied());
    if args.producer {
        operations.extend(producer);
    }
    if args.consumer {
        operations.extend(consumer);
    }

    if operations.is_empty() && (args.producer || args.consumer) {
        return Err(usage_error(format!(
            "this role has no operation on a {resource_type}: omit the resource, or use --operation"
        )));
    }
    Ok(all_or(operations.into_iter(), Any))
}

/// Returns the values, or only the default if there are none.
fn all_or<T>(values: impl Iterator<Item = T>, default: T) -> Vec<T> {
    let values: Vec<T> = values.collect();
    if values.is_empty() { vec![default] } else { values }
}

/// Returns `None` if the filter has no resource name or no principal, because an ACL needs both.
fn to_binding(filter: AclFilter) -> Option<AclBinding> {
    let AclFilter { resource_type, name, pattern_type, principal, host, operation, permission } =
        filter;
    let pattern = ResourcePattern { resource_type, name: name?, pattern_type };
    Some(AclBinding {
        pattern,
        principal: principal?,
        host: host.unwrap_or("*".to_owned()),
        operation,
        permission,
    })
}

async fn describe(admin: &Admin, filters: Vec<AclFilter>) -> anyhow::Result<BTreeSet<AclBinding>> {
    let mut acls = BTreeSet::new();
    for filter in filters {
        acls.extend(admin.describe_acls(filter).await.context("cannot list the ACLs")?);
    }
    Ok(acls)
}

async fn add(admin: &Admin, acls: BTreeSet<AclBinding>) -> anyhow::Result<Outcome> {
    let results = admin.create_acls(acls).await.context("cannot add ACLs")?;
    report(
        "added",
        "cannot add ACLs",
        results.into_iter().map(|(acl, result)| result.map(|()| [acl])),
    )
}

async fn remove(
    admin: &Admin,
    filters: Vec<AclFilter>,
    is_dry_run: bool,
) -> anyhow::Result<Outcome> {
    const FAILED: &str = "cannot remove ACLs";
    if is_dry_run {
        return report("would remove", FAILED, [Ok(describe(admin, filters).await?)]);
    }

    let results = admin.delete_acls(filters).await.context(FAILED)?;
    report("removed", FAILED, results.into_iter().map(|(_, result)| result))
}

/// Prints each changed ACL after the verb `done`, and each distinct error after the text `failed`.
fn report<A: IntoIterator<Item = AclBinding>>(
    done: &str,
    failed: &str,
    results: impl IntoIterator<Item = milena::Result<A>>,
) -> anyhow::Result<Outcome> {
    let mut changed = BTreeSet::new();
    let mut errors = BTreeSet::new();

    for result in results {
        match result {
            Ok(acls) => changed.extend(acls),
            Err(error) => errors.extend([format!("{failed}: {error}")]),
        }
    }

    anyhow::ensure!(!changed.is_empty() || !errors.is_empty(), NO_MATCH);
    errors.iter().for_each(|error| say(error));
    let outcome = print(&changed.iter().map(|acl| format!("{done} {acl}\n")).collect::<String>())?;
    Ok(if errors.is_empty() { outcome } else { Outcome::Failed })
}

fn print_acls(acls: &BTreeSet<AclBinding>, as_json: bool) -> anyhow::Result<Outcome> {
    const COLUMNS: [&str; 7] =
        ["RESOURCE", "NAME", "PATTERN", "PRINCIPAL", "HOST", "OPERATION", "PERMISSION"];
    let rows = acls.iter().map(|AclBinding { pattern, principal, host, operation, permission }| {
        let ResourcePattern { resource_type, name, pattern_type } = pattern;
        [
            resource_type.name(),
            name,
            pattern_type.name(),
            principal,
            host,
            operation.name(),
            permission.name(),
        ]
        .map(str::to_owned)
    });

    if as_json {
        let field = |(column, text): (&str, String)| (column.to_lowercase(), json!(text));
        return print_lines(
            rows.map(|row| Value::Object(COLUMNS.into_iter().zip(row).map(field).collect())),
        );
    }

    if acls.is_empty() {
        say("no ACLs found; add one with `milena acls add`");
        return Ok(Outcome::Done);
    }
    print(&table(COLUMNS.map(|column| (column, Align::Left)), rows))
}
