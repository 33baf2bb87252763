//! [`WorldKind`]: the kinds of runs, and the share of the seeds that each one gets.
//!
//! Most seeds draw a random world, in which no fault destroys data. Kafka keeps its guarantees there, so all checks apply. But some
//! situations hardly ever arise by chance, so a fixed share of the seeds goes to small worlds that aim at one of them each.

use crate::rng::SimRng;

/// What a run is about. `--with world=NAME` selects one, with a name such as `unclean-election`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WorldKind {
    /// Any workload and settings, with any faults that keep the data.
    Random,
    /// Like a random world, but faults also destroy data. No seed has such a world unless the caller asks for it.
    Destructive,
    /// One host dies. This is the only world in which a quick recovery is required.
    Failover,
    /// A script makes one unclean election lose records that a consumer has read.
    UncleanElection,
    /// A script deletes a topic once, and creates it again.
    RecreatedTopic,
}

/// A world with few choices, so that nothing hides the situation that it aims at.
pub(crate) struct SmallWorld {
    kind: WorldKind,
    /// Its share of all seeds.
    percent: u64,
    /// The choices that are on, each as `NAME` or `NAME=VALUE`.
    pub(crate) fixed: &'static [&'static str],
    /// The prefixes of the choices that a seed still draws. All others are off.
    drawn: &'static [&'static [&'static str]],
}

impl SmallWorld {
    /// Whether a seed draws this choice.
    pub(crate) fn draws(&self, name: &str) -> bool {
        self.drawn.iter().copied().flatten().any(|prefix| name.starts_with(prefix))
    }
}

const CLUSTER: &[&str] = &["partitions", "session-timeout", "disk-delay"];
const STANDALONE: &[&str] = &["producer-0", "consumer-0"];

const SMALL_WORLDS: &[SmallWorld] = &[
    SmallWorld {
        kind: WorldKind::Failover,
        percent: 5,
        fixed: &["faults", "fault/dead-host"],
        drawn: &[CLUSTER, STANDALONE],
    },
    SmallWorld {
        kind: WorldKind::UncleanElection,
        percent: 4,
        fixed: &["faults", "replication-factor=2", "versions"],
        drawn: &[CLUSTER, &["script/", "versions/Fetch", "broker/replica.selector.class"]],
    },
    SmallWorld {
        kind: WorldKind::RecreatedTopic,
        percent: 4,
        fixed: &["faults", "wire/stale-metadata"],
        drawn: &[CLUSTER, &["script/"]],
    },
];

/// The ways to destroy data. The first choice of each does that, and only a destructive world draws it. The others make it take effect.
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
        [Self::Random, Self::Destructive].into_iter().chain(SMALL_WORLDS.iter().map(|world| world.kind))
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
