//! Frames: a length of four bytes, a header, and the body of a request or a response.

use bytes::{Buf, Bytes, BytesMut};

use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request};

const LENGTH_PREFIX: usize = 4;
/// Space for the small fields of a typical message.
const INITIAL_CAPACITY: usize = 256;
/// [`FrameReader`] grows the buffer if it has less free space than this.
const RESERVE_MIN: usize = 4 * 1024;

/// An encoded frame with its length, as a list of chunks.
#[derive(Debug, Clone)]
pub struct Frame {
    chunks: Vec<Bytes>,
    len: usize,
}

impl Frame {
    /// The chunks in order, for a vectored write. No chunk is empty.
    pub fn chunks(&self) -> impl ExactSizeIterator<Item = &Bytes> {
        self.chunks.iter()
    }

    /// The chunks in order.
    pub fn into_chunks(self) -> Vec<Bytes> {
        self.chunks
    }

    /// The size of the frame in bytes, with its length field.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Always false: a frame has at least its length field.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Copies the frame into one buffer.
    pub fn to_bytes(&self) -> Bytes {
        self.chunks.concat().into()
    }

    /// Completes the frame: writes its length into the first four bytes of `enc`.
    fn finish(mut enc: Encoder) -> Result<Self, EncodeError> {
        let len = enc.len();
        let max = i32::MAX as usize;
        let size = i32::try_from(len - LENGTH_PREFIX).map_err(|_| EncodeError::TooLong {
            field: "frame",
            len: len - LENGTH_PREFIX,
            max,
        })?;

        enc.patch_first_i32(size);
        Ok(Self { chunks: enc.finish(), len })
    }
}

/// Encodes a request and its header as a frame.
///
/// # Errors
/// See [`Message::encode`].
pub fn encode_request<R: Request>(
    request: &R,
    version: i16,
    correlation_id: i32,
    client_id: Option<&str>,
) -> Result<Frame, EncodeError> {
    let mut enc = Encoder::with_capacity(INITIAL_CAPACITY);
    // Space for the length, which `Frame::finish` fills in.
    enc.i32(0);

    enc.i16(R::API_KEY as i16);
    enc.i16(version);
    enc.i32(correlation_id);
    let header_version = R::API_KEY.request_header_version(version);
    if header_version >= 1 {
        // Never a compact string, so that all brokers can decode the header of an ApiVersions
        // request (KIP-511).
        enc.nullable_string(client_id, false, "RequestHeader.client_id")?;
    }
    if header_version >= 2 {
        // The number of tagged fields.
        enc.unsigned_varint(0);
    }

    request.encode(&mut enc, version)?;
    Frame::finish(enc)
}

/// Encodes a response and its header as a frame.
///
/// # Errors
/// See [`Message::encode`].
pub fn encode_response<M: Message>(
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    body: &M,
) -> Result<Frame, EncodeError> {
    let mut enc = Encoder::with_capacity(INITIAL_CAPACITY);
    // Space for the length, which `Frame::finish` fills in.
    enc.i32(0);

    enc.i32(correlation_id);
    if api.response_header_version(version) >= 1 {
        // The number of tagged fields.
        enc.unsigned_varint(0);
    }

    body.encode(&mut enc, version)?;
    Frame::finish(enc)
}

/// The header of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestHead {
    /// The received API key. It may not exist in Kafka.
    pub api_key: i16,
    /// The received version. The API may not have it.
    pub api_version: i16,
    /// The response has the same correlation id.
    pub correlation_id: i32,
    /// The client id. It is `None` if the client sent null, or if the API or the version is unknown
    /// and the header cannot be decoded.
    pub client_id: Option<String>,
}

impl RequestHead {
    /// The API, if the key exists in Kafka.
    pub fn api(&self) -> Option<ApiKey> {
        ApiKey::from_i16(self.api_key)
    }

    /// The API, if the key exists in Kafka and the version is valid.
    pub fn supported(&self) -> Option<ApiKey> {
        self.api().filter(|api| api.valid_versions().contains(self.api_version))
    }
}

/// Reads the header of a request. The decoder is then at the body.
///
/// For an unknown API or version, only the first eight bytes are required. A broker answers an
/// unknown version of ApiVersions with UNSUPPORTED_VERSION in version 0 (KIP-511), and needs the
/// correlation id for that. Check [`RequestHead::supported`] before decoding the body.
///
/// # Errors
/// [`DecodeError`] if there are fewer than eight bytes, or if the API and version are known but the
/// header is invalid.
pub fn decode_request_head(dec: &mut Decoder) -> Result<RequestHead, DecodeError> {
    let mut head = RequestHead {
        api_key: dec.i16("RequestHeader.request_api_key")?,
        api_version: dec.i16("RequestHeader.request_api_version")?,
        correlation_id: dec.i32("RequestHeader.correlation_id")?,
        client_id: None,
    };
    let Some(api) = head.api() else { return Ok(head) };

    // An unknown version may have a header that we do not know, so an error is ignored there.
    let client_id = decode_client_id(dec, api.request_header_version(head.api_version));
    head.client_id =
        if head.supported().is_some() { client_id? } else { client_id.unwrap_or_default() };
    Ok(head)
}

