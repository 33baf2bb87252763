//! [`ReceiveBuffer`]: the memory into which a connection reads.
//!
//! Kafka: `NetworkReceive`.

use std::collections::VecDeque;
use std::mem;

use bytes::{Bytes, BytesMut};
use milena_protocol::frame::{FrameError, FrameReader};

/// The minimum free space for a read. A larger frame gets a buffer of its own.
const READ_CHUNK: usize = 64 << 10;
/// The free space after a large frame. With less, [`FrameReader`] would grow the buffer just before
/// the frame is complete.
const READ_MARGIN: usize = 4 << 10;
/// The number of buffers of large frames that a connection keeps.
const RING_SIZE: usize = 4;

/// The received bytes that do not form a complete frame yet.
///
/// Large frames reuse a ring of buffers. Growing a new buffer for each would copy the frame, and
/// cost a page fault for each 4 KiB. The limits of consumers count the bytes of frames, so a frame
/// keeps at most about twice its size in memory (behaviour consumer_94).
#[derive(Default)]
pub(crate) struct ReceiveBuffer {
    bytes: BytesMut,
    /// The buffers of the last large frames, oldest first. Each is free when the application has
    /// dropped its records.
    ring: VecDeque<BytesMut>,
    /// The size of the largest complete frame so far. A length field may be wrong, so memory is
    /// allocated in advance only for a frame of up to twice this size.
    largest_frame: usize,
}

impl ReceiveBuffer {
    pub(crate) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Returns the buffer for the next read.
    pub(crate) fn make_room(&mut self) -> &mut BytesMut {
        let length =
            self.bytes.first_chunk().map_or(0, |prefix| u32::from_be_bytes(*prefix) as usize);
        let needed = length.saturating_add(size_of::<u32>() + READ_MARGIN);

        let is_large = length > READ_CHUNK;
        let is_plausible = length / 2 <= self.largest_frame;
        if is_large && is_plausible && self.bytes.capacity() < needed {
            let mut buffer = self.take_buffer(needed);
            buffer.extend_from_slice(&self.bytes);
            self.bytes = buffer;
        }

        if !is_large || self.bytes.capacity() < needed {
            self.bytes.reserve(READ_CHUNK);
        }
        &mut self.bytes
    }

    /// See [`FrameReader::next_frame`].
    pub(crate) fn next_frame(&mut self, max_frame: usize) -> Result<Option<Bytes>, FrameError> {
        let Some(frame) = FrameReader::new(max_frame).next_frame(&mut self.bytes)? else {
            return Ok(None);
        };
        self.largest_frame = self.largest_frame.max(frame.len());

        // Small frames empty the ring, so that a consumer that has caught up frees the memory.
        if frame.len() <= READ_CHUNK || self.ring.len() == RING_SIZE {
            self.ring.pop_front();
        }
        if frame.len() > READ_CHUNK && self.bytes.is_empty() {
            self.ring.push_back(mem::take(&mut self.bytes));
        }

        // Copy a small frame. A slice would keep the whole chunk, and the next read would need a
        // new one.
        Ok(Some(if frame.len() <= READ_CHUNK { Bytes::copy_from_slice(&frame) } else { frame }))
    }

