//! Writes records to standard output.

use milena::ConsumerRecords;

use crate::output::{Format, Sink, write_json};

pub(super) struct Printer {
    /// The format. None for JSON.
    format: Option<Format>,
    sink: Sink,
    /// The number of records that may still be printed. 0 if the output was closed.
    remaining: u64,
}

impl Printer {
    pub(super) fn new(format: Option<Format>, count: Option<u64>) -> Self {
        Self { format, sink: Sink::stdout(), remaining: count.unwrap_or(u64::MAX) }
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
            self.remaining -= 1;
            is_open = self.sink.print(|out| match &self.format {
                Some(format) => format.write(out, &record),
                None => write_json(out, &record),
            })?;
        }
        if is_open && self.sink.flush()? {
            return Ok(Some(next_offset));
        }
        self.remaining = 0;
        Ok(None)
    }
}
