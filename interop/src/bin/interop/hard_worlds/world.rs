//! [`World`]: a program, its settings, and what happens to it.

use std::time::Duration;

use milena_interop::proxy::Link;

#[derive(Clone)]
pub(super) struct World {
    pub(super) name: String,
    pub(super) role: Role,
    /// `KEY=VALUE` with Java's names, separated by spaces. `{member}` stands for the number of the
    /// process.
    pub(super) producer_settings: &'static str,
    pub(super) consumer_settings: &'static str,
    /// Further settings of the Milena producer that writes the input of a group.
    pub(super) feeder_settings: &'static str,
    pub(super) topic: TopicLayout,
    /// The link at the start.
    pub(super) link: Link,
    pub(super) quota: Option<(&'static str, f64)>,
    pub(super) cluster_kind: ClusterKind,
    /// Whether the only member of a classic group may lose its partitions by the session timeout.
    /// Milena's member must then read its uncommitted records again (behaviour consumer_39).
    pub(super) allows_session_timeout: bool,
    /// They follow the start of process 0. After the last step, all work must end.
    pub(super) steps: Vec<Step>,
}

/// The program of the clients. `programs` describes them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Produce,
    /// Each burst is a transaction. It stays open until the next burst, and every fourth is
    /// aborted.
    Transact,
    Consume,
    Copy,
}

#[derive(Clone, Copy)]
pub(super) struct TopicLayout {
    pub(super) partitions: i32,
    pub(super) replicas: i32,
    pub(super) settings: &'static str,
}

/// The cluster of a world. Worlds with the same venue run at the same time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ClusterKind {
    /// Three brokers. The fault happens when all worlds have reached [`Step::AwaitBrokerFault`].
    Faulty(BrokerFault),
    ThreeBrokers,
    OneBroker,
    /// One broker that takes requests of at most 1 MiB, and forgets idle producers and
    /// transactional ids after seconds.
    Strict,
}

/// Broker 1 is the coordinator of all groups and transactions, and leads the first partition of
/// each topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum BrokerFault {
    Restart,
    Kill,
    Freeze,
    KillAll,
}

#[derive(Clone, Copy)]
pub(super) enum Step {
    /// The client sends records. For a group, another producer sends them without the proxy.
    Send(Burst),
    /// Sends a few records each second, for these seconds.
    Trickle(u32),
    /// The same, until the fault of the venue is over.
    AwaitBrokerFault,
    /// Waits until all records have a result, or until the group has committed them.
    AwaitResults,
    Sleep(Duration),
    SetLink(Link),
    CloseConnections,
    /// Starts the process with this number.
    Start(usize),
    /// This step and the next four are for process 0.
    Freeze,
    Resume,
    Kill,
    Close,
    StallHandler(Duration),
    SetTopicConfig(&'static str, &'static str),
    /// Moves each replica to the next broker.
    MovePartitions,
    GrowTopicTo(i32),
    /// Deletes the topic with its records, and creates it with this number of partitions.
    RecreateTopic(i32),
}

#[derive(Clone, Copy)]
pub(super) struct Burst {
    pub(super) count: usize,
    pub(super) size: usize,
    /// A codec makes almost nothing of equal values, and about half of the others.
    pub(super) has_equal_values: bool,
    pub(super) has_keys: bool,
    /// The timestamps are two days old. That is more than producer.id.expiration.ms.
    pub(super) is_old: bool,
}

impl ClusterKind {
    /// Returns the venue that has the cluster for this one.
    pub(super) fn without_fault(self) -> Self {
        if matches!(self, Self::Faulty(_)) { Self::ThreeBrokers } else { self }
    }
}

impl Role {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Produce => "produce",
            Self::Transact => "transact",
            Self::Consume => "consume",
            Self::Copy => "copy",
        }
    }

    pub(super) fn has_group(self) -> bool {
        matches!(self, Self::Consume | Self::Copy)
    }
}

impl World {
    /// Creates a world with default settings, a perfect link, and no steps.
    pub(super) fn new(role: Role, name: &str) -> Self {
        Self {
            name: format!("{}-{name}", role.name()),
            role,
            producer_settings: "",
            consumer_settings: "",
            feeder_settings: "",
            topic: TopicLayout {
                partitions: if role == Role::Produce { 1 } else { 3 },
                replicas: 1,
                settings: "",
            },
            link: Link::default(),
            quota: None,
            cluster_kind: ClusterKind::OneBroker,
            allows_session_timeout: false,
            steps: Vec::new(),
        }
    }

    pub(super) fn producer(self, producer_settings: &'static str) -> Self {
        Self { producer_settings, ..self }
    }

    pub(super) fn consumer(self, consumer_settings: &'static str) -> Self {
        Self { consumer_settings, ..self }
    }

    pub(super) fn feeder(self, feeder_settings: &'static str) -> Self {
        Self { feeder_settings, ..self }
    }

    pub(super) fn topic(self, settings: &'static str) -> Self {
        Self { topic: TopicLayout { settings, ..self.topic }, ..self }
    }

    pub(super) fn layout(self, partitions: i32, replicas: i32) -> Self {
        Self { topic: TopicLayout { partitions, replicas, ..self.topic }, ..self }
    }

    pub(super) fn link(self, link: Link) -> Self {
        Self { link, ..self }
    }

    pub(super) fn quota(self, name: &'static str, value: f64) -> Self {
        Self { quota: Some((name, value)), ..self }
    }

    pub(super) fn cluster_kind(self, cluster_kind: ClusterKind) -> Self {
        Self { cluster_kind, ..self }
    }

    pub(super) fn allow_session_timeout(self) -> Self {
        Self { allows_session_timeout: true, ..self }
    }

    /// Appends steps.
    pub(super) fn then(mut self, steps: &[Step]) -> Self {
        self.steps.extend_from_slice(steps);
        self
    }
}

/// Splits settings into keys and values.
pub(super) fn split_settings(settings: &str) -> impl Iterator<Item = (&str, &str)> {
    settings.split(' ').filter_map(|setting| setting.split_once('='))
}
