//! Services: servers of other crates that run with a cluster, such as the schema registry of
//! `milena-schemas`.
//!
//! A service has a listener in the cluster's network, so the faults of that network work for it. It
//! reads and writes topics without a connection, so faults for clients do not affect that, and no
//! report shows it as a client.

use std::error::Error;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use std::{fmt, io};

use milena_protocol::host_port::HostPort;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinHandle;

use super::{ClusterError, EmbeddedCluster, NewRecord, ScenarioHistory, StoredRecord};
use crate::BrokerError;
use crate::faults::journal::FaultScope;
use crate::faults::{FaultGuard, FaultyListener, Host, NetFault};

/// The id of the first service in the network. Further ones count down, so that no broker has their
/// ids.
const FIRST_HOST_ID: i32 = -2;

/// The work of a service. It is dropped when the cluster ends.
pub type ServiceTask = Pin<Box<dyn Future<Output = ()> + Send>>;
/// The start of a service. The cluster is ready when it has returned.
pub type ServiceStart =
    Pin<Box<dyn Future<Output = Result<ServiceTask, Box<dyn Error + Send + Sync>>> + Send>>;

/// Describes a service for
/// [`EmbeddedClusterBuilder::service`](super::EmbeddedClusterBuilder::service).
#[derive(Debug, Clone, Copy)]
pub struct ServiceSpec {
    /// Its name in messages, such as "schema registry".
    pub name: &'static str,
    /// Its port, on the address of the brokers. With 0, the system chooses.
    pub port: u16,
    /// Starts it, after the brokers.
    pub start: fn(ServiceListener, ServiceLogs) -> ServiceStart,
}

/// A service that has started.
pub(super) struct RunningService {
    name: &'static str,
    host_id: i32,
    address: String,
    /// The service's future, which a task polls. The cluster drops it itself, so that the port is
    /// free when the cluster has ended.
    work: Arc<Mutex<Option<ServiceTask>>>,
    task: JoinHandle<()>,
}

impl fmt::Debug for RunningService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.name, self.address)
    }
}

impl Drop for RunningService {
    fn drop(&mut self) {
        self.work.lock().take();
        self.task.abort();
    }
}

/// The listener of a service.
#[derive(Debug)]
pub struct ServiceListener {
    listener: FaultyListener,
    /// The local address.
    pub address: SocketAddr,
    /// The host that clients connect to.
    pub advertised_host: String,
}

