//! Creates and deletes logs, with one sync for all logs of a request.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use milena_protocol::Uuid;

use super::{LogHandle, LogManager, in_parallel};
use crate::TopicPartition;
use crate::config::LogConfig;
use crate::error::{IoContext, Result, StorageError};
use crate::log::{Log, LogOptions};
use crate::topic_partition::is_valid_topic_name;

/// The number of logs to create that makes it worth starting another thread.
const LOGS_PER_THREAD: usize = 64;

/// The options for a new log.
#[derive(Debug, Clone)]
pub struct NewLog {
    /// The topic id. An existing log must have the same one.
    pub topic_id: Option<Uuid>,
    /// The settings.
    pub config: LogConfig,
}

impl LogManager {
    /// Returns the log of a partition. Creates it if it does not exist.
    ///
    /// # Errors
    /// [`StorageError::InvalidState`] for an invalid topic name or a log with another topic id, or
    /// a storage error.
    pub fn get_or_create(
        &self,
        topic_partition: &TopicPartition,
        topic_id: Option<Uuid>,
        config: LogConfig,
        now_ms: i64,
    ) -> Result<Arc<LogHandle>> {
        let wanted = BTreeMap::from([(topic_partition.clone(), NewLog { topic_id, config })]);
        let none = || Err(StorageError::InvalidState(format!("no result for {topic_partition}")));
        self.get_or_create_all(wanted, now_ms).remove(topic_partition).unwrap_or_else(none)
    }

    /// Like [`get_or_create`](Self::get_or_create), for many partitions with one sync.
    pub fn get_or_create_all(
        &self,
        wanted: BTreeMap<TopicPartition, NewLog>,
        now_ms: i64,
    ) -> BTreeMap<TopicPartition, Result<Arc<LogHandle>>> {
        // Keep the lock until the end, so that two callers do not create the same log.
        let mut topic_ids = self.topic_ids.lock();

        let mut new_ids = Vec::new();
        for (name, options) in &wanted {
            let is_new = self.get(name).is_none() && check_name(name).is_ok();
            if is_new && let Some(topic_id) = options.topic_id {
                new_ids.push((name.clone(), topic_id));
            }
        }

        let prepared =
            self.remove_stale_checkpoints(wanted.keys()).and_then(|()| topic_ids.append(&new_ids));

        // Each result keeps its own error, so that one failed log does not stop the others.
        let open = |(name, new): (TopicPartition, NewLog)| {
            let opened = prepared.clone().and_then(|()| self.get_or_open(&name, new, now_ms));
            Ok((name, opened))
        };
        let threads = self.options.recovery_threads.min(new_ids.len() / LOGS_PER_THREAD);
        let opened: BTreeMap<_, _> = in_parallel(wanted.into_iter().collect(), threads, open)
            .into_iter()
            .flatten()
            .collect();

        let mut logs = self.logs.write();
        for handle in opened.values().flatten() {
            logs.insert(handle.topic_partition().clone(), Arc::clone(handle));
        }
        opened
    }

    fn get_or_open(
        &self,
        name: &TopicPartition,
        new: NewLog,
        now_ms: i64,
    ) -> Result<Arc<LogHandle>> {
        check_name(name)?;
        let NewLog { topic_id, config } = new;

        let handle = match self.get(name) {
            Some(handle) => handle,
            None => {
                let options =
                    LogOptions { config, clean_shutdown: true, topic_id, ..self.log_options() };
                let log =
                    Log::open(Arc::clone(&self.fs), &self.dir, name.clone(), options, now_ms)?;
                LogHandle::new(log, Arc::clone(&self.dir_lock))
            }
        };

        if let Some(topic_id) = topic_id {
            handle.log().lock().assign_topic_id(topic_id)?;
        }
        Ok(handle)
    }

    /// Removes deleted logs with these names from the checkpoint files. After a crash, their
    /// entries would apply to the new logs: recovery would skip records before the old recovery
    /// point, or hide those before the old start offset.
    fn remove_stale_checkpoints<'a>(
        &self,
        mut wanted: impl Iterator<Item = &'a TopicPartition>,
    ) -> Result<()> {
        let mut gone = self.deleted_logs.lock();
        if wanted.any(|name| gone.contains(name) && self.get(name).is_none()) {
            self.checkpoint_recovery_points()?;
            self.write_clean_offsets()?;
            gone.clear();
        }
        Ok(())
    }

    /// Deletes the log of a partition. Returns whether it existed.
    ///
    /// # Errors
    /// Storage errors.
    pub fn delete(&self, topic_partition: &TopicPartition) -> Result<bool> {
        let existed = self.get(topic_partition).is_some();
        let mut failures = self.delete_all(&BTreeSet::from([topic_partition.clone()]));
        failures.pop().map_or(Ok(existed), |(_, error)| Err(error))
    }

    /// Deletes the logs of partitions, if they exist, with one sync. Returns those that could not
    /// be deleted.
    pub fn delete_all(
        &self,
        names: &BTreeSet<TopicPartition>,
    ) -> Vec<(TopicPartition, StorageError)> {
        let _deletion_lock = self.deletion_lock.lock();
        let removed: Vec<_> = {
            let mut logs = self.logs.write();
            names.iter().filter_map(|name| logs.remove(name)).collect()
        };
        if removed.is_empty() {
            return Vec::new();
        }

        self.deleted_logs
            .lock()
            .extend(removed.iter().map(|handle| handle.topic_partition().clone()));

        let mut failures = Vec::new();
        let mut dirs = Vec::new();
        for handle in removed {
            let name = handle.topic_partition();
            let _files = handle.change_files();
            match handle.log().lock().rename_for_deletion() {
                Ok(dir) => dirs.push((name.clone(), dir)),
                Err(error) => failures.push((name.clone(), error)),
            }
        }

        // After this sync, a crash leaves only directories that the next start deletes. Before it,
        // all logs are complete.
        if let Err(error) = self.fs.sync_dir(&self.dir).at(&self.dir) {
            failures.extend(dirs.into_iter().map(|(name, _)| (name, error.clone())));
            return failures;
        }

        for (name, dir) in dirs {
            if let Err(error) = self.fs.remove_dir_all(&dir).at(&dir) {
                failures.push((name, error));
            }
        }
        failures
    }

    /// Removes a log, but keeps its files in a renamed directory. Returns the new path, or `None`
    /// if there is no such log.
    ///
    /// # Errors
    /// Storage errors.
    pub fn rename_stray_log(&self, topic_partition: &TopicPartition) -> Result<Option<PathBuf>> {
        let Some(handle) = self.logs.write().remove(topic_partition) else { return Ok(None) };
        self.deleted_logs.lock().insert(topic_partition.clone());

        let _files = handle.change_files();
        let renamed = handle.log().lock().rename_to_stray()?;
        self.fs.sync_dir(&self.dir).at(&self.dir)?;
        Ok(Some(renamed))
    }
}

fn check_name(name: &TopicPartition) -> Result<()> {
    if is_valid_topic_name(&name.topic) && name.partition >= 0 {
        return Ok(());
    }
    Err(StorageError::InvalidState(format!("invalid partition name {name}")))
}
