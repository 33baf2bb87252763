//! Opens a second connection if the first one is silent, and uses the one that responds. See the module [`backup_connection`](crate::network::backup_connection).

use std::sync::Arc;

use super::{ConnectionId, NetworkClient, NodeLane, next_correlation};
use crate::engine::Command;
use crate::network::backup_connection::BackupConnection;
use crate::network::in_flight_requests::{InFlightRequest, Repeatable};
use crate::time::Instant;

impl NetworkClient {
    /// Opens the backup connection of a silent connection, or repeats the requests on it, whichever is due.
    pub(super) fn race_if_silent(&mut self, node: NodeLane, now: Instant) {
        let (Some(floor), Some(state)) = (self.suspicion_floor, self.nodes.get_mut(node)) else { return };
        if state.backup_at(floor).is_none_or(|at| now < at) {
            return;
        }
        if state.backup.as_mut().is_some_and(|backup| backup.ready_channel().is_some()) {
            self.repeat_on_backup(node, now);
        } else {
            self.open_backup(node, now);
            self.resolve_again(node);
        }
    }

    pub(super) fn open_backup(&mut self, node: NodeLane, now: Instant) {
        self.drop_backup(node);
        let Some(state) = self.nodes.get_mut(node) else { return };
        let Some(address) = state.last_address else { return };
        self.last_connection += 1;
        let connection = ConnectionId(self.last_connection);
        state.backup = Some(BackupConnection::new(connection, now));
        let host = Arc::clone(&state.node.host);
        self.nodes.bind(node, connection);
        self.commands.push_back(Command::Connect { connection, node: node.id, host, address });
    }

    /// Sends the requests in flight on the silent connection also on the backup connection, in the same order.
    fn repeat_on_backup(&mut self, node: NodeLane, now: Instant) {
        let Some(state) = self.nodes.get_mut(node) else { return };
        let (Some(silent), Some(backup)) = (&mut state.channel, &mut state.backup) else { return };
        let Some(channel) = backup.ready_channel() else { return };
        let connection = channel.id;
        let mut requests = Vec::with_capacity(silent.in_flight.len());
        for request in silent.in_flight.iter() {
            self.last_correlation = next_correlation(self.last_correlation);
            let correlation_id = self.last_correlation;
            let encode = |repeatable: &Repeatable| {
                repeatable.encode(request.version, correlation_id, &self.client_id).ok()
            };
            let frame = request.repeatable.as_ref().and_then(encode);
            let again = InFlightRequest {
                correlation_id,
                sent_at: now,
                repeatable: None,
                is_repeated: true,
                ..*request
            };
            requests.extend(frame.map(|frame| (again, frame)));
        }
        if requests.len() < silent.in_flight.len() {
            backup.lost(now);
            return self.drop_connection(connection);
        }
        let commands = requests.into_iter().map(|(request, frame)| channel.transmit(request, frame));
        self.commands.extend(commands);
        silent.in_flight.mark_repeated();
        backup.begin_race();
        tracing::debug!(node = node.id, address = %state.address, "a connection does not respond: sending its requests on a second connection");
    }

    /// Closes the backup connection, because the first connection has responded.
    pub(super) fn drop_backup(&mut self, node: NodeLane) {
        let backup = self.nodes.get_mut(node).and_then(|state| state.backup.take());
        if let Some(connection) = backup.and_then(|backup| backup.connection()) {
            self.drop_connection(connection);
        }
    }

    /// Replaces the silent connection by its backup connection, which has responded first. All its requests continue there.
    pub(super) fn backup_won(&mut self, node: NodeLane, now: Instant) {
        let Some(state) = self.nodes.get_mut(node) else { return };
        let Some(channel) = state.backup.take().and_then(BackupConnection::into_channel) else { return };
        let silent = state.channel.replace(channel);
        state.take_up_handshake(now);
        tracing::info!(node = node.id, address = %state.address, "replaced a connection that did not respond");
        if let Some(silent) = silent {
            self.drop_connection(silent.id);
        }
    }
}
