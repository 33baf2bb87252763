//! [`FaultKind`]: the kinds of faults that a seed turns on. Each is one of the [`SeedChoices`],
//! with a name such as `fault/dead-host`.

use crate::choices::SeedChoices;

/// A kind of faults. Each one has its own schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultKind {
    /// A broker's process is killed.
    Kill,
    /// A broker shuts down cleanly.
    Shutdown,
    /// A machine dies. It does not respond at all, not even with a reset.
    DeadHost,
    /// A machine dies and returns again and again.
    Flapping,
    /// A machine loses power.
    PowerCut,
    /// A machine loses power during a write.
    TornWrite,
    /// A broker is paused, perhaps for longer than its session timeout.
    Zombie,
    /// Packets between two machines arrive in only one direction.
    Asymmetric,
    /// A broker reaches no other machine, but keeps its session.
    Silence,
    /// A broker reaches no other broker.
    Island,
    /// Clients cannot reach a broker, but the other brokers can.
    PartialPartition,
    /// A broker loses its session, and does not notice changes of the cluster.
    LostSession,
    /// Only clients reach a broker. It loses its session, and believes that it is still a leader.
    Isolation,
    /// A broker gets no new metadata, while its partitions get other leaders.
    StaleMetadata,
    /// Connections break.
    BrokenConnections,
    /// A broker's network is up to a hundred times slower than usual.
    SlowBroker,
    /// A disk is slow.
    SlowDisk,
    /// fsync fails.
    FailedFsync,
    /// A disk is full.
    FullDisk,
    /// A broker returns with an empty disk.
    EmptyDisk,
    /// A broker returns with a log that has lost files or bytes.
    DamagedDisk,
    /// A broker's clock is wrong by up to a minute.
    ClockSkew,
    /// A broker's clock is ahead by up to a month, so that data expires.
    ClockJump,
    /// All brokers stop, cleanly or not, and return.
    Outage,
    /// All brokers stop, and a new cluster starts at their addresses.
    WipedCluster,
    /// Coordinators and leaders fail during a chosen request.
    AtRequests,
    /// A leader fails just after an append, a commit, its election or a seek.
    AtEvents,
    /// An operator moves leaderships and replicas.
    Reassignment,
    /// An operator replaces every broker by a new one.
    AllReplaced,
    /// An operator deletes the topic, and creates it again with any number of partitions.
    TopicRecreated,
    /// An operator adds partitions.
    AddedPartitions,
    /// An operator deletes the oldest records.
    DeleteRecords,
    /// An operator changes the settings of the topic or of the brokers.
    ChangedSettings,
    /// An operator sets quotas for clients and for replication.
    Quotas,
    /// An operator limits the connections of clients.
    ConnectionLimits,
}

/// Each kind, with the usual probability in percent that a seed with faults turns it on.
const SHARES: [(FaultKind, u64); 35] = [
    (FaultKind::Kill, 20),
    (FaultKind::Shutdown, 12),
    (FaultKind::DeadHost, 15),
    (FaultKind::Flapping, 5),
    (FaultKind::PowerCut, 10),
    (FaultKind::TornWrite, 8),
    (FaultKind::Zombie, 15),
    (FaultKind::Asymmetric, 8),
    (FaultKind::Silence, 5),
    (FaultKind::Island, 8),
    (FaultKind::PartialPartition, 8),
    (FaultKind::LostSession, 8),
    (FaultKind::Isolation, 8),
    (FaultKind::StaleMetadata, 6),
    (FaultKind::BrokenConnections, 12),
    (FaultKind::SlowBroker, 8),
    (FaultKind::SlowDisk, 8),
    (FaultKind::FailedFsync, 5),
    (FaultKind::FullDisk, 6),
    (FaultKind::EmptyDisk, 8),
    (FaultKind::DamagedDisk, 6),
    (FaultKind::ClockSkew, 6),
    (FaultKind::ClockJump, 4),
    (FaultKind::Outage, 8),
    (FaultKind::WipedCluster, 3),
    (FaultKind::AtRequests, 40),
    (FaultKind::AtEvents, 25),
    (FaultKind::Reassignment, 10),
    (FaultKind::AllReplaced, 4),
    (FaultKind::TopicRecreated, 10),
    (FaultKind::AddedPartitions, 6),
    (FaultKind::DeleteRecords, 6),
    (FaultKind::ChangedSettings, 10),
    (FaultKind::Quotas, 8),
    (FaultKind::ConnectionLimits, 4),
];

impl FaultKind {
    /// All kinds.
    pub fn all() -> impl Iterator<Item = Self> {
        SHARES.into_iter().map(|(kind, _)| kind)
    }

    /// Chooses which kinds of faults this seed turns on. Most seeds have a few, and some have many.
    pub(super) fn draw(choices: &SeedChoices) -> Vec<Self> {
        let factor = choices.rng("fault-kinds").pick(&[1, 2, 2, 2, 2, 2, 6]);
        let drawn = SHARES
            .into_iter()
            .filter(|(kind, share)| choices.has(&kind.name(), share * factor / 2));
        let mut kinds: Vec<_> = drawn.map(|(kind, _)| kind).collect();
        // A client changes to a new cluster only if all of its bootstrap servers lead there, so a
        // wipe cannot be combined with replacing all brokers.
        if kinds.contains(&Self::WipedCluster) {
            kinds.retain(|kind| *kind != Self::AllReplaced);
        }
        kinds
    }

    /// The name of the choice.
    #[must_use]
    pub fn name(self) -> String {
        let mut name = "fault".to_owned();
        for (index, letter) in format!("{self:?}").char_indices() {
            if letter.is_uppercase() {
                name.push(if index == 0 { '/' } else { '-' });
            }
            name.push(letter.to_ascii_lowercase());
        }
        name
    }
}
