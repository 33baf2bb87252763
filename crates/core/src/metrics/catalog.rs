//! The names of all metrics of the clients, and the sensor that each one reads.

use super::sensor::{SensorId, Stat};

/// The kind of client, which determines its metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MetricsRole {
    Producer,
    Consumer,
    GroupMember,
    ShareConsumer,
    Admin,
}

/// What the metrics of a table describe.
#[derive(Clone, Copy, Debug)]
pub(super) enum MetricScope {
    Client,
    Node,
    Topic,
    Partition,
}

#[derive(Debug)]
pub(super) struct MetricRow {
    pub(super) name: &'static str,
    pub(super) sensor: SensorId,
    pub(super) stat: Stat,
    pub(super) help: &'static str,
}

/// The metrics that one group has for each object of a scope.
#[derive(Debug)]
pub(super) struct MetricTable {
    pub(super) group: &'static str,
    pub(super) scope: MetricScope,
    pub(super) rows: &'static [MetricRow],
}

impl MetricsRole {
    /// Returns the tables of this kind of client, with their groups. Those of the whole client come
    /// first.
    pub(super) fn tables(self) -> Vec<MetricTable> {
        use MetricScope::{Client, Node, Partition, Topic};

        let fetch = "consumer-fetch-manager-metrics";
        let share_fetch = "consumer-share-fetch-manager-metrics";
        let (main, node) = match self {
            Self::Producer => ("producer-metrics", "producer-node-metrics"),
            Self::Consumer | Self::GroupMember | Self::ShareConsumer => {
                ("consumer-metrics", "consumer-node-metrics")
            }
            Self::Admin => ("admin-client-metrics", "admin-client-node-metrics"),
        };

        let table = |group, scope, rows| MetricTable { group, scope, rows };
        let mut tables = vec![
            table("app-info", Client, APP_INFO),
            table(main, Client, NETWORK),
            table(main, Client, TRAFFIC),
        ];
        if self == Self::GroupMember {
            tables.extend([
                table(main, Client, OFFSET_CALLS),
                table("consumer-coordinator-metrics", Client, COORDINATOR),
                table("consumer-coordinator-metrics", Client, MEMBERSHIP),
            ]);
        }

        match self {
            Self::Producer => tables.extend([
                table(main, Client, PRODUCER),
                table(main, Client, PRODUCED),
                table("producer-topic-metrics", Topic, PRODUCED),
                table("producer-topic-metrics", Topic, PRODUCER_TOPIC),
            ]),
            Self::Consumer | Self::GroupMember => tables.extend([
                table(main, Client, CONSUMER),
                table(fetch, Client, FETCHER),
                table(fetch, Client, ALL_POSITIONS),
                table(fetch, Client, CONSUMED),
                table(fetch, Topic, CONSUMED),
                table(fetch, Partition, POSITION),
            ]),
            Self::ShareConsumer => tables.extend([
                table("consumer-share-metrics", Client, CONSUMER),
                table("consumer-share-coordinator-metrics", Client, MEMBERSHIP),
                table(share_fetch, Client, FETCHER),
                table(share_fetch, Client, CONSUMED),
                table(share_fetch, Client, SHARE_FETCHER),
            ]),
            Self::Admin => {}
        }

        tables.extend([
            table(node, Node, TRAFFIC),
            table(node, Node, NODE),
            table("kafka-metrics-count", Client, COUNT),
        ]);
        tables
    }
}

/// Each line has a sensor, the start of a name, the statistics, and a description. A statistic adds
/// its suffix to the name, unless it has `=` with another one.
macro_rules! rows {
    ($($sensor:ident $name:literal [$($stat:ident $(= $suffix:literal)?)+] $help:literal)+) => {
        &[$($(MetricRow {
            name: concat!($name, rows!(@$stat $($suffix)?)),
            sensor: SensorId::$sensor,
            stat: Stat::$stat,
            help: $help,
        },)+)+]
    };
    (@Total) => { "-total" };
    (@Count) => { "-total" };
    (@Rate) => { "-rate" };
    (@CountRate) => { "-rate" };
    (@PerHour) => { "-rate-per-hour" };
    (@Avg) => { "-avg" };
    (@Max) => { "-max" };
    (@Min) => { "-min" };
    (@$stat:ident) => { "" };
    (@$stat:ident $suffix:literal) => { $suffix };
}

const APP_INFO: &[MetricRow] = rows! {
    StartTime "start-time-ms" [Last] "The start of the client in milliseconds since 1970."
};

const COUNT: &[MetricRow] = rows! {
    MetricCount "count" [Last] "The number of metrics in the snapshot."
};

