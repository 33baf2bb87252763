//! `milena users`: lists, adds and removes SCRAM users.

use std::io::{self, IsTerminal as _};

use anyhow::Context as _;
use milena::Admin;
use milena::admin::{ScramAlteration, ScramMechanism};
use serde_json::json;

use crate::args::{Global, PasswordArg, UserArgs, UsersCommand};
use crate::client::{Access, with_admin};
use crate::cluster::Cluster;
use crate::output::{Align, print, print_lines, table};
use crate::settings::resolve;
use crate::{Outcome, in_one_line, say, usage_error};

pub(crate) async fn run(global: &Global, command: &UsersCommand) -> anyhow::Result<Outcome> {
    match command {
        UsersCommand::List { json, properties } => {
            if let Some(reason) = Cluster::without_data(global) {
                say(&format!("there are no users: {reason}"));
                return Ok(Outcome::Done);
            }
            with_admin(global, Access::Read, properties, async |admin| list(admin, *json).await)
                .await
        }
        UsersCommand::Add { user, password, iterations } => {
            let password = read_password(password.as_ref())?;
            with_admin(global, Access::Change, &user.properties, async |admin| {
                add(admin, user, &password, *iterations).await
            })
            .await
        }
        UsersCommand::Remove(user) => {
            with_admin(global, Access::Change, &user.properties, async |admin| {
                remove(admin, user).await
            })
            .await
        }
    }
}

fn read_password(argument: Option<&PasswordArg>) -> anyhow::Result<String> {
    let password = match argument {
        Some(PasswordArg(text)) => {
            resolve(text).map_err(|error| usage_error(in_one_line(&error)))?
        }
        // Do not read from a terminal, which would show the password.
        None if io::stdin().is_terminal() => String::new(),
        None => io::stdin()
            .lines()
            .next()
            .transpose()
            .context("cannot read the password")?
            .unwrap_or_default(),
    };

    if password.is_empty() {
        return Err(usage_error(
            "no password: pipe it to standard input, or use --password '${env:NAME}' or \
             '${file:PATH}'",
        ));
    }
    Ok(password)
}

async fn list(admin: &Admin, as_json: bool) -> anyhow::Result<Outcome> {
    let users = admin.list_user_scram_credentials().await.context("cannot list the users")?;
    let rows = users.iter().flat_map(|(user, infos)| {
        infos.iter().map(move |info| (user, info.mechanism.to_string(), info.iterations))
    });

    if as_json {
        return print_lines(rows.map(|(user, mechanism, iterations)| {
            json!({ "user": user, "mechanism": mechanism, "iterations": iterations })
        }));
    }

    if users.is_empty() {
        say("there are no users; add one with `milena users add NAME`");
        return Ok(Outcome::Done);
    }

    let columns = [("USER", Align::Left), ("MECHANISM", Align::Left), ("ITERATIONS", Align::Right)];
    print(&table(
        columns,
        rows.map(|(user, mechanism, iterations)| [user.clone(), mechanism, iterations.to_string()]),
    ))
}

async fn add(
    admin: &Admin,
    user: &UserArgs,
    password: &str,
    iterations: u16,
) -> anyhow::Result<Outcome> {
    let mechanisms = match user.mechanism {
        Some(only) => vec![only],
        None => vec![ScramMechanism::Sha256, ScramMechanism::Sha512],
    };

    // A request can change only one credential of a user, so send one for each mechanism.
    for mechanism in mechanisms {
        let upsertion =
            ScramAlteration::upsert(&user.name, mechanism, password).iterations(iterations);
        alter(admin, upsertion).await.context("cannot add the user")?;
        print(&format!("set the {mechanism} password of {}\n", user.name))?;
    }
    Ok(Outcome::Done)
}

async fn remove(admin: &Admin, user: &UserArgs) -> anyhow::Result<Outcome> {
    const FAILED: &str = "cannot remove the user";
    let mechanisms = match user.mechanism {
        Some(only) => vec![only],
        None => {
            let described =
                admin.describe_user_scram_credentials([&user.name]).await.context(FAILED)?;
            described.all().context(FAILED)?.iter().flatten().map(|info| info.mechanism).collect()
        }
    };

    for mechanism in mechanisms {
        alter(admin, ScramAlteration::delete(&user.name, mechanism)).await.context(FAILED)?;
        print(&format!("removed the {mechanism} password of {}\n", user.name))?;
    }
    Ok(Outcome::Done)
}

async fn alter(admin: &Admin, alteration: ScramAlteration) -> milena::Result<()> {
    admin.alter_user_scram_credentials([alteration]).await?.all().map(drop)
}
