//! `milena groups list` and `describe`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use anyhow::Context as _;
use milena::admin::{GroupDescription, GroupLag, GroupListing, LagSummary, PartitionLag};
use milena::{Admin, ErrorCode};
use serde_json::{Value, json};

use super::report;
use crate::args::Global;
use crate::args::groups::ViewArgs;
use crate::client::{Access, with_admin};
use crate::output::Align::{Left, Right};
use crate::output::{Sink, partition_list, print, printable_line, table};
use crate::{Outcome, say};

const WATCH_INTERVAL: Duration = Duration::from_secs(1);
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// One line per group.
    Summary,
    Partitions,
}

/// The groups at one time.
#[derive(Default)]
struct DescribedGroups {
    groups: Vec<GroupLag>,
    /// Groups that cannot be described, such as streams groups.
    only_listed: Vec<GroupListing>,
    /// The errors of single brokers, groups and partitions.
    errors: Vec<String>,
}

impl DescribedGroups {
    fn is_empty(&self) -> bool {
        self.groups.is_empty() && self.only_listed.is_empty() && self.errors.is_empty()
    }

    /// Collects these groups, or all if `names` is empty.
    async fn collect(admin: &Admin, names: &BTreeSet<&str>) -> milena::Result<Self> {
        let mut snapshot = Self::default();
        let mut listed = BTreeMap::new();
        if names.is_empty() {
            for (_, groups) in admin.list_groups().await? {
                match groups {
                    Ok(groups) => {
                        listed.extend(
                            groups.into_iter().map(|group| (group.group_id.clone(), group)),
                        );
                    }
                    Err(error) => snapshot.errors.push(error.to_string()),
                }
            }
        }

        let ids = names.iter().copied().chain(listed.keys().map(String::as_str));
        let report = admin.describe_group_lag(ids).await?;
        for (id, group) in report.groups {
            match group {
                Ok(group) => {
                    snapshot.errors.extend(group.offsets_error.iter().map(ToString::to_string));
                    snapshot.groups.push(group);
                }
                Err(error) => {
                    if error.code() != Some(ErrorCode::GROUP_ID_NOT_FOUND) {
                        snapshot.errors.push(error.to_string());
                    } else if !names.is_empty() {
                        snapshot.errors.push(format!(
                            "there is no consumer or share group {id}; list the groups with \
                             `milena groups list`"
                        ));
                    }
                    snapshot.only_listed.extend(listed.remove(&id));
                }
            }
        }

        snapshot.errors.extend(report.end_errors.iter().map(ToString::to_string));
        Ok(snapshot)
    }
}

/// Shows these groups, or all if `names` is empty.
pub(super) async fn run(
    global: &Global,
    names: &BTreeSet<&str>,
    detail: Detail,
    args: &ViewArgs,
) -> anyhow::Result<Outcome> {
    let outcome = with_admin(global, Access::Read, &args.properties, async |admin| {
        if args.watch {
            return watch(admin, names, detail, args.json).await;
        }

        let snapshot =
            DescribedGroups::collect(admin, names).await.context("cannot describe groups")?;
        if snapshot.is_empty() {
            say("there are no groups; `milena consume -g GROUP -t TOPIC` creates one");
        } else {
            print(&render(&snapshot, detail, args.json))?;
        }
        Ok(report(&snapshot.errors))
    });

    // Ctrl-C is the usual end of --watch.
    outcome.await.map(|outcome| if args.watch { Outcome::Done } else { outcome })
}

/// Prints the groups whenever they have changed, until the output is closed.
async fn watch(
    admin: &Admin,
    names: &BTreeSet<&str>,
    detail: Detail,
    is_json: bool,
) -> anyhow::Result<Outcome> {
    let clear = if !is_json && io::stdout().is_terminal() { CLEAR_SCREEN } else { "" };
    let gap = if is_json { "" } else { "\n" };
    let mut out = Sink::stdout();
    let mut last_printed = None;

    loop {
        let current = match DescribedGroups::collect(admin, names).await {
            Ok(snapshot) => (render(&snapshot, detail, is_json), snapshot.errors),
            Err(error) if error.is_retriable() => (String::new(), vec![error.to_string()]),
            Err(error) => return Err(error).context("cannot describe groups"),
        };

        if last_printed.as_ref() != Some(&current) {
            let (text, errors) = last_printed.insert(current);
            let is_open = out.print(|out| {
                out.write_trusted(clear.as_bytes())?;
                write!(out, "{text}{gap}")
            })?;
            if !(is_open && out.flush()?) {
                return Ok(Outcome::Done);
            }
            report(errors);
        }

        tokio::time::sleep(WATCH_INTERVAL).await;
    }
}

fn render(snapshot: &DescribedGroups, detail: Detail, is_json: bool) -> String {
    if is_json {
        let listed = snapshot.only_listed.iter().map(|group| {
            json!({
                "group": group.group_id,
                "type": group.group_type.as_str(),
                "state": group.state.as_str(),
            })
        });
        let objects = snapshot.groups.iter().map(|group| as_json(group, detail)).chain(listed);
        return objects.map(|object| object.to_string() + "\n").collect();
    }

    if detail == Detail::Partitions {
        return snapshot.groups.iter().map(description).collect::<Vec<_>>().join("\n");
    }

    let described = snapshot.groups.iter().map(|group| {
        let GroupDescription { group_id, group_type, state, members, .. } = &group.description;
        [
            text(group_id),
            text(group_type.as_str()),
            text(state.as_str()),
            members.len().to_string(),
            total(group),
            warnings(&group.summary()).join("; "),
        ]
    });

    let listed = snapshot.only_listed.iter().map(|group| {
        [
            text(&group.group_id),
            text(group.group_type.as_str()),
            text(group.state.as_str()),
            number(None),
            number(None),
            String::new(),
        ]
    });

    table(
        [
            ("GROUP", Left),
            ("TYPE", Left),
            ("STATE", Left),
            ("MEMBERS", Right),
            ("LAG", Right),
            ("", Left),
        ],
        described.chain(listed),
    )
}

