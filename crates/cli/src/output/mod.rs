//! Prints records, tables and numbers.

mod advice;
mod decoded;
mod escape;
mod format;
mod json;
mod rows;
mod sink;
mod table;
mod terminal;

pub(crate) use advice::for_command;
pub(crate) use decoded::{DecodedPart, DecodedRecord};
pub(crate) use escape::unescape;
pub(crate) use format::Format;
pub(crate) use json::write_record as write_json;
pub(crate) use rows::{print_rows, successes};
pub(crate) use sink::{Sink, print, print_lines};
pub(crate) use table::{Align, count, node_list, partition_list, size, table};
pub(crate) use terminal::{StdoutBuffer, printable, printable_line, stderr, stdout};
