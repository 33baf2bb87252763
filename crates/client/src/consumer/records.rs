//! [`ConsumerRecords`]: the records of one partition from one fetch.

use std::ops::Range;
use std::sync::Arc;
use std::{fmt, str};

use bytes::Bytes;
use milena_core::cluster::{IntoTopicName, TopicPartition};
use milena_core::consumer::{
    BatchOrigin, DECOMPRESSED_MAX, DecodePosition, FetchedBatches, RecordOrigin, leader_epoch_of,
};
use milena_core::record::{Record, RecordBuf};
use milena_protocol::records::{
    AnyRecordBatch, AnyRecords, BorrowedRecord, Headers, NO_TIMESTAMP, Record as DecodedRecord,
    RecordsError, TimestampType,
};

use crate::error::{Error, ErrorKind, Result};

/// Records of one partition, in order. Iterating decodes them.
///
/// ```no_run
/// # fn run(records: milena::ConsumerRecords) -> milena::Result<()> {
/// for record in &records {
///     println!("{}", record?.offset);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ConsumerRecords {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's id.
    pub partition: i32,
    /// The offset after the last record that consumers can read.
    pub high_watermark: i64,
    /// The offset at which the next poll continues. Transaction markers can follow the last record,
    /// so it may be higher than the last offset plus one.
    pub next_offset: i64,
    /// The first offset to return. The first batch may contain earlier records, and the last one
    /// later ones.
    pub(crate) from: i64,
    #[cfg(feature = "processor")]
    last_leader_epoch: Option<i32>,
    batches: Vec<AnyRecordBatch>,
    decode_position: DecodePosition,
    pub(crate) origin: BatchOrigin,
    record_origin: RecordOrigin,
}

/// A record from a partition. Key, value and headers are slices of the fetch response, and can keep
/// the whole response in memory.
///
/// ```
/// use milena::ConsumerRecord;
///
/// fn print(record: &ConsumerRecord) -> milena::Result<()> {
///     let key = record.key_str()?;
///     if record.value.is_none() {
///         println!("{key} was deleted at offset {}", record.offset);
///     } else {
///         let order: serde_json::Value = record.parse_value(serde_json::from_slice)?;
///         println!("{key} costs {} cents", order["cents"]);
///     }
///     Ok(())
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsumerRecord {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's id.
    pub partition: i32,
    /// The record's offset in the partition.
    pub offset: i64,
    /// The leader epoch in which the record was written, if known. It is committed with the offset.
    pub leader_epoch: Option<i32>,
    /// Milliseconds since the Unix epoch; -1 when the record has none.
    pub timestamp: i64,
    /// Whether the producer or the broker has set the timestamp (message.timestamp.type).
    pub timestamp_type: TimestampType,
    /// The key. None if it is null.
    pub key: Option<Bytes>,
    /// The value. None if it is null, which is a tombstone in a compacted topic.
    pub value: Option<Bytes>,
    /// The headers in order; a key may occur more than once.
    pub headers: Headers,
    /// Keeps a commit of this record from affecting a later assignment, or a new topic with the
    /// same name.
    pub(crate) origin: RecordOrigin,
}

/// The position after handled records. `origin` identifies the assignment and the topic from which
/// they were read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HandledPosition {
    pub(crate) offset: i64,
    pub(crate) leader_epoch: Option<i32>,
    pub(crate) origin: RecordOrigin,
}

impl ConsumerRecord {
    /// Creates a record without a timestamp, key, value or headers, for tests of code that handles
    /// records. Set the fields as needed.
    pub fn new(topic: impl IntoTopicName, partition: i32, offset: i64) -> Self {
        Self {
            topic: topic.into_topic_name(),
            partition,
            offset,
            leader_epoch: None,
            timestamp: NO_TIMESTAMP,
            timestamp_type: TimestampType::CreateTime,
            key: None,
            value: None,
            headers: Headers::default(),
            origin: RecordOrigin::default(),
        }
    }

    /// Returns the key as text. Empty if it is null.
    ///
    /// # Errors
    /// The bytes are not valid UTF-8.
    pub fn key_str(&self) -> Result<&str> {
        self.text("key", self.key.as_ref())
    }

    /// Returns the value as text. Empty if it is null.
    ///
    /// # Errors
    /// The bytes are not valid UTF-8.
    pub fn value_str(&self) -> Result<&str> {
        self.text("value", self.value.as_ref())
    }

