//! Waits for tests: for records, and for a group. The error of a wait says what was there instead.

use std::future::IntoFuture;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout_at};

use super::groups::{GroupDetails, GroupOffset, GroupStatus, RETRY_INTERVAL};
use super::positions::PositionsWait;
use super::records::StoredRecord;
use super::{ClusterError, EmbeddedCluster, MAX_NAMED_PARTITIONS, WAIT_TIMEOUT};
use crate::tasks::{BoxFuture, MAX_TIMEOUT};

/// Each look at the cluster has at least this time, so that a short timeout still tells what is
/// there, and so that the last look can finish.
const MIN_LOOK_TIMEOUT: Duration = Duration::from_secs(1);

/// The result of one look at the cluster.
enum Progress<T> {
    Done(T),
    /// Describes the current state, for the error after a timeout.
    Waiting(String),
}

/// See [`EmbeddedCluster::wait_for_records`].
#[derive(Debug)]
#[must_use = "a wait does nothing until it is awaited"]
pub struct RecordsWait<'a> {
    cluster: &'a EmbeddedCluster,
    topic: String,
    count: usize,
    timeout: Duration,
}

/// See [`EmbeddedCluster::wait_for_group`].
#[derive(Debug)]
#[must_use = "a wait does nothing until it is awaited"]
pub struct GroupWait<'a> {
    cluster: &'a EmbeddedCluster,
    group: String,
    members: Option<usize>,
    is_caught_up: bool,
    timeout: Duration,
    /// Exists while the group is stable with the wanted members.
    positions: Mutex<Option<PositionsWait>>,
}

impl EmbeddedCluster {
    /// Waits until a topic has at least `count` [committed records](Self::committed_records), and
    /// returns all of them. The topic need not exist yet.
    ///
    /// The wait fails with [`ClusterError::TimedOut`] after 30 s, or with
    /// [`ClusterError::UnreadableLog`].
    pub fn wait_for_records(&self, topic: &str, count: usize) -> RecordsWait<'_> {
        RecordsWait { cluster: self, topic: topic.to_owned(), count, timeout: WAIT_TIMEOUT }
    }

    /// Waits until a group is stable and has a member, or else for the conditions that you add.
    /// Without a condition, it waits for positions like [`members`](GroupWait::members).
    ///
    /// The wait fails with [`ClusterError::TimedOut`] after 30 s, or with
    /// [`ClusterError::UnreadableLog`].
    pub fn wait_for_group(&self, group: &str) -> GroupWait<'_> {
        GroupWait {
            cluster: self,
            group: group.to_owned(),
            members: None,
            is_caught_up: false,
            timeout: WAIT_TIMEOUT,
            positions: Mutex::default(),
        }
    }

    /// Calls `look` until it returns the awaited value, or until the timeout. Its argument says
    /// whether this is the last look, which begins when the time is up.
    async fn poll<'a, T>(
        &self,
        what: String,
        timeout: Duration,
        look: impl Fn(bool) -> BoxFuture<'a, Result<Progress<T>, ClusterError>>,
    ) -> Result<T, ClusterError> {
        let polling = async {
            let until = Instant::now() + timeout.min(MAX_TIMEOUT);
            let mut instead = "a leader or the coordinator is missing".to_owned();

            loop {
                let looked_at = Instant::now();
                let is_last = looked_at >= until;
                match timeout_at(until.max(looked_at + MIN_LOOK_TIMEOUT), look(is_last)).await {
                    Ok(Ok(Progress::Done(value))) => return Ok(value),
                    Ok(Ok(Progress::Waiting(found))) => instead = found,
                    Ok(Err(ClusterError::UnknownTopic(_))) => {
                        "the topic does not exist".clone_into(&mut instead);
                    }
                    Ok(Err(ClusterError::TimedOut { what, .. })) => {
                        instead = format!("missing: {what}");
                    }
                    Ok(Err(error)) => return Err(error),
                    Err(_) => break,
                }
                if is_last {
                    break;
                }

                // Reading a large topic takes CPU time from the code under test, so pause for twice
                // as long as the last look took, within limits.
                sleep(RETRY_INTERVAL.max(looked_at.elapsed() * 2).min(MIN_LOOK_TIMEOUT)).await;
            }

            Err(ClusterError::TimedOut { what: format!("{what}: {instead}"), waited: timeout })
        };

        self.runtime.run(polling).await
    }
}

