//! `milena groups`. Kafka: `ConsumerGroupCommand`.

mod changes;
mod view;

use std::collections::BTreeSet;

use anyhow::bail;

use self::view::Detail;
use crate::args::Global;
use crate::args::groups::GroupsCommand;
use crate::client::{Access, with_admin};
use crate::cluster::Cluster;
use crate::{Outcome, say};

pub(crate) async fn run(global: &Global, command: &GroupsCommand) -> anyhow::Result<Outcome> {
    if let Some(reason) = Cluster::without_data(global) {
        let GroupsCommand::List(_) = command else { bail!("there are no groups: {reason}") };
        say(&format!("there are no groups: {reason}"));
        return Ok(Outcome::Done);
    }

    match command {
        GroupsCommand::List(args) => {
            view::run(global, &BTreeSet::new(), Detail::Summary, args).await
        }
        GroupsCommand::Describe(args) => {
            view::run(global, &args.names.unique(), Detail::Partitions, &args.view).await
        }
        GroupsCommand::Reset(args) => {
            with_admin(global, Access::Change, &args.properties, async |admin| {
                changes::reset(admin, args).await
            })
            .await
        }
        GroupsCommand::Delete(args) => {
            with_admin(global, Access::Change, &args.properties, async |admin| {
                changes::delete(admin, args).await
            })
            .await
        }
    }
}

/// Prints the errors of items that did not stop the command.
fn report(errors: &[String]) -> Outcome {
    errors.iter().for_each(|error| say(error));
    if errors.is_empty() { Outcome::Done } else { Outcome::Failed }
}
