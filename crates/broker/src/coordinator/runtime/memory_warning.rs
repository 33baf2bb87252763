//! The warning that the state of a shard is at its memory limit.

use std::sync::LazyLock;

use tokio::time::Instant;

use crate::network::PeerLog;

/// A client chooses the id, which can have 32 KB.
const MAX_ID_BYTES: usize = 256;

/// Logs that a group or a transactional id was refused. The rate is limited for the process, because its brokers share the log.
pub(crate) fn warn_of_full_memory(id: &str, limit: usize, message: &str) {
    static WARNINGS: LazyLock<PeerLog> = LazyLock::new(PeerLog::new);
    if let Some(suppressed) = WARNINGS.admit(Instant::now()) {
        tracing::warn!(id = &id[..id.floor_char_boundary(MAX_ID_BYTES)], limit, suppressed, "{message}");
    }
}
