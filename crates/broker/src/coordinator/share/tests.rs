//! The share coordinator with a vector as the log.

use milena_protocol::messages::write_share_group_state_request::StateBatch;
use milena_protocol::messages::*;
use milena_protocol::{ErrorCode, Uuid};

use super::*;
use crate::cluster_state::ClusterState;
use crate::configs::ShareConfig;
use crate::coordinator::runtime::OperationKey;
use crate::coordinator::runtime::harness::ShardHarness;

/// One state, which the leader of epoch 1 has read.
struct Coordinator(ShardHarness<ShareShard>);

impl Coordinator {
    fn new() -> Self {
        let mut coordinator = Self(ShardHarness::new(
            ClusterState::new("c".to_owned()),
            ShareConfig::default().state_topic,
        ));
        coordinator.initialize(0).unwrap();
        coordinator.read(1).unwrap();
        coordinator
    }

    /// Returns REQUEST_TIMED_OUT if there is no response yet.
    fn run<R: StateOperation>(
        &mut self,
        fill: impl FnOnce(&mut R::Input),
    ) -> Result<R::Output, ErrorCode> {
        let key = SharePartitionKey::new("g", (Uuid([1; 16]), 0));
        let mut input = R::Input::default();
        fill(&mut input);
        let mut response =
            self.0.submit(OperationKey::Exclusive(key.to_string()), |context, to| {
                let output = R::run(context, key, input);
                context.respond(to, output);
            });
        response.try_receive().unwrap_or(Err(ErrorCode::REQUEST_TIMED_OUT))
    }

    fn initialize(&mut self, state_epoch: i32) -> Result<(), ErrorCode> {
        self.run::<InitializeShareGroupStateRequest>(|state| state.state_epoch = state_epoch)
            .map(drop)
    }

    /// Returns the start offset and the state of each batch.
    fn read(&mut self, leader_epoch: i32) -> Result<(i64, Vec<i8>), ErrorCode> {
        let state =
            self.run::<ReadShareGroupStateRequest>(|read| read.leader_epoch = leader_epoch)?;
        Ok((
            state.start_offset,
            state.state_batches.iter().map(|batch| batch.delivery_state).collect(),
        ))
    }

    fn write(&mut self, start_offset: i64, delivery_state: i8) -> Result<(), ErrorCode> {
        let written = self.run::<WriteShareGroupStateRequest>(|write| {
            write.leader_epoch = 1;
            write.start_offset = start_offset;
            write.state_batches = vec![StateBatch {
                first_offset: 7,
                last_offset: 9,
                delivery_state,
                delivery_count: 1,
            }];
        });
        written.map(drop)
    }
}

#[test]
fn share_27_new_leader_fences_the_old_one() {
    let mut coordinator = Coordinator::new();
    coordinator.read(2).unwrap();
    coordinator.0.change_leader();
    assert_eq!(coordinator.write(5, 0), Err(ErrorCode::FENCED_LEADER_EPOCH));
    assert_eq!(coordinator.read(1), Err(ErrorCode::FENCED_LEADER_EPOCH));
}

#[test]
fn share_27_new_state_fences_the_leader() {
    let mut coordinator = Coordinator::new();
    coordinator.run::<DeleteShareGroupStateRequest>(|_| {}).unwrap();
    coordinator.initialize(0).unwrap();
    assert_eq!(coordinator.write(5, 0), Err(ErrorCode::FENCED_STATE_EPOCH));
    coordinator.initialize(1).unwrap();
    coordinator.read(1).unwrap();
    assert_eq!(coordinator.write(5, 0), Err(ErrorCode::FENCED_STATE_EPOCH));
    assert_eq!(coordinator.initialize(0), Err(ErrorCode::FENCED_STATE_EPOCH));
}

#[test]
fn share_29_snapshot_follows_500_updates() {
    let mut coordinator = Coordinator::new();
    (0..502).for_each(|offset| coordinator.write(offset, 0).unwrap());
    let types: Vec<_> =
        coordinator.0.records().into_iter().map(|record| record.key.unwrap()[1]).collect();
    assert_eq!(types, [&[0, 0][..], &[1; 500], &[0, 1]].concat());
}

#[test]
fn share_29_pruning_removes_the_state_of_a_deleted_topic() {
    let Coordinator(mut shard) = Coordinator::new();
    shard.submit(OperationKey::All, |context, to| snapshot_after(context, to, None));
    assert!(shard.state().is_empty());
}

#[test]
fn share_25_write_is_answered_after_its_replication() {
    let mut coordinator = Coordinator::new();
    coordinator.0.is_stalled = true;
    assert_eq!(coordinator.write(5, 0), Err(ErrorCode::REQUEST_TIMED_OUT));
    coordinator.0.replicate();
    assert_eq!(coordinator.write(5, 0), Ok(()));
}

#[test]
fn share_31_late_requests_undo_nothing() {
    let mut coordinator = Coordinator::new();
    coordinator.write(5, SavedDelivery::ACKNOWLEDGED).unwrap();
    coordinator.write(2, SavedDelivery::AVAILABLE).unwrap();
    coordinator.initialize(0).unwrap();
    coordinator.0.change_leader();
    assert_eq!(coordinator.read(1), Ok((5, vec![SavedDelivery::ACKNOWLEDGED])));
}
