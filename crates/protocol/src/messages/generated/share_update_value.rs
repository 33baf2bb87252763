// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, Message, VersionRange};

/// `ShareUpdateValue` (record type 1), versions 0.
#[derive(Debug, Clone, PartialEq)]
pub struct ShareUpdateValue {
    /// `SnapshotEpoch`: `int32`, versions 0.
    pub snapshot_epoch: i32,
    /// `LeaderEpoch`: `int32`, versions 0.
    pub leader_epoch: i32,
    /// `StartOffset`: `int64`, versions 0.
    pub start_offset: i64,
    /// `DeliveryCompleteCount`: `int32`, versions 0, tag 0; -1 by default.
    pub delivery_complete_count: i32,
    /// `StateBatches`: `[]StateBatch`, versions 0.
    pub state_batches: Vec<StateBatch>,
}

impl Default for ShareUpdateValue {
    fn default() -> Self {
        Self {
            snapshot_epoch: 0,
            leader_epoch: 0,
            start_offset: 0,
            delivery_complete_count: -1,
            state_batches: Vec::new(),
        }
    }
}

impl Message for ShareUpdateValue {
    const NAME: &'static str = "ShareUpdateValue";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.snapshot_epoch);
        enc.i32(self.leader_epoch);
        enc.i64(self.start_offset);
        enc.array(&self.state_batches, true, "ShareUpdateValue.state_batches", |enc, value| {
            value.write(enc, version)
        })?;
        enc.unsigned_varint(u32::from(self.delivery_complete_count != -1));
        if self.delivery_complete_count != -1 {
            enc.tagged_field(0, "ShareUpdateValue.delivery_complete_count", |enc| {
                enc.i32(self.delivery_complete_count);
                Ok(())
            })?;
        }
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let mut out = Self {
            snapshot_epoch: dec.i32("ShareUpdateValue.snapshot_epoch")?,
            leader_epoch: dec.i32("ShareUpdateValue.leader_epoch")?,
            start_offset: dec.i64("ShareUpdateValue.start_offset")?,
            delivery_complete_count: -1,
            state_batches: dec.array(true, 20, "ShareUpdateValue.state_batches", |dec| {
                StateBatch::read(dec, version)
            })?,
        };
        dec.tagged_fields("ShareUpdateValue", |tag, dec| {
            match tag {
                0 => {
                    out.delivery_complete_count =
                        dec.i32("ShareUpdateValue.delivery_complete_count")?;
                }
                _ => return Ok(false),
            }
            Ok(true)
        })?;

        Ok(out)
    }
}

/// `StateBatch` in a `ShareUpdateValue`, versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct StateBatch {
    /// `FirstOffset`: `int64`, versions 0.
    pub first_offset: i64,
    /// `LastOffset`: `int64`, versions 0.
    pub last_offset: i64,
    /// `DeliveryState`: `int8`, versions 0.
    pub delivery_state: i8,
    /// `DeliveryCount`: `int16`, versions 0.
    pub delivery_count: i16,
}

impl StateBatch {
    fn write(&self, enc: &mut Encoder, _version: i16) -> Result<(), EncodeError> {
        enc.i64(self.first_offset);
        enc.i64(self.last_offset);
        enc.i8(self.delivery_state);
        enc.i16(self.delivery_count);
        enc.unsigned_varint(0);
        Ok(())
    }

    fn read(dec: &mut Decoder, _version: i16) -> Result<Self, DecodeError> {
        let out = Self {
            first_offset: dec.i64("ShareUpdateValue.StateBatch.first_offset")?,
            last_offset: dec.i64("ShareUpdateValue.StateBatch.last_offset")?,
            delivery_state: dec.i8("ShareUpdateValue.StateBatch.delivery_state")?,
            delivery_count: dec.i16("ShareUpdateValue.StateBatch.delivery_count")?,
        };
        dec.skip_tagged_fields("ShareUpdateValue.StateBatch")?;

        Ok(out)
    }
}
