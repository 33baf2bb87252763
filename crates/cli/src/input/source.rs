//! Opens the input and reads it on its own thread.

use std::fs::File;
use std::io::{self, IsTerminal as _, Read};
use std::path::Path;
use std::{fmt, thread};

use anyhow::{Context as _, bail};
use tokio::sync::mpsc;

use super::{Chunk, ChunkReader};

/// The maximum number of chunks that are read in advance.
const CHUNKS_AHEAD: usize = 4;

const STDIN: &str = "standard input";

/// An open input.
pub(crate) struct Source {
    name: String,
    input: Box<dyn Read + Send>,
    /// The size in bytes, if it is known.
    size: Option<u64>,
}

/// The chunks of a [`Source`], which its thread reads.
#[derive(Debug)]
pub(crate) struct SourceChunks {
    chunks: mpsc::Receiver<io::Result<Chunk>>,
    used: mpsc::Sender<Vec<u8>>,
}

impl Source {
    /// Opens a file, or standard input for `-`.
    ///
    /// # Errors
    /// The file does not exist, is a directory, or cannot be read.
    pub(crate) fn open(path: &Path) -> anyhow::Result<Self> {
        if path == Path::new("-") {
            return Ok(Self { name: STDIN.to_owned(), input: Box::new(io::stdin()), size: None });
        }

        let name = path.display().to_string();
        let file = File::open(path).with_context(|| format!("cannot read {name}"))?;
        let about = file.metadata().with_context(|| format!("cannot read {name}"))?;
        if about.is_dir() {
            bail!(
                "{name} is a directory: use a file with one record per line, or `-` for standard \
                 input"
            );
        }

        let size = about.is_file().then_some(about.len());
        Ok(Self { name, input: Box::new(file), size })
    }

    /// The name of the input for messages.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Whether the user types the input at a terminal.
    pub(crate) fn is_typed(&self) -> bool {
        self.name == STDIN && io::stdin().is_terminal()
    }

    /// The size in bytes, if it is known.
    pub(crate) fn size(&self) -> Option<u64> {
        self.size
    }

    /// Starts the thread that reads. It is not an async task, because reading from a terminal or
    /// pipe cannot be cancelled, and must not delay the end of the process.
    ///
    /// # Errors
    /// The system cannot create a thread.
    pub(crate) fn read(self) -> io::Result<SourceChunks> {
        let (filled, chunks) = mpsc::channel(CHUNKS_AHEAD);
        let (used, mut buffers) = mpsc::channel::<Vec<u8>>(CHUNKS_AHEAD);
        let mut reader = ChunkReader::new(self.input);

        thread::Builder::new().name("milena-input".to_owned()).spawn(move || {
            loop {
                let buffer = buffers.try_recv().unwrap_or_default();
                let Some(chunk) = reader.next_chunk(buffer).transpose() else { return };

                let has_failed = chunk.is_err();
                if filled.blocking_send(chunk).is_err() || has_failed {
                    return;
                }
            }
        })?;

        Ok(SourceChunks { chunks, used })
    }
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Source")
            .field("name", &self.name)
            .field("size", &self.size)
            .finish_non_exhaustive()
    }
}

impl SourceChunks {
    /// The next chunk. `None` at the end. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Option<io::Result<Chunk>> {
        self.chunks.recv().await
    }

    /// Returns the buffer of a chunk to the reader.
    pub(crate) fn give_back(&self, chunk: Chunk) {
        // If the reader does not need the buffer, it is freed.
        let _ = self.used.try_send(chunk.into_buffer());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(windows, ignore = "needs Unix: Windows has other errors for these paths")]
    fn unreadable_input_is_named_in_the_error() {
        let missing = Source::open(Path::new("no/such/file")).unwrap_err();
        assert!(
            format!("{missing:#}").starts_with("cannot read no/such/file: No such file"),
            "{missing:#}"
        );
        let directory = Source::open(&std::env::temp_dir()).unwrap_err();
        assert!(directory.to_string().contains("is a directory"), "{directory}");
    }

    #[tokio::test]
    async fn file_is_read_to_its_end() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("input");
        std::fs::write(&path, "a\nb\nc").unwrap();
        let source = Source::open(&path).unwrap();
        assert_eq!(source.size(), Some(5));
        let mut chunks = source.read().unwrap();
        let mut bytes = Vec::new();
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.unwrap();
            bytes.extend_from_slice(chunk.bytes());
            chunks.give_back(chunk);
        }
        assert_eq!(bytes, b"a\nb\nc");
    }
}
