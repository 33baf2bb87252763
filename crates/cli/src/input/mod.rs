//! The input of `milena produce`: a file or standard input. Each line becomes a record.

mod json;
mod key;
mod lines;
mod record;
mod source;

pub(crate) use key::KeyRule;
pub(crate) use lines::{Chunk, ChunkReader};
pub(crate) use record::{LineError, LineFormat, LineHeader, LineRecord};
pub(crate) use source::{Source, SourceChunks};