impl ServiceListener {
    /// Waits for a connection.
    ///
    /// # Errors
    /// Usually, no file descriptor is free.
    pub async fn accept(
        &mut self,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Unpin + Send + use<>> {
        let (stream, _) = self.listener.accept().await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}

/// The access of a service to topics with one partition. It does not keep the brokers alive.
#[derive(Debug)]
pub struct ServiceLogs(EmbeddedCluster);

impl ServiceLogs {
    /// Creates a topic with up to three replicas, unless it exists.
    ///
    /// # Errors
    /// Like [`EmbeddedCluster::create_topic`].
    pub async fn ensure_topic(
        &self,
        topic: &str,
        configs: &[(&str, &str)],
    ) -> Result<(), ClusterError> {
        if self.has_topic(topic) {
            return Ok(());
        }

        let brokers = self.0.registry.cluster_state().registered_brokers().count();
        let replicas = brokers.clamp(1, 3).try_into().unwrap_or(1);
        self.0.create_topic_with(topic, 1, replicas, configs).await
    }

    /// Whether a topic exists.
    pub fn has_topic(&self, topic: &str) -> bool {
        self.0.partition_count(topic).is_some()
    }

    /// Whether a topic can be read now.
    pub fn has_leader(&self, topic: &str) -> bool {
        self.0.leader_replica(topic, 0).is_some()
    }

    /// Returns the id of a topic and its high watermark. Waits for a leader.
    ///
    /// # Errors
    /// [`ClusterError::TimedOut`].
    pub async fn end(&self, topic: &str) -> Result<(String, i64), ClusterError> {
        loop {
            if let Some(leader) = self.0.leader_replica(topic, 0) {
                return Ok((leader.topic_id().to_string(), leader.high_watermark()));
            }
            self.0.wait(&format!("a leader of {topic}"), |_| self.has_leader(topic)).await?;
        }
    }

    /// Returns the records from `offset` on. Waits for a leader.
    ///
    /// # Errors
    /// Like [`EmbeddedCluster::records`].
    pub async fn read(&self, topic: &str, offset: i64) -> Result<Vec<StoredRecord>, ClusterError> {
        let only_committed = false;
        self.0.read_from(topic, 0, offset, only_committed).await
    }

    /// Appends records as one batch, and returns the offset of the first one.
    ///
    /// # Errors
    /// Like [`EmbeddedCluster::produce`].
    pub async fn append(
        &self,
        topic: &str,
        records: &[NewRecord],
        timeout: Duration,
    ) -> Result<i64, ClusterError> {
        self.0.produce_within(topic, 0, records, timeout).await
    }
}

#[doc(hidden)]
impl EmbeddedCluster {
    /// Returns `host:port` of a service, if the cluster has it.
    pub fn service_address(&self, name: &str) -> Option<&str> {
        self.service(name).ok().map(|service| service.address.as_str())
    }

    /// Like [`black_hole`](Self::black_hole), for a service.
    ///
    /// # Errors
    /// The cluster does not have the service.
    pub fn black_hole_service(&self, name: &str) -> Result<FaultGuard, ClusterError> {
        let fault = NetFault::BlackHole(self.service(name)?.host_id);
        Ok(self.net_fault_as(format!("black hole {name}"), FaultScope::AllBrokers, [fault]))
    }

    /// Like [`delay`](Self::delay), for a service.
    ///
    /// # Errors
    /// The cluster does not have the service.
    pub fn delay_service(&self, name: &str, by: Duration) -> Result<FaultGuard, ClusterError> {
        let fault = NetFault::Delay(self.service(name)?.host_id, by);
        Ok(self.net_fault_as(format!("delay {name} by {by:?}"), FaultScope::AllBrokers, [fault]))
    }

    fn service(&self, name: &str) -> Result<&RunningService, BrokerError> {
        self.services.iter().find(|service| service.name == name).ok_or_else(|| {
            BrokerError::InvalidConfig(format!(
                "the cluster has no {name}: start it with that option"
            ))
        })
    }

    /// Starts a service on the host of the first listener for clients.
    pub(super) async fn start_service(&mut self, spec: ServiceSpec) -> Result<(), ClusterError> {
        let ServiceSpec { name, port, start } = spec;
        let first = self.member(1)?;
        let Some(listener) = first.config.listeners.first() else { return Ok(()) };
        let bind = SocketAddr::new(listener.bind.ip(), port);
        let advertised_host =
            HostPort::parse(&first.bootstrap).map_or("localhost", |at| at.host).to_owned();
        let host_id = self.services.last().map_or(FIRST_HOST_ID, |service| service.host_id - 1);

        let failed =
            |source| BrokerError::Bind { listener: name.to_owned(), address: bind, source };
        let is_for_clients = true;
        let listener = Host::new(host_id, Arc::clone(&self.network))
            .bind(name, bind, is_for_clients)
            .map_err(failed)?;
        let local = listener.local_addr().map_err(failed)?;
        let address = HostPort { host: &advertised_host, port: local.port() }.to_string();
        let listener = ServiceListener { listener, address: local, advertised_host };

        let work = start(listener, ServiceLogs(self.view())).await;
        let work = work.map_err(|source| ClusterError::Service { name, source })?;
        let work = Arc::new(Mutex::new(Some(work)));

        let polled = Arc::clone(&work);
        let task = tokio::spawn(poll_fn(move |context| match &mut *polled.lock() {
            Some(work) => work.as_mut().poll(context),
            None => Poll::Ready(()),
        }));

        self.services.push(RunningService { name, host_id, address, work, task });
        Ok(())
    }

    /// Returns a second `EmbeddedCluster` for the same brokers. Dropping it does not end them, and
    /// its journal is off.
    fn view(&self) -> Self {
        Self {
            services: Vec::new(),
            brokers: Arc::clone(&self.brokers),
            members: self.members.clone(),
            registry: Arc::clone(&self.registry),
            network: Arc::clone(&self.network),
            intercepts: Arc::clone(&self.intercepts),
            clients: Arc::clone(&self.clients),
            journal: Arc::default(),
            plays: ScenarioHistory::default(),
            secured: None,
            data_dir: None,
            runtime: self.runtime.handle(),
        }
    }
}
