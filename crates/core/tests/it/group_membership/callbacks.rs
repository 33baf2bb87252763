//! Auto-commit during and after a rebalance callback.

use milena_core::error::Error;

use super::*;

/// Returns a group whose first member has handled five records of each partition, and is in a
/// callback that revokes one of them.
fn in_revoked_callback() -> (World, RebalanceEvent) {
    let mut world = World::of_one(2, &[ASSIGNED]);
    world.append(5);
    world.run(secs(1));
    world.add(&[ASSIGNED, ("enable.auto.commit", "false")]);
    let event = world.enter_callback();
    assert!(matches!(event, RebalanceEvent::Revoked(_)), "{event:?}");
    let member = &world.members[0];
    drop(member.handle.begin_callback(member.harness.now));
    world.group().commits.clear();
    (world, event)
}

#[test]
fn listener_02_auto_commit_skips_its_turns_while_a_callback_runs() {
    let (mut world, _) = in_revoked_callback();
    world.run(secs(20));
    assert!(world.group().commits.is_empty());
    world.members[0].handle.end_callback(Ok(()));
    world.run_until(secs(6), |world| !world.group().commits.is_empty());
}

#[test]
fn listener_02_auto_commit_waits_for_the_error_to_be_seen_but_the_rebalance_does_not() {
    let (mut world, event) = in_revoked_callback();
    world.members[0].handle.end_callback(Err(Error::other("the write has failed")));
    world.members[0].handle.complete_rebalance_event(&event, false);
    world.run(secs(20));
    assert!(world.group().commits.is_empty());
    assert!(
        matches!(world.enter_callback(), RebalanceEvent::Assigned(_)),
        "the revocation has ended"
    );
    assert!(world.members[0].handle.take_callback_error().is_some());
    world.run_until(secs(6), |world| !world.group().commits.is_empty());
}

/// Another task closes the consumer, and the poll returns the error before the driver's next turn.
#[test]
fn listener_04_error_that_is_taken_during_the_close_still_prevents_the_last_commit() {
    let (mut world, _) = in_revoked_callback();
    world.members[0].handle.end_callback(Err(Error::other("the write has failed")));
    world.members[0].close(secs(10));
    assert!(world.members[0].handle.take_callback_error().is_some());
    world.run(secs(1));
    assert!(milena_core::engine::Engine::is_closed(&world.members[0].harness.engine));
    assert!(world.group().commits.is_empty());
}
