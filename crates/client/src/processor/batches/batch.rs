//! [`Batch`]: the records for one call of a batch handler.

use std::ops::Deref;
use std::sync::Arc;

use crate::consumer::records::ConsumerRecord;

/// The records for one call of a batch handler. It dereferences to a slice, so pass `&batch` to a
/// function that takes `&[ConsumerRecord]`.
///
/// A batch is never empty, and the records of each partition are in order. Cloning it copies no
/// record, so it can move to another task or thread, for example with `spawn_blocking`.
#[derive(Clone, Debug)]
pub struct Batch(pub(super) Arc<Vec<ConsumerRecord>>);

impl Deref for Batch {
    type Target = [ConsumerRecord];

    fn deref(&self) -> &[ConsumerRecord] {
        &self.0
    }
}

impl AsRef<[ConsumerRecord]> for Batch {
    fn as_ref(&self) -> &[ConsumerRecord] {
        self
    }
}

impl<'a> IntoIterator for &'a Batch {
    type Item = &'a ConsumerRecord;
    type IntoIter = std::slice::Iter<'a, ConsumerRecord>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

/// Makes a batch for the unit test of a handler.
impl From<Vec<ConsumerRecord>> for Batch {
    fn from(records: Vec<ConsumerRecord>) -> Self {
        Self(Arc::new(records))
    }
}
