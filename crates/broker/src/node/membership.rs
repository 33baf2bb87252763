//! [`Membership`]: the session of a broker with the registry. It reacts to changes of the cluster.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval};

use super::BrokerContext;
use crate::control_plane::registry::RegistryView;
use crate::faults::Host;
use crate::metadata_cache::BrokerInfo;
use crate::tasks::{MAX_TIMEOUT, blocking};

/// The task that keeps the session. Dropping it stops the heartbeats, as if the broker was killed.
#[derive(Debug)]
pub(crate) struct Membership {
    task: JoinHandle<()>,
}

impl Membership {
    /// Sends a heartbeat in each `period`, makes this broker the controller if it is elected, and
    /// registers again if the session has timed out.
    pub(crate) fn start(broker: Arc<BrokerContext>, info: BrokerInfo, period: Duration) -> Self {
        let view = broker.registry.watch();
        let gate = broker.gate.clone();
        Self { task: gate.spawn(RegistrySession { broker, info }.run(view, period)) }
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Waits for a change of the registry. If an injected fault has made the broker unreachable, it
/// gets the change only when the fault ends.
async fn wait_for_change(
    view: &mut watch::Receiver<RegistryView>,
    host: &Host,
) -> Result<(), watch::error::RecvError> {
    view.changed().await?;
    // Keep the change for the next call, in case this future is dropped before the fault ends.
    view.mark_changed();
    host.wait_until_reachable().await;
    Ok(())
}

/// A broker's session with the registry: sends heartbeats, and passes cluster changes to the
/// controller.
#[derive(Clone)]
pub(crate) struct RegistrySession {
    pub(crate) broker: Arc<BrokerContext>,
    pub(crate) info: BrokerInfo,
}

impl RegistrySession {
    /// Runs the heartbeats and the controller's work in separate loops. After the death of a
    /// broker, the controller may be busy for longer than the session timeout, and that must not
    /// delay the heartbeats.
    async fn run(self, view: watch::Receiver<RegistryView>, period: Duration) {
        let no_controller = Notify::new();
        tokio::select! {
            () = self.follow_registry(view, &no_controller) => {}
            () = self.keep_session(period, &no_controller) => {}
        }
    }

    async fn follow_registry(
        &self,
        mut view: watch::Receiver<RegistryView>,
        no_controller: &Notify,
    ) {
        // Apply the current view first, without waiting for a change.
        view.mark_changed();
        loop {
            let session = self.clone();
            tokio::select! {
                changed = wait_for_change(&mut view, &session.broker.faults.host) => {
                    if changed.is_err() {
                        return;
                    }
                }
                () = no_controller.notified() => {}
            }

            let view = view.borrow_and_update().clone();
            if blocking(move || session.apply_registry_view(&view)).await.is_err() {
                return;
            }
        }
    }

    async fn keep_session(&self, period: Duration, no_controller: &Notify) {
        let mut heartbeats = interval(period.clamp(Duration::from_millis(1), MAX_TIMEOUT));
        heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            heartbeats.tick().await;
            let session = self.clone();
            match blocking(move || session.send_heartbeat()).await {
                Ok(HeartbeatOutcome::NoController) => no_controller.notify_one(),
                Ok(HeartbeatOutcome::Done) => {}
                Err(_) => return,
            }
        }
    }

    /// Passes the registry's state to the controller. Blocking. Calls must not overlap, or the
    /// states could be applied out of order.
    pub(crate) fn apply_registry_view(&self, view: &RegistryView) {
        self.broker
            .controller
            .apply_registry_view(view, self.broker.control_requests.broker_epoch());
    }

    /// Sends a heartbeat. Registers again if the session has timed out. Blocking.
    pub(crate) fn send_heartbeat(&self) -> HeartbeatOutcome {
        if self.broker.faults.host.is_unreachable() {
            return HeartbeatOutcome::Done;
        }

        let BrokerContext { registry, control_requests, config, .. } = &*self.broker;
        if registry.heartbeat(config.node_id, control_requests.broker_epoch()).is_ok() {
            let has_controller = registry.watch().borrow().controller.is_some();
            return if has_controller {
                HeartbeatOutcome::Done
            } else {
                HeartbeatOutcome::NoController
            };
        }

        tracing::warn!(broker = config.node_id, "the session timed out: registering again");
        if let Err(error) = control_requests.register_again(self.info.clone()) {
            tracing::error!(%error, "cannot register");
        }
        HeartbeatOutcome::Done
    }
}

/// The result of a heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HeartbeatOutcome {
    Done,
    /// There is no controller, so this broker must run for election again. Nothing else would make
    /// it retry: a failed election, for example on a full disk, does not change the registry's
    /// view, and so wakes no watcher.
    NoController,
}
