//! Polls the groups. This is the only poll that runs without a tab, because the history of the lag
//! needs it (behaviour ui_13).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use milena::admin::{GroupLag, GroupState, GroupType};
use tokio::time::{Instant, timeout_at};

use crate::app::groups::{
    CHANNEL, FirstUnread, GroupParams, GroupsSnapshot, MAX_GROUPS, WatchedGroup,
};
use crate::app::{App, POLL_TIMEOUT, now_ms};
use crate::http::Paging;
use crate::records::{SHORT_POLL_MS, first_record};

const INTERVAL: Duration = Duration::from_secs(10);
/// The maximum number of Fetch requests in one poll. Measuring a group's lag in seconds takes one,
/// so with more lagging groups they take turns.
const MAX_FETCHES: usize = 20;

pub(crate) async fn poll(app: Arc<App>) {
    let mut is_requested = false;
    loop {
        let mut snapshot = GroupsSnapshot::clone(&app.groups.latest());
        snapshot.error = update(&app, &mut snapshot).await.err().map(|error| error.to_string());
        let is_shown = app.live.is_wanted(CHANNEL);
        if is_requested || is_shown {
            read_first_unread(&app, &mut snapshot).await;
        }

        snapshot.largest_lags = largest_lags(&snapshot);
        app.groups.set(snapshot, INTERVAL);
        publish(&app, &app.groups.latest());

        // Poll immediately when the first tab opens, instead of at the next interval.
        let first_tab = async {
            let mut was_shown = is_shown;
            loop {
                let is_shown = app.live.is_wanted(CHANNEL);
                if is_shown && !was_shown {
                    break;
                }
                was_shown = is_shown;
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        is_requested = tokio::select! {
            is_requested = app.groups.wait_until_due(|| true) => is_requested,
            () = first_tab => true,
        };
    }
}

fn publish(app: &App, snapshot: &GroupsSnapshot) {
    app.live.publish_state(
        CHANNEL,
        "groups",
        &snapshot.to_json(&GroupParams::default(), &Paging::default()),
    );
    for (name, group) in &snapshot.groups {
        let channel = format!("group:{name}");
        if app.live.is_wanted(&channel) {
            app.live.publish_change(&channel, "group", &group.detail(&Paging::default()));
        }
    }
}

/// Updates the groups whose brokers answer. The others keep their old figures, and the first error
/// is returned.
async fn update(app: &App, snapshot: &mut GroupsSnapshot) -> milena::Result<()> {
    let mut names = Vec::new();
    let mut outcome = Ok(());
    snapshot.silent_brokers.clear();
    snapshot.streams_groups = 0;

    // Mark all groups as old. `next_state` removes the mark from those that are updated completely.
    for group in snapshot.groups.values_mut() {
        group.old_since.get_or_insert(group.updated_at);
    }

    for (broker, listed) in app.admin.list_groups().timeout(POLL_TIMEOUT).await? {
        // An error without a code means that the broker has not responded.
        if listed.as_ref().is_err_and(|error| error.code().is_none()) {
            snapshot.silent_brokers.push(broker);
        }
        outcome = outcome.and(listed.map(|groups| {
            snapshot.streams_groups +=
                groups.iter().filter(|group| group.group_type == GroupType::Streams).count();
            let consumers = groups.into_iter().filter(|group| {
                matches!(
                    group.group_type,
                    GroupType::Classic | GroupType::Consumer | GroupType::Share
                )
            });
            names.extend(consumers.map(|group| (group.state == GroupState::Empty, group.group_id)));
        }));
    }

    // Groups whose pages are open come first, then those with members.
    names.sort_unstable();
    names.sort_by_cached_key(|(_, name)| !app.live.is_wanted(&format!("group:{name}")));
    snapshot.omitted = names.iter().skip(MAX_GROUPS).map(|(_, name)| name.clone()).collect();
    let names: BTreeSet<String> =
        names.into_iter().take(MAX_GROUPS).map(|(_, name)| name).collect();

    // After an error, a group may be missing only because its broker has not answered, so keep it
    // unless there are too many.
    if outcome.is_ok() || snapshot.groups.len() > MAX_GROUPS {
        snapshot.groups.retain(|name, _| names.contains(name));
    }
    if names.is_empty() {
        return outcome;
    }

    let report = app.admin.describe_group_lag(&names).timeout(POLL_TIMEOUT).await?;
    for (name, group) in report.groups {
        match group {
            Err(error) | Ok(GroupLag { offsets_error: Some(error), .. }) => {
                outcome = outcome.and(Err(error));
            }
            Ok(lag) => {
                let group = next_state(snapshot.groups.remove(&name), lag);
                if group.old_since.is_some()
                    && let Some(error) = report.end_errors.first()
                {
                    outcome = outcome.and(Err(error.clone()));
                }
                snapshot.groups.insert(name, group);
            }
        }
    }
    outcome
}

fn next_state(old: Option<WatchedGroup>, mut lag: GroupLag) -> WatchedGroup {
    let mut old_ends = BTreeSet::new();
    // A partition without a leader keeps its last end. Otherwise its lag would seem to be gone.
    for (id, before) in
        old.iter().flat_map(|old| &old.partitions).filter(|(_, before)| before.end.is_some())
    {
        if let Some(partition) =
            lag.partitions.get_mut(id).filter(|partition| partition.end.is_none())
        {
            // The commit may be newer than the end offset that we know. That must not be shown as
            // an offset beyond the log end.
            partition.end = if before.is_beyond_end() {
                before.end
            } else {
                before.end.max(partition.committed)
            };
            partition.start = before.start;
            old_ends.insert(id.clone());
        }
    }

    let mut partitions = Vec::from_iter(lag.partitions);
    partitions.sort_by_key(|(_, partition)| {
        (partition.is_topic_unassigned, !partition.is_beyond_end(), Reverse(partition.lag()))
    });

    let (history, progress, first_unread, old_since) = old
        .map(|old| (old.history, old.progress, old.first_unread, old.old_since))
        .unwrap_or_default();
    let mut group = WatchedGroup {
        description: lag.description,
        partitions,
        updated_at: now_ms(),
        old_since: if old_ends.is_empty() { None } else { old_since },
        old_ends,
        history,
        progress,
        first_unread,
    };

    group.progress.update(
        &group.partitions,
        !group.description.members.is_empty(),
        group.updated_at,
    );
    if group.old_since.is_none()
        && let Some(lag) = group.lag(None)
    {
        group.history.push(group.updated_at, lag as f64);
    }
    group
}

async fn read_first_unread(app: &App, snapshot: &mut GroupsSnapshot) {
    let is_known = |group: &WatchedGroup| {
        group.knows_first_unread()
            && group.first_unread.as_ref().is_some_and(|unread| unread.timestamp.is_some())
    };

    let mut due: Vec<_> = snapshot
        .groups
        .values_mut()
        .filter(|group| group.lag(None) > Some(0) && !is_known(group))
        .collect();

    // Take turns: first the groups that were never read, then those that were read longest ago.
    due.sort_by_key(|group| {
        (group.first_unread.as_ref().map(|unread| unread.read_at), Reverse(group.lag(None)))
    });
    due.truncate(MAX_FETCHES);
    if due.is_empty() {
        return;
    }

    let Ok(mut consumer) = app.config.consumer(SHORT_POLL_MS) else { return };

    let deadline = Instant::now() + POLL_TIMEOUT;
    for group in due {
        let Some((id, slowest)) = group.slowest().cloned() else { continue };
        let (Some(first), Some(end)) = (slowest.next_offset(), slowest.end) else { continue };

        let read = timeout_at(deadline, first_record(&mut consumer, &id, first..end)).await;
        let timestamp = match read {
            Ok(Ok(Some(record))) if record.timestamp >= 0 => Some(record.timestamp),
            _ => None,
        };

        group.first_unread =
            Some(FirstUnread { position: (id, first), timestamp, read_at: group.updated_at });
        if Instant::now() >= deadline {
            break;
        }
    }
}

fn largest_lags(snapshot: &GroupsSnapshot) -> BTreeMap<Arc<str>, i64> {
    let mut largest = BTreeMap::<Arc<str>, i64>::new();
    for group in snapshot.groups.values() {
        for topic in group.topics() {
            if let Some(lag) = group.lag(Some(topic)) {
                let of_topic = largest.entry(topic.into()).or_default();
                *of_topic = lag.max(*of_topic);
            }
        }
    }
    largest
}
