//! Ends a command early if nothing listens at the addresses of `-b`.
//!
//! The clients retry for 60 s, which suits a service. For a person at a terminal, a refused
//! connection almost always means a wrong address.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use milena::ErrorKind;
use milena::metadata::MetadataView;
use tokio::net::TcpStream;
use tokio::sync::SetOnce;
use tokio::time::timeout;

/// Windows needs about 2 s to report a refused connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Lets any client of a command end the whole command.
#[derive(Debug, Default)]
pub(crate) struct EarlyExit {
    is_disabled: AtomicBool,
    reason: SetOnce<String>,
}

impl EarlyExit {
    /// Makes the command wait for its whole timeout, for example in a script that runs while Kafka
    /// starts.
    pub(crate) fn disable(&self) {
        self.is_disabled.store(true, Ordering::Relaxed);
    }

    /// Whether every bootstrap address has failed, and still rejects a new TCP connection or has no
    /// IP address.
    ///
    /// The client's failures alone are not enough: they may be outdated, or come from a broker that
    /// has closed an open connection.
    pub(crate) async fn applies_to(&self, view: &MetadataView) -> bool {
        if self.is_disabled.load(Ordering::Relaxed)
            || view.connection_failures.len() < view.cluster.nodes().len()
        {
            return false;
        }

        let addresses: Vec<_> = view.cluster.nodes().map(ToString::to_string).collect();
        for address in addresses {
            if !matches!(timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await, Ok(Err(_))) {
                return false;
            }
        }
        true
    }

    /// Ends the command. If several clients do so, the first reason is reported.
    pub(crate) fn trigger(&self, reason: String) {
        let _ = self.reason.set(reason);
    }

    /// Runs a command until it ends or the exit is triggered.
    pub(crate) async fn run<T>(
        &self,
        command: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        tokio::select! {
            result = command => result,
            reason = self.reason.wait() => {
                Err(milena::Error::new(ErrorKind::Unreachable, reason.as_str()).into())
            }
        }
    }
}
