//! [`WriteBatch`]: the buffers of one vectored write.

use std::io;

use bytes::{Buf, Bytes};
use milena_protocol::Frame;
use tokio::sync::OwnedSemaphorePermit;

use crate::tasks::MemoryReservation;

/// Responses that are written together.
#[derive(Default)]
pub(super) struct WriteBatch {
    chunks: std::collections::VecDeque<Bytes>,
    pub(super) bytes: usize,
    pub(super) responses: usize,
    pub(super) memory: Vec<OwnedSemaphorePermit>,
    /// The memory of the large response at the start, if there is one.
    pub(super) reservation: Option<MemoryReservation>,
}

impl WriteBatch {
    pub(super) fn add_large(&mut self, (frame, reservation): (Frame, Option<MemoryReservation>)) {
        self.reservation = reservation;
        self.add(Some(frame));
    }

    pub(super) fn add(&mut self, answer: Option<Frame>) {
        self.responses += 1;
        if let Some(frame) = answer {
            self.bytes += frame.len();
            self.chunks.extend(frame.into_chunks());
        }
    }
}

impl Buf for WriteBatch {
    fn remaining(&self) -> usize {
        self.bytes
    }

    fn chunk(&self) -> &[u8] {
        self.chunks.front().map_or(&[], |chunk| chunk)
    }

    fn chunks_vectored<'b>(&'b self, slices: &mut [io::IoSlice<'b>]) -> usize {
        let mut count = 0;
        for (slice, chunk) in slices.iter_mut().zip(&self.chunks) {
            *slice = io::IoSlice::new(chunk);
            count += 1;
        }
        count
    }

    fn advance(&mut self, mut written: usize) {
        self.bytes = self.bytes.saturating_sub(written);
        while let Some(front) = self.chunks.front_mut() {
            if written < front.len() {
                front.advance(written);
                return;
            }
            written -= front.len();
            self.chunks.pop_front();
        }
    }
}
