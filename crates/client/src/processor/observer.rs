//! [`ProcessorObserver`]: shows the steps of a processor to a simulation. It is not part of the
//! API.

use std::fmt::Debug;
use std::sync::Arc;

use milena_core::cluster::TopicPartition;

use crate::consumer::records::{ConsumerRecord, ConsumerRecords};

/// A step of a processor that its handler cannot see.
#[derive(Debug)]
pub enum ProcessorEvent<'a> {
    /// The processor has received a reader for the partition.
    Assigned(&'a TopicPartition),
    /// A reader has returned records. The observer may mark them, to recognize them in the handler.
    Polled(&'a mut ConsumerRecords),
    /// A write of the record's dead letter has ended, with or without success.
    Written(&'a ConsumerRecord, bool),
    /// The processor has noticed the revocation.
    Revoked(&'a TopicPartition),
    /// The processor has noticed the loss, after the revocation.
    Lost(&'a TopicPartition),
    /// The processor is stopping. This event can occur several times.
    Stopping,
    /// The processor drops the reader.
    Released(&'a TopicPartition),
}

/// Gets the events of a processor.
#[derive(Clone, Default)]
pub struct ProcessorObserver(pub Option<Arc<ObserverFn>>);

/// The function of a [`ProcessorObserver`].
pub type ObserverFn = dyn Fn(ProcessorEvent<'_>) + Send + Sync;

impl ProcessorObserver {
    pub(crate) fn report(&self, event: ProcessorEvent<'_>) {
        if let Some(observer) = &self.0 {
            observer(event);
        }
    }

    pub(crate) fn report_poll(&self, mut records: ConsumerRecords) -> ConsumerRecords {
        self.report(ProcessorEvent::Polled(&mut records));
        records
    }
}

impl Debug for ProcessorObserver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ProcessorObserver")
    }
}