    /// Converts the value with `parse`, for example `serde_json::from_slice`. A null value is
    /// empty.
    ///
    /// # Errors
    /// The error of `parse`, with topic, partition and offset.
    pub fn parse_value<'a, T, E: fmt::Display>(
        &'a self,
        parse: impl FnOnce(&'a [u8]) -> Result<T, E>,
    ) -> Result<T> {
        parse(self.value.as_deref().unwrap_or_default()).map_err(|error| {
            let partition = TopicPartition::new(Arc::clone(&self.topic), self.partition);
            let offset = self.offset;
            let text =
                format!("cannot deserialize the record at offset {offset} of {partition}: {error}");
            unusable_record(&partition, offset, text)
        })
    }

    /// Returns the trace context that the sender has written into the headers, read by
    /// OpenTelemetry's global propagator. It is empty if there is none. Needs the feature
    /// `opentelemetry`.
    #[cfg(feature = "opentelemetry")]
    pub fn trace_context(&self) -> opentelemetry::Context {
        crate::trace_context::extract(&self.headers)
    }

    #[inline]
    pub(crate) fn position_after(&self) -> HandledPosition {
        HandledPosition {
            offset: self.offset + 1,
            leader_epoch: self.leader_epoch,
            origin: self.origin,
        }
    }

    fn text<'a>(&self, what: &str, bytes: Option<&'a Bytes>) -> Result<&'a str> {
        str::from_utf8(bytes.map_or(&[], |bytes| bytes)).map_err(|error| {
            let Self { topic, partition, offset, .. } = self;
            let text = format!(
                "the {what} of the record at offset {offset} of {topic}-{partition} is not valid \
                 UTF-8: {error}"
            );
            unusable_record(&TopicPartition::new(Arc::clone(topic), *partition), *offset, text)
        })
    }
}

impl<'a> From<&'a ConsumerRecord> for Record<'a> {
    /// Creates a record to send, with the same key, value, headers and timestamp. The producer
    /// chooses its partition.
    fn from(consumed: &'a ConsumerRecord) -> Self {
        Self {
            timestamp: Some(consumed.timestamp).filter(|millis| *millis >= 0),
            key: consumed.key.as_deref(),
            value: consumed.value.as_deref(),
            forwarded_headers: Some(&consumed.headers),
            ..Self::to(&consumed.topic)
        }
    }
}

impl From<&ConsumerRecord> for RecordBuf {
    /// Like [`Record::from`]. Key, value and headers share the memory of the response.
    fn from(consumed: &ConsumerRecord) -> Self {
        Self {
            topic: Arc::clone(&consumed.topic),
            partition: None,
            timestamp: Some(consumed.timestamp).filter(|millis| *millis >= 0),
            key: consumed.key.clone(),
            value: consumed.value.clone(),
            headers: consumed.headers.clone(),
        }
    }
}

impl ConsumerRecords {
    pub(crate) fn new(fetched: FetchedBatches) -> Self {
        let record_origin = fetched.record_origin();
        #[cfg(feature = "processor")]
        let last_leader_epoch = fetched.last_leader_epoch();
        let TopicPartition { topic, partition } = fetched.partition;
        Self {
            topic,
            partition,
            high_watermark: fetched.high_watermark,
            next_offset: fetched.next_offset,
            from: fetched.from,
            #[cfg(feature = "processor")]
            last_leader_epoch,
            batches: fetched.batches,
            decode_position: fetched.decode_position,
            origin: fetched.origin,
            record_origin,
        }
    }

