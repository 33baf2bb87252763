//! Systems without Unix sockets.

use std::io;
use std::path::Path;

pub(crate) type Socket = tokio::io::Empty;

pub(crate) async fn connect_socket(_path: &Path) -> io::Result<Socket> {
    Err(io::ErrorKind::Unsupported.into())
}