const NETWORK: &[MetricRow] = rows! {
    OpenConnections "connection-count" [Level] "Open connections."
    ConnectionsOpened "connection-creation" [Rate Total] "Opened connections."
    ConnectionsClosed "connection-close" [Rate Total] "Closed connections."
    Logins "successful-authentication" [Rate Total]
        "Connections that have completed their handshake."
    LoginsWithoutRenewal "successful-authentication-no-reauth" [Total]
        "SASL logins at brokers that cannot renew a session."
    FailedLogins "failed-authentication" [Rate Total]
        "Connections whose TLS handshake or login has failed."
    LoginRenewals "successful-reauthentication" [CountRate Count] "Renewed SASL sessions."
    LoginRenewals "reauthentication-latency" [Avg Max] "Milliseconds to renew a SASL session."
    FailedLoginRenewals "failed-reauthentication" [Rate Total] "Refused renewals of SASL sessions."
    Frames "network-io" [Rate Total] "Requests and responses."
    Turns "select" [CountRate Count] "Iterations of the client's event loop."
    IoTime "io-time-ns" [Avg Total]
        "Nanoseconds that an iteration of the event loop spends working."
    IoWaitTime "io-wait-time-ns" [Avg Total]
        "Nanoseconds that an iteration of the event loop spends waiting."
    IoTime "io-ratio" [Ratio] "The share of time in which the client's thread works."
    IoTime "io-wait-ratio" [RestRatio] "The share of time in which the client's thread waits."
};

const TRAFFIC: &[MetricRow] = rows! {
    Requests "request" [CountRate Count] "Sent requests."
    Requests "request-size" [Avg Max] "Bytes of a request."
    Requests "outgoing-byte" [Rate Total] "Sent bytes."
    Responses "response" [CountRate Count] "Received responses."
    Responses "incoming-byte" [Rate Total] "Received bytes."
};

const NODE: &[MetricRow] = rows! {
    RequestLatency "request-latency" [Avg Max] "Milliseconds from a request to its response."
};

const PRODUCER: &[MetricRow] = rows! {
    ProduceLatency "request-latency" [Avg Max]
        "Milliseconds from a produce request to its response."
    RequestsInFlight "requests-in-flight" [Level] "Requests without a response yet."
    ThrottleTime "produce-throttle-time" [Avg Max]
        "Milliseconds for which a broker has throttled the client."
    RecordsPerRequest "records-per-request" [Avg] "Records in a produce request."
    RecordSize "record-size" [Avg Max] "Bytes of the largest record of a batch, before compression."
    QueueTime "record-queue-time" [Avg Max]
        "Milliseconds from the creation of a batch until it is sent."
    BatchSize "batch-size" [Avg Max] "Bytes of a batch, after compression."
    BatchSplits "batch-split" [Rate Total]
        "Batches that were split because they were too large for the broker."
    CompressionRate "compression-rate" [Avg]
        "The size of a batch after compression, divided by its size before."
    BufferTotal "buffer-total-bytes" [Last] "The setting buffer.memory."
    BufferAvailable "buffer-available-bytes" [Last] "Free bytes of buffer.memory."
    BufferExhausted "buffer-exhausted" [Rate Total]
        "Records that were refused because buffer.memory was full."
    BufferWaiters "waiting-threads" [Last] "Sends that wait for buffer.memory."
    BufferWaitTime "bufferpool-wait-time-ns" [Total]
        "Nanoseconds in which sends have waited for buffer.memory."
    BufferWaitTime "bufferpool-wait-ratio" [Ratio]
        "The share of time in which sends wait for buffer.memory."
    MetadataAge "metadata-age" [Last] "Seconds since the last update of the metadata."
    MetadataWaitTime "metadata-wait-time-ns" [Total]
        "Nanoseconds in which calls have waited for metadata."
    FlushTime "flush-time-ns" [Total] "Nanoseconds in flushes."
    TxnInitTime "txn-init-time-ns" [Total] "Nanoseconds to initialize transactions."
    TxnBeginTime "txn-begin-time-ns" [Total] "Nanoseconds to begin transactions."
    TxnSendOffsetsTime "txn-send-offsets-time-ns" [Total]
        "Nanoseconds to add offsets to transactions."
    TxnPrepareTime "txn-prepare-time-ns" [Total] "Nanoseconds to prepare two-phase commits."
    TxnCommitTime "txn-commit-time-ns" [Total] "Nanoseconds to commit transactions."
    TxnAbortTime "txn-abort-time-ns" [Total] "Nanoseconds to abort transactions."
};

const PRODUCED: &[MetricRow] = rows! {
    RecordsSent "record-send" [Rate Total] "Sent records, including retries."
    RecordsRetried "record-retry" [Rate Total] "Records that were sent again."
    RecordsFailed "record-error" [Rate Total] "Failed records."
};

