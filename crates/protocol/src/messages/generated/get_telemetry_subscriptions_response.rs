// Written by `cargo xtask codegen` from the message schemas of Apache Kafka; do not edit.

use crate::{DecodeError, Decoder, EncodeError, Encoder, ErrorCode, Message, Uuid, VersionRange};

/// `GetTelemetrySubscriptionsResponse` (API key 71), versions 0.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct GetTelemetrySubscriptionsResponse {
    /// `ThrottleTimeMs`: `int32`, versions 0.
    pub throttle_time_ms: i32,
    /// `ErrorCode`: `int16`, versions 0.
    pub error_code: ErrorCode,
    /// `ClientInstanceId`: `uuid`, versions 0.
    pub client_instance_id: Uuid,
    /// `SubscriptionId`: `int32`, versions 0.
    pub subscription_id: i32,
    /// `AcceptedCompressionTypes`: `[]int8`, versions 0.
    pub accepted_compression_types: Vec<i8>,
    /// `PushIntervalMs`: `int32`, versions 0.
    pub push_interval_ms: i32,
    /// `TelemetryMaxBytes`: `int32`, versions 0.
    pub telemetry_max_bytes: i32,
    /// `DeltaTemporality`: `bool`, versions 0.
    pub delta_temporality: bool,
    /// `RequestedMetrics`: `[]string`, versions 0.
    pub requested_metrics: Vec<String>,
}

impl Message for GetTelemetrySubscriptionsResponse {
    const NAME: &'static str = "GetTelemetrySubscriptionsResponse";
    const VERSIONS: VersionRange = VersionRange::new(0, 0);

    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        Self::VERSIONS.check_encode(Self::NAME, version)?;
        enc.i32(self.throttle_time_ms);
        enc.i16(self.error_code.0);
        enc.uuid(self.client_instance_id);
        enc.i32(self.subscription_id);
        enc.array(
            &self.accepted_compression_types,
            true,
            "GetTelemetrySubscriptionsResponse.accepted_compression_types",
            |enc, value| {
                enc.i8(*value);
                Ok(())
            },
        )?;
        enc.i32(self.push_interval_ms);
        enc.i32(self.telemetry_max_bytes);
        enc.bool(self.delta_temporality);
        enc.array(
            &self.requested_metrics,
            true,
            "GetTelemetrySubscriptionsResponse.requested_metrics",
            |enc, value| {
                enc.string(value, true, "GetTelemetrySubscriptionsResponse.requested_metrics")
            },
        )?;
        enc.unsigned_varint(0);
        Ok(())
    }

    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Self::VERSIONS.check_decode(Self::NAME, version)?;
        let out = Self {
            throttle_time_ms: dec.i32("GetTelemetrySubscriptionsResponse.throttle_time_ms")?,
            error_code: dec.i16("GetTelemetrySubscriptionsResponse.error_code").map(ErrorCode)?,
            client_instance_id: dec.uuid("GetTelemetrySubscriptionsResponse.client_instance_id")?,
            subscription_id: dec.i32("GetTelemetrySubscriptionsResponse.subscription_id")?,
            accepted_compression_types: dec.array(
                true,
                1,
                "GetTelemetrySubscriptionsResponse.accepted_compression_types",
                |dec| dec.i8("GetTelemetrySubscriptionsResponse.accepted_compression_types"),
            )?,
            push_interval_ms: dec.i32("GetTelemetrySubscriptionsResponse.push_interval_ms")?,
            telemetry_max_bytes: dec
                .i32("GetTelemetrySubscriptionsResponse.telemetry_max_bytes")?,
            delta_temporality: dec.bool("GetTelemetrySubscriptionsResponse.delta_temporality")?,
            requested_metrics: dec.array(
                true,
                1,
                "GetTelemetrySubscriptionsResponse.requested_metrics",
                |dec| dec.string(true, "GetTelemetrySubscriptionsResponse.requested_metrics"),
            )?,
        };
        dec.skip_tagged_fields("GetTelemetrySubscriptionsResponse")?;

        Ok(out)
    }
}
