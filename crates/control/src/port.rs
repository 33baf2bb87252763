//! [`ControlPort`]: how other processes of the same user reach a cluster.
//!
//! The port is on the loopback address, because all systems have that. Each user of the machine can
//! connect to it, so both sides begin with a secret line from a file that only the owner can read.
//! The cluster has a secret too: after a kill, another user can take its port.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::{env, fs};

use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

const FILE_NAME: &str = "milena.control";

/// The port of a cluster, and the secrets of both sides. It has no `Debug`.
#[derive(Clone, Serialize, Deserialize)]
pub struct ControlPort {
    port: u16,
    client_secret: String,
    cluster_secret: String,
}

/// Removes the file of a [`ControlPort`] when it is dropped.
#[derive(Debug)]
pub struct PortFile(PathBuf);

impl Drop for PortFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

impl ControlPort {
    /// Creates new secrets for a port on 127.0.0.1.
    #[must_use]
    pub fn new(port: u16) -> Self {
        let secret = || format!("{:032x}", rand::random::<u128>());
        Self { port, client_secret: secret(), cluster_secret: secret() }
    }

    /// Reads the port of the cluster on `dir`. The cluster may have been killed since.
    ///
    /// # Errors
    /// The file is missing or incomplete, or belongs to another user.
    pub fn find(dir: &Path) -> io::Result<Self> {
        Ok(serde_json::from_slice(&fs::read(file_of(dir)?)?)?)
    }

    /// Writes the file of the cluster on `dir`. The caller must hold the directory's lock, so that
    /// an existing file can only be an old one.
    ///
    /// # Errors
    /// An I/O error.
    pub fn publish(&self, dir: &Path) -> io::Result<PortFile> {
        let path = file_of(dir)?;
        // An existing file would keep its permissions, and a link would lead elsewhere.
        let _ = fs::remove_file(&path);

        let mut options = fs::File::options();
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let mut file = options.write(true).create_new(true).open(&path)?;

        // The guard comes before the write, so that a file that cannot be written is removed.
        let published = PortFile(path);
        file.write_all(&serde_json::to_vec(self)?)?;
        Ok(published)
    }

    /// Exchanges the secrets with a client that has connected. A stranger receives nothing.
    ///
    /// # Errors
    /// The client has another secret, or the connection fails.
    pub async fn admit(&self, stream: &mut TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        expect_secret(stream, &self.client_secret).await?;
        send_secret(stream, &self.cluster_secret).await
    }

    pub(crate) async fn connect(&self) -> io::Result<TcpStream> {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).await?;
        stream.set_nodelay(true)?;
        send_secret(&mut stream, &self.client_secret).await?;
        expect_secret(&mut stream, &self.cluster_secret).await?;
        Ok(stream)
    }
}

/// On Windows a file inherits its permissions, and a data directory may be open to other users. The
/// temporary directory belongs to one user.
fn file_of(dir: &Path) -> io::Result<PathBuf> {
    if cfg!(unix) {
        return Ok(dir.join(FILE_NAME));
    }
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(dir.canonicalize()?);
    Ok(env::temp_dir().join(format!("{hash:016x}-{FILE_NAME}")))
}

async fn send_secret(stream: &mut TcpStream, secret: &str) -> io::Result<()> {
    stream.write_all(format!("{secret}\n").as_bytes()).await
}

async fn expect_secret(stream: &mut TcpStream, secret: &str) -> io::Result<()> {
    let expected = format!("{secret}\n");
    let mut received = vec![0; expected.len()];
    stream.read_exact(&mut received).await?;
    if received.ct_eq(expected.as_bytes()).into() {
        return Ok(());
    }
    Err(io::Error::new(io::ErrorKind::InvalidData, "the other side does not know the secret"))
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn control_05_client_refuses_a_stranger_on_an_old_port() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = ControlPort::new(listener.local_addr().unwrap().port());
        let echo = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let (mut input, mut output) = stream.split();
            let _ = tokio::io::copy(&mut input, &mut output).await;
        };
        let (connected, ()) = tokio::join!(port.connect(), echo);
        assert_eq!(connected.unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    #[test]
    fn file_replaces_an_old_one_and_ends_with_the_cluster() {
        let dir = tempfile::tempdir().unwrap();
        std::mem::forget(ControlPort::new(1).publish(dir.path()).unwrap());
        let file = ControlPort::new(2).publish(dir.path()).unwrap();
        assert_eq!(ControlPort::find(dir.path()).unwrap().port, 2);
        drop(file);
        assert!(ControlPort::find(dir.path()).is_err());
    }
}
