//! [`WorldKind`]: the kinds of runs, and the share of the seeds that each one gets.
//!
//! Half of the seeds draw a random world, in which no fault destroys data. Kafka keeps its
//! guarantees there, so all checks apply. But some situations hardly ever arise by chance, so the
//! other half goes to small worlds that aim at one of them each.

use crate::rng::SimRng;

/// What a run is about. `--with world=NAME` selects one, with a name such as `unclean-election`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WorldKind {
    /// Any workload and settings, with any faults that keep the data.
    Random,
    /// Like a random world, but faults also destroy data. No seed has such a world unless the
    /// caller asks for it.
    Destructive,
    /// One host dies. This is the only world in which a quick recovery is required.
    Failover,
    /// A member is frozen, stalled or cut off until its group has replaced it, and then wakes up.
    ZombieMember,
    /// A transactional program freezes in the middle of a transaction, and wakes up when its
    /// successor or its group has gone on.
    ZombieProducer,
    /// EndTxn or its response is lost or late, so the producer does not know how its transaction
    /// has ended.
    LostEndTxn,
    /// A leader or a coordinator is replaced, does not notice it, and still answers its clients.
    FormerLeader,
    /// A coordinator fails, and its successor needs seconds to load its log.
    LoadingCoordinator,
    /// The first requests of each process get the error codes that Kafka really sends for their
    /// API.
    FirstErrors,
    /// A member joins a crowded group last, and connects two halves with different subscriptions. A
    /// sticky assignor must then move some partitions more than once.
    CrowdedGroup,
    /// A processor with slow handlers gets bursts of records with only two keys, so records arrive
    /// while their key is in work.
    HotKeys,
    /// A script makes one unclean election lose records that a consumer has read.
    UncleanElection,
    /// A script deletes a topic once, and creates it again.
    RecreatedTopic,
    /// A script changes the topics and ACLs of a healthy cluster, and compares the answers of
    /// public calls with a model.
    ChangedCluster,
    /// A static member's JoinGroup is lost while its heartbeats arrive. So its group rebalances
    /// without it, and still knows it afterwards.
    MissedRebalance,
}

/// A world with few choices, so that nothing hides the situation that it aims at.
pub(crate) struct SmallWorld {
    kind: WorldKind,
    /// Its share of all seeds.
    percent: u64,
    /// The choices that are on, each as `NAME` or `NAME=VALUE`.
    pub(crate) fixed_choices: &'static [&'static str],
    /// The prefixes of the choices that a seed still draws. All others are off.
    drawn_prefixes: &'static [&'static [&'static str]],
}

impl SmallWorld {
    /// Whether a seed draws this choice.
    pub(crate) fn draws(&self, name: &str) -> bool {
        self.drawn_prefixes.iter().copied().flatten().any(|prefix| name.starts_with(prefix))
    }
}

const CLUSTER: &[&str] = &["partitions", "session-timeout", "disk-delay"];
const STANDALONE: &[&str] = &["producer-0", "consumer-0"];

const GROUP: &[&str] = &[
    "member",
    "protocols",
    "assignor",
    "group-partitions",
    "coordinator/",
    "processor",
    "transactional-input",
];
const TRANSACTIONS: &[&str] = &[
    "transactions/",
    "first-epoch",
    "writer",
    "processor",
    "static-processors",
    "protocols",
    "assignor",
    "handler-fails",
    "deliveries-in-second-task",
    "program-drops-futures",
];
const SHARE_GROUP: &[&str] = &["worker", "mailers/", "releases", "rejects"];
/// Any workload, with the usage patterns that make a consumer look up offsets and rebalance.
const ANY_WORKLOAD: &[&[&str]] = &[
    &["workload", "habits", "seeks", "stops", "program-stops"],
    CLUSTER,
    STANDALONE,
    GROUP,
    TRANSACTIONS,
    SHARE_GROUP,
];

