//! [`ControlServer`]: the control protocol on the control port.

use std::collections::VecDeque;
use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use milena_control::{ControlPort, PortFile};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinHandle, JoinSet};

use super::executor::Executor;
use super::session::{self, InputEnd};

/// The maximum number of connections that have not sent the secret yet. At the limit, a new one
/// closes the oldest, so idle connections cannot lock the owner out.
const MAX_PENDING_LOGINS: usize = 64;
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Serves the control port of a data directory until it is dropped.
#[derive(Debug)]
pub(crate) struct ControlServer {
    task: JoinHandle<()>,
    _file: PortFile,
}

impl ControlServer {
    /// Opens a port on the loopback address, and writes the file in `dir` through which clients
    /// find it.
    ///
    /// # Errors
    /// An I/O error.
    pub(crate) async fn start(dir: &Path, executor: Arc<Executor>) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let port = ControlPort::new(listener.local_addr()?.port());
        let _file = port.publish(dir)?;
        Ok(Self { task: tokio::spawn(accept(listener, port, executor)), _file })
    }
}

impl Drop for ControlServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(listener: TcpListener, port: ControlPort, executor: Arc<Executor>) {
    let mut logins = JoinSet::<io::Result<TcpStream>>::new();
    let mut sessions = JoinSet::new();
    let mut pending = VecDeque::<AbortHandle>::new();

    loop {
        tokio::select! {
            biased;
            Some(_) = sessions.join_next() => {}
            Some(login) = logins.join_next() => if let Ok(Ok(stream)) = login {
                let (input, output) = stream.into_split();
                let executor = Arc::clone(&executor);
                sessions.spawn(session::serve(executor, input, output, InputEnd::EndsSession));
            },
            // The limit also counts aborted logins, which keep their sockets until they are joined.
            accepted = listener.accept(), if logins.len() <= MAX_PENDING_LOGINS => match accepted {
                Ok((mut stream, _)) => {
                    let port = port.clone();
                    let login = async move { port.admit(&mut stream).await.map(|()| stream) };
                    pending.retain(|login| !login.is_finished());
                    pending.push_back(logins.spawn(login));

                    if pending.len() > MAX_PENDING_LOGINS
                        && let Some(oldest) = pending.pop_front()
                    {
                        oldest.abort();
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection on the control port");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            },
        }
    }
}
