//! A broker returns with a disk that has lost data.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::records::RecordBatches;
use milena_storage::fs::{FileSystem, OpenMode, read_file};
use tokio::time::sleep;

use super::{Stop, stop};
use crate::note;
use crate::rng::SimRng;
use crate::sim::{Host, Sim};

/// The position of a batch's leader epoch. No checksum covers it, so no broker can notice a change.
const LEADER_EPOCH: std::ops::Range<usize> = 12..16;

/// What happens to a disk while its broker is down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    /// The disk is replaced.
    Emptied,
    /// The directory of one partition is deleted.
    LostLog,
    /// One segment is deleted.
    LostSegment,
    /// The end of one segment is cut off.
    ShortSegment,
    /// One byte in the last segment of a log changes. Only the recovery after a crash checks the
    /// bytes.
    ChangedByte,
    /// An index, a snapshot or a checkpoint is deleted.
    LostHelperFile,
}

impl Damage {
    /// The kinds that destroy only a part of a disk.
    pub(crate) const PARTIAL: [Self; 5] = [
        Self::LostLog,
        Self::LostSegment,
        Self::ShortSegment,
        Self::ChangedByte,
        Self::LostHelperFile,
    ];

    pub(super) async fn apply(self, sim: &Arc<Sim>, broker: i32, how: Stop, lasts: Duration) {
        let Some(host) = sim.host(broker) else { return };
        host.keep_down(true);
        let has_crashed = host.is_running() && how != Stop::Clean;
        stop(sim, host, how).await;
        if self != Self::ChangedByte || has_crashed {
            sim.history().cluster.has_damaged_segments |=
                !matches!(self, Self::Emptied | Self::LostLog);
            let mut rng = sim.rng("damage", broker).fork();
            // Another fault may make the disk fail.
            let result = self.destroy(host, &mut rng);
            note!(sim.trace, "the disk of b{}: {self:?} {result:?}", host.id);
        }
        sleep(lasts).await;
        host.keep_down(false);
        host.start(sim).await;
    }

    /// Returns the destroyed file or directory.
    fn destroy(self, host: &Host, rng: &mut SimRng) -> io::Result<PathBuf> {
        if self == Self::Emptied {
            return host.erase_disk().map(|()| host.config().data_dir.clone());
        }
        let fs = &host.disk;
        let is_segment = |path: &PathBuf| path.extension().is_some_and(|suffix| suffix == "log");
        let (segments, others): (Vec<_>, Vec<_>) =
            files(fs, &host.config().data_dir)?.into_iter().partition(is_segment);
        let is_helper = |path: &&PathBuf| {
            ["index", "snapshot", "checkpoint"]
                .iter()
                .any(|end| path.to_string_lossy().ends_with(end))
        };
        let is_last = |path: &&PathBuf| {
            segments.iter().all(|other| other.parent() != path.parent() || other <= *path)
        };
        let candidates: Vec<&PathBuf> = match self {
            Self::LostHelperFile => others.iter().filter(is_helper).collect(),
            Self::ChangedByte => segments.iter().filter(is_last).collect(),
            _ => segments.iter().collect(),
        };
        let path = *candidates.get(rng.index(candidates.len())).ok_or(io::ErrorKind::NotFound)?;
        let dir = path.parent().ok_or(io::ErrorKind::NotFound)?;
        match self {
            Self::Emptied | Self::LostLog => {
                fs.remove_dir_all(dir)?;
                fs.sync_dir(dir.parent().unwrap_or(dir))?;
            }
            Self::LostSegment | Self::LostHelperFile => {
                fs.remove_file(path)?;
                fs.sync_dir(dir)?;
            }
            Self::ShortSegment => {
                let file = fs.open(path, OpenMode::ReadWrite)?;
                file.truncate(rng.below(file.len()?))?;
                file.sync_all()?;
            }
            Self::ChangedByte => change_byte(fs, path, rng)?,
        }
        Ok(path.clone())
    }
}

fn change_byte(fs: &dyn FileSystem, path: &Path, rng: &mut SimRng) -> io::Result<()> {
    let content = read_file(fs, path, usize::MAX)?;
    let sizes: Vec<_> =
        RecordBatches::new(content.clone()).flatten().map(|batch| batch.bytes().len()).collect();
    let index = rng.index(sizes.len());
    let within = rng.index(*sizes.get(index).ok_or(io::ErrorKind::NotFound)?);
    let position = sizes[..index].iter().sum::<usize>()
        + if LEADER_EPOCH.contains(&within) { 0 } else { within };
    let file = fs.open(path, OpenMode::ReadWrite)?;
    file.write_all_at(
        &mut [IoSlice::new(&[content[position] ^ 1 << rng.below(8)])],
        position as u64,
    )?;
    file.sync_all()
}

/// All files below a directory.
fn files(fs: &dyn FileSystem, dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut all = Vec::new();
    for entry in fs.list(dir)? {
        let path = dir.join(&entry.name);
        if entry.is_dir { all.extend(files(fs, &path)?) } else { all.push(path) }
    }
    Ok(all)
}