fn decode_client_id(dec: &mut Decoder, header_version: i16) -> Result<Option<String>, DecodeError> {
    let mut client_id = None;
    if header_version >= 1 {
        client_id = dec.nullable_string(false, "RequestHeader.client_id")?;
    }
    if header_version >= 2 {
        dec.skip_tagged_fields("RequestHeader")?;
    }
    Ok(client_id)
}

/// Reads the header of a response to a request of `api` in `version`. Returns its correlation id.
/// The decoder is then at the body.
///
/// # Errors
/// [`DecodeError`] if the header is invalid.
pub fn decode_response_header(
    dec: &mut Decoder,
    api: ApiKey,
    version: i16,
) -> Result<i32, DecodeError> {
    let correlation_id = dec.i32("ResponseHeader.correlation_id")?;
    if api.response_header_version(version) >= 1 {
        dec.skip_tagged_fields("ResponseHeader")?;
    }
    Ok(correlation_id)
}

/// The received bytes are not a frame. The connection cannot be used any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FrameError {
    /// The length is negative.
    #[error("frame with the negative length {0}: the peer does not use the Kafka protocol")]
    NegativeLength(i32),
    /// The length is greater than the reader's limit.
    #[error(
        "frame of {len} bytes, but the limit is {max}: increase the limit if frames can be so large"
    )]
    TooLong {
        /// The received length in bytes.
        len: usize,
        /// The limit in bytes.
        max: usize,
    },
    /// The length is greater than the reader's limit, and its four bytes look like the start of
    /// another protocol.
    #[error("the peer does not use the Kafka protocol: {}", other_protocol(.0))]
    OtherProtocol([u8; LENGTH_PREFIX]),
}

impl FrameError {
    fn above_limit(prefix: [u8; LENGTH_PREFIX], len: usize, max: usize) -> Self {
        // A TLS record starts with its type (0x15 is an alert, 0x16 a handshake) and the major
        // version 3.
        let is_tls = matches!(prefix, [0x15 | 0x16, 3, ..]);
        let is_text = prefix.iter().all(|byte| matches!(byte, b' '..=b'~' | b'\r' | b'\n'));
        if is_tls || is_text { Self::OtherProtocol(prefix) } else { Self::TooLong { len, max } }
    }
}

fn other_protocol(prefix: &[u8; LENGTH_PREFIX]) -> String {
    match prefix {
        [0x15 | 0x16, ..] => "this looks like TLS on a plaintext connection".to_owned(),
        b"HTTP" | b"GET " | b"POST" => "this looks like HTTP".to_owned(),
        _ => format!("its data starts with \"{}\"", prefix.escape_ascii()),
    }
}

/// Splits received bytes into frames.
#[derive(Debug, Clone)]
pub struct FrameReader {
    max_frame: usize,
}

impl FrameReader {
    /// Creates a reader for frames of at most `max_frame` bytes, not counting their length field.
    pub fn new(max_frame: usize) -> Self {
        Self { max_frame }
    }

    /// Removes the next frame from the start of `buffer`, and returns it without its length field.
    /// Returns `None` if the frame is not complete yet.
    ///
    /// In that case it also makes space for more data. The buffer never has more than twice the
    /// received data plus 8 KiB, because the length may be wrong.
    ///
    /// # Errors
    /// [`FrameError`] if the length is negative or greater than the limit.
    pub fn next_frame(&self, buffer: &mut BytesMut) -> Result<Option<Bytes>, FrameError> {
        let Some(prefix) = buffer.first_chunk::<LENGTH_PREFIX>() else {
            buffer.reserve(RESERVE_MIN);
            return Ok(None);
        };

        let length = i32::from_be_bytes(*prefix);
        let len = usize::try_from(length).map_err(|_| FrameError::NegativeLength(length))?;
        if len > self.max_frame {
            return Err(FrameError::above_limit(*prefix, len, self.max_frame));
        }

        let missing = (LENGTH_PREFIX + len).saturating_sub(buffer.len());
        if missing > 0 {
            // Grow the buffer only when it is nearly full: `reserve` may double its size.
            if buffer.capacity() - buffer.len() < RESERVE_MIN {
                buffer.reserve(missing.min(buffer.len() + RESERVE_MIN));
            }
            return Ok(None);
        }

        buffer.advance(LENGTH_PREFIX);
        Ok(Some(buffer.split_to(len).freeze()))
    }
}
