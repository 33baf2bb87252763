//! The registry in virtual time.

use std::sync::Arc;
use std::time::Duration;

use milena_storage::fs::MemoryFileSystem;

use crate::cluster_state::ClusterState;
use crate::control_plane::registry::{
    RegistryConfig, RegistryEngine, RegistryError, RegistryState, RegistryStore,
};
use crate::metadata_cache::BrokerInfo;

const TIMEOUT: Duration = Duration::from_secs(9);

fn broker(id: i32) -> BrokerInfo {
    BrokerInfo { id, rack: None, endpoints: Vec::new() }
}

fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn registry(state: RegistryState) -> RegistryEngine {
    RegistryEngine::new(RegistryConfig { session_timeout: TIMEOUT }, state)
}

fn new_registry() -> RegistryEngine {
    registry(RegistryState::new("c".to_owned()))
}

#[test]
fn session_times_out_without_heartbeats() {
    let mut registry = new_registry();
    let one = registry.register(broker(1), Arc::default(), at(0)).broker_epoch;
    let two = registry.register(broker(2), Arc::default(), at(0)).broker_epoch;
    assert_eq!(registry.next_expiry(), Some(at(9)));
    registry.heartbeat(1, one, at(8)).unwrap();
    registry.expire_sessions(at(9));
    assert_eq!(registry.view().brokers.into_keys().collect::<Vec<_>>(), [1]);
    assert_eq!(
        registry.heartbeat(2, two, at(9)),
        Err(RegistryError::NoSession { broker: 2, epoch: two })
    );
    // A late heartbeat does not extend a session that has timed out, even without a call of
    // `expire_sessions`.
    assert_eq!(
        registry.heartbeat(1, one, at(30)),
        Err(RegistryError::NoSession { broker: 1, epoch: one })
    );
    assert!(registry.view().brokers.is_empty());
}

#[test]
fn sessions_survive_a_stop_of_the_whole_process() {
    let mut registry = new_registry();
    let one = registry.register(broker(1), Arc::default(), at(0)).broker_epoch;
    registry.register(broker(2), Arc::default(), at(5));
    registry.extend_sessions(at(20));
    registry.heartbeat(1, one, at(28)).unwrap();
    assert_eq!(
        registry.next_expiry(),
        Some(at(34)),
        "broker 2 would time out at 14 s without the extension"
    );
    registry.expire_sessions(at(34));
    assert_eq!(registry.view().brokers.into_keys().collect::<Vec<_>>(), [1]);
}

#[test]
fn session_timeout_can_be_infinite() {
    let config = RegistryConfig { session_timeout: Duration::MAX };
    let mut registry = RegistryEngine::new(config, RegistryState::new("c".to_owned()));
    let one = registry.register(broker(1), Arc::default(), at(1)).broker_epoch;
    registry.extend_sessions(at(1));
    registry.heartbeat(1, one, at(2)).unwrap();
    registry.expire_sessions(at(1_000_000));
    assert_eq!(registry.view().brokers.len(), 1);
}

#[test]
#[ignore = "second tier: it is slow"]
fn large_state_can_be_loaded() {
    let mut store = RegistryStore::new(MemoryFileSystem::shared(), "".as_ref(), "cluster.json");
    let state = RegistryState::new("c".repeat(65 << 20));
    store.save(&state).unwrap();
    assert!(store.load().unwrap() == Some(state), "the loaded state differs from the saved one");
}

#[test]
fn log_dir_failure_ends_with_the_next_registration() {
    let mut registry = new_registry();
    let first = registry.register(broker(1), Arc::default(), at(0)).broker_epoch;
    registry.elect(1, first).unwrap();
    registry.log_dir_failed(1, first).unwrap();
    let failed = |registry: &RegistryEngine| registry.view().brokers[&1].log_dir_failed;
    assert!(failed(&registry));
    assert!(registry.view().controller.is_some(), "the broker can still be the controller");
    registry.heartbeat(1, first, at(8)).unwrap();
    registry.expire_sessions(at(9));
    assert!(failed(&registry));
    let second = registry.register(broker(1), Arc::default(), at(10)).broker_epoch;
    assert!(!failed(&registry));
    assert_eq!(
        registry.log_dir_failed(1, first),
        Err(RegistryError::NoSession { broker: 1, epoch: first }),
        "the report is from epoch {first}, not from {second}"
    );
}

