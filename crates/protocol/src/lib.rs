//! The wire protocol of Apache Kafka: messages, record batches and frames.
//!
//! * [`messages`] has one struct per request and response. They are generated from the schemas in
//!   Kafka's client jar. All valid versions can be encoded and decoded.
//! * [`frame`] encodes a header and a body as a frame with a length, and splits a byte stream into
//!   frames.
//! * [`wire`] has the [`Encoder`] and the [`Decoder`]. Neither copies large byte fields.
//! * [`ErrorCode`], [`ApiKey`], [`Uuid`], [`VersionRange`] and [`HostPort`] are basic types of the
//!   protocol.
//!
//! The decoder does not trust received data. It compares all lengths and counts with the available
//! bytes before it allocates memory. Invalid data causes a [`DecodeError`] with the name of the
//! field.
//!
//! ```
//! use bytes::BytesMut;
//! use milena_protocol::messages::{MetadataRequest, MetadataRequestTopic};
//! use milena_protocol::{ApiKey, Decoder, FrameReader, Message};
//! use milena_protocol::{decode_request_head, encode_request};
//!
//! let topic = MetadataRequestTopic { name: Some("orders".into()), ..Default::default() };
//! let request = MetadataRequest { topics: Some(vec![topic]), ..Default::default() };
//! let frame = encode_request(&request, 12, 7, Some("example"))?;
//!
//! // The receiver: it gets bytes and splits them into frames.
//! let mut received = BytesMut::from(&frame.to_bytes()[..]);
//! let reader = FrameReader::new(1024 * 1024);
//! let body = reader.next_frame(&mut received)?.expect("the frame is complete");
//! let mut decoder = Decoder::new(body);
//! let head = decode_request_head(&mut decoder)?;
//! assert_eq!((head.api(), head.correlation_id), (Some(ApiKey::Metadata), 7));
//! assert_eq!(MetadataRequest::decode(&mut decoder, head.api_version)?, request);
//! decoder.expect_empty("MetadataRequest")?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#![forbid(unsafe_code)]

pub mod api_key;
pub mod error;
pub mod error_code;
pub mod frame;
pub mod host_port;
pub mod message;
pub mod messages;
pub mod records;
mod response;
pub mod uuid;
mod version_range;
pub mod wire;

pub use api_key::ApiKey;
pub use error::{DecodeError, EncodeError};
pub use error_code::ErrorCode;
pub use frame::{
    Frame, FrameError, FrameReader, RequestHead, decode_request_head, decode_response_header,
    encode_request, encode_response,
};
pub use host_port::HostPort;
pub use message::{Message, RecordKey, Request, VersionRange};
pub use response::Response;
pub use uuid::Uuid;
pub use wire::{Decoder, Encoder, MAX_STRING};
