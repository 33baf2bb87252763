//! [`World`]: replaces the machine of clients in a simulation. It is not part of the API, and may
//! change in any release.
//!
//! A simulation runs on one thread, with tokio's paused clock. A client that is created in a
//! [`Task`] runs its driver as another such task, and gets sockets, names, the wall clock and
//! random numbers from the world. Everything else is the production code.

use std::cell::RefCell;
use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use tokio::io::{AsyncRead, AsyncWrite};

/// A future of a [`World`].
pub type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The environment of one simulated process.
pub trait World: Debug + Send + Sync {
    /// Finds the addresses of a host.
    fn resolve(&self, host: &str, port: u16) -> BoxFuture<io::Result<Vec<SocketAddr>>>;

    /// Opens a connection.
    fn connect(&self, address: SocketAddr) -> BoxFuture<io::Result<Box<dyn Socket>>>;

    /// Reads the wall clock.
    fn wall_clock(&self) -> SystemTime;

    /// The duration of a piece of work on a blocking thread.
    fn blocking_delay(&self) -> Duration;

    /// A random number.
    fn random(&self) -> u64;

    /// Gives a task of the process its turn by calling `poll`, or keeps the waker while the process
    /// is frozen.
    fn run_turn(&self, context: &Context<'_>, poll: &mut dyn FnMut());
}

/// A simulated connection.
pub trait Socket: AsyncRead + AsyncWrite + Unpin + Send {
    /// The number of written bytes that still wait in the socket's buffer.
    fn unsent_bytes(&self) -> u64;
}

thread_local! {
    static WORLD: RefCell<Option<Arc<dyn World>>> = const { RefCell::new(None) };
}

/// The world of the running [`Task`].
pub(crate) fn current() -> Option<Arc<dyn World>> {
    WORLD.with_borrow(Clone::clone)
}

/// A future that belongs to the process of a [`World`].
pub struct Task<T> {
    world: Arc<dyn World>,
    future: BoxFuture<T>,
}

impl<T> Task<T> {
    /// Wraps a future, which the caller then spawns.
    pub fn new(world: &Arc<dyn World>, future: impl Future<Output = T> + Send + 'static) -> Self {
        Self { world: Arc::clone(world), future: Box::pin(future) }
    }
}

impl<T> Future for Task<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let Self { world, future } = self.get_mut();
        let _entered = WorldGuard(WORLD.replace(Some(Arc::clone(world))));
        let mut polled = Poll::Pending;
        world.run_turn(context, &mut || {
            polled = future.as_mut().poll(&mut Context::from_waker(context.waker()));
        });
        polled
    }
}

/// Restores the previous world on drop.
struct WorldGuard(Option<Arc<dyn World>>);

impl Drop for WorldGuard {
    fn drop(&mut self) {
        WORLD.set(self.0.take());
    }
}
