//! Reads a shard's state from its partition's log (Kafka: `CoordinatorLoaderImpl`).

use milena_protocol::DecodeError;
use milena_protocol::records::{BatchHeader, EndTransactionMarker, RecordBatch, RecordBatches, RecordsError};
use milena_storage::StorageError;

use super::{CoordinatorRecord, CoordinatorShard};
use crate::replica_manager::Partition;

const READ_CHUNK_BYTES: usize = 4 * 1024 * 1024;
/// The largest decompressed batch. Brokers do not accept batches near this size.
const MAX_BATCH_INFLATED: usize = 64 * 1024 * 1024;

/// Why a partition cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub(super) enum LoadError {
    #[error("the log cannot be read at offset {offset}: {source}")]
    Log { offset: i64, source: StorageError },
    #[error("the log ends at offset {offset}, expected {end}")]
    Short { offset: i64, end: i64 },
    #[error("malformed batch after offset {offset}: {source}")]
    Batch { offset: i64, source: RecordsError },
    #[error("malformed record at offset {offset}: {source}")]
    Record { offset: i64, source: DecodeError },
}

/// Reads a partition's log to its end. Returns the state and the log end offset. Blocking.
pub(super) fn load<S: CoordinatorShard>(partition: &Partition) -> Result<(S::State, i64), LoadError> {
    // One view for all reads: compaction could otherwise remove the tombstone or the marker of a record that was read already.
    let log = partition.reader().view();
    let (mut offset, end) = (log.log_start_offset(), log.log_end_offset());
    let mut loading = Loading::<S>::default();
    while offset < end {
        let read = log.read(offset, READ_CHUNK_BYTES, end, true);
        let read = read.map_err(|source| LoadError::Log { offset, source })?;
        if read.next_offset <= offset {
            return Err(LoadError::Short { offset, end });
        }
        for batch in RecordBatches::new(read.records) {
            loading.replay(&batch.map_err(|source| LoadError::Batch { offset, source })?)?;
        }
        offset = read.next_offset;
    }
    if loading.unknown > 0 {
        let (partition, records) = (partition.name(), loading.unknown);
        tracing::warn!(%partition, records, "skipped records of types that this version does not know");
    }
    Ok((loading.state, end))
}

/// The state of a shard while its log is being read.
pub(super) struct Loading<S: CoordinatorShard> {
    pub(super) state: S::State,
    /// How many records of unknown types were skipped.
    unknown: usize,
}

impl<S: CoordinatorShard> Default for Loading<S> {
    fn default() -> Self {
        Self { state: S::State::default(), unknown: 0 }
    }
}

impl<S: CoordinatorShard> Loading<S> {
    pub(super) fn replay(&mut self, batch: &RecordBatch) -> Result<(), LoadError> {
        let BatchHeader { base_offset: offset, producer_id, attributes, .. } = *batch.header();
        let malformed = |source| LoadError::Batch { offset, source };
        batch.check_crc().map_err(malformed)?;
        if batch.is_control() {
            if let Some(marker) = EndTransactionMarker::from_batch(batch) {
                S::replay_marker(&mut self.state, producer_id, marker.commit);
            }
            return Ok(());
        }
        for record in batch.records(MAX_BATCH_INFLATED).map_err(malformed)? {
            let record = record.map_err(malformed)?;
            let offset = record.offset;
            match S::Record::decode(record.key.unwrap_or_default(), record.value) {
                Ok(Some(record)) if attributes.is_transactional() => {
                    S::replay_pending(&mut self.state, producer_id, record);
                }
                Ok(Some(record)) => S::replay(&mut self.state, record),
                Ok(None) => self.unknown += 1,
                Err(source) => return Err(LoadError::Record { offset, source }),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bytes::Bytes;
    use milena_protocol::EncodeError;
    use milena_protocol::records::{BatchBuilder, Seal};
    use milena_storage::AppendOrigin;
    use milena_storage::fs::{FaultyFileSystem, MemoryFileSystem};

    use super::super::{EncodedRecord, ShardContext};
    use super::*;
    use crate::replica_manager::tests::view::{append, during_next_read, leader_on};

    /// A shard whose state is the keys that have a value.
    struct KeyShard;

    impl CoordinatorRecord for (Bytes, bool) {
        fn encode(&self) -> Result<EncodedRecord, EncodeError> {
            Ok(EncodedRecord { key: self.0.to_vec(), value: self.1.then(Vec::new) })
        }

        fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<Self>, DecodeError> {
            Ok(Some((key, value.is_some())))
        }
    }

    impl CoordinatorShard for KeyShard {
        const TOPIC: &'static str = "t";
        type Record = (Bytes, bool);
        type State = BTreeSet<Bytes>;
        type Transient = ();
        type Timer = ();
        type Config = ();

        fn replay(keys: &mut Self::State, (key, has_value): Self::Record) {
            keys.remove(&key);
            keys.extend(has_value.then_some(key));
        }

        fn on_loaded(_: &mut ShardContext<'_, Self>) {}

        fn on_timer(_: &mut ShardContext<'_, Self>, (): ()) {}
    }

    #[test]
    fn log_70_load_during_compaction_sees_the_tombstone() {
        let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
        let settings = [("cleanup.policy", "compact"), ("segment.ms", "1"), ("delete.retention.ms", "0")];
        let manager = leader_on(&disk, &settings);
        let partition = manager.partition("t", 0).unwrap();
        // Each batch gets its own segment.
        let write = |partition: &Partition, timestamp, key: &str, value: Option<&[u8]>| {
            let mut batch = BatchBuilder::new(Vec::new());
            batch.append(timestamp, Some(key.as_bytes()), value, &[]);
            append(partition, batch.seal(Seal::default()).into(), AppendOrigin::Client);
        };
        write(&partition, 10, "deleted", Some(b"value"));
        write(&partition, 20, "deleted", None);
        write(&partition, 30, "kept", Some(b"value"));
        during_next_read(&disk, move || {
            for timestamp in [40, 50, 60] {
                write(&manager.partition("t", 0).unwrap(), timestamp, "later", Some(&[0; 1_000]));
                manager.clean_logs();
            }
        });
        let (keys, _) = load::<KeyShard>(&partition).unwrap();
        assert_eq!(keys, BTreeSet::from([Bytes::from("kept")]));
    }
}
