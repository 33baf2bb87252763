//! [`InterBrokerConnection`]: a connection from this broker to another one.

use std::io;

use bytes::BytesMut;
use milena_protocol::{Decoder, FrameReader, Message, Request, decode_response_header, encode_request};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::tasks::Stream;

/// Maximum size of a response from another broker: more than `replica.fetch.response.max.bytes` plus one batch that may exceed it.
const MAX_RESPONSE_BYTES: usize = 256 * 1024 * 1024;

pub(crate) use crate::faults::BROKER_CLIENT_ID;

/// A connection to another broker for one request at a time. After a timeout, drop it: the response may still arrive.
#[derive(Debug)]
pub(crate) struct InterBrokerConnection {
    stream: Box<dyn Stream>,
    received: BytesMut,
    frames: FrameReader,
    next_correlation_id: i32,
}

impl InterBrokerConnection {
    pub(super) fn new(stream: Box<dyn Stream>) -> Self {
        let frames = FrameReader::new(MAX_RESPONSE_BYTES);
        Self { stream, received: BytesMut::new(), frames, next_correlation_id: 0 }
    }

    /// Sends a request and waits for its response. After an error, the connection cannot be used any more.
    pub(crate) async fn call<R: Request>(&mut self, version: i16, request: &R) -> io::Result<R::Response> {
        self.call_as(BROKER_CLIENT_ID, version, request).await
    }

    /// Like [`call`](Self::call), with another client id.
    pub(crate) async fn call_as<R: Request>(
        &mut self,
        client_id: &str,
        version: i16,
        request: &R,
    ) -> io::Result<R::Response> {
        let id = self.next_correlation_id;
        self.next_correlation_id = id.wrapping_add(1);
        let frame = encode_request(request, version, id, Some(client_id))
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
        for chunk in frame.chunks() {
            self.stream.write_all(chunk).await?;
        }
        self.stream.flush().await?;
        let mut decoder = loop {
            match self.frames.next_frame(&mut self.received).map_err(invalid)? {
                Some(frame) => break Decoder::new(frame),
                None if self.stream.read_buf(&mut self.received).await? == 0 => {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                None => {}
            }
        };
        let answered = decode_response_header(&mut decoder, R::API_KEY, version).map_err(invalid)?;
        if answered != id {
            return Err(invalid(format!("the response has correlation id {answered}: expected {id}")));
        }
        R::Response::decode(&mut decoder, version).map_err(invalid)
    }
}

fn invalid(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
