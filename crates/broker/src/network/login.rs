//! [`Login`]: drives the `SaslServerAuthenticator` of a connection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use milena_protocol::{Frame, FrameReader};
use milena_server_security::{
    LoginContext, LoginStep, SMALL_FRAME_BYTES, SaslServerAuthenticator, SlowCheck,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, sleep, sleep_until};
use zeroize::{Zeroize, Zeroizing};

use super::transport::{ConnectionEnd, ReadHalf, WriteHalf};
use super::{CloseReason, ConnectionSession, ListenerContext, Reply};
use crate::tasks::blocking;

const LENGTH_BYTES: usize = 4;

/// The SASL state of a connection.
pub(super) struct Login<'a> {
    shared: &'a ListenerContext,
    peer: SocketAddr,
    authenticator: SaslServerAuthenticator,
}

impl<'a> Login<'a> {
    /// Returns `None` on a listener without SASL.
    pub(super) fn new(shared: &'a ListenerContext, peer: SocketAddr) -> Option<Self> {
        Some(Self {
            shared,
            peer,
            authenticator: SaslServerAuthenticator::new(shared.security.load().sasl.clone()?),
        })
    }

    /// Runs the first login, one request at a time, and returns the user. `buffer` keeps the data
    /// that follows the login.
    pub(super) async fn run(
        &mut self,
        read: ReadHalf<'_>,
        write: WriteHalf<'_>,
        buffer: &mut BytesMut,
        anonymous: &ConnectionSession,
    ) -> Result<String, ConnectionEnd> {
        let mut large_token = None;
        while let Some(limit) = self.frame_limit() {
            let Some(frame) = take_secret_frame(buffer, limit)? else {
                if large_token.is_none() && buffer.len() >= LENGTH_BYTES + SMALL_FRAME_BYTES {
                    large_token = self.shared.pending_logins.large_tokens.acquire().await.ok();
                }
                if read.read_buf(buffer).await? == 0 {
                    return Err(ConnectionEnd::Gone);
                }
                continue;
            };

            let (response, failure) = match self.receive(&frame).await {
                LoginStep::Serve => {
                    match self.shared.handler.handle(anonymous.clone().into(), frame).await? {
                        Reply::Now(response) => (response, None),
                        Reply::Later(later) => (later.await?, None),
                        Reply::InTurn(later) => (Some(later.await?.0), None),
                    }
                }
                LoginStep::SendBare(token) => {
                    let length = u32::try_from(token.len()).unwrap_or(u32::MAX).to_be_bytes();
                    write.write_all(&[&length, &token[..]].concat()).await?;
                    (None, None)
                }
                step => response_and_failure(step),
            };

            if let Some(response) = response {
                write.write_all(&response.to_bytes()).await?;
            }
            write.flush().await?;
            if let Some(reason) = failure {
                return Err(reason.into());
            }
        }

        self.authenticator.user().map(str::to_owned).ok_or(ConnectionEnd::Gone)
    }

    /// Returns the maximum size of the next frame while a login is under way.
    pub(super) fn frame_limit(&self) -> Option<usize> {
        self.authenticator.frame_limit()
    }

    /// Passes a frame to the authenticator. Runs its slow checks, and delays a failure.
    pub(super) async fn receive(&mut self, frame: &Bytes) -> LoginStep {
        let received_at = Instant::now();
        let mut step =
            self.with_context(|authenticator, context| authenticator.receive(frame, context));
        if let LoginStep::Check(check) = step {
            let permit = self.shared.pending_logins.permit_for(&check).await;
            // The thread keeps the permit, because it continues if the connection is closed.
            let checked = blocking(move || {
                let _permit = permit;
                check.run()
            });
            step = match checked.await {
                Ok(outcome) => self
                    .with_context(|authenticator, context| authenticator.resume(outcome, context)),
                Err(_) => LoginStep::Close("the broker is stopping".to_owned()),
            };
        }

        if matches!(step, LoginStep::Fail { .. }) {
            // Counted from the arrival, so that the time does not reveal which check has failed.
            sleep_until(received_at + self.shared.config.failed_authentication_delay).await;
        }
        step
    }

