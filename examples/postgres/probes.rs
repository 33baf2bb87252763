//! The readiness and liveness probes of the sink. A service that has a web framework adds two
//! routes to that instead.

use std::time::Duration;

use milena::consumer::{GroupControl, WithoutCommits};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

/// Answers `GET /live` for a liveness probe, and any other request for a readiness probe.
pub(crate) async fn answer_probes(listener: TcpListener, control: GroupControl<WithoutCommits>) {
    while let Ok((mut socket, _)) = listener.accept().await {
        let status = control.status();
        tokio::spawn(tokio::time::timeout(Duration::from_secs(5), async move {
            let mut request = [0; 1024];
            let size = socket.read(&mut request).await?;
            let is_liveness = request[..size].starts_with(b"GET /live");

            let passes = if is_liveness { status.is_live() } else { status.is_ready() };
            let code = if passes { "200 OK" } else { "503 Service Unavailable" };
            socket.write_all(format!("HTTP/1.0 {code}\r\n\r\n{status}\n").as_bytes()).await
        }));
    }
}
