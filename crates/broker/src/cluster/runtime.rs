//! [`ClusterRuntime`]: the threads on which the brokers of a cluster run.

use std::future::poll_fn;
use std::num::NonZero;
use std::panic::resume_unwind;
use std::thread;

use tokio::runtime::{Builder, Handle, Runtime};

use crate::BrokerError;

/// The maximum number of worker threads of a cluster. Tests run in parallel, each with its own
/// cluster. One thread for each core and cluster would be too many.
const MAX_THREADS: usize = 4;

/// The runtime of a cluster. By default the cluster has its own, so that it outlives the runtime of
/// the test that has started it.
#[derive(Debug)]
pub(super) struct ClusterRuntime {
    handle: Handle,
    own: Option<Runtime>,
}

impl ClusterRuntime {
    /// Uses the caller's runtime, or with `None` starts one.
    pub(super) fn new(of_caller: Option<Handle>) -> Result<Self, BrokerError> {
        if let Some(handle) = of_caller {
            return Ok(Self { handle, own: None });
        }

        let threads = thread::available_parallelism().map_or(1, NonZero::get).min(MAX_THREADS);
        let built = Builder::new_multi_thread()
            .worker_threads(threads)
            .thread_name("milena-cluster")
            .enable_all()
            .build();
        let own = built.map_err(BrokerError::Threads)?;
        Ok(Self { handle: own.handle().clone(), own: Some(own) })
    }

    /// Returns a handle that does not keep the runtime alive.
    pub(super) fn handle(&self) -> Self {
        Self { handle: self.handle.clone(), own: None }
    }

    /// Gives `work` the timers, sockets and threads of this runtime. The caller still polls it, on
    /// any executor.
    pub(super) async fn run<F: Future>(&self, work: F) -> F::Output {
        let mut work = Box::pin(work);
        poll_fn(|context| {
            let _entered = self.handle.enter();
            work.as_mut().poll(context)
        })
        .await
    }

    /// Blocks this thread until `work` is done.
    pub(super) fn block_on<F: Future<Output: Send> + Send>(&self, work: F) -> F::Output {
        if Handle::try_current().is_err() {
            return self.handle.block_on(work);
        }

        // Tokio panics if `block_on` is called inside of a runtime, so use another thread.
        let joined = thread::scope(|scope| scope.spawn(|| self.handle.block_on(work)).join());
        joined.unwrap_or_else(|panic| resume_unwind(panic))
    }
}

impl Drop for ClusterRuntime {
    fn drop(&mut self) {
        // Shut down in the background. A plain drop would panic in async code, and wait for a disk
        // that hangs.
        if let Some(own) = self.own.take() {
            own.shutdown_background();
        }
    }
}
