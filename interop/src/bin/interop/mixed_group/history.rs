//! [`GroupHistory`]: checks the output of the members of a group. It knows nothing about clients
//! and brokers.
//!
//! | line | meaning |
//! |---|---|
//! | `assigned GENERATION PARTITION…` | the member got these partitions in addition |
//! | `revoked PARTITION…` | the member gave up these partitions, or lost them |
//! | `consumed PARTITION OFFSET VALUE` | the member handled a record; the value of each record is its offset |
//! | `committed BEFORE AFTER PARTITION OFFSET` | a commit succeeded; with the member's generation before and after it |
//!
//! With KIP-848, the generation is the member epoch. The order of lines from different members does
//! not matter.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use anyhow::{Result, bail, ensure};
use milena_interop::record_checker::ReadHistory;

/// What all members have reported so far.
#[derive(Default)]
pub(crate) struct GroupHistory {
    /// For each member, its partitions with the next offset that it must consume, if it has
    /// consumed one.
    positions: BTreeMap<String, BTreeMap<i64, Option<i64>>>,
    /// The owner, by generation and partition.
    owners: BTreeMap<(i64, i64), String>,
    /// The last commit, by generation and partition.
    commits: BTreeMap<(i64, i64), i64>,
    /// Partition and offset of the consumed records.
    pub(crate) consumed: ReadHistory<(i64, i64)>,
    commit_count: usize,
}

impl GroupHistory {
    /// Adds a line of a member's output. Fails if it breaks a guarantee.
    pub(crate) fn add(&mut self, member: &str, line: &str) -> Result<()> {
        let mut words = line.split_whitespace();
        let event = words.next().unwrap_or_default();
        let numbers = words.map(str::parse).collect::<Result<Vec<i64>, _>>()?;
        let positions = self.positions.entry(member.to_owned()).or_default();
        match (event, numbers.as_slice()) {
            ("assigned", [generation, added @ ..]) => {
                positions.extend(added.iter().map(|partition| (*partition, None)));
                for partition in self.owned(member) {
                    self.claim(member, *generation, partition)?;
                }
            }
            ("revoked", revoked) => positions.retain(|partition, _| !revoked.contains(partition)),
            ("consumed", &[partition, offset, value]) => {
                ensure!(value == offset, "the record has a wrong value");
                let Some(position) = positions.get_mut(&partition) else {
                    bail!("the member does not own the partition")
                };
                let expected = position.replace(offset + 1).unwrap_or(offset);
                ensure!(offset <= expected, "the member skipped offset {expected}");
                self.consumed.add_ordered(&format!("{member} {partition}"), (partition, offset));
            }
            ("committed", &[generation, after, partition, offset])
                if generation == after && generation > 0 =>
            {
                self.claim(member, generation, partition)?;
                let before = self.commits.insert((generation, partition), offset).unwrap_or(offset);
                ensure!(before <= offset, "the commit goes back from {before}");
                self.commit_count += 1;
            }
            // The generation of this commit is unknown.
            ("committed", [_, _, _, _]) => {}
            _ => bail!("malformed line"),
        }
        Ok(())
    }

    fn claim(&mut self, member: &str, generation: i64, partition: i64) -> Result<()> {
        // A member that was just fenced has no generation.
        if generation > 0 {
            let owner =
                self.owners.entry((generation, partition)).or_insert_with(|| member.to_owned());
            ensure!(
                owner == member,
                "{owner} also owns partition {partition} in generation {generation}"
            );
        }
        Ok(())
    }

    pub(crate) fn owned(&self, member: &str) -> Vec<i64> {
        self.positions.get(member).into_iter().flat_map(BTreeMap::keys).copied().collect()
    }

    /// Whether the member has committed at least `offset` for a partition.
    pub(crate) fn has_committed(&self, member: &str, partition: i64, offset: i64) -> bool {
        let mut commits = self.commits.iter();
        commits.any(|(key, committed)| {
            key.1 == partition && *committed >= offset && self.owners[key] == member
        })
    }
}

impl fmt::Display for GroupHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let generations =
            self.owners.keys().map(|(generation, _)| generation).collect::<BTreeSet<_>>().len();
        write!(f, "{} commits, {generations} generations", self.commit_count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_broken_guarantee_is_found() {
        for (member, line, fault) in [
            ("b", "assigned 1 0", "a also owns"),
            ("b", "committed 1 1 0 2", "a also owns"),
            ("b", "consumed 0 1 1", "does not own"),
            ("a", "consumed 0 2 2", "skipped offset 1"),
            ("a", "consumed 0 1 7", "wrong value"),
            ("a", "committed 1 1 0 0", "goes back"),
        ] {
            let mut history = GroupHistory::default();
            for valid in ["assigned 1 0", "consumed 0 0 0", "committed 1 1 0 1"] {
                history.add("a", valid).unwrap();
            }
            let error = history.add(member, line).unwrap_err();
            assert!(error.to_string().contains(fault), "{line}: {error}");
        }
    }
}