    /// Iterates over the records, and decodes each.
    ///
    /// An error is the last item. The consumer's position then goes back to [`Error::offset`], so
    /// that no commit skips records. The partition stops until a seek.
    pub fn iter(&self) -> ConsumerRecordsIter<'_> {
        ConsumerRecordsIter { records: self, cursor: Cursor::default() }
    }

    /// Calls `handle` for each record. This is faster than [`iter`](Self::iter) for small records,
    /// because `handle` cannot keep them.
    ///
    /// ```no_run
    /// # fn run(records: milena::ConsumerRecords) -> milena::Result<()> {
    /// let mut bytes = 0;
    /// records.for_each_borrowed(|record| {
    ///     bytes += record.value.map_or(0, <[u8]>::len);
    ///     Ok::<_, milena::Error>(())
    /// })?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The first error of `handle`, or of a record that cannot be decoded. Both have the same
    /// effect as `?` in a loop over [`iter`](Self::iter).
    #[inline]
    pub fn for_each_borrowed<E: From<Error>>(
        &self,
        mut handle: impl FnMut(BorrowedRecord<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut cursor = Cursor::default();
        while let Some(record) = cursor.next_slowly(self) {
            handle(record?.as_borrowed())?;
            // The rest of the open batch can be borrowed without decoding it into owned records.
            if let Some(AnyRecords::Current(open)) = &mut cursor.open {
                while let Some(record) = open.borrow_next_within(self.fast_offsets()) {
                    handle(record)?;
                }
            }
        }
        Ok(())
    }

    /// The offsets that need no [`Cursor::next_slowly`]. The last record is excluded, because it
    /// may have to save the decode position for the next poll.
    #[inline]
    fn fast_offsets(&self) -> Range<i64> {
        self.from..self.next_offset.saturating_sub(1)
    }

    #[cfg(feature = "processor")]
    pub(crate) fn position_after(&self) -> HandledPosition {
        HandledPosition {
            offset: self.next_offset,
            leader_epoch: self.last_leader_epoch,
            origin: self.record_origin,
        }
    }

    /// Creates a poll of partition 0 of the topic `t`.
    #[cfg(test)]
    pub(crate) fn for_test(offsets: Range<i64>, batches: impl Into<Bytes>) -> Self {
        let batches = milena_protocol::records::AnyRecordBatches::new(batches.into());
        Self {
            topic: Arc::from("t"),
            partition: 0,
            high_watermark: offsets.end,
            next_offset: offsets.end,
            from: offsets.start,
            #[cfg(feature = "processor")]
            last_leader_epoch: None,
            batches: batches.collect::<Result<_, _>>().expect("whole batches"),
            decode_position: DecodePosition::default(),
            origin: BatchOrigin::default(),
            record_origin: RecordOrigin::default(),
        }
    }

    /// Returns the records of a batch. A batch with more than max.poll.records records is returned
    /// by several polls. They share the decode position, so that it is decompressed only once.
    fn open(&self, batch: &AnyRecordBatch) -> Result<AnyRecords, RecordsError> {
        if let Some(rest) = self.decode_position.get(batch, self.from) {
            return Ok(rest);
        }

        let records = batch.records(DECOMPRESSED_MAX)?;
        if batch.next_offset() > self.next_offset {
            self.decode_position.set(batch.base_offset(), &records);
        }
        Ok(records)
    }

    /// Stops the partition at the first record of a batch that cannot be decoded. Returns the error
    /// for the application.
    #[cold]
    fn stop_in(&self, batch: &AnyRecordBatch, error: &RecordsError) -> Error {
        // Decode the batch again to find the offset after its last good record. The result must
        // stay within this poll.
        let decodable = batch.records(DECOMPRESSED_MAX).into_iter().flatten().map_while(Result::ok);
        let offset =
            decodable.last().map_or(batch.base_offset(), |last| last.offset.saturating_add(1));
        let offset = offset.min(self.next_offset).max(self.from);

        let partition = TopicPartition::new(Arc::clone(&self.topic), self.partition);
        self.origin.stop_at(&partition, offset);
        Error::of_records(&partition, offset, error)
    }
}

impl<'a> IntoIterator for &'a ConsumerRecords {
    type Item = Result<ConsumerRecord>;
    type IntoIter = ConsumerRecordsIter<'a>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

/// Iterates over [`ConsumerRecords`].
#[derive(Clone, Debug)]
pub struct ConsumerRecordsIter<'a> {
    records: &'a ConsumerRecords,
    cursor: Cursor,
}

impl Iterator for ConsumerRecordsIter<'_> {
    type Item = Result<ConsumerRecord>;

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        self.cursor.next(self.records)
    }
}

/// The progress of reading [`ConsumerRecords`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Cursor {
    /// The decompressed records of the current batch.
    open: Option<AnyRecords>,
    /// The number of batches that were read completely.
    batch: usize,
}

impl Cursor {
    /// Returns the next record. Each call must get the same `records`.
    #[inline(always)]
    pub(crate) fn next(&mut self, records: &ConsumerRecords) -> Option<Result<ConsumerRecord>> {
        let record = if let Some(AnyRecords::Current(open)) = &mut self.open
            && let Some(record) = open.next_within(records.fast_offsets())
        {
            record
        } else {
            match self.next_slowly(records)? {
                Ok(record) => record,
                Err(error) => return Some(Err(error)),
            }
        };

        let batch = records.batches.get(self.batch)?;
        Some(Ok(ConsumerRecord {
            topic: Arc::clone(&records.topic),
            partition: records.partition,
            offset: record.offset,
            leader_epoch: leader_epoch_of(batch),
            timestamp: record.timestamp,
            timestamp_type: batch.timestamp_type(),
            key: record.key,
            value: record.value,
            headers: record.headers,
            origin: records.record_origin,
        }))
    }