impl RecordsWait<'_> {
    /// Sets the longest time of the wait.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    async fn look(&self) -> Result<Progress<Vec<StoredRecord>>, ClusterError> {
        // Writes in progress are left to a later look, because there may be enough without them.
        let only_committed = true;
        let records = self.cluster.read_topic(&self.topic, only_committed).await?;
        if records.len() >= self.count {
            return Ok(Progress::Done(records));
        }

        let mut found = format!("it has {}", records.len());
        if self.cluster.has_uncommitted_records(&self.topic) {
            found += ", and more in open or aborted transactions";
        }
        Ok(Progress::Waiting(found))
    }
}

impl<'a> IntoFuture for RecordsWait<'a> {
    type Output = Result<Vec<StoredRecord>, ClusterError>;
    type IntoFuture = std::pin::Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let what = format!("{} committed records in {}", self.count, self.topic);
            self.cluster.poll(what, self.timeout, |_| Box::pin(self.look())).await
        })
    }
}

impl GroupWait<'_> {
    /// Waits until the group has committed all records of its topics.
    ///
    /// That also holds for a group whose members have died, because its topics are then only those
    /// with a commit. So add [`members`](Self::members) while the service should be running.
    pub fn caught_up(mut self) -> Self {
        self.is_caught_up = true;
        self
    }

    /// Waits until the group has exactly this number of members, and no rebalance is in progress.
    /// The group must exist even if the number is 0.
    ///
    /// It then waits until each partition has an owner with a position, so that even a member with
    /// `auto.offset.reset=latest` gets the next record. A committed offset shows that position, and
    /// so does a fetch with the owner's `client.id`. This part of the wait ends without an error
    /// after 3 s, or at the [`timeout`](Self::timeout) if that comes first, because a member that
    /// is paused or does not poll never fetches.
    pub fn members(mut self, count: usize) -> Self {
        self.members = Some(count);
        self
    }

    /// Sets the longest time of the wait.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    async fn look(&self, is_last: bool) -> Result<Progress<GroupStatus>, ClusterError> {
        let details = self.cluster.group_details(&self.group).await?;
        let group = &details.status;

        let is_stable = group.state == "Stable";
        let has_members = match self.members {
            Some(count) => group.members.len() == count && (is_stable || group.state == "Empty"),
            None => is_stable || self.is_caught_up,
        };

        // A sound member may never show a position, so that alone must not fail the wait.
        let needs_positions = !is_last && (self.members.is_some() || !self.is_caught_up);
        let is_ready = if has_members && needs_positions {
            self.is_positions_wait_over(&details)
        } else {
            *self.positions.lock() = None;
            has_members
        };

        if is_ready && (!self.is_caught_up || group.is_caught_up()) {
            return Ok(Progress::Done(details.status));
        }

        if group.state == "Dead" {
            return Ok(Progress::Waiting("the group does not exist".to_owned()));
        }

        let members: Vec<&str> =
            group.members.iter().map(|member| member.client_id.as_str()).collect();
        let mut found = vec![format!("it is {} with the members {members:?}", group.state)];
        if self.is_caught_up {
            let behind = group.offsets.iter().filter(|offset| !offset.is_caught_up);
            for offset in behind.take(MAX_NAMED_PARTITIONS) {
                let committed = match offset.committed {
                    Some(at) => format!("committed {at}"),
                    None => "no commit".to_owned(),
                };
                let GroupOffset { topic, partition, end, .. } = offset;
                found.push(format!("{topic}-{partition}: {committed}, end {end}"));
            }
        }

        Ok(Progress::Waiting(found.join("; ")))
    }

    fn is_positions_wait_over(&self, group: &GroupDetails) -> bool {
        let members = &group.status.members;

        let mut positions = self.positions.lock();
        positions.take_if(|wait| !wait.is_for(members));
        let wait = positions.get_or_insert_with(|| PositionsWait::begin(self.cluster, members));
        wait.is_over(group)
    }
}

impl<'a> IntoFuture for GroupWait<'a> {
    type Output = Result<GroupStatus, ClusterError>;
    type IntoFuture = std::pin::Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let goal = match (self.members, self.is_caught_up) {
                (Some(count), true) => format!("to have {count} members and to catch up"),
                (Some(count), false) => format!("to have {count} members"),
                (None, true) => "to catch up".to_owned(),
                (None, false) => "to be stable".to_owned(),
            };
            let what = format!("group {} {goal}", self.group);
            self.cluster.poll(what, self.timeout, |is_last| Box::pin(self.look(is_last))).await
        })
    }
}