const PRODUCER_TOPIC: &[MetricRow] = rows! {
    BatchSize "byte" [Rate Total] "Bytes of sent batches."
    CompressionRate "compression-rate" [Avg = ""]
        "The size of a batch after compression, divided by its size before."
};

const CONSUMER: &[MetricRow] = rows! {
    Polls "last-poll-seconds-ago" [Age] "Seconds since the last poll; 0 during a poll."
    TimeBetweenPolls "time-between-poll" [Avg Max]
        "Milliseconds from the start of a poll to the start of the next."
    PollIdleRatio "poll-idle-ratio" [Avg] "The share of time that the application spends in polls."
    Turns "time-between-network-thread-poll" [Avg Max]
        "Milliseconds between two iterations of the event loop."
    UnsentRequests "unsent-requests-queue-size" [Last]
        "Requests that wait for their broker or for a retry."
    UnsentTime "unsent-requests-queue-time" [Avg Max]
        "Milliseconds for which a request has waited for its broker."
};

const FETCHER: &[MetricRow] = rows! {
    Fetches "fetch" [CountRate Count] "Answered fetch requests."
    Fetches "fetch-latency" [Avg Max] "Milliseconds from a fetch request to its response."
    ThrottleTime "fetch-throttle-time" [Avg Max]
        "Milliseconds for which a broker has throttled the client."
};

const SHARE_FETCHER: &[MetricRow] = rows! {
    AcknowledgementsSent "acknowledgements-send" [Rate Total]
        "Records whose acknowledgement was sent, including retries."
    AcknowledgementsFailed "acknowledgements-error" [Rate Total]
        "Records whose acknowledgement has failed."
    RecordsPerRequest "records-per-request" [Max] "Records in a fetch response."
};

const ALL_POSITIONS: &[MetricRow] = rows! {
    Lag "records-lag" [Max] "Records from the position to the end of a partition."
    Lead "records-lead" [Min] "Records from the start of a partition to the position."
};

const CONSUMED: &[MetricRow] = rows! {
    RecordsConsumed "records-consumed" [Rate Total] "Records that polls have returned."
    BytesConsumed "bytes-consumed" [Rate Total]
        "Bytes that polls have returned, before decompression."
    FetchSize "fetch-size" [Avg Max] "Bytes of records in a fetch response."
    RecordsPerRequest "records-per-request" [Avg] "Records in a fetch response."
};

const POSITION: &[MetricRow] = rows! {
    Lag "records-lag" [Last Avg Max] "Records from the position to the end of a partition."
    Lead "records-lead" [Last Avg Min] "Records from the start of a partition to the position."
    ReadReplica "preferred-read-replica" [Last]
        "The follower from which the partition is read; -1 for the leader."
};

const OFFSET_CALLS: &[MetricRow] = rows! {
    CommitSyncTime "commit-sync-time-ns" [Total]
        "Nanoseconds in which calls have waited for commits."
    CommittedTime "committed-time-ns" [Total]
        "Nanoseconds in which calls have waited for committed offsets."
};

const MEMBERSHIP: &[MetricRow] = rows! {
    Heartbeats "heartbeat" [CountRate Count] "Answered heartbeats."
    Heartbeats "heartbeat-response-time" [Max] "Milliseconds from a heartbeat to its response."
    Heartbeats "last-heartbeat-seconds-ago" [Age] "Seconds since the last answered heartbeat."
    Rebalances "rebalance" [PerHour Count] "Completed rebalances."
};

const COORDINATOR: &[MetricRow] = rows! {
    AssignedPartitions "assigned-partitions" [Last] "The partitions of this member."
    Commits "commit" [CountRate Count] "Answered commits."
    Commits "commit-latency" [Avg Max] "Milliseconds from a commit to its response."
    Joins "join" [CountRate Count] "Answered JoinGroup requests."
    Joins "join-time" [Avg Max] "Milliseconds from JoinGroup to its response."
    Syncs "sync" [CountRate Count] "Answered SyncGroup requests."
    Syncs "sync-time" [Avg Max] "Milliseconds from SyncGroup to its response."
    Rebalances "rebalance-latency" [Avg Max Total]
        "Milliseconds of a rebalance, including its callbacks."
    Rebalances "last-rebalance-seconds-ago" [Age] "Seconds since the last completed rebalance."
    FailedRebalances "failed-rebalance" [PerHour Count]
        "Rebalances that have ended without an assignment."
    AssignedCallback "partition-assigned-latency" [Avg Max]
        "Milliseconds of the callback for assigned partitions."
    RevokedCallback "partition-revoked-latency" [Avg Max]
        "Milliseconds of the callback for revoked partitions."
    LostCallback "partition-lost-latency" [Avg Max]
        "Milliseconds of the callback for lost partitions."
};
