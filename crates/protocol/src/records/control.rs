use super::{BatchBuilder, RecordBatch, RecordsError, Seal};

/// Maximum decompressed size of a control batch. Brokers do not compress them.
const CONTROL_LIMIT: usize = 1 << 20;

/// The type of a control record. It is the second field of its key (`ControlRecordType`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ControlType {
    /// The transaction was aborted.
    Abort,
    /// The transaction was committed.
    Commit,
    /// A new leader of a KRaft quorum (KIP-595).
    LeaderChange,
    /// The start of a KRaft snapshot (KIP-630).
    SnapshotHeader,
    /// The end of a KRaft snapshot (KIP-630).
    SnapshotFooter,
    /// The version of the KRaft protocol (KIP-853).
    KRaftVersion,
    /// The voters of a KRaft quorum (KIP-853).
    KRaftVoters,
    /// An unknown type. Readers ignore such records.
    Unknown(i16),
}

impl ControlType {
    /// Parses the key of a control record: a version, then the type. Later versions may have more
    /// fields.
    ///
    /// # Errors
    /// [`RecordsError`] if the key has fewer than 4 bytes, or a negative version.
    pub fn from_key(key: &[u8]) -> Result<Self, RecordsError> {
        let Some([v0, v1, t0, t1]) = key.first_chunk().copied() else {
            return Err(RecordsError::malformed(
                "the key of a control record has fewer than 4 bytes",
            ));
        };
        if i16::from_be_bytes([v0, v1]) < 0 {
            return Err(RecordsError::malformed(
                "the key of a control record has a negative version",
            ));
        }

        Ok(match i16::from_be_bytes([t0, t1]) {
            0 => Self::Abort,
            1 => Self::Commit,
            2 => Self::LeaderChange,
            3 => Self::SnapshotHeader,
            4 => Self::SnapshotFooter,
            5 => Self::KRaftVersion,
            6 => Self::KRaftVoters,
            other => Self::Unknown(other),
        })
    }

    /// The encoded number.
    pub fn id(self) -> i16 {
        match self {
            Self::Abort => 0,
            Self::Commit => 1,
            Self::LeaderChange => 2,
            Self::SnapshotHeader => 3,
            Self::SnapshotFooter => 4,
            Self::KRaftVersion => 5,
            Self::KRaftVoters => 6,
            Self::Unknown(id) => id,
        }
    }

    /// The key of a control record of this type, in version 0.
    pub fn to_key(self) -> [u8; 4] {
        let [high, low] = self.id().to_be_bytes();
        [0, 0, high, low]
    }
}

impl RecordBatch {
    /// The type of the first control record. `None` for a data batch and for an empty control
    /// batch.
    ///
    /// # Errors
    /// [`RecordsError`] if the record or its key is invalid.
    pub fn control_type(&self) -> Result<Option<ControlType>, RecordsError> {
        if !self.is_control() {
            return Ok(None);
        }

        let Some(record) = self.records(CONTROL_LIMIT)?.next().transpose()? else {
            return Ok(None);
        };
        ControlType::from_key(record.key.as_deref().unwrap_or_default()).map(Some)
    }
}

/// The end of a transaction. The leader of each partition in the transaction writes it
/// (`EndTransactionMarker`, KIP-98).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EndTransactionMarker {
    /// Whether the transaction was committed. Otherwise, it was aborted.
    pub commit: bool,
    /// The epoch of the transaction coordinator.
    pub coordinator_epoch: i32,
}

impl EndTransactionMarker {
    /// The control batch with this marker: one transactional record without a sequence number.
    pub fn to_batch(
        self,
        timestamp: i64,
        producer_id: i64,
        producer_epoch: i16,
        buffer: Vec<u8>,
    ) -> Vec<u8> {
        let control_type = if self.commit { ControlType::Commit } else { ControlType::Abort };

        // The value has a version of two bytes, which is 0, and then the epoch.
        let mut value = [0; 6];
        value[2..].copy_from_slice(&self.coordinator_epoch.to_be_bytes());

        let mut builder = BatchBuilder::new(buffer);
        builder.append(timestamp, Some(&control_type.to_key()), Some(&value), &[]);
        builder.seal(Seal {
            producer_id,
            producer_epoch,
            transactional: true,
            control: true,
            ..Seal::default()
        })
    }

    /// Returns the marker of a control batch. `None` for other batches, and if compaction has
    /// removed the record.
    pub fn from_batch(batch: &RecordBatch) -> Option<Self> {
        /// The size limit for a decompressed control batch. Control batches are small, and brokers
        /// never compress them.
        const MAX_INFLATED_BYTES: usize = 64 * 1024;

        if !batch.is_control() {
            return None;
        }

        let record = batch.records(MAX_INFLATED_BYTES).ok()?.next()?.ok()?;
        Self::from_record(&record.key?, &record.value?).ok()
    }

    /// Parses the key and value of a control record.
    ///
    /// # Errors
    /// [`RecordsError`] if the type is not commit or abort, or the value is too short.
    pub fn from_record(key: &[u8], value: &[u8]) -> Result<Self, RecordsError> {
        let commit = match ControlType::from_key(key)? {
            ControlType::Commit => true,
            ControlType::Abort => false,
            _ => {
                return Err(RecordsError::malformed(
                    "the control record is not a transaction marker",
                ));
            }
        };

        let Some([_, _, epoch @ ..]) = value.first_chunk::<6>().copied() else {
            return Err(RecordsError::malformed(
                "the value of a transaction marker has fewer than 6 bytes",
            ));
        };
        Ok(Self { commit, coordinator_epoch: i32::from_be_bytes(epoch) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_types_are_encoded_and_decoded() {
        for id in -1..9 {
            let control_type =
                ControlType::from_key(&[0, 0, i16::to_be_bytes(id)[0], i16::to_be_bytes(id)[1]])
                    .unwrap();
            assert_eq!(control_type.id(), id);
            assert_eq!(ControlType::from_key(&control_type.to_key()), Ok(control_type));
        }
        assert!(ControlType::from_key(&[0, 0, 0]).is_err());
        assert!(ControlType::from_key(&[0xff, 0xff, 0, 0]).is_err());
    }
}
