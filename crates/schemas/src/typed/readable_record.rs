//! [`ReadableRecord`]: the records that a deserializer accepts.

use std::borrow::Cow;

use milena::{ConsumerRecord, ShareRecord};

/// A record that a deserializer can read: one of a consumer or, with the feature `server`, one that
/// the embedded cluster returns.
pub trait ReadableRecord: Sync {
    /// Returns the record as a consumer would get it.
    fn to_consumer_record(&self) -> Cow<'_, ConsumerRecord>;

    /// Called when a deserializer has failed, or was dropped while it waited for the registry. A
    /// share consumer then releases the record, unless the program acknowledges it.
    fn note_unreadable(&self) {}
}

impl ReadableRecord for ConsumerRecord {
    #[inline]
    fn to_consumer_record(&self) -> Cow<'_, ConsumerRecord> {
        Cow::Borrowed(self)
    }
}

impl ReadableRecord for ShareRecord {
    #[inline]
    fn to_consumer_record(&self) -> Cow<'_, ConsumerRecord> {
        Cow::Borrowed(&**self)
    }

    fn note_unreadable(&self) {
        self.release_by_default();
    }
}

impl<R: ReadableRecord> ReadableRecord for &R {
    fn to_consumer_record(&self) -> Cow<'_, ConsumerRecord> {
        R::to_consumer_record(self)
    }

    fn note_unreadable(&self) {
        R::note_unreadable(self);
    }
}

#[cfg(feature = "server")]
impl ReadableRecord for milena_broker::StoredRecord {
    /// A stored record does not know its topic, so an error calls its partition `partition-0`.
    fn to_consumer_record(&self) -> Cow<'_, ConsumerRecord> {
        let mut record = ConsumerRecord::new("partition", self.partition, self.offset);
        record.timestamp = self.timestamp;
        record.key.clone_from(&self.key);
        record.value.clone_from(&self.value);
        record.headers.clone_from(&self.headers);
        Cow::Owned(record)
    }
}

/// Waits for the schema of a record, and marks the record as unreadable if the wait is dropped.
///
/// A program that limits a read with a timeout gets no error from the deserializer. If it continued
/// with the next record, a share consumer would accept this one, although it was never read.
pub(crate) async fn wait_for_schema<T>(
    record: &impl ReadableRecord,
    schema: impl Future<Output = T>,
) -> T {
    struct Waiting<'a, R: ReadableRecord>(Option<&'a R>);

    impl<R: ReadableRecord> Drop for Waiting<'_, R> {
        fn drop(&mut self) {
            if let Some(record) = self.0 {
                record.note_unreadable();
            }
        }
    }

    let mut waiting = Waiting(Some(record));
    let result = schema.await;
    waiting.0.take();
    result
}
