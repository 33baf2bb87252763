//! Linux, macOS and the BSDs.

use std::io;
use std::path::Path;

pub(crate) type Socket = tokio::net::UnixStream;

pub(crate) async fn connect_socket(path: &Path) -> io::Result<Socket> {
    Socket::connect(path).await
}
