//! Invalid input. Decoding must return an error or a message. It must never panic, and never
//! allocate much more memory than the size of the input.

use bytes::{BufMut, Bytes, BytesMut};
use milena_protocol::messages::{FetchResponse, MetadataRequest, MetadataResponse};
use milena_protocol::{DecodeError, Decoder, Message};
use proptest::prelude::*;

use super::encode;
use super::fill::{Fill, Random};
use crate::support::peak_during;

/// The maximum memory per input byte. A decoded element needs more memory than its encoding, and a
/// growing array exists twice while it is moved.
const FACTOR: usize = 128;
/// Additional memory: the initial size of the arrays at each level, and small allocations.
const SLACK: usize = 64 * 1024;

/// Decodes any bytes. A decoded message must be the same after it is encoded and decoded again.
fn survives<M: Message>(bytes: &Bytes, version: i16) {
    let mut dec = Decoder::new(bytes.clone());
    let (result, peak) = peak_during(|| M::decode(&mut dec, version));
    let bound = FACTOR * bytes.len() + SLACK;
    assert!(
        peak <= bound,
        "{} version {version}: {peak} bytes of memory for {} bytes",
        M::NAME,
        bytes.len()
    );
    if let Ok(message) = result {
        let again =
            encode(&message, version).unwrap_or_else(|error| panic!("{error}: {message:?}"));
        assert_eq!(super::decode::<M>(&again, version), message);
    }
}

fn survives_in_all_versions<M: Message>(bytes: &Bytes) {
    (M::VERSIONS.min..=M::VERSIONS.max).for_each(|version| survives::<M>(bytes, version));
}

fn every_prefix_is_an_error<M: Message + Fill>() {
    for version in M::VERSIONS.min..=M::VERSIONS.max {
        let bytes = encode(&M::fill(&mut Random::new(7), version), version).unwrap();
        // All prefixes of a short message, and a sample for a long one.
        for len in (0..bytes.len()).step_by(1 + bytes.len() / 200) {
            let mut dec = Decoder::new(bytes.slice(..len));
            let result = M::decode(&mut dec, version);
            assert!(
                result.is_err(),
                "{} version {version}: {len} of {} bytes",
                M::NAME,
                bytes.len()
            );
        }
    }
}

