//! [`Login`]: drives the `SaslServerAuthenticator` of a connection.

use std::net::SocketAddr;

use bytes::{Buf, Bytes, BytesMut};
use milena_protocol::{Frame, FrameReader};
use milena_security::server::{LoginContext, LoginStep, SMALL_FRAME_BYTES, SaslServerAuthenticator};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep_until};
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

    /// Runs the first login, one request at a time, and returns the user. `buffer` keeps the data that follows the login.
    pub(super) async fn run(
        &mut self,
        read: ReadHalf<'_>,
        write: WriteHalf<'_>,
        buffer: &mut BytesMut,
        stranger: &ConnectionSession,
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
                LoginStep::Serve => match self.shared.handler.handle(stranger.clone().into(), frame).await? {
                    Reply::Now(response) => (response, None),
                    Reply::Later(later) => (later.await?, None),
                    Reply::InTurn(later) => (Some(later.await?.0), None),
                },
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
        let mut step = self.with_context(|authenticator, context| authenticator.receive(frame, context));
        if let LoginStep::Check(check) = step {
            let permit = self.shared.pending_logins.permit_for(&check).await;
            // The thread keeps the permit, because it continues if the connection is closed.
            step = match blocking(move || (check.run(), permit).0).await {
                Ok(outcome) => {
                    self.with_context(|authenticator, context| authenticator.resume(outcome, context))
                }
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
        let context =
            LoginContext { now: Instant::now().into_std(), now_ms: self.shared.clock.now_ms(), credentials };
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

/// Like [`FrameReader::next_frame`], for a frame that may contain a password: zeroes it in `buffer`, and again on drop.
pub(super) fn take_secret_frame(buffer: &mut BytesMut, limit: usize) -> Result<Option<Bytes>, CloseReason> {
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
