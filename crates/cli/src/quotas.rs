//! `milena quotas`: lists, sets and removes client quotas.

use anyhow::Context as _;
use milena::Admin;
use milena::admin::QuotaAlteration;
use serde_json::{Map, json};

use crate::args::Global;
use crate::args::quotas::{ListQuotasArgs, QuotasCommand};
use crate::client::{Access, with_admin};
use crate::cluster::Cluster;
use crate::output::{Align, print, print_lines, table};
use crate::{Outcome, say};

pub(crate) async fn run(global: &Global, command: QuotasCommand) -> anyhow::Result<Outcome> {
    let (clients, alteration) = match &command {
        QuotasCommand::List(args) => {
            if let Some(reason) = Cluster::without_data(global) {
                say(&format!("there are no quotas: {reason}"));
                return Ok(Outcome::Done);
            }
            return with_admin(global, Access::Read, &args.clients.properties, async |admin| {
                list(admin, args).await
            })
            .await;
        }
        QuotasCommand::Set { clients, quotas } => {
            let empty = QuotaAlteration::new(clients.entity());
            (
                clients,
                quotas.iter().fold(empty, |alteration, (key, rate)| alteration.set(key, *rate)),
            )
        }
        QuotasCommand::Remove { clients, keys } => (
            clients,
            keys.iter().fold(QuotaAlteration::new(clients.entity()), QuotaAlteration::remove),
        ),
    };

    let entity = clients.entity();
    let alter = async |admin: &Admin| {
        let altered =
            admin.alter_client_quotas([alteration]).await.and_then(milena::admin::PerItem::all);
        altered.with_context(|| format!("cannot change the quotas of {entity}"))?;
        print(&format!("changed the quotas of {entity}\n"))
    };
    with_admin(global, Access::Change, &clients.properties, alter).await
}

async fn list(admin: &Admin, args: &ListQuotasArgs) -> anyhow::Result<Outcome> {
    let entities = admin
        .describe_client_quotas(args.clients.entity())
        .await
        .context("cannot list the quotas")?;

    if args.json {
        return print_lines(entities.iter().map(|(entity, quotas)| {
            let parts =
                entity.parts().map(|(entity_type, name)| (entity_type.to_owned(), json!(name)));
            json!({ "entity": parts.collect::<Map<_, _>>(), "quotas": quotas })
        }));
    }

    if entities.is_empty() {
        say("no quotas found; set one with `milena quotas set`");
        return Ok(Outcome::Done);
    }

    let rows = entities.iter().flat_map(|(entity, quotas)| {
        quotas.iter().map(|(key, rate)| [entity.to_string(), key.clone(), rate.to_string()])
    });
    print(&table([("ENTITY", Align::Left), ("QUOTA", Align::Left), ("RATE", Align::Right)], rows))
}