fn flipped<M: Message + Fill>(seed: u64) {
    let mut random = Random::new(seed);
    let range = (M::VERSIONS.max - M::VERSIONS.min + 1) as u64;
    let version = M::VERSIONS.min + random.below(range) as i16;
    let mut bytes = BytesMut::from(&encode(&M::fill(&mut random, version), version).unwrap()[..]);
    for _ in 0..=random.below(3) {
        let bits = 8 * bytes.len() as u64;
        if bits > 0 {
            let bit = random.below(bits) as usize;
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }
    survives::<M>(&bytes.freeze(), version);
}

#[test]
fn incomplete_messages_are_rejected() {
    macro_rules! check_all {
        ($(($module:ident $Message:ident))*) => {
            $(every_prefix_is_an_error::<milena_protocol::messages::$Message>();)*
        };
    }
    milena_protocol::for_each_message!(check_all);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 64,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn random_bytes_neither_panic_nor_need_much_memory(
        // Small numbers are often valid lengths. Most other bytes cause an error immediately.
        bytes in prop::collection::vec(prop_oneof![4 => 0u8..4, 1 => any::<u8>()], 0..400),
    ) {
        let bytes = Bytes::from(bytes);
        macro_rules! check_all {
            ($(($module:ident $Message:ident))*) => {
                $(survives_in_all_versions::<milena_protocol::messages::$Message>(&bytes);)*
            };
        }
        milena_protocol::for_each_message!(check_all);
    }

    #[test]
    fn flipped_bits_neither_panic_nor_need_much_memory(seed in any::<u64>()) {
        macro_rules! check_all {
            ($(($module:ident $Message:ident))*) => {
                $(flipped::<milena_protocol::messages::$Message>(seed);)*
            };
        }
        milena_protocol::for_each_message!(check_all);
    }
}

#[test]
fn field_25_array_count_alone_allocates_no_memory() {
    // throttle_time_ms, then the maximum number of brokers. No data follows.
    let mut bytes = BytesMut::new();
    bytes.put_i32(0);
    bytes.put_i32(i32::MAX);
    let mut dec = Decoder::new(bytes.freeze());
    let (result, peak) = peak_during(|| MetadataResponse::decode(&mut dec, 3));
    let field = "MetadataResponse.brokers";
    assert_eq!(
        result,
        Err(DecodeError::TooManyElements { field, count: i32::MAX as usize, remaining: 0 })
    );
    assert!(peak < 1024, "{peak} bytes");

    // The input is long enough for half a million topics, but the first topic is invalid.
    let arrived = 8_000_000;
    let mut bytes = BytesMut::with_capacity(arrived);
    bytes.put_bytes(0, 4 + 2 + 4); // throttle time, error code, session id
    bytes.put_i32(arrived as i32 / 14);
    bytes.put_i16(-7);
    bytes.resize(arrived, 0);
    let mut dec = Decoder::new(bytes.freeze());
    let (result, peak) = peak_during(|| FetchResponse::decode(&mut dec, 7));
    let field = "FetchResponse.FetchableTopicResponse.topic";
    assert_eq!(result, Err(DecodeError::NegativeLength { field, length: -7 }));
    assert!(peak < SLACK, "{peak} bytes");
}

#[test]
fn memory_of_empty_elements_is_proportional_to_the_input() {
    // Topics without a name in version 12: each one has a null id, a null name and no tagged
    // fields.
    let count = 200_000;
    let mut bytes = BytesMut::new();
    bytes.put_slice(&[0xc1, 0x9a, 0x0c]);
    bytes.put_bytes(0, 18 * count);
    bytes.put_slice(&[0, 0, 0]);
    let bytes = bytes.freeze();
    let mut dec = Decoder::new(bytes.clone());
    let (result, peak) = peak_during(|| MetadataRequest::decode(&mut dec, 12));
    assert_eq!(result.unwrap().topics.map(|topics| topics.len()), Some(count));
    assert!(peak <= 16 * bytes.len(), "{peak} bytes of memory for {} bytes", bytes.len());
}

#[test]
fn unknown_tagged_fields_are_ignored() {
    let request = MetadataRequest { topics: None, ..MetadataRequest::default() };
    let plain = encode(&request, 12).unwrap();
    let mut bytes = BytesMut::from(&plain[..]);
    // The last byte is the number of tagged fields, which is 0. Replace it with two unknown fields.
    assert_eq!(bytes.last(), Some(&0));
    bytes.truncate(bytes.len() - 1);
    bytes.put_slice(&[2, 5, 3, b'a', b'b', b'c', 0xff, 0x7f, 0]);
    assert_eq!(super::decode::<MetadataRequest>(&bytes.freeze(), 12), request);
}

#[test]
fn tagged_field_with_a_wrong_size_is_rejected() {
    let mut response = FetchResponse::default();
    response.node_endpoints.push(Default::default());
    let good = encode(&response, 16).unwrap();
    let mut bytes = BytesMut::from(&good[..]);
    // The size of the field is one byte more than its value, and this byte exists.
    let size = good.len() - response_head(&response) - 1;
    bytes[response_head(&response)] = size as u8 + 1;
    bytes.put_u8(0);
    let error = FetchResponse::decode(&mut Decoder::new(bytes.freeze()), 16);
    assert_eq!(
        error,
        Err(DecodeError::TaggedFieldSize { field: "FetchResponse", tag: 0, unread: 1 })
    );
}

/// The position of the size of the only tagged field: after the plain fields, the number of tagged
/// fields and the tag.
fn response_head(response: &FetchResponse) -> usize {
    let plain = FetchResponse { node_endpoints: Vec::new(), ..response.clone() };
    encode(&plain, 16).unwrap().len() + 1
}
