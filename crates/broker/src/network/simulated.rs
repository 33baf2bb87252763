//! [`SimulatedListener`]: a listener whose connections come from a simulation. They pass the same
//! limits and code as real ones.

use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::connection::serve;
use super::connection_quotas::ConnectionQuotas;
use super::login::PendingLogins;
use super::transport::{Halves, Socket};
use super::{ConnectionSession, ListenerContext, PeerLog, RequestHandler};
use crate::configs::{SharedConfigs, SocketConfig};
use crate::tasks::{ClientMemory, Clock, Stream, TaskGate};

/// A listener without TLS and SASL. The peers on the listener for brokers count as logged in.
pub(crate) struct SimulatedListener {
    name: Arc<str>,
    is_for_clients: bool,
    config: SocketConfig,
    configs: SharedConfigs,
    gate: TaskGate,
    request_memory: Arc<ClientMemory>,
    quotas: Arc<ConnectionQuotas>,
    /// One stop signal for each connection, because a channel wakes several receivers in random
    /// order.
    stops: Mutex<Vec<watch::Sender<bool>>>,
}

impl SimulatedListener {
    pub(crate) fn new(
        name: &str,
        is_for_clients: bool,
        config: &SocketConfig,
        configs: &SharedConfigs,
        gate: &TaskGate,
    ) -> Self {
        let memory = if is_for_clients { config.queued_max_request_bytes } else { usize::MAX };
        let quotas = if is_for_clients {
            ConnectionQuotas::new(config, configs.clone(), usize::MAX)
        } else {
            ConnectionQuotas::for_brokers(config, usize::MAX)
        };

        Self {
            name: name.into(),
            is_for_clients,
            config: config.clone(),
            configs: configs.clone(),
            gate: gate.clone(),
            request_memory: ClientMemory::new(memory),
            quotas: Arc::new(quotas),
            stops: Mutex::default(),
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Waits until the limits admit a connection, and adds its task to `connections`.
    pub(crate) async fn accept(
        &self,
        (stream, address): (Box<dyn Stream>, SocketAddr),
        handler: Arc<dyn RequestHandler>,
        connections: &mut JoinSet<()>,
    ) {
        let (stop, stopping) = watch::channel(false);
        let shared = Arc::new(ListenerContext {
            handler,
            config: self.config.clone(),
            log: PeerLog::new(),
            request_memory: Arc::clone(&self.request_memory),
            quotas: Arc::clone(&self.quotas),
            security: Arc::default(),
            pending_logins: PendingLogins::new(self.config.login_timeout),
            configs: self.configs.clone(),
            clock: Clock::default(),
            gate: self.gate.clone(),
            stopping,
        });

        let Some(delay) = shared.admit(&self.name, address, self.is_for_clients).await else {
            return;
        };

        let mut session = ConnectionSession::anonymous(address, Arc::clone(&self.name));
        session.is_broker = !self.is_for_clients;
        session.mute.extend(delay);
        self.quotas.add(address, |slot| {
            let served = async move { serve(&shared, Box::new(stream), session, slot, None).await };
            connections.spawn(self.gate.guard(served))
        });

        let mut stops = self.stops.lock();
        stops.retain(|stop| !stop.is_closed());
        stops.push(stop);
    }

    /// Stops reading requests from the open connections. Returns whether all of them have ended.
    pub(crate) fn stop(&self) -> bool {
        let stops = self.stops.lock();
        for stop in stops.iter() {
            stop.send_replace(true);
        }
        stops.iter().all(watch::Sender::is_closed)
    }
}

impl Socket for Box<dyn Stream> {
    fn halves(&mut self) -> Option<Halves<'_>> {
        let (read, write) = tokio::io::split(self);
        Some((Box::new(read), Box::new(write)))
    }
}