#[test]
fn controller_15_quick_restart_gets_a_new_broker_epoch() {
    let mut registry = new_registry();
    let first = registry.register(broker(1), Arc::default(), at(0)).broker_epoch;
    let (controller, _) = registry.elect(1, first).unwrap();
    let second = registry.register(broker(1), Arc::default(), at(1)).broker_epoch;
    assert!(second > first);
    let view = registry.view();
    assert_eq!(view.brokers[&1].epoch, second);
    assert_eq!(view.controller, None, "the controller {controller:?} ended with its process");
    // Requests with the old broker epoch are rejected.
    assert!(registry.heartbeat(1, first, at(2)).is_err());
    assert!(registry.unregister(1, first).is_err());
    assert!(registry.elect(1, first).is_err());
    assert_eq!(registry.view(), view);
}

#[test]
fn only_first_registration_needs_a_write() {
    let mut registry = new_registry();
    let first = registry.register(broker(1), Arc::default(), at(0)).broker_epoch;
    assert!(registry.take_needs_persist());
    let durable = registry.state().clone();
    let second = registry.register(broker(2), Arc::default(), at(0)).broker_epoch;
    assert!(!registry.take_needs_persist());
    assert!(second > first);
    let restarted = self::registry(durable).register(broker(1), Arc::default(), at(0)).broker_epoch;
    assert!(restarted > second, "an epoch was given out twice");
}

#[test]
fn controller_16_controller_epoch_survives_a_total_outage() {
    let mut registry = new_registry();
    let one = registry.register(broker(1), Arc::default(), at(0)).broker_epoch;
    let two = registry.register(broker(2), Arc::default(), at(5)).broker_epoch;
    let (first, state) = registry.elect(1, one).unwrap();
    assert_eq!((first.epoch, state.controller_epoch), (1, 1));
    assert_eq!(registry.elect(2, two), Err(RegistryError::ControllerExists(first)));
    assert_eq!(registry.elect(1, one), Err(RegistryError::ControllerExists(first)));

    registry.expire_sessions(at(9));
    let (second, _) = registry.elect(2, two).unwrap();
    assert_eq!((second.id, second.epoch), (2, 2));
    registry.resign(first);
    assert_eq!(registry.view().controller, Some(second), "only the controller itself resigns");

    // After a total outage, only the saved state is left.
    assert!(registry.take_needs_persist());
    let mut registry = self::registry(registry.state().clone());
    let again = registry.register(broker(1), Arc::default(), at(100));
    assert!(again.broker_epoch > two, "broker epochs are never reused");
    assert_eq!(again.controller_epoch, 2, "the broker must reject requests of earlier controllers");
    assert_eq!(registry.elect(1, again.broker_epoch).unwrap().0.epoch, 3);
}

#[test]
fn fencing_08_replaced_controller_cannot_write() {
    let mut registry = new_registry();
    let one = registry.register(broker(1), Arc::default(), at(0)).broker_epoch;
    let (_, old) = registry.elect(1, one).unwrap();
    let two = registry.register(broker(2), Arc::default(), at(9)).broker_epoch;
    registry.expire_sessions(at(9));
    let (_, new) = registry.elect(2, two).unwrap();
    assert!(registry.take_needs_persist());

    let late = ClusterState { cluster_id: "late".to_owned(), ..ClusterState::clone(&old) };
    let refused = registry.write(Arc::new(late));
    assert_eq!(refused, Err(RegistryError::StaleControllerEpoch { epoch: 1, current: 2 }));
    assert!(!registry.take_needs_persist());
    assert_eq!(registry.state().cluster, new);

    let next = ClusterState { broker_epochs: [(2, two)].into(), ..ClusterState::clone(&new) };
    registry.write(Arc::new(next)).unwrap();
    assert!(registry.take_needs_persist());
    assert_eq!(registry.state().cluster.broker_epochs[&2], two);
}

#[test]
fn producer_ids_are_never_reused() {
    let mut registry = new_registry();
    let first = registry.allocate_producer_ids().unwrap();
    assert!(registry.take_needs_persist());
    let mut registry = self::registry(registry.state().clone());
    let second = registry.allocate_producer_ids().unwrap();
    assert_eq!(second.start, first.end);
    let spent = RegistryState { next_producer_id: i64::MAX, ..registry.state().clone() };
    let mut registry = self::registry(spent);
    assert_eq!(registry.allocate_producer_ids(), Err(RegistryError::NoProducerIds));
    assert!(!registry.take_needs_persist());
}
