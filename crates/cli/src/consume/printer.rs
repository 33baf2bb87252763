//! Writes records to standard output.

use std::future::poll_fn;
use std::pin::pin;
use std::process;
use std::task::Poll;
use std::time::Duration;

use milena::{ConsumerRecord, ConsumerRecords, ShareRecord};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::decoder::RecordDecoder;
use crate::output::{DecodedRecord, Format, Sink, write_json};
use crate::signals::Stop;

/// How long a write may block the command after a signal.
const BLOCKED_WRITE_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Printer<'a> {
    /// The format. None for JSON.
    format: Option<Format>,
    decoder: Option<&'a mut RecordDecoder>,
    decoded: DecodedRecord,
    sink: Sink,
    /// The number of records that may still be printed. 0 if the output was closed.
    remaining: u64,
    /// Ends the process if the printer is still running some time after a signal. That happens when
    /// a write blocks because the reader, such as `less`, is not reading.
    watchdog: JoinHandle<()>,
}

impl<'a> Printer<'a> {
    pub(super) fn new(
        format: Option<Format>,
        decoder: Option<&'a mut RecordDecoder>,
        count: Option<u64>,
        stop: Stop,
    ) -> Self {
        let watchdog = tokio::spawn(async move {
            stop.first_signal().await;
            sleep(BLOCKED_WRITE_TIMEOUT).await;
            // Exit as after Ctrl-C. Print no message, because standard error may be the same
            // blocked pipe.
            process::exit(130);
        });

        Self {
            format,
            decoder,
            decoded: DecodedRecord::default(),
            sink: Sink::stdout(),
            remaining: count.unwrap_or(u64::MAX),
            watchdog,
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.remaining == 0
    }

    pub(super) fn decoder(&self) -> Option<&RecordDecoder> {
        self.decoder.as_deref()
    }

    /// Prints the records before the offset `end`. Calls `on_written` with each offset up to which
    /// all records are written out.
    pub(super) async fn print(
        &mut self,
        records: &ConsumerRecords,
        end: i64,
        mut on_written: impl FnMut(i64),
    ) -> anyhow::Result<()> {
        let mut next_offset = records.next_offset;
        let mut is_open = true;
        for record in records {
            let record = record?;
            if record.offset >= end || self.is_done() || !is_open {
                next_offset = record.offset;
                break;
            }

            if self.decoder.is_some() {
                is_open = self.decode(&record, || on_written(record.offset)).await?;
            }
            is_open = is_open && self.write(&record)?;
        }

        if self.flush(is_open)? {
            on_written(next_offset);
        }
        Ok(())
    }

    /// Prints records of a share group. Accepts those that are certainly written out.
    pub(super) async fn print_shared(&mut self, records: &[ShareRecord]) -> anyhow::Result<()> {
        let wanted =
            &records[..records.len().min(usize::try_from(self.remaining).unwrap_or(usize::MAX))];
        let registry_timeout =
            self.decoder().map(|decoder| decoder.registry_timeout).unwrap_or_default();

        let mut accepted = 0;
        let mut is_open = true;
        for (index, record) in wanted.iter().enumerate() {
            let before_wait = || {
                wanted[accepted..index].iter().for_each(ShareRecord::accept);
                accepted = index;
                // Keep the remaining records locked, because an expired lock would cost each of
                // them a delivery attempt.
                records[index..].iter().for_each(|record| record.keep_locked(registry_timeout));
            };
            is_open = is_open && self.decode(record, before_wait).await? && self.write(record)?;
        }

        if self.flush(is_open)? {
            wanted[accepted..].iter().for_each(ShareRecord::accept);
        }
        Ok(())
    }

    /// Decodes a record for [`write`](Self::write). Returns whether the output is still open.
    ///
    /// The command may end while it waits for the registry. So before a wait, this writes the
    /// earlier records out and calls `before_wait`.
    async fn decode(
        &mut self,
        record: &ConsumerRecord,
        before_wait: impl FnOnce(),
    ) -> anyhow::Result<bool> {
        let Some(decoder) = &mut self.decoder else { return Ok(true) };

        // Poll once, to find out whether decoding has to wait.
        let mut decode = pin!(decoder.decode(record, &mut self.decoded));
        let first_try = poll_fn(|context| Poll::Ready(decode.as_mut().poll(context))).await;
        if matches!(first_try, Poll::Ready(Ok(()))) {
            return Ok(true);
        }

        if !self.sink.flush()? {
            return Ok(false);
        }
        before_wait();

        match first_try {
            Poll::Ready(result) => result?,
            Poll::Pending => decode.await?,
        }
        Ok(true)
    }

    /// Returns whether the output is still open.
    fn write(&mut self, record: &ConsumerRecord) -> anyhow::Result<bool> {
        self.remaining -= 1;
        self.sink.print(|out| match &self.format {
            Some(format) => format.write(out, record, &self.decoded),
            None => write_json(out, record, &self.decoded),
        })
    }

    /// Returns whether the output is still open. If it is closed, the printer is done.
    fn flush(&mut self, was_open: bool) -> anyhow::Result<bool> {
        let is_open = was_open && self.sink.flush()?;
        if !is_open {
            self.remaining = 0;
        }
        Ok(is_open)
    }
}

impl Drop for Printer<'_> {
    fn drop(&mut self) {
        self.watchdog.abort();
    }
}
