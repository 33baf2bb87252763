//! What a verdict does not cover: the parts of the result that were not compared, and the kinds of
//! fault that were not played.

use std::collections::BTreeSet;

use milena_broker::scenario::Scenario;

use super::judgement::{ReferencePart, Source};
use crate::args::CompareMode;
use crate::args::fault::Fault;

/// A part of what the program has done that no run compares.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Omission {
    /// A topic that the program writes, but that is ignored, is fed, or belongs to Kafka Streams.
    Topic(String),
    Fields(String, BTreeSet<String>),
    /// This source leaves something out, such as the values of a topic that is compared by its
    /// keys.
    RestOf(Source),
    OrderAndHeaders,
    /// There is no `--observe`.
    OutsideOfKafka,
}

/// Returns what a comparison of these `parts` leaves out. `other_topics` are those that the program
/// writes, but that are not in its result.
pub(crate) fn omissions(
    parts: &[ReferencePart],
    other_topics: &BTreeSet<String>,
    has_observe: bool,
) -> Vec<Omission> {
    let mut omissions: Vec<_> = other_topics.iter().cloned().map(Omission::Topic).collect();
    for ReferencePart { source, ignored_fields, .. } in parts {
        if !matches!(source, Source::Observed | Source::Topic(_, CompareMode::Records)) {
            omissions.push(Omission::RestOf(source.clone()));
        }
        if let Some(topic) = source.topic()
            && !ignored_fields.is_empty()
        {
            omissions.push(Omission::Fields(topic.to_owned(), ignored_fields.clone()));
        }
    }

    if parts.iter().any(|part| part.source.topic().is_some()) {
        omissions.push(Omission::OrderAndHeaders);
    }
    if !has_observe {
        omissions.push(Omission::OutsideOfKafka);
    }
    omissions
}

/// A group of faults that look for similar mistakes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FaultKind {
    Crash,
    Shutdown,
    FailingWrites,
    SlowReads,
    Rebalance,
    Retention,
    BrokerFailure,
    DependencyConnection,
    DependencyError,
}

impl FaultKind {
    fn of(fault: Fault) -> Self {
        match fault {
            Fault::Crash(_) => Self::Crash,
            Fault::Deploy => Self::Shutdown,
            Fault::RefusedWrites | Fault::StalledWrites => Self::FailingWrites,
            Fault::StalledReads => Self::SlowReads,
            Fault::SessionExpires | Fault::Cluster(Scenario::Rebalance) => Self::Rebalance,
            Fault::RecordsExpire => Self::Retention,
            Fault::Cluster(_) => Self::BrokerFailure,
            Fault::Dependency(_) => Self::DependencyConnection,
            Fault::BrokenDependency => Self::DependencyError,
        }
    }

    /// Returns the kinds of which no fault is among the `played` ones, for whatever reason.
    pub(crate) fn not_among(played: &[Fault]) -> BTreeSet<Self> {
        let all: BTreeSet<_> = Fault::all().map(Self::of).collect();
        &all - &played.iter().copied().map(Self::of).collect()
    }
}