    fn take_buffer(&mut self, capacity: usize) -> BytesMut {
        // Find a buffer whose frame the application has dropped. The ring holds only the unused end
        // of each allocation, so reclaiming one byte more than that succeeds only if the rest is
        // free.
        let free =
            self.ring.iter_mut().position(|buffer| buffer.try_reclaim(buffer.capacity() + 1));
        let free = free.and_then(|index| self.ring.remove(index));

        let suitable_sizes = capacity..=capacity.saturating_mul(2);
        if let Some(buffer) = free
            && suitable_sizes.contains(&buffer.capacity())
        {
            return buffer;
        }

        // Allocate a little extra, so that the buffer can be reused for a slightly larger frame.
        BytesMut::with_capacity(capacity + capacity / 4)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LARGE: usize = 1 << 20;

    fn receive(buffer: &mut ReceiveBuffer, byte: u8, length: usize) -> Bytes {
        let wire = [&(length as u32).to_be_bytes()[..], &vec![byte; length]].concat();
        let frame = wire.chunks(READ_CHUNK).find_map(|chunk| {
            buffer.make_room().extend_from_slice(chunk);
            buffer.next_frame(usize::MAX).expect("a valid length")
        });
        frame.expect("a complete frame")
    }

    #[test]
    fn buffer_is_reused_only_after_its_frame_is_dropped() {
        let mut buffer = ReceiveBuffer::default();
        let [first, second, third] = [1, 2, 3].map(|byte| receive(&mut buffer, byte, LARGE));
        let address = second.as_ptr();
        drop(second);
        let fourth = receive(&mut buffer, 4, LARGE + 1_000);
        assert_eq!((fourth.as_ptr(), buffer.ring.len()), (address, 3));
        assert!(
            first == vec![1; LARGE] && third == vec![3; LARGE] && fourth == vec![4; LARGE + 1_000]
        );
    }

    #[test]
    fn consumer_94_frame_gets_no_much_larger_buffer() {
        let mut buffer = ReceiveBuffer::default();
        drop(receive(&mut buffer, 0, LARGE));
        let _held = receive(&mut buffer, 0, LARGE / 10);
        assert!(buffer.ring.iter().all(|unused_end| unused_end.capacity() < LARGE / 10));
    }

    #[test]
    fn small_frames_free_the_ring() {
        let mut buffer = ReceiveBuffer::default();
        let _held = [0; 2 * RING_SIZE].map(|byte| receive(&mut buffer, byte, LARGE));
        assert_eq!(buffer.ring.len(), RING_SIZE);
        let _small = [0; RING_SIZE].map(|byte| receive(&mut buffer, byte, 10));
        assert!(buffer.ring.is_empty());
    }

    /// Returns the capacity for the next read, after a frame of `largest` bytes and the length
    /// field of the next frame.
    fn room_for(length: usize, largest: usize) -> usize {
        let bytes = BytesMut::from(&(length as u32).to_be_bytes()[..]);
        ReceiveBuffer { bytes, ring: VecDeque::new(), largest_frame: largest }
            .make_room()
            .capacity()
    }

    #[test]
    fn only_a_large_frame_of_a_likely_size_gets_its_own_buffer() {
        let with_surplus = |length: usize| (length + 4 + READ_MARGIN) * 5 / 4;
        for (length, largest) in [(READ_CHUNK + 1, LARGE), (2 * LARGE, LARGE)] {
            assert_eq!(room_for(length, largest), with_surplus(length));
        }
        for (length, largest) in [(1, LARGE), (READ_CHUNK, LARGE), (2 * LARGE + 2, LARGE)] {
            assert_eq!(room_for(length, largest), 4 + READ_CHUNK);
        }
    }

    #[test]
    fn large_frame_does_not_move_while_it_arrives() {
        let mut buffer = ReceiveBuffer { largest_frame: 2 * READ_CHUNK, ..Default::default() };
        buffer.make_room().extend_from_slice(&(2 * READ_CHUNK as u32).to_be_bytes());
        let address = buffer.make_room().as_ptr();
        for _ in 0..2 * READ_CHUNK / 1_024 {
            assert!(!buffer.is_empty() && buffer.make_room().as_ptr() == address);
            buffer.make_room().extend_from_slice(&[0; 1_024]);
        }
        let frame =
            buffer.next_frame(usize::MAX).expect("a valid length").expect("a complete frame");
        assert_eq!(frame.as_ptr(), address.wrapping_add(4));
    }

    #[test]
    fn length_field_alone_allocates_nothing() {
        let mut buffer = ReceiveBuffer::default();
        receive(&mut buffer, 0, LARGE);
        buffer.make_room().extend_from_slice(&i32::MAX.to_be_bytes());
        assert!(buffer.make_room().capacity() <= 2 * READ_CHUNK);
    }
}
