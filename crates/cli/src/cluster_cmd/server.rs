//! [`ControlServer`]: executes the commands from the control socket.

use std::path::Path;
use std::sync::Arc;

use milena_broker::{EmbeddedCluster, FsyncPolicy};
use tokio::task::JoinHandle;

use super::control::SocketFiles;

/// Executes the commands from the control socket until it is dropped.
#[derive(Debug)]
pub(crate) struct ControlServer {
    task: JoinHandle<()>,
    _files: SocketFiles,
}

impl Drop for ControlServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[cfg(unix)]
impl ControlServer {
    /// Starts to listen on the socket.
    ///
    /// # Errors
    /// An I/O error.
    pub(crate) fn start(
        dir: &Path,
        cluster: &Arc<EmbeddedCluster>,
        fsync: FsyncPolicy,
    ) -> std::io::Result<Self> {
        use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

        let socket_files = SocketFiles::make(dir)?;
        let listener = tokio::net::UnixListener::bind(&socket_files.socket)?;
        std::fs::set_permissions(&socket_files.socket, std::fs::Permissions::from_mode(0o600))?;
        let owner = std::fs::metadata(&socket_files.socket)?.uid();
        let task = tokio::spawn(unix::serve(listener, owner, super::executor::Executor::new(cluster, fsync)));
        Ok(Self { task, _files: socket_files })
    }
}

#[cfg(not(unix))]
impl ControlServer {
    /// Not supported without Unix sockets.
    ///
    /// # Errors
    /// Always.
    pub(crate) fn start(_: &Path, _: &Arc<EmbeddedCluster>, _: FsyncPolicy) -> std::io::Result<Self> {
        Err(std::io::ErrorKind::Unsupported.into())
    }
}

#[cfg(unix)]
mod unix {
    use std::io;
    use std::sync::Arc;
    use std::time::{Duration, Instant};

    use milena_ui::control::ControlResponse;
    use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::unix::OwnedWriteHalf;
    use tokio::net::{UnixListener, UnixStream};
    use tokio::task::JoinSet;

    use crate::cluster_cmd::control::ControlRequest;
    use crate::cluster_cmd::executor::Executor;

    /// The maximum length of a command. All commands are much shorter.
    const MAX_LINE: u64 = 64 * 1024;

    /// How often `watch` looks for changes. This is the precision of its times.
    const CHECK_INTERVAL: Duration = Duration::from_millis(20);
    /// How often `watch` reports without a change.
    const REPORT_INTERVAL: Duration = Duration::from_millis(250);

    pub(super) async fn serve(listener: UnixListener, owner: u32, executor: Arc<Executor>) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    // Another user can connect between the creation of the socket and the change of its mode.
                    Ok((stream, _)) if !stream.peer_cred().is_ok_and(|peer| [0, owner].contains(&peer.uid())) => {
                        tracing::warn!("the control socket has refused another user");
                    }
                    Ok((stream, _)) => {
                        connections.spawn(serve_connection(stream, Arc::clone(&executor)));
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept a connection on the control socket");
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                },
                Some(_) = connections.join_next() => {}
            }
        }
    }

    async fn serve_connection(stream: UnixStream, executor: Arc<Executor>) -> io::Result<()> {
        let (read, mut write) = stream.into_split();
        let mut read = BufReader::new(read);
        loop {
            let mut line = String::new();
            if (&mut read).take(MAX_LINE).read_line(&mut line).await? == 0 {
                return Ok(());
            }
            let response = match ControlRequest::parse(&line) {
                Ok(ControlRequest::Watch { topic }) => return watch(&mut write, &executor, &topic).await,
                Ok(ControlRequest::Execute { command, for_ms }) => executor.execute(command, for_ms).await,
                Err(error) => Err(format!("not a command: {error}")),
            };
            let response = response
                .unwrap_or_else(|error| ControlResponse { error: Some(error), ..ControlResponse::default() });
            let response =
                serde_json::to_string(&ControlResponse { ok: response.error.is_none(), ..response })?;
            write.write_all(format!("{response}\n").as_bytes()).await?;
        }
    }

    async fn watch(write: &mut OwnedWriteHalf, executor: &Executor, topic: &str) -> io::Result<()> {
        let (mut reported, mut due_at) = (None, Instant::now());
        loop {
            let fingerprint = executor.fingerprint(topic);
            if fingerprint != reported || Instant::now() >= due_at {
                let Some(report) = executor.report(topic) else { return Ok(()) };
                write.write_all(format!("{}\n", serde_json::json!(report)).as_bytes()).await?;
                (reported, due_at) = (fingerprint, Instant::now() + REPORT_INTERVAL);
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}
