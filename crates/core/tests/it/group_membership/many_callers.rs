//! Calls that arrive at a fixed rate, however long the earlier ones wait, as in a service that has
//! a task for each request.

use std::collections::VecDeque;
use std::time::Duration;

use milena_core::client::Pending;
use milena_core::time::Instant;

use super::world::Member;
use super::*;

const CALL_INTERVAL: Duration = ms(5);
const NETWORK_DELAY: Duration = ms(20);

/// The time for the last backoff and for a new connection, after the coordinator has returned.
const RECOVERY_TIME: Duration = secs(5);

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// The coordinator answers commits with a retriable error.
    Refusing,
    Silent,
}

/// A coordinator that is away for longer than default.api.timeout.ms.
#[derive(Clone, Copy, Debug)]
struct Outage {
    fault: Fault,
    duration: Duration,
    api_timeout: Duration,
    request_timeout: Duration,
    /// The callers drop their futures after this time.
    caller_timeout: Duration,
}

const DEFAULT_TIMEOUTS: Outage = Outage {
    fault: Fault::Refusing,
    duration: secs(65),
    api_timeout: secs(60),
    request_timeout: secs(30),
    caller_timeout: Duration::MAX,
};

const SHORT_TIMEOUTS: Outage = Outage {
    duration: secs(10),
    api_timeout: secs(5),
    request_timeout: secs(3),
    ..DEFAULT_TIMEOUTS
};

impl Outage {
    /// Makes calls before, during and after the outage. `call` gets the number of each.
    ///
    /// Checks that each call ends by its deadline, that none fails earlier, and that all calls
    /// succeed whose deadline is after the recovery.
    fn play<T>(self, call: impl Fn(&Member, i64) -> Pending<T>) -> World {
        let api_timeout = self.api_timeout.as_millis().to_string();
        let request_timeout = self.request_timeout.as_millis().to_string();
        let settings = [
            ("enable.auto.commit", "false"),
            ("default.api.timeout.ms", &api_timeout),
            ("request.timeout.ms", &request_timeout),
        ];
        let mut world = World::of_one(1, &settings);
        world.peer().latency = NETWORK_DELAY;

        let timeout = self.api_timeout.min(self.caller_timeout);
        let away_at = world.members[0].harness.now + secs(1);
        let back_at = away_at + self.duration;
        let recovered_at = back_at + RECOVERY_TIME;
        let last_call_at = recovered_at + secs(5);

        let mut waiting: VecDeque<(Instant, Pending<T>)> = VecDeque::new();
        let mut late_failures = 0;
        for number in 0.. {
            let now = world.members[0].harness.now;
            if now == away_at || now == back_at {
                self.set_away(&mut world, now == away_at);
            }
            if now <= last_call_at {
                waiting.push_back((now + timeout, call(&world.members[0], number)));
            } else if waiting.is_empty() {
                break;
            }
            world.members[0].harness.advance(CALL_INTERVAL);

            let now = world.members[0].harness.now;
            while let Some((deadline, pending)) = waiting.front_mut() {
                match pending.try_take() {
                    Some(Ok(_)) => {}
                    None if now < *deadline => break,
                    Some(Err(error)) if now < *deadline => panic!("{self:?}: too early: {error}"),
                    None if timeout == self.api_timeout => panic!("{self:?}: a call is overdue"),
                    None | Some(Err(_)) => late_failures += usize::from(now > recovered_at),
                }
                waiting.pop_front();
            }
        }

        assert_eq!(late_failures, 0, "calls have failed after the recovery: {self:?}");
        world
    }

    fn set_away(self, world: &mut World, is_away: bool) {
        match self.fault {
            Fault::Silent => world.peer().broker(2).silent = is_away,
            Fault::Refusing if is_away => {
                let code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
                world.group().partition_errors.insert(partition(0), code);
            }
            Fault::Refusing => world.group().partition_errors.clear(),
        }
    }
}

/// Each call commits a higher offset than the one before, so the coordinator must never see a
/// lower one.
fn check_commits(outage: Outage) {
    let world = outage.play(|member, number| member.commit(0, number));
    assert!(world.group().commits.is_sorted_by_key(|commit| commit.offset), "{outage:?}");
}

/// 12,000 calls wait.
#[test]
fn consumer_63_commits_succeed_after_an_outage_with_default_timeouts() {
    check_commits(DEFAULT_TIMEOUTS);
}

#[test]
fn consumer_63_commits_succeed_after_an_outage_with_short_timeouts() {
    for fault in [Fault::Refusing, Fault::Silent] {
        check_commits(Outage { fault, ..SHORT_TIMEOUTS });
    }
}

/// A commit whose future is dropped is still sent, so it waits with the others.
#[test]
fn consumer_63_commits_succeed_after_an_outage_if_callers_have_timeouts() {
    for fault in [Fault::Refusing, Fault::Silent] {
        check_commits(Outage { fault, caller_timeout: secs(1), ..SHORT_TIMEOUTS });
    }
}

#[test]
#[ignore = "second tier: it is slow"]
fn consumer_63_commits_succeed_after_a_long_outage_if_callers_have_timeouts() {
    check_commits(Outage { caller_timeout: secs(1), ..DEFAULT_TIMEOUTS });
}