const SMALL_WORLDS: &[SmallWorld] = &[
    SmallWorld {
        kind: WorldKind::Failover,
        percent: 5,
        fixed_choices: &["faults", "fault/dead-host"],
        drawn_prefixes: &[CLUSTER, STANDALONE],
    },
    SmallWorld {
        kind: WorldKind::ZombieMember,
        percent: 5,
        fixed_choices: &[
            "faults",
            "workload=group",
            "members=2",
            "habits",
            "slow-handlers",
            "frozen-consumers",
            "stalled-handlers",
            "cut-off-consumers",
            "member-0/session.timeout.ms=3000",
            "member-0/max.poll.interval.ms=3000",
            "coordinator/group.consumer.session.timeout.ms=3000",
        ],
        drawn_prefixes: &[CLUSTER, GROUP, &["kept-records", "dropped-futures", "batch-handlers"]],
    },
    SmallWorld {
        kind: WorldKind::ZombieProducer,
        percent: 4,
        fixed_choices: &[
            "faults",
            "workload=transactions",
            "processors=2",
            "program-zombie",
            "program-freezes",
            "processor-0/session.timeout.ms=3000",
            "processor-1/session.timeout.ms=3000",
            "coordinator/group.consumer.session.timeout.ms=3000",
        ],
        drawn_prefixes: &[CLUSTER, TRANSACTIONS, &["program-cut-off"]],
    },
    SmallWorld {
        kind: WorldKind::LostEndTxn,
        percent: 4,
        fixed_choices: &[
            "faults",
            "workload=transactions",
            "writers=1",
            "wire/lost-responses",
            "wire/unknown-results",
        ],
        drawn_prefixes: &[
            CLUSTER,
            TRANSACTIONS,
            &["wire/late-", "wire/lost-requests", "fault/at-requests"],
        ],
    },
    SmallWorld {
        kind: WorldKind::FormerLeader,
        percent: 5,
        fixed_choices: &["faults", "fault/isolation"],
        drawn_prefixes: ANY_WORKLOAD,
    },
    SmallWorld {
        kind: WorldKind::LoadingCoordinator,
        percent: 4,
        fixed_choices: &["faults", "fault/slow-disk"],
        drawn_prefixes: ANY_WORKLOAD,
    },
    SmallWorld {
        kind: WorldKind::FirstErrors,
        percent: 6,
        fixed_choices: &["faults", "wire/first-errors"],
        drawn_prefixes: ANY_WORKLOAD,
    },
    SmallWorld {
        kind: WorldKind::CrowdedGroup,
        percent: 2,
        fixed_choices: &["workload=group", "crowded-group"],
        drawn_prefixes: &[&["assignor", "side-topic-partitions"]],
    },
    SmallWorld {
        kind: WorldKind::HotKeys,
        percent: 2,
        fixed_choices: &[
            "workload=group",
            "processor",
            "member-0-work-time=600",
            "producer-0/keys=2",
        ],
        drawn_prefixes: &[CLUSTER, GROUP],
    },
    SmallWorld {
        kind: WorldKind::UncleanElection,
        percent: 4,
        fixed_choices: &["faults", "replication-factor=2", "versions"],
        drawn_prefixes: &[CLUSTER, &["script/", "versions/Fetch", "broker/replica.selector.class"]],
    },
    SmallWorld {
        kind: WorldKind::RecreatedTopic,
        percent: 4,
        fixed_choices: &["faults", "wire/stale-metadata"],
        drawn_prefixes: &[CLUSTER, &["script/"]],
    },
    SmallWorld {
        kind: WorldKind::ChangedCluster,
        percent: 3,
        fixed_choices: &[],
        drawn_prefixes: &[&["kafka-3.9", "disk-delay"]],
    },
    SmallWorld {
        kind: WorldKind::MissedRebalance,
        percent: 2,
        // The members start at different times, and so cause the rebalances. With few partitions,
        // the assignor would seldom have a reason to take one from the absent member.
        fixed_choices: &[
            "faults",
            "workload=group",
            "stateful-members",
            "members=3",
            "wire/lost-joins",
            "side-topic",
            "side-topic-partitions=7",
        ],
        drawn_prefixes: &[CLUSTER, GROUP],
    },
];

/// The ways to destroy data. The first choice of each does that, and only a destructive world draws
/// it. The others make it take effect.
pub(crate) const DAMAGES: [&[&str]; 6] = [
    &["fault/topic-recreated"],
    &["fault/wiped-cluster"],
    &["fault/empty-disk"],
    &["fault/damaged-disk"],
    &["unclean-election", "fault/kill", "fault/island"],
    &["power-cuts-without-fsync", "fsync=never", "fault/power-cut"],
];

impl WorldKind {
    /// All kinds, with the random world first.
    pub fn all() -> impl Iterator<Item = Self> {
        [Self::Random, Self::Destructive]
            .into_iter()
            .chain(SMALL_WORLDS.iter().map(|world| world.kind))
    }

    /// Draws a kind by the shares of the small worlds.
    pub(crate) fn draw(rng: &mut SimRng) -> Self {
        let mut percentile = rng.below(100);
        for world in SMALL_WORLDS {
            if percentile < world.percent {
                return world.kind;
            }
            percentile -= world.percent;
        }
        Self::Random
    }

    /// The choices of a small world. `None` for the other two kinds.
    pub(crate) fn small_world(self) -> Option<&'static SmallWorld> {
        SMALL_WORLDS.iter().find(|world| world.kind == self)
    }
}
