//! [`Host`]: the interpreter's connection to the process that owns the cluster and collects the observations.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The partitions of every script: two of the topic `t`, and one of the topic `u`.
pub(crate) const PARTITIONS: [&str; 3] = ["t0", "t1", "u0"];
/// The partition that the step `grow` adds to `t`.
pub(crate) const ADDED_PARTITION: &str = "t2";
/// The number of records that each partition has when a script begins, or when it is added.
pub(crate) const INITIAL_RECORDS: i64 = 8;

/// Splits a name such as `t1` into its topic and its index.
pub(crate) fn topic_and_index(partition: &str) -> (&str, i32) {
    let (topic, index) = partition.split_at(1);
    (topic, index.parse().expect("a partition such as t1"))
}

#[derive(Serialize, Deserialize)]
pub(crate) enum HostCall {
    /// The following observations belong to the next line of the script.
    NextStep,
    Observe {
        subject: String,
        value: String,
    },
    Append {
        partition: String,
        count: i64,
    },
    /// Creates [`ADDED_PARTITION`], unless it exists.
    Grow,
    /// Returns a [`GroupView`].
    DescribeGroup,
    /// Returns the values of the committed records that the script has produced, by partition.
    ReadLogs,
    /// Answers the next requests of a client with an error. Without `times`, it lasts until `Heal`.
    FailRequests {
        client: String,
        api: String,
        error: String,
        times: Option<u64>,
    },
    /// Replaces the records in the next fetch responses of a client with an error.
    FailFetches {
        client: String,
        error: String,
        times: usize,
    },
    Heal {
        client: String,
        api: String,
    },
    Expire {
        client: String,
    },
}

/// The group as its coordinator sees it. Members are named by their client.id.
#[derive(Serialize, Deserialize)]
pub(crate) struct GroupView {
    pub(crate) is_rebalancing: bool,
    pub(crate) assignments: BTreeMap<String, BTreeSet<String>>,
    /// The generation in the last JoinGroup response for each client.
    pub(crate) generations: BTreeMap<String, i32>,
    pub(crate) committed: BTreeMap<String, i64>,
}

#[derive(Clone)]
pub(crate) struct Host {
    exchange: Arc<dyn Fn(HostCall) -> Option<String> + Send + Sync>,
    /// Whether the interpreter steers around librdkafka's races. The package must reach the same
    /// results without that help.
    pub(crate) needs_workarounds: bool,
}

impl Host {
    /// `exchange` returns the reply as JSON, or None if the host has given up on the script.
    pub(crate) fn new(
        exchange: impl Fn(HostCall) -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        Self { exchange: Arc::new(exchange), needs_workarounds: false }
    }

    pub(super) fn query<T: DeserializeOwned>(&self, call: HostCall) -> T {
        serde_json::from_str(&(self.exchange)(call).expect("the host still waits"))
            .expect("the reply fits the call")
    }

    pub(super) fn execute(&self, call: HostCall) {
        (self.exchange)(call);
    }

    pub(super) fn group(&self) -> GroupView {
        self.query(HostCall::DescribeGroup)
    }

    /// Reports something that must be the same with both clients. Within a step, only values of the
    /// same subject have an order.
    pub(super) fn observe(&self, subject: impl Display, value: impl Display) {
        self.execute(HostCall::Observe { subject: subject.to_string(), value: value.to_string() });
    }

    pub(super) fn fail_requests(&self, client: &str, api: &str, error: &str, times: Option<u64>) {
        self.execute(HostCall::FailRequests {
            client: client.into(),
            api: api.into(),
            error: error.into(),
            times,
        });
    }

    /// Grows the topic `t`, unless an earlier step has done that.
    pub(super) fn grow(&self) {
        self.execute(HostCall::Grow);
    }

    pub(super) fn heal(&self, client: &str, api: &str) {
        self.execute(HostCall::Heal { client: client.into(), api: api.into() });
    }
}
