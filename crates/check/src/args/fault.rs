//! [`Fault`]: the values of `milena check --scenario`.

use milena_broker::scenario::Scenario;

/// What goes wrong in one run of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    Crash(CrashPoint),
    Deploy,
    RefusedWrites,
    StalledWrites,
    StalledReads,
    SessionExpires,
    RecordsExpire,
    Dependency(DependencyFault),
    /// The commands of `--break` and `--repair` make a dependency fail the work, although it
    /// accepts connections.
    BrokenDependency,
    /// A scenario of the cluster.
    Cluster(Scenario),
}

/// The moment at which the program is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CrashPoint {
    AfterCommit,
    BeforeCommit,
    BeforeWrite,
    AfterWrite,
    InTransaction,
    AfterTransaction,
    AfterFetch,
}

/// What happens at the steps that the program takes at the dependencies of `--dependency`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DependencyFault {
    Crash,
    LostResponse,
    Outage,
}

/// How `--scenario` and the reports call a fault, and how they explain it.
struct FaultTexts {
    name: &'static str,
    description: &'static str,
}

impl Fault {
    /// The faults of `--quick`. `interop/check/run.py quick` shows which mistakes each fault finds
    /// in our collection of test programs, and how long it takes.
    const QUICK: [Self; 11] = [
        Self::Dependency(DependencyFault::Outage),
        Self::BrokenDependency,
        Self::Crash(CrashPoint::AfterCommit),
        Self::Crash(CrashPoint::BeforeCommit),
        Self::Crash(CrashPoint::BeforeWrite),
        Self::RefusedWrites,
        Self::Dependency(DependencyFault::Crash),
        Self::Dependency(DependencyFault::LostResponse),
        Self::Crash(CrashPoint::AfterTransaction),
        Self::Crash(CrashPoint::AfterFetch),
        Self::Cluster(Scenario::UnreplicatedLeaderDies),
    ];

    /// All faults in the order of a check. Those of `--quick` come first, and among them those that
    /// find the most mistakes in the least time, so that `--fail-fast` ends early. The failures of
    /// a dependency lead, because swallowing their errors is the most common mistake of a program
    /// that has one.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        use CrashPoint::*;

        let slow = [
            Self::Crash(AfterWrite),
            Self::Crash(InTransaction),
            Self::Deploy,
            Self::StalledWrites,
            Self::StalledReads,
            Self::SessionExpires,
            Self::RecordsExpire,
        ];
        let scenarios =
            Scenario::ALL.into_iter().filter(|scenario| *scenario != Scenario::ClientCrashes);
        let slow_scenarios = scenarios.map(Self::Cluster).filter(|fault| !fault.is_quick());

        Self::QUICK.into_iter().chain(slow).chain(slow_scenarios)
    }

    /// Whether `--scenario NAME` selects this fault. `client-crashes` stands for all crash points.
    pub(crate) fn is_selected_by(self, name: &str) -> bool {
        let is_crash = matches!(self, Self::Crash(_) | Self::Dependency(DependencyFault::Crash));
        name == self.name() || (name == Scenario::ClientCrashes.name() && is_crash)
    }

    /// Whether `--quick` plays this fault.
    pub(crate) fn is_quick(self) -> bool {
        Self::QUICK.contains(&self)
    }

    /// Whether this fault disturbs a database or an API of the program.
    pub(crate) fn is_at_dependency(self) -> bool {
        matches!(self, Self::Dependency(_) | Self::BrokenDependency)
    }

    /// Whether a program may answer this fault by stopping its work until it is restarted.
    ///
    /// `refused-writes` looks like an authorization error, which needs an operator, so the program
    /// may give up. A dependency, in contrast, comes back by itself, and nothing in production
    /// would restart a process that stays alive but never uses it again.
    pub(crate) fn allows_stopping(self) -> bool {
        self == Self::RefusedWrites
    }

    pub(crate) fn name(self) -> &'static str {
        self.texts().name
    }

    pub(crate) fn description(self) -> &'static str {
        self.texts().description
    }

    fn texts(self) -> FaultTexts {
        use CrashPoint::*;

        let (name, description) = match self {
            Self::Crash(AfterCommit) => (
                "crash-after-commit",
                "the program is killed just after an offset commit, at times while its writes are \
                 held",
            ),
            Self::Crash(BeforeCommit) => (
                "crash-before-commit",
                "the program is killed when an offset commit arrives, and the commit is dropped",
            ),
            Self::Crash(BeforeWrite) => (
                "crash-before-write",
                "the program is killed when a write arrives, at times after waiting for it for \
                 32 s, and the write is dropped",
            ),
            Self::Crash(AfterWrite) => (
                "crash-after-write",
                "the program is killed after a write, before its acknowledgement",
            ),
            Self::Crash(InTransaction) => (
                "crash-in-transaction",
                "the program is killed just before the end of a transaction",
            ),
            Self::Crash(AfterTransaction) => (
                "crash-after-transaction",
                "the program is killed after the end of a transaction, before the response",
            ),
            Self::Crash(AfterFetch) => (
                "crash-after-fetch",
                "the program is killed after it has received input, at random moments and during \
                 a write",
            ),
            Self::Deploy => (
                "deploy",
                "the program gets SIGTERM under load, at times while it has to retry its writes",
            ),
            Self::RefusedWrites => (
                "refused-writes",
                "writes fail with an error that clients do not retry: first single ones, and then \
                 all for up to 32 s; between the rounds, the program is restarted with SIGTERM",
            ),
            Self::StalledWrites => (
                "stalled-writes",
                "for 32 s, writes fail with NOT_ENOUGH_REPLICAS, which clients retry, while all \
                 remaining input arrives",
            ),
            Self::StalledReads => (
                "stalled-reads",
                "if the program reads a topic beside its input, its fetches from there get no \
                 response for 32 s: at its first start, and after a restart with SIGTERM",
            ),
            Self::SessionExpires => (
                "session-expires",
                "the group removes the running program, as after a long pause, and refuses its \
                 commit",
            ),
            Self::RecordsExpire => (
                "records-expire",
                "while the program is down, retention deletes records beyond its committed \
                 offsets, and more input arrives; the deleted records are not from the input",
            ),
            Self::Dependency(DependencyFault::Crash) => (
                "crash-at-dependency",
                "the program is killed before and after each step of its work at a dependency",
            ),
            Self::Dependency(DependencyFault::LostResponse) => (
                "dependency-loses-response",
                "a dependency carries out a step, and the program gets a reset connection instead \
                 of the response",
            ),
            Self::Dependency(DependencyFault::Outage) => (
                "dependency-down",
                "a dependency resets and refuses all connections while input arrives: for 2 s \
                 from each step, and once for up to 32 s; an HTTP API also answers with the \
                 status 503 for 2 s",
            ),
            Self::BrokenDependency => (
                "dependency-fails",
                "the command of --break makes a dependency fail while input arrives, and that of \
                 --repair follows after up to 32 s",
            ),
            Self::Cluster(scenario) => (scenario.name(), scenario.description()),
        };
        FaultTexts { name, description }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn check_46_each_fault_is_played_once_and_the_quick_ones_come_first() {
        let faults: Vec<_> = Fault::all().collect();
        assert_eq!(
            faults.iter().map(|fault| fault.name()).collect::<BTreeSet<_>>().len(),
            faults.len()
        );
        assert!(faults.is_sorted_by_key(|fault| !fault.is_quick()));
        assert_eq!(faults[0].name(), "dependency-down");
    }
}
