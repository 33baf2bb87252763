//! [`RetryPolicy`]: when a request is repeated.

use std::fmt;

use milena_protocol::{ErrorCode, Request};

use crate::network::Response;

/// The meaning of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is the result.
    Done,
    /// Repeat the request after the backoff. For errors with [`ErrorCode::refreshes_metadata`], the metadata is refreshed first, and the
    /// request may go to another broker.
    Retry(ErrorCode),
}

/// When a request is repeated before its deadline.
pub struct RetryPolicy {
    classify: Box<dyn FnMut(&Response) -> Verdict + Send>,
    lost: bool,
}

impl RetryPolicy {
    /// Never repeats a request.
    pub fn never() -> Self {
        Self { classify: Box::new(|_| Verdict::Done), lost: false }
    }

    /// Repeats a request after a lost connection or a request timeout. Any response is the result.
    pub fn lost() -> Self {
        Self { lost: true, ..Self::never() }
    }

    /// Like [`lost`](Self::lost), and also repeats a request if `classify` returns [`Verdict::Retry`] for its response.
    pub fn classify(classify: impl FnMut(&Response) -> Verdict + Send + 'static) -> Self {
        Self { classify: Box::new(classify), lost: true }
    }

    /// Like [`lost`](Self::lost), and also repeats a request after a retriable error code. A response that cannot be decoded is the result:
    /// the caller will get the decoding error.
    pub fn errors_of<R: Request>(code_of: impl Fn(&R::Response) -> ErrorCode + Send + 'static) -> Self {
        Self::classify(move |response| match response.decode::<R>().map(|decoded| code_of(&decoded)) {
            Ok(code) if code.is_retriable() => Verdict::Retry(code),
            _ => Verdict::Done,
        })
    }

    pub(super) fn classify_response(&mut self, response: &Response) -> Verdict {
        (self.classify)(response)
    }

    pub(super) fn retries_lost(&self) -> bool {
        self.lost
    }
}

impl fmt::Debug for RetryPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RetryPolicy").field("lost", &self.lost).finish_non_exhaustive()
    }
}
