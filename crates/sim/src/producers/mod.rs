//! The producers: programs on the public API that fill the topic, in each style of docs/produce.md.
//!
//! Start with [`machine`], which runs the [`program`] and freezes or kills its process. The program
//! builds one producer after the other. Each one is a [`session`], which several [`writer`] tasks
//! share. They send the [`records`], and note all results in the [`recorder`]. In some runs, a
//! [`surge`] adds hundreds of writers that send one record each.

mod extensions;
pub(crate) mod machine;
mod program;
mod recorder;
mod records;
mod session;
pub(crate) mod short_lived_topics;
mod surge;
mod writer;
