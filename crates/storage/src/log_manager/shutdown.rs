//! Closes all logs in common steps, so that they can share their syncs.

use std::sync::Arc;

use parking_lot::Mutex;

use super::{LogHandle, LogManager, in_parallel};
use crate::checkpoint::{CLEAN_SHUTDOWN_FILE, CleanShutdown};
use crate::error::{IoContext, Result};
use crate::fs::write_file_atomically;
use crate::log::PendingClose;

/// Number of logs that sync their own files at the same time, unless there is only one recovery
/// thread. The disk can combine these syncs.
const SYNC_THREADS: usize = 16;

/// A log between the first and the last step of its close.
struct ClosingLog {
    handle: Arc<LogHandle>,
    pending: PendingClose,
}

/// The first error of a shutdown. The other logs are still closed.
struct FirstError(Mutex<Result<()>>);

impl FirstError {
    /// Runs `work` for all logs, and returns the successful results. The first error is stored.
    fn each<T: Send, V: Send>(
        &self,
        logs: Vec<T>,
        threads: usize,
        work: impl Fn(T) -> Result<V> + Sync,
    ) -> Vec<V> {
        let keep_error = |error| {
            let mut first = self.0.lock();
            *first = first.clone().and(Err(error));
        };
        let done = in_parallel(logs, threads, |log| Ok(work(log).map_err(keep_error).ok()));
        // The closure never fails. So unwrap its `Ok`, and then skip the logs without a result.
        done.into_iter().flatten().flatten().collect()
    }
}

impl LogManager {
    /// Closes all logs and, if there was no error, writes the clean shutdown file.
    ///
    /// # Errors
    /// The first error. The next start then recovers the logs.
    pub fn shutdown(&self) -> Result<()> {
        self.shutdown_in_epoch(None)
    }

    /// Like [`shutdown`](Self::shutdown), and saves the broker epoch for
    /// [`clean_shutdown_epoch`](Self::clean_shutdown_epoch) (KIP-966).
    ///
    /// # Errors
    /// Like [`shutdown`](Self::shutdown).
    pub fn shutdown_in_epoch(&self, broker_epoch: Option<i64>) -> Result<()> {
        // Hold this lock so that no directory is renamed between the steps.
        let _deletion_lock = self.deletion_lock.lock();

        // Sync the directory once for all logs.
        let failed = FirstError(Mutex::new(self.fs.sync_dir(&self.dir).at(&self.dir)));
        let threads = self.options.recovery_threads;
        let logs = self.logs();
        let are_many = logs.len() >= self.options.volume_sync_logs;

        let begun = failed.each(logs, threads, |handle| {
            // Wait for a compaction that replaces segments: it changes the size of the log.
            let _files = handle.change_files();
            let mut log = handle.log().lock();
            let pending = log.begin_close_in_synced_dir(are_many)?;
            let content = (handle.topic_partition().clone(), log.to_closed());
            let closing =
                pending.map(|pending| ClosingLog { handle: Arc::clone(&handle), pending });
            Ok((content, closing))
        });
        let (sizes, closing): (Vec<_>, Vec<_>) = begun.into_iter().unzip();

        // First sync the staged files, then rename them, and then sync the directories. In another
        // order, a power cut could leave an incomplete file under its final name.
        let closing = self.sync_all(
            closing.into_iter().flatten().collect(),
            PendingClose::sync_files,
            &failed,
        );
        let closing = failed.each(closing, threads, |log| log.pending.rename_files().map(|()| log));
        let closing = self.sync_all(closing, PendingClose::sync_dirs, &failed);
        failed.each(closing, threads, |ClosingLog { handle, pending }| {
            handle.log().lock().complete_close(&pending)
        });
        failed.0.into_inner()?;

        self.checkpoint_recovery_points()?;
        let shutdown = CleanShutdown { broker_epoch, logs: sizes.into_iter().collect() };
        let marker = self.dir.join(CLEAN_SHUTDOWN_FILE);
        write_file_atomically(&*self.fs, &marker, shutdown.to_text().as_bytes()).at(&marker)
    }

    /// Syncs the volume, or else each log with `sync`. Returns the logs that are durable.
    fn sync_all(
        &self,
        logs: Vec<ClosingLog>,
        sync: fn(&PendingClose) -> Result<()>,
        failed: &FirstError,
    ) -> Vec<ClosingLog> {
        if logs.len() >= self.options.volume_sync_logs {
            match self.dir_lock.sync_volume() {
                Ok(()) => return logs,
                Err(error) => {
                    tracing::debug!(%error, "cannot sync the volume: each log syncs its files");
                }
            }
        }

        let recovery_threads = self.options.recovery_threads;
        let threads = if recovery_threads > 1 { recovery_threads.max(SYNC_THREADS) } else { 1 };
        failed.each(logs, threads, |log| sync(&log.pending).map(|()| log))
    }
}
