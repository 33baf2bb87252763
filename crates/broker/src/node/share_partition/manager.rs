//! [`SharePartitionManager`]: the share partitions and the share sessions of a broker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use milena_protocol::ErrorCode;
use parking_lot::Mutex;

use super::in_flight::ShareSessionId;
use super::partition::{ShareAttachment, SharePartition};
use super::session::ShareSession;
use crate::configs::{ShareConfig, ShareGroupSettings, SharedConfigs};
use crate::coordinator::share::SharePartitionKey;
use crate::replica_manager::Partition;

/// A group id and a member id.
type ShareSessionKey = (String, String);

#[derive(Debug)]
pub(crate) struct SharePartitionManager {
    pub(crate) config: ShareConfig,
    configs: SharedConfigs,
    partitions: Mutex<BTreeMap<SharePartitionKey, Arc<SharePartition>>>,
    sessions: Mutex<BTreeMap<ShareSessionKey, Arc<ShareSession>>>,
    next_session_id: AtomicU64,
}

impl SharePartitionManager {
    pub(crate) fn new(config: ShareConfig, configs: SharedConfigs) -> Self {
        Self {
            config,
            configs,
            partitions: Mutex::default(),
            sessions: Mutex::default(),
            next_session_id: AtomicU64::new(0),
        }
    }

    pub(crate) fn check_enabled(&self) -> Result<(), ErrorCode> {
        if self.config.version > 0 { Ok(()) } else { Err(ErrorCode::UNSUPPORTED_VERSION) }
    }

    pub(crate) fn settings(&self, group_id: &str) -> ShareGroupSettings {
        self.config.of_group(&self.configs, group_id)
    }

    /// Opens a session, and closes the member's previous one.
    pub(crate) fn open_session(
        &self,
        key: ShareSessionKey,
    ) -> Result<Arc<ShareSession>, ErrorCode> {
        let mut sessions = self.sessions.lock();
        if sessions.len() >= self.config.max_sessions && !sessions.contains_key(&key) {
            return Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED);
        }

        let id = ShareSessionId(self.next_session_id.fetch_add(1, Ordering::Relaxed));
        let session = Arc::new(ShareSession::new(id, key.clone()));
        let previous = sessions.insert(key, Arc::clone(&session));
        drop(sessions);

        if let Some(previous) = previous {
            self.close_session(&previous);
        }
        Ok(session)
    }

    pub(crate) fn continue_session(
        &self,
        key: &ShareSessionKey,
        epoch: i32,
    ) -> Result<Arc<ShareSession>, ErrorCode> {
        let session =
            self.sessions.lock().get(key).cloned().ok_or(ErrorCode::SHARE_SESSION_NOT_FOUND)?;
        session.advance_epoch(epoch)?;
        Ok(session)
    }

    pub(crate) fn close_session(&self, session: &Arc<ShareSession>) {
        remove_same(
            &mut self.sessions.lock(),
            &(session.group_id.clone(), session.member_id.clone()),
            session,
        );
        session.close(&self.settings(&session.group_id));
    }

    /// Attaches a session to a share partition. Also returns whether the share partition was just
    /// created, in which case the caller must start its task.
    pub(crate) fn attach(
        &self,
        group_id: &str,
        log: Arc<Partition>,
    ) -> Result<(ShareAttachment, bool), ErrorCode> {
        let leader_epoch = log.leads_since().ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
        let key = SharePartitionKey::new(group_id, (log.topic_id(), log.name().partition));

        let mut partitions = self.partitions.lock();
        if let Some(share) = partitions.get(&key)
            && share.check().is_ok()
        {
            return Ok((ShareAttachment::new(Arc::clone(share)), false));
        }

        let share = Arc::new(SharePartition::new(key.clone(), log, leader_epoch));
        partitions.insert(key, Arc::clone(&share));
        Ok((ShareAttachment::new(share), true))
    }

    /// Removes a partition that has failed or is unused. Returns false if a session has just
    /// attached to it.
    pub(crate) fn try_remove(&self, share: &Arc<SharePartition>) -> bool {
        let mut partitions = self.partitions.lock();
        let is_removed = share.update(|state| state.error.is_some() || state.is_unused());
        if is_removed {
            remove_same(&mut partitions, &share.key, share);
        }
        is_removed
    }
}

/// Removes an entry, unless a later value has replaced it.
fn remove_same<K: Ord, V>(map: &mut BTreeMap<K, Arc<V>>, key: &K, value: &Arc<V>) {
    if map.get(key).is_some_and(|current| Arc::ptr_eq(current, value)) {
        map.remove(key);
    }
}
