//! [`ClientEngine`]: the main loop of all clients.

use std::any::Any;
use std::collections::VecDeque;
use std::sync::Arc;

use super::client_core::OwnedJob;
use super::telemetry::TelemetryManager;
use super::{ClientCore, ClientHandle, RequestManager, Turn};
use crate::config::ClientConfig;
use crate::engine::{Command, Engine, Event};
use crate::invariant::bug;
use crate::metadata::{Metadata, MetadataTopics};
use crate::metrics::{ClientMetrics, MetricsRole, Sensors};
use crate::network::NetworkClient;
use crate::time::Instant;

/// An [`Engine`] with a list of request managers, which share the state `S` and one [`ClientCore`].
#[derive(Debug)]
pub struct ClientEngine<S> {
    client: ClientCore,
    handle: ClientHandle,
    state: S,
    managers: Vec<PolledManager<S>>,
    /// Jobs that have ended since the last turn. The request managers limit their number.
    jobs: VecDeque<OwnedJob>,
    /// A request manager has changed the shared state.
    poll_again: bool,
    /// When a close that has begun ends, unless an event ends it sooner.
    close_at: Instant,
    is_closed: bool,
}

#[derive(Debug)]
struct PolledManager<S> {
    manager: Box<dyn RequestManager<S>>,
    /// When the manager must be polled at the latest.
    poll_at: Instant,
}

impl<S> ClientEngine<S> {
    /// Creates an engine without request managers, and its handle. All random decisions depend on
    /// `seed`.
    pub fn without_managers(
        config: &ClientConfig,
        topics: MetadataTopics,
        state: S,
        seed: u64,
        now: Instant,
    ) -> (Self, ClientHandle) {
        let (client, handle) = ClientCore::new(config, topics, seed, now);
        let engine = Self {
            client,
            handle: handle.clone(),
            state,
            managers: Vec::new(),
            jobs: VecDeque::new(),
            poll_again: false,
            close_at: Instant::FAR_FUTURE,
            is_closed: false,
        };
        (engine, handle)
    }

    /// Adds a request manager. Managers are polled and closed in this order.
    #[must_use]
    pub fn with(mut self, manager: impl RequestManager<S> + 'static) -> Self {
        self.managers.push(PolledManager { manager: Box::new(manager), poll_at: Instant::ORIGIN });
        self
    }

    /// Selects the metrics, and adds the telemetry as the last manager. `probe` adds current values
    /// to each snapshot.
    pub(crate) fn with_metrics(
        self,
        role: MetricsRole,
        config: &ClientConfig,
        seed: u64,
        probe: impl Fn(&mut Sensors) + Send + Sync + 'static,
    ) -> Self {
        self.handle.metrics().set_role(role, Box::new(probe));

        let pushes_metrics = config.metrics_push.unwrap_or(role != MetricsRole::Admin);
        if pushes_metrics {
            self.with(TelemetryManager::new(config.request_timeout, seed ^ 714))
        } else {
            self
        }
    }

    /// Sets whether requests in flight still wait for a broker that has left the metadata
    /// (behaviour connections_17).
    pub(crate) fn set_awaits_removed_brokers(&mut self, awaits: bool) {
        self.client.network.awaits_removed_brokers = awaits;
    }

    /// The metadata, for tests and monitoring.
    pub fn metadata(&self) -> &Metadata {
        &self.client.metadata
    }

    /// The connections, for tests and monitoring.
    pub fn network(&self) -> &NetworkClient {
        &self.client.network
    }

