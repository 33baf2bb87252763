//! What an operator does to the running cluster: `topics` are created and deleted, `replicas` move,
//! `settings` change, and `offsets` are read.
//!
//! The operator calls the brokers directly, so that the faults of the network do not stop it. A
//! call fails if its broker is not healthy.

pub(crate) mod offsets;
pub(crate) mod replicas;
pub(crate) mod settings;
pub(crate) mod topics;

use std::future::Future;
use std::time::Duration;

use milena_broker::simulation::SimulatedBroker;
use milena_protocol::{Decoder, Message, Request, decode_response_header, encode_request};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::sim::Sim;

/// How long a broker may wait for the other brokers before it responds.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause before each call, so that no loop of calls spins.
const CALL_INTERVAL: Duration = Duration::from_millis(50);

/// Runs a call as a task of a broker. `None` if the broker is not running, or does not respond in
/// time.
async fn ask<F>(
    sim: &Sim,
    broker: i32,
    call: impl FnOnce(&SimulatedBroker) -> F,
) -> Option<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    sleep(CALL_INTERVAL).await;
    let (sender, response) = oneshot::channel();
    let task = sim.host(broker)?.spawn(|broker| {
        let done = call(broker);
        broker.spawn(async move {
            let _nobody_waits = sender.send(done.await);
        })
    })?;
    let response = timeout(CALL_TIMEOUT + CALL_INTERVAL, response).await;
    // The broker may be paused. It must not execute the call later.
    task.abort();
    response.ok()?.ok()
}

/// Sends a request to a broker's API.
async fn send<R: Request>(
    sim: &Sim,
    broker: i32,
    version: i16,
    request: &R,
) -> Option<R::Response> {
    let frame = encode_request(request, version, 0, Some("operator")).ok()?.to_bytes().slice(4..);
    let call = |broker: &SimulatedBroker| {
        let entry = broker.handler();
        async move { entry.call(frame).await }
    };
    let mut decoder = Decoder::new(ask(sim, broker, call).await??);
    decode_response_header(&mut decoder, R::API_KEY, version).ok()?;
    R::Response::decode(&mut decoder, version).ok()
}

/// The id of the controller, or −1.
fn controller(sim: &Sim) -> i32 {
    sim.registry.watch().borrow().controller.map_or(-1, |controller| controller.id)
}

/// The registered brokers that stay in the cluster.
fn live_brokers(sim: &Sim) -> Vec<i32> {
    let registered: Vec<i32> = sim.registry.watch().borrow().brokers.keys().copied().collect();
    registered.into_iter().filter(|id| sim.host(*id).is_some_and(|host| host.is_in_use())).collect()
}