    fn with_context(
        &mut self,
        step: impl FnOnce(&mut SaslServerAuthenticator, &LoginContext<'_>) -> LoginStep,
    ) -> LoginStep {
        let security = self.shared.security.load();
        let credentials = &security.credentials_for(self.peer, &self.shared.configs);
        let context = LoginContext {
            now: Instant::now().into_std(),
            now_ms: self.shared.clock.now_ms(),
            credentials,
        };
        step(&mut self.authenticator, &context)
    }
}

/// Returns the response of a step, and the reason to close the connection after it.
pub(super) fn response_and_failure(step: LoginStep) -> (Option<Frame>, Option<CloseReason>) {
    match step {
        LoginStep::Respond(response) => (Some(response), None),
        LoginStep::Fail { response, reason } => (response, Some(CloseReason(reason))),
        LoginStep::Close(reason) => (None, Some(CloseReason(reason))),
        LoginStep::Serve | LoginStep::SendBare(_) | LoginStep::Check(_) => {
            (None, Some(CloseReason("unexpected step of a login".to_owned())))
        }
    }
}

/// Like [`FrameReader::next_frame`], for a frame that may contain a password: zeroes it in
/// `buffer`, and again on drop.
pub(super) fn take_secret_frame(
    buffer: &mut BytesMut,
    limit: usize,
) -> Result<Option<Bytes>, CloseReason> {
    let length = buffer
        .first_chunk()
        .map(|length| u32::from_be_bytes(*length) as usize)
        .filter(|length| *length <= limit);
    let Some(received) = length.and_then(|length| buffer[LENGTH_BYTES..].get_mut(..length)) else {
        return FrameReader::new(limit)
            .next_frame(buffer)
            .map_err(|error| CloseReason(format!("before the login: {error}")));
    };

    let frame = Bytes::from_owner(Zeroizing::new(received.to_vec()));
    received.zeroize();
    buffer.advance(LENGTH_BYTES + frame.len());
    Ok(Some(frame))
}

/// The maximum number of logins in progress on a listener. Further connections wait in the
/// operating system's backlog.
const MAX_PENDING_LOGINS: usize = 128;
const MAX_LARGE_TOKENS: usize = 4;
/// Threads that run PBKDF2 for PLAIN.
const MAX_PASSWORD_CHECKS: usize = 2;
/// Time limit for a login while other connections wait, so that silent clients cannot keep the
/// others out.
const CROWDED_LOGIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Counts the connections of a listener from `accept` to the end of their TLS handshake and login.
///
/// Such connections hold at most 48 MiB on a listener (behaviour security_37):
///
/// - [`MAX_PENDING_LOGINS`] connections with less than 256 KiB each: the buffers of a TLS
///   handshake, and one small frame.
/// - [`MAX_LARGE_TOKENS`] of them with up to 4 MiB more: a token of `sasl.server.max.receive.size`
///   (512 KiB), and its decoded copies.
#[derive(Debug)]
pub(super) struct PendingLogins {
    places: Arc<Semaphore>,
    pub(super) large_tokens: Semaphore,
    password_checks: Arc<Semaphore>,
    key_reads: Arc<Semaphore>,
    /// Whether a connection waits for a place.
    is_crowded: watch::Sender<bool>,
    timeout: Duration,
}

impl PendingLogins {
    pub(super) fn new(timeout: Duration) -> Self {
        let places = Arc::new(Semaphore::new(MAX_PENDING_LOGINS));
        Self {
            places,
            password_checks: Arc::new(Semaphore::new(MAX_PASSWORD_CHECKS)),
            key_reads: Arc::new(Semaphore::new(1)),
            large_tokens: Semaphore::new(MAX_LARGE_TOKENS),
            is_crowded: watch::Sender::new(false),
            timeout,
        }
    }

    /// Waits for a place. Only the acceptor calls it.
    pub(super) async fn admit(&self) -> Option<OwnedSemaphorePermit> {
        if self.places.available_permits() == 0 {
            self.is_crowded.send_replace(true);
        }
        let place = Arc::clone(&self.places).acquire_owned().await.ok();
        self.is_crowded.send_if_modified(std::mem::take);
        place
    }

    /// Waits for a permit to use a blocking thread. The logs need those threads too.
    pub(super) async fn permit_for(&self, check: &SlowCheck) -> Option<OwnedSemaphorePermit> {
        let permits = if check.reads_keys() { &self.key_reads } else { &self.password_checks };
        Arc::clone(permits).acquire_owned().await.ok()
    }

    /// Waits until a login that starts now has taken too long.
    pub(super) async fn overdue(&self) -> CloseReason {
        let crowded = async {
            sleep(CROWDED_LOGIN_TIMEOUT).await;
            // It cannot fail: `self` has the sender.
            let _is_crowded =
                self.is_crowded.subscribe().wait_for(|is_crowded| *is_crowded).await.is_ok();
        };
        CloseReason(tokio::select! {
            () = sleep(self.timeout) => format!("no login within {:?}", self.timeout),
            () = crowded => format!(
                "no login within {CROWDED_LOGIN_TIMEOUT:?}, and other connections are waiting"
            ),
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn security_37_silent_logins_are_evicted_after_a_second() {
        let pending = Arc::new(PendingLogins::new(Duration::from_secs(10)));
        let started_at = Instant::now();
        for number in 0..3 * MAX_PENDING_LOGINS {
            let place = pending.admit().await;
            let pending = Arc::clone(&pending);
            assert_eq!(started_at.elapsed().as_secs() as usize, number / MAX_PENDING_LOGINS);
            tokio::spawn(async move {
                pending.overdue().await;
                drop(place);
            });
        }
        assert_eq!(
            pending.overdue().await.0,
            "no login within 10s",
            "no connection waits any more"
        );
    }
}
