//! Shared code of both decoding targets.

use bytes::Bytes;
use milena_protocol::{Decoder, Encoder, Message};

/// Decodes arbitrary bytes. If that succeeds, encoding and decoding the message again must return
/// the same message.
pub fn round_trip<M: Message>(dec: &mut Decoder, version: i16) {
    let Ok(message) = M::decode(dec, version) else { return };
    let mut enc = Encoder::new();
    message.encode(&mut enc, version).expect("what was decoded can be encoded");
    let bytes = Bytes::from(enc.finish().concat());
    let again =
        M::decode(&mut Decoder::new(bytes), version).expect("what was encoded can be decoded");
    // Compare the text instead of using `==`, because NaN does not equal itself.
    assert_eq!(format!("{again:?}"), format!("{message:?}"));
}
