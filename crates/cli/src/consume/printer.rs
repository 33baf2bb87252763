//! Writes records to standard output.

use std::process;
use std::time::Duration;

use milena::{ConsumerRecord, ConsumerRecords, ShareRecord};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::output::{Format, Sink, write_json};
use crate::signals::Stop;

/// How long a write may block the command after a signal.
const BLOCKED_WRITE_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Printer {
    /// The format. None for JSON.
    format: Option<Format>,
    sink: Sink,
    /// The number of records that may still be printed. 0 if the output was closed.
    remaining: u64,
    /// Ends the process if the printer outlives a signal. A write then blocks, because a program such as `less` does not read.
    watchdog: JoinHandle<()>,
}

impl Printer {
    pub(super) fn new(format: Option<Format>, count: Option<u64>, stop: Stop) -> Self {
        let watchdog = tokio::spawn(async move {
            stop.asked(1).await;
            sleep(BLOCKED_WRITE_TIMEOUT).await;
            // No message: standard error may be the same pipe.
            process::exit(130);
        });
        Self { format, sink: Sink::stdout(), remaining: count.unwrap_or(u64::MAX), watchdog }
    }

    pub(super) fn is_done(&self) -> bool {
        self.remaining == 0
    }

    /// Prints the records before the offset `end`. Returns the offset up to which all records were written out, or `None` if the output was
    /// closed.
    pub(super) fn print(&mut self, records: &ConsumerRecords, end: i64) -> anyhow::Result<Option<i64>> {
        let (mut next_offset, mut is_open) = (records.next_offset, true);
        for record in records {
            let record = record?;
            if record.offset >= end || self.is_done() || !is_open {
                next_offset = record.offset;
                break;
            }
            is_open = self.write(&record)?;
        }
        Ok(self.flush(is_open)?.then_some(next_offset))
    }

    /// Prints records of a share group. Returns those that were certainly written out.
    pub(super) fn print_shared<'a>(
        &mut self,
        records: &'a [ShareRecord],
    ) -> anyhow::Result<&'a [ShareRecord]> {
        let wanted = &records[..records.len().min(usize::try_from(self.remaining).unwrap_or(usize::MAX))];
        let mut is_open = true;
        for record in wanted {
            is_open = is_open && self.write(record)?;
        }
        Ok(if self.flush(is_open)? { wanted } else { &[] })
    }

    /// Returns whether the output is still open.
    fn write(&mut self, record: &ConsumerRecord) -> anyhow::Result<bool> {
        self.remaining -= 1;
        self.sink.print(|out| match &self.format {
            Some(format) => format.write(out, record),
            None => write_json(out, record),
        })
    }

    fn flush(&mut self, was_open: bool) -> anyhow::Result<bool> {
        let is_open = was_open && self.sink.flush()?;
        if !is_open {
            self.remaining = 0;
        }
        Ok(is_open)
    }
}

impl Drop for Printer {
    fn drop(&mut self) {
        self.watchdog.abort();
    }
}