    /// Runs `call` with the manager at `index`, which owns all requests and jobs that it starts.
    fn call<T>(
        &mut self,
        index: usize,
        now: Instant,
        call: impl FnOnce(&mut PolledManager<S>, &mut Turn<'_, S>) -> T,
    ) -> Option<T> {
        let Some(manager) = self.managers.get_mut(index) else {
            bug!("request manager {index} does not exist");
            return None;
        };

        self.client.set_caller(u8::try_from(index).unwrap_or(u8::MAX));
        let mut turn =
            Turn { state: &mut self.state, client: &mut self.client, now, poll_again: false };
        let returned = call(manager, &mut turn);
        self.poll_again |= turn.poll_again;
        Some(returned)
    }

    /// Passes all new events to the request managers, until there are no more. Returns true if a
    /// manager got a response or new metadata.
    fn dispatch_events(&mut self, now: Instant) -> bool {
        let mut has_news = false;
        loop {
            while let Some(change) = self.client.poll_node_change() {
                for index in 0..self.managers.len() {
                    self.call(index, now, |polled, turn| polled.manager.handle_node(&change, turn));
                }
            }

            while let Some((index, completion)) = self.client.poll_completion(now) {
                has_news = true;
                self.call(index.into(), now, |polled, turn| {
                    polled.manager.handle_completion(completion, turn);
                });
            }

            self.client.poll(now);
            if let Some(change) = self.client.metadata.take_change() {
                has_news = true;
                for index in 0..self.managers.len() {
                    self.call(index, now, |polled, turn| {
                        polled.manager.handle_metadata(&change, turn);
                    });
                }
            }

            if !self.client.has_pending_results() {
                return has_news;
            }
        }
    }

    fn poll_managers(&mut self, now: Instant) {
        self.poll_again = false;
        for index in 0..self.managers.len() {
            self.call(index, now, |polled, turn| polled.poll_at = polled.manager.poll(turn));
        }
    }

    /// Ends the client after `close` was called, when all managers are done or the deadline has
    /// passed.
    fn try_to_close(&mut self, now: Instant) {
        let Some(deadline) = self.handle.close_at() else { return };

        // `all` stops at the first manager that still has work, so the managers close in order.
        let is_done = (0..self.managers.len()).all(|index| {
            self.call(index, now, |polled, turn| polled.manager.close(turn)) != Some(false)
        });
        self.close_at = if is_done {
            deadline.min(self.client.network.may_lose_writes_until())
        } else {
            deadline
        };
        if now < self.close_at {
            return;
        }

        // The managers fail their remaining requests when they are dropped.
        self.managers.clear();
        self.client.close(now);
        self.is_closed = true;
    }
}

impl<S: Send> Engine for ClientEngine<S> {
    fn handle_event(&mut self, event: Event, now: Instant) {
        match event {
            Event::JobEnded(job) => match (job as Box<dyn Any>).downcast::<OwnedJob>() {
                Ok(job) => self.jobs.push_back(*job),
                Err(_) => bug!("a job of another engine has ended"),
            },
            event => self.client.handle_event(event, now),
        }
    }

    fn poll(&mut self, now: Instant) {
        if self.is_closed {
            return;
        }

        // Set the clock of the metrics, so that all values of this turn are recorded with this
        // time.
        drop(self.handle.metrics().at(now));
        self.handle.timeouts().wake_due(now);

        while let Some(OwnedJob { owner, job }) = self.jobs.pop_front() {
            self.call(owner.into(), now, |polled, turn| polled.manager.handle_job(job, turn));
        }
        self.client.network.poll(now);
        self.dispatch_events(now);

        self.try_to_close(now);
        if self.is_closed {
            return;
        }

        loop {
            self.poll_managers(now);
            // A manager may have started new work. Do it in this turn, because the next one can be
            // much later. The loop ends, because each request that cannot be sent ends here.
            if !self.dispatch_events(now) && !self.poll_again {
                break;
            }
        }

        self.try_to_close(now);
    }

    fn poll_command(&mut self) -> Option<Command> {
        self.client.poll_command()
    }

    fn next_timeout(&self) -> Option<Instant> {
        if self.is_closed {
            return None;
        }

        let managers = self.managers.iter().map(|manager| manager.poll_at);
        let close_at = self.handle.close_at().unwrap_or(Instant::FAR_FUTURE).min(self.close_at);
        let others = [self.client.next_timeout(), self.handle.timeouts().next_at(), close_at];
        managers.chain(others).min().filter(|at| *at != Instant::FAR_FUTURE)
    }

    fn metrics(&self) -> Option<&Arc<ClientMetrics>> {
        Some(self.handle.metrics())
    }

    fn is_closed(&self) -> bool {
        self.is_closed
    }

    fn check_invariants(&self) {
        self.client.network.check_invariants();
        self.managers.iter().for_each(|polled| polled.manager.check_invariants(&self.state));
    }
}
