//! [`ReadBuffer`]: reused memory for the reads of consumers and followers that are behind.
//!
//! Allocating and zeroing a new buffer, with its page faults, costs more than reading and sending
//! the data.

use parking_lot::Mutex;

/// The default of max.partition.fetch.bytes and of replica.fetch.max.bytes.
const SIZE: usize = 1 << 20;
/// The maximum number of unused buffers in a process.
const SPARE_MAX: usize = 8;

static SPARE: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());

/// A reused buffer. It may contain the bytes of an earlier read, even from another topic, so the
/// caller must hand out only the part that it has filled.
pub(super) struct ReadBuffer(Vec<u8>);

impl ReadBuffer {
    /// Returns a buffer if `len` bytes fill at least seven eighths of it. A smaller result would
    /// keep much more memory allocated than it uses.
    pub(super) fn fitting(len: usize) -> Option<Self> {
        if !(SIZE - SIZE / 8..=SIZE).contains(&len) {
            return None;
        }

        let spare = SPARE.lock().pop();
        Some(Self(spare.unwrap_or_else(|| vec![0; SIZE])))
    }
}

impl AsRef<[u8]> for ReadBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl AsMut<[u8]> for ReadBuffer {
    fn as_mut(&mut self) -> &mut [u8] {
        &mut self.0
    }
}

impl Drop for ReadBuffer {
    fn drop(&mut self) {
        let mut spare = SPARE.lock();
        if spare.len() < SPARE_MAX {
            spare.push(std::mem::take(&mut self.0));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::SIZE;
    use crate::fs::{FileSystem, OpenMode, RealFileSystem, read_exact_len};

    #[test]
    fn short_read_returns_no_bytes_of_an_earlier_one() -> io::Result<()> {
        let folder = tempfile::tempdir()?;
        let path = folder.path().join("log");
        for content in [vec![1; SIZE], vec![2; 10]] {
            std::fs::write(&path, &content)?;
            let file = RealFileSystem.open(&path, OpenMode::Read)?;
            assert!(read_exact_len(&*file, 0, SIZE)? == content);
        }
        Ok(())
    }
}
