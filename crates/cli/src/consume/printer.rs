//! [`Printer`]: decodes and formats records for standard output.

use std::future::poll_fn;
use std::pin::pin;
use std::process;
use std::task::Poll;
use std::time::Duration;

use milena::{ConsumerRecord, ConsumerRecords, ShareRecord};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::decoder::RecordDecoder;
use super::pieces::{Membership, PieceWriter};
use crate::output::{DecodedRecord, Format, StdoutBuffer, write_json};
use crate::signals::Stop;

/// How long a write may block the command after a signal.
const BLOCKED_WRITE_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Printer<'a> {
    /// The format. None for JSON.
    format: Option<Format>,
    decoder: Option<&'a mut RecordDecoder>,
    decoded: DecodedRecord,
    pieces: PieceWriter,
    /// The limit of `-c`.
    count: Option<u64>,
    /// Ends the process if the printer is still running some time after a signal. That happens when
    /// the write of a large record blocks because the reader, such as `less`, is not reading.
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
            pieces: PieceWriter::new(),
            count,
            watchdog,
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.count.is_some_and(|count| self.pieces.records() >= count)
    }

    pub(super) fn decoder(&self) -> Option<&RecordDecoder> {
        self.decoder.as_deref()
    }

    /// Prints the records before the offset `end`.
    pub(super) async fn print(
        &mut self,
        records: &ConsumerRecords,
        end: i64,
        membership: &mut impl Membership<Position = i64>,
    ) -> anyhow::Result<()> {
        self.pieces.begin_poll();
        let mut next_offset = records.next_offset;
        let mut last_offset = None;

        for record in records {
            // The records before a damaged one are still printed.
            if let (Err(_), Some(offset)) = (&record, last_offset) {
                self.pieces.flush(offset + 1, membership).await?;
            }

            let record = record?;
            if record.offset >= end || self.is_done() {
                next_offset = record.offset;
                break;
            }
            if !self.add(&record, record.offset, membership).await? {
                return Ok(());
            }
            last_offset = Some(record.offset);
        }

        self.pieces.flush(next_offset, membership).await?;
        Ok(())
    }

    /// Prints records of a share group. Their positions are their indexes.
    pub(super) async fn print_shared(
        &mut self,
        records: &[ShareRecord],
        membership: &mut impl Membership<Position = usize>,
    ) -> anyhow::Result<()> {
        self.pieces.begin_poll();
        membership.keep_locks(Duration::ZERO);

        let mut next = 0;
        while next < records.len() && !self.is_done() {
            if !self.add(&records[next], next, membership).await? {
                return Ok(());
            }
            next += 1;
        }

        self.pieces.flush(next, membership).await?;
        Ok(())
    }

    /// Adds a record to the output. Returns false if the rest of the poll must not be printed.
    async fn add<M: Membership>(
        &mut self,
        record: &ConsumerRecord,
        position: M::Position,
        membership: &mut M,
    ) -> anyhow::Result<bool> {
        if !self.decode(record, position, membership).await? {
            return Ok(false);
        }

        let format = |out: &mut StdoutBuffer| match &self.format {
            Some(format) => format.write(out, record, &self.decoded),
            None => write_json(out, record, &self.decoded),
        };
        self.pieces.add(format, position, membership).await
    }

    /// Decodes a record for [`add`](Self::add), and returns false like that method.
    ///
    /// The command may end while it waits for the registry. So before a wait, this writes the
    /// earlier records out.
    async fn decode<M: Membership>(
        &mut self,
        record: &ConsumerRecord,
        position: M::Position,
        membership: &mut M,
    ) -> anyhow::Result<bool> {
        let Some(decoder) = &mut self.decoder else { return Ok(true) };
        let registry_timeout = decoder.registry_timeout;

        // Poll once, to find out whether decoding has to wait.
        let mut decode = pin!(decoder.decode(record, &mut self.decoded));
        let first_try = poll_fn(|context| Poll::Ready(decode.as_mut().poll(context))).await;
        if matches!(first_try, Poll::Ready(Ok(()))) {
            return Ok(true);
        }

        if !self.pieces.flush(position, membership).await? {
            return Ok(false);
        }

        // An expired lock would cost each of the remaining records a delivery attempt.
        membership.keep_locks(registry_timeout);
        match first_try {
            Poll::Ready(result) => result?,
            Poll::Pending => decode.await?,
        }
        membership.keep_locks(Duration::ZERO);
        Ok(true)
    }
}

impl Drop for Printer<'_> {
    fn drop(&mut self) {
        self.watchdog.abort();
    }
}
