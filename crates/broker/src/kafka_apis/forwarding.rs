//! Forwards admin requests to the controller (KIP-590), so that a client can send them to any
//! broker.
//!
//! The broker that has the client's connection checks its permissions and its quotas, and forwards
//! only the parts that have passed. The controller trusts other brokers, so unlike in Kafka, the
//! request needs no envelope with the client's principal.

use std::time::Duration;

use milena_protocol::{ErrorCode, Request, Response};
use tokio::time::{sleep, timeout};

use super::RequestContext;
use crate::node::{CONTROLLER_TIMEOUT, wait_for_new_controller};

const RETRY_BACKOFF: Duration = Duration::from_millis(50);

impl RequestContext {
    /// Like [`forward`](Self::forward), for a request with a timeout.
    ///
    /// A timeout of 0 or less fails with REQUEST_TIMED_OUT, and changes nothing. With ZooKeeper it
    /// meant "do not wait for the result", but Kafka's KRaft controller drops a request whose
    /// timeout has expired before the work begins.
    pub(super) async fn forward_in_time<R: Request<Response: Response>>(
        &self,
        request: &R,
        timeout_ms: i32,
        error_response: fn(&R, ErrorCode) -> R::Response,
    ) -> Option<R::Response> {
        if timeout_ms <= 0 {
            return Some(error_response(request, ErrorCode::REQUEST_TIMED_OUT));
        }
        self.forward(request, error_response).await
    }

    /// Returns the controller's response, or `None` if this broker must handle the request itself.
    ///
    /// During a failover, the request is sent again to the next controller. As in Kafka, a creation
    /// can then end in TOPIC_ALREADY_EXISTS if the former controller has saved it. Without any
    /// response in time, all parts get REQUEST_TIMED_OUT from `error_response`.
    pub(super) async fn forward<R: Request<Response: Response>>(
        &self,
        request: &R,
        error_response: fn(&R, ErrorCode) -> R::Response,
    ) -> Option<R::Response> {
        let controller = &self.broker.controller;
        // Never forward another broker's request. Two brokers that each believe the other to be the
        // controller would pass it back and forth.
        if self.session.is_broker || controller.is_alone() {
            return None;
        }

        let attempts = Box::pin(async {
            while !controller.is_active() {
                tokio::select! {
                    biased;
                    sent = self.broker.send_to_controller(R::VERSIONS.max, request) => match sent {
                        Ok(response) if is_from_controller(&response) => return Some(response),
                        _ => sleep(RETRY_BACKOFF).await,
                    },
                    () = wait_for_new_controller(&self.broker) => {}
                }
            }
            None
        });

        let response = timeout(CONTROLLER_TIMEOUT, attempts).await;
        response.unwrap_or_else(|_| Some(error_response(request, ErrorCode::REQUEST_TIMED_OUT)))
    }
}

fn is_from_controller(response: &dyn Response) -> bool {
    let mut is_controller = true;
    response.for_each_error_code(&mut |code| is_controller &= code != ErrorCode::NOT_CONTROLLER);
    is_controller
}