    /// Handles the first record of a batch, the last record of a poll, old formats and errors.
    #[inline(never)]
    fn next_slowly(&mut self, records: &ConsumerRecords) -> Option<Result<DecodedRecord>> {
        loop {
            let batch = records.batches.get(self.batch)?;
            let next = match &mut self.open {
                Some(open) => open.next(),
                None => match records.open(batch) {
                    Ok(open) => self.open.insert(open).next(),
                    Err(error) => Some(Err(error)),
                },
            };

            match next {
                Some(Ok(record)) if record.offset < records.from => {}
                Some(Ok(record)) if record.offset < records.next_offset => {
                    // If the poll ends within this batch, the next poll continues decoding from
                    // here.
                    if record.offset + 1 == records.next_offset
                        && batch.next_offset() > records.next_offset
                        && let Some(rest) = &self.open
                    {
                        records.decode_position.set(records.next_offset, rest);
                    }
                    return Some(Ok(record));
                }
                // The batch has ended, has failed, or has reached the records of a later poll.
                ended => {
                    self.open = None;
                    self.batch += 1;
                    if let Some(Err(error)) = ended {
                        self.batch = records.batches.len();
                        return Some(Err(records.stop_in(batch, &error)));
                    }
                }
            }
        }
    }
}

/// The error of a record whose key or value the application cannot use.
fn unusable_record(partition: &TopicPartition, offset: i64, text: String) -> Error {
    Error::new(ErrorKind::Corrupt, text).at(partition).at_offset(offset)
}

#[cfg(test)]
mod tests {
    use milena_protocol::records::{BatchBuilder, Compression, Header, Seal};

    use super::*;

    #[test]
    fn error_of_parse_value_names_the_record() {
        let mut record = ConsumerRecord::new("t", 2, 7);
        record.value = Some(Bytes::from_static(b"42"));
        assert_eq!(record.parse_value(serde_json::from_slice::<u8>).unwrap(), 42);
        let error = record.parse_value(serde_json::from_slice::<bool>).unwrap_err().to_string();
        assert!(error.starts_with("cannot deserialize the record at offset 7 of t-2: "), "{error}");
    }

    fn records(from: i64, batches: Vec<u8>) -> ConsumerRecords {
        ConsumerRecords::for_test(from..12, batches)
    }

    /// Two records in a compressed message of format 1, at 10 and 11, with LogAppendTime 5000: as
    /// the Java client writes them, with another offset.
    fn legacy_records() -> Vec<u8> {
        let hex = "000000000000000b0000004fc06eabec01090000000000001388ffffffff00000039\
             1f8b08000000000000ff6360800349fdc77f3733724038c21dff8100c860cecf4b852a6004297271\
             fda882a9a8a43c1f007f9d70254a000000";
        let digits = hex.as_bytes().chunks_exact(2).filter_map(|pair| str::from_utf8(pair).ok());
        digits.filter_map(|pair| u8::from_str_radix(pair, 16).ok()).collect()
    }

    #[test]
    fn consumer_27_value_that_is_no_text_names_its_record() {
        let record = ConsumerRecord {
            value: Some(Bytes::from_static(b"\xff")),
            ..ConsumerRecord::new("t", 2, 7)
        };
        assert_eq!(record.key_str().ok(), Some(""), "the key is null");
        let error = record.value_str().expect_err("not UTF-8");
        assert_eq!(
            (error.topic(), error.partition(), error.offset()),
            (Some("t"), Some(2), Some(7))
        );
    }

    #[test]
    fn legacy_records_are_read_from_the_fetch_offset() -> Result<()> {
        let read: Vec<ConsumerRecord> =
            records(11, legacy_records()).iter().collect::<Result<_>>()?;
        let read: Vec<_> =
            read.iter().map(|r| (r.offset, r.timestamp, r.timestamp_type, r.value_str())).collect();
        let [(11, 5000, TimestampType::LogAppendTime, Ok("two"))] = read[..] else {
            panic!("{read:?}")
        };
        Ok(())
    }

