//! The error of a `send_all` that has queued only its first records.

use std::sync::Mutex;

use super::{Details, Error};
use crate::producer::Deliveries;

#[derive(Debug, thiserror::Error)]
#[error("only the first {queued} records were queued: {error}")]
struct PartlyQueued {
    queued: usize,
    error: Error,
    deliveries: Mutex<Option<Deliveries>>,
}

impl Error {
    /// After an error of [`Producer::send_all`](crate::Producer::send_all): returns the deliveries of the records that were queued
    /// before the refused one. Their number is the index of that record.
    ///
    /// None if no record was queued, and after the first call on this error or a clone of it.
    pub fn take_deliveries(&self) -> Option<Deliveries> {
        self.0.cause.downcast_ref::<PartlyQueued>()?.deliveries.lock().ok()?.take()
    }

    /// Adds the deliveries of the records before the one that has this error.
    pub(crate) fn after_queued(self, deliveries: Deliveries) -> Self {
        if deliveries.is_empty() {
            return self;
        }
        let (queued, deliveries) = (deliveries.len(), Mutex::new(Some(deliveries)));
        let cause = Box::new(PartlyQueued { queued, error: self.clone(), deliveries });
        Details { cause, maybe_written: true, topic: self.0.topic.clone(), ..*self.0 }.into()
    }
}
