// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use bytes::Bytes;

use crate::{
    ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, Uuid, VersionRange,
};

/// `PushTelemetryRequest` (API key 72), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PushTelemetryRequest {
    /// `ClientInstanceId`: `uuid`, versions 0.
    pub client_instance_id: Uuid,
    /// `SubscriptionId`: `int32`, versions 0.
    pub subscription_id: i32,
    /// `Terminating`: `bool`, versions 0.
    pub terminating: bool,
    /// `CompressionType`: `int8`, versions 0.
    pub compression_type: i8,
    /// `Metrics`: `bytes`, versions 0.
    pub metrics: Bytes,
}

impl Message for PushTelemetryRequest {
    const NAME: &'static str = "PushTelemetryRequest";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.uuid(self.client_instance_id);
        enc.i32(self.subscription_id);
        enc.bool(self.terminating);
        enc.i8(self.compression_type);
        enc.bytes(&self.metrics, true, "PushTelemetryRequest.metrics")?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            client_instance_id: dec.uuid("PushTelemetryRequest.client_instance_id")?,
            subscription_id: dec.i32("PushTelemetryRequest.subscription_id")?,
            terminating: dec.bool("PushTelemetryRequest.terminating")?,
            compression_type: dec.i8("PushTelemetryRequest.compression_type")?,
            metrics: dec.bytes(true, "PushTelemetryRequest.metrics")?,
        };
        dec.skip_tagged_fields("PushTelemetryRequest")?;

        Ok(out)
    }
}

impl Request for PushTelemetryRequest {
    const API_KEY: ApiKey = ApiKey::PushTelemetry;
    type Response = super::PushTelemetryResponse;
}