    #[test]
    fn consumer_27_undecodable_batch_ends_the_records() {
        let batch = |base_offset| {
            let mut batch = BatchBuilder::new(Vec::new());
            batch.append(0, None, Some(b"v"), &[]);
            batch.append(0, None, None, &[]);
            batch.seal(Seal { base_offset, ..Default::default() })
        };
        let mut damaged = batch(2);
        damaged[milena_protocol::records::BATCH_HEADER_LEN] = 0xff;
        let all = records(1, [batch(0), damaged, batch(4)].concat());
        let read: Vec<_> =
            all.iter().map(|record| record.map(|r| r.offset).map_err(|e| e.offset())).collect();
        assert_eq!(read, [Ok(1), Err(Some(2))]);
    }

    #[test]
    fn borrowed_records_equal_those_of_the_iterator() {
        let batch = |base_offset, codec| {
            let mut batch = BatchBuilder::new(Vec::new());
            let headers = [Header::new("h", "1"), Header { key: "null", value: None }];
            batch.append(7, None, Some(b"v"), &headers);
            batch.append(5, Some(b"k"), None, &[]);
            batch.append(9, Some(b""), Some(b"w"), &headers);
            batch
                .compress(codec, None, Vec::new())
                .unwrap()
                .seal(Seal { base_offset, ..Default::default() })
        };
        let first = batch(0, Compression::Lz4);
        let mut damaged = batch(3, Compression::None);
        let whole = [first.clone(), damaged.clone(), legacy_records()].concat();
        *damaged.last_mut().unwrap() = 0xff;
        for (offsets, bytes, count) in
            [(0..12, &whole, 8), (1..5, &whole, 4), (0..6, &[first, damaged].concat(), 6)]
        {
            let records = ConsumerRecords::for_test(offsets, bytes.clone());
            let text_of = |record: ConsumerRecord| {
                let headers: Vec<_> = record.headers.iter().collect();
                let headers: Vec<_> =
                    headers.iter().map(|h| (h.key.as_bytes(), h.value.as_deref())).collect();
                format!(
                    "{:?}",
                    (
                        record.offset,
                        record.timestamp,
                        record.key.as_deref(),
                        record.value.as_deref(),
                        headers
                    )
                )
            };
            let expected: Vec<_> =
                records.iter().map(|record| record.map(text_of).map_err(|e| e.offset())).collect();
            let mut read = Vec::new();
            let result = records.for_each_borrowed(|record| {
                let headers: Vec<_> = record.headers().collect();
                read.push(Ok(format!(
                    "{:?}",
                    (record.offset, record.timestamp, record.key, record.value, headers)
                )));
                Ok(())
            });
            read.extend(result.err().map(|error: Error| Err(error.offset())));
            assert_eq!((read.len(), read), (count, expected));
        }
    }

    #[test]
    fn forwarded_record_keeps_all_but_its_place() {
        for (timestamp, expected) in [(NO_TIMESTAMP, None), (0, Some(0)), (5, Some(5))] {
            let consumed = ConsumerRecord {
                timestamp,
                key: Some(Bytes::from_static(b"k")),
                value: Some(Bytes::from_static(b"v")),
                headers: Headers::default().with(&[Header::new("h", "1")]),
                ..ConsumerRecord::new("t", 2, 7)
            };
            assert_eq!(
                (consumed.key_str().ok(), consumed.value_str().ok()),
                (Some("k"), Some("v"))
            );
            let owned = RecordBuf::from(&consumed);
            for record in [Record::from(&consumed), owned.as_record()] {
                assert_eq!(
                    (record.topic, record.partition, record.timestamp),
                    ("t", None, expected)
                );
                assert_eq!((record.key, record.value), (Some(&b"k"[..]), Some(&b"v"[..])));
                assert_eq!(record.forwarded_headers.map(|headers| headers.iter().count()), Some(1));
            }
        }
    }

    /// Otherwise each poll would decompress and decode the batch from its start.
    #[test]
    fn partly_read_batch_leaves_a_bookmark() {
        let mut batch = BatchBuilder::new(Vec::new());
        for _ in 0..4 {
            batch.append(0, None, None, &[]);
        }
        let bytes = batch.seal(Seal::default());
        for (next_offset, read, expected) in
            [(3, 1, Some(0)), (3, 2, Some(0)), (3, 3, Some(3)), (4, 4, None)]
        {
            let polled = ConsumerRecords { next_offset, ..records(0, bytes.clone()) };
            assert_eq!(polled.iter().take(read).flatten().count(), read);
            let rest = polled.decode_position.get(&polled.batches[0], 9);
            let next =
                rest.map(|mut rest| rest.next().map_or(-1, |record| record.expect("valid").offset));
            assert_eq!(next, expected, "after {read} of {next_offset} records");
        }
    }
}
