//! The machine of a client: time, random numbers, tasks, blocking work and names. A simulation
//! replaces it, and the sockets too.
//!
//! Without the feature `simulation`, a [`Machine`] is a zero-sized type and costs nothing. TLS and
//! SASL always use the real machine.

use std::io;
use std::net::SocketAddr;
use std::num::NonZero;
#[cfg(feature = "simulation")]
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use tokio::runtime::Handle;
use tokio::task::JoinHandle;

#[cfg(feature = "simulation")]
use crate::simulation::{self, World};

/// The machine on which a client was created.
#[derive(Clone, Debug)]
pub(crate) struct Machine {
    #[cfg(feature = "simulation")]
    pub(crate) world: Option<Arc<dyn World>>,
}

impl Machine {
    /// Returns the machine of the caller.
    pub(crate) fn current() -> Self {
        Self {
            #[cfg(feature = "simulation")]
            world: simulation::current(),
        }
    }

    /// Reads the monotonic clock.
    #[inline]
    pub(crate) fn now(&self) -> Instant {
        #[cfg(feature = "simulation")]
        if self.world.is_some() {
            return tokio::time::Instant::now().into_std();
        }
        Instant::now()
    }

    pub(crate) fn wall_clock(&self) -> SystemTime {
        #[cfg(feature = "simulation")]
        if let Some(world) = &self.world {
            return world.wall_clock();
        }
        SystemTime::now()
    }

    /// Returns a seed for the random numbers of an engine.
    pub(crate) fn random_seed(&self) -> u64 {
        #[cfg(feature = "simulation")]
        if let Some(world) = &self.world {
            return world.random();
        }
        rand::random()
    }

    pub(crate) fn processors(&self) -> usize {
        #[cfg(feature = "simulation")]
        if self.world.is_some() {
            return 2;
        }
        std::thread::available_parallelism().map_or(1, NonZero::get)
    }

    /// Whether the driver may run a short job on its own thread. In a simulation nearly all jobs
    /// are short, so half of the answers are no. Those jobs then take a random time and overtake
    /// each other, as large ones do in production.
    pub(crate) fn allows_inline_jobs(&self) -> bool {
        #[cfg(feature = "simulation")]
        if let Some(world) = &self.world {
            return world.random().is_multiple_of(2);
        }
        true
    }

    /// Starts a task on `runtime`.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        runtime: &Handle,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        #[cfg(feature = "simulation")]
        if let Some(world) = &self.world {
            return runtime.spawn(simulation::Task::new(world, task));
        }
        runtime.spawn(task)
    }

    /// Runs `work` on another thread. Returns `None` if it has panicked, or if the runtime has
    /// ended.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        #[cfg(feature = "simulation")]
        if let Some(world) = &self.world {
            tokio::time::sleep(world.blocking_delay()).await;
            return Some(work());
        }
        tokio::task::spawn_blocking(work).await.ok()
    }

    /// Finds the addresses of a host. Tokio runs the system's resolver on another thread.
    pub(crate) async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        #[cfg(feature = "simulation")]
        if let Some(world) = &self.world {
            return world.resolve(host, port).await;
        }
        Ok(tokio::net::lookup_host((host, port)).await?.collect())
    }
}