fn description(group: &GroupLag) -> String {
    let GroupDescription { group_id, group_type, state, assignor, group_epoch, members, .. } =
        &group.description;
    let assignor =
        if assignor.is_empty() { String::new() } else { format!(", assignor {}", text(assignor)) };
    let epoch = group_epoch.map_or_else(String::new, |epoch| format!(", epoch {epoch}"));
    let mut lines = format!(
        "group {}: {group_type}, {state}{assignor}{epoch}, lag {}\n",
        text(group_id),
        total(group)
    );
    for warning in warnings(&group.summary()) {
        lines += &format!("warning: {warning}\n");
    }

    if !members.is_empty() {
        let rows = members.iter().map(|member| {
            let instance = member.instance_id.as_deref().unwrap_or_default();
            [
                &*member.member_id,
                instance,
                &member.client_id,
                &member.host,
                &partition_list(&member.assignment),
            ]
            .map(text)
        });
        lines += &table(
            ["MEMBER", "INSTANCE", "CLIENT", "HOST", "PARTITIONS"].map(|name| (name, Left)),
            rows,
        );
    }

    let columns = [
        ("TOPIC", Left),
        ("PARTITION", Right),
        (if group.description.is_share_group() { "START" } else { "COMMITTED" }, Right),
        ("END", Right),
        ("LAG", Right),
        ("MEMBER", Left),
        ("", Left),
    ];
    let rows = group.partitions.iter().map(|(partition, lag)| {
        let owner = match owners(group, lag) {
            several if several.len() > 1 => format!("{} members", several.len()),
            one => one.concat(),
        };
        [
            text(&partition.topic),
            partition.partition.to_string(),
            number(lag.committed),
            number(lag.end),
            number(lag.lag()),
            text(&owner),
            note(lag),
        ]
    });
    lines + &table(columns, rows)
}

fn as_json(group: &GroupLag, detail: Detail) -> Value {
    let GroupDescription {
        group_id,
        group_type,
        protocol_type,
        state,
        assignor,
        group_epoch,
        members,
        ..
    } = &group.description;
    let summary = group.summary();

    let mut object = json!({
        "group": group_id,
        "type": group_type.as_str(),
        "protocol_type": protocol_type,
        "state": state.as_str(),
        "assignor": assignor,
        "epoch": group_epoch,
        "member_count": members.len(),
        "lag": summary.total,
        "lag_is_partial": summary.is_partial(),
        "partitions_beyond_end": summary.partitions_beyond_end,
        "deleted_unread": summary.deleted_unread,
    });

    if detail == Detail::Partitions {
        let members = members.iter().map(|member| {
            json!({
                "member": member.member_id,
                "instance": member.instance_id,
                "client": member.client_id,
                "host": member.host,
                "epoch": member.member_epoch,
            })
        });
        let partitions = group.partitions.iter().map(|(partition, lag)| {
            json!({
                "topic": &*partition.topic,
                "partition": partition.partition,
                "committed": lag.committed,
                "start": lag.start,
                "end": lag.end,
                "lag": lag.lag(),
                "is_beyond_end": lag.is_beyond_end(),
                "deleted_unread": lag.deleted_unread(),
                "is_topic_unassigned": lag.is_topic_unassigned,
                "member": owners(group, lag).first(),
                "members": owners(group, lag),
            })
        });

        object["members"] = members.collect();
        object["partitions"] = partitions.collect();
    }
    object
}

fn owners<'a>(group: &'a GroupLag, partition: &PartitionLag) -> Vec<&'a str> {
    partition.owners.iter().map(|index| &*group.description.members[*index].member_id).collect()
}

/// Formats a name. Other clients choose the names, so they must not send control characters to the
/// terminal.
fn text(name: &str) -> String {
    if name.is_empty() { "-".to_owned() } else { printable_line(name) }
}

/// Formats the total lag of a group. A `+`, as in `62+`, means that the lag of some partitions is
/// unknown.
fn total(group: &GroupLag) -> String {
    match group.total() {
        Some(lag) if group.is_total_partial() => format!("{lag}+"),
        lag => number(lag),
    }
}

/// Returns what the total of a group does not show.
fn warnings(summary: &LagSummary) -> Vec<String> {
    let mut warnings = Vec::new();
    match summary.partitions_beyond_end {
        0 => {}
        1 => warnings.push("1 offset is beyond the end".to_owned()),
        count => warnings.push(format!("{count} offsets are beyond the end")),
    }
    if summary.deleted_unread > 0 {
        warnings.push(format!("{} deleted unread", summary.deleted_unread));
    }
    warnings
}

fn note(partition: &PartitionLag) -> String {
    if partition.is_topic_unassigned {
        return "not in the total: no member reads this topic".to_owned();
    }
    if partition.is_beyond_end() {
        return "beyond the end".to_owned();
    }

    match partition.deleted_unread() {
        0 => String::new(),
        deleted => format!("{deleted} deleted unread"),
    }
}

pub(super) fn number(value: Option<i64>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}
