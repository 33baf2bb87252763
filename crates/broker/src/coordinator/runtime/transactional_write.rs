//! [`TransactionalWrite`]: a shard's write on behalf of a producer's transaction.

use bytes::Bytes;
use milena_protocol::records::EndTransactionMarker;
use milena_storage::TransactionCheck;

/// One instance of a producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProducerInstance {
    pub(crate) id: i64,
    pub(crate) epoch: i16,
}

impl ProducerInstance {
    /// The value for no producer in requests and records.
    pub(crate) const NONE: Self = Self::new(-1, -1);

    pub(crate) const fn new(id: i64, epoch: i16) -> Self {
        Self { id, epoch }
    }
}

/// The end of a transaction, for each of its partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TxnMarker {
    pub(crate) producer: ProducerInstance,
    pub(crate) end: EndTransactionMarker,
    /// Whether the epoch is higher than that of the transaction's batches (transaction version 2).
    pub(crate) bumps_epoch: bool,
}

impl TxnMarker {
    pub(crate) fn to_batch(self, now_ms: i64) -> Bytes {
        self.end.to_batch(now_ms, self.producer.id, self.producer.epoch, Vec::new()).into()
    }

    pub(crate) fn check(self) -> Option<TransactionCheck> {
        self.bumps_epoch.then_some(TransactionCheck::MarkerBumpsEpoch)
    }
}

/// What an operation writes for a transaction. It is appended alone, because the log may refuse it for its epoch.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TransactionalWrite {
    /// The records of the operation, which take effect with a commit marker.
    Records(ProducerInstance, Option<TransactionCheck>),
    Marker(TxnMarker),
}

impl TransactionalWrite {
    pub(super) fn check(self) -> Option<TransactionCheck> {
        match self {
            Self::Records(_, check) => check,
            Self::Marker(marker) => marker.check(),
        }
    }
}
