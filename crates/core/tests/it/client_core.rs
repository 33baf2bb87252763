//! Tests of the client core: it finds brokers, retries requests, and passes results to the
//! managers.

use std::any::Any;
use std::sync::{Arc, Mutex, MutexGuard};

use milena_core::client::{
    ClientEngine, ClientHandle, Completion, CoordinatorKey, CoordinatorType, RequestManager,
    Target, Turn, UnsentRequest,
};
use milena_core::engine::{Engine, Job};
use milena_core::metadata::{MetadataChange, MetadataTopics};
use milena_core::network::{RequestFailure, RequestToken};
use milena_core::time::Instant;
use milena_protocol::messages::find_coordinator_response::Coordinator;
use milena_protocol::messages::{
    DescribeClusterRequest, DescribeClusterResponse, FindCoordinatorRequest,
    FindCoordinatorResponse,
};
use milena_protocol::{ApiKey, ErrorCode};

use crate::support::{Harness, Peer, Reply, START, config, ms, secs};

/// The instructions for the test's manager, and the results that it got.
#[derive(Debug, Default)]
struct Log {
    to_submit: Vec<(Target, UnsentRequest)>,
    to_run: Option<Box<dyn Job>>,
    /// The errors after which the manager retries.
    retries: Vec<ErrorCode>,
    submitted: Vec<RequestToken>,
    /// The token of each request, with the broker that responded or the failure.
    completions: Vec<(RequestToken, Result<i32, RequestFailure>)>,
    changes: Vec<MetadataChange>,
    jobs: Vec<Box<dyn Job>>,
    is_busy: bool,
}

#[derive(Debug)]
struct Recorder(Arc<Mutex<Log>>);

impl RequestManager<()> for Recorder {
    fn poll(&mut self, turn: &mut Turn<'_, ()>) -> Instant {
        let mut log = self.0.lock().expect("not poisoned");
        for (target, request) in std::mem::take(&mut log.to_submit) {
            log.submitted.push(turn.client.submit(target, request, turn.now));
        }
        log.to_run.take().into_iter().for_each(|job| turn.client.run(job));
        Instant::FAR_FUTURE
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut Turn<'_, ()>) {
        let mut log = self.0.lock().expect("not poisoned");
        let token = completion.token;
        match turn.client.decode::<DescribeClusterRequest>(&completion, turn.now) {
            Ok(response) if log.retries.contains(&response.error_code) => {
                turn.client.retry(completion, response.error_code, turn.now);
            }
            outcome => {
                log.completions.push((token, outcome.map(|response| response.controller_id)));
            }
        }
    }

    fn handle_metadata(&mut self, change: &MetadataChange, _: &mut Turn<'_, ()>) {
        self.0.lock().expect("not poisoned").changes.push(change.clone());
    }

    fn handle_job(&mut self, job: Box<dyn Job>, _: &mut Turn<'_, ()>) {
        self.0.lock().expect("not poisoned").jobs.push(job);
    }

    fn close(&mut self, _: &mut Turn<'_, ()>) -> bool {
        !self.0.lock().expect("not poisoned").is_busy
    }
}

struct Test {
    harness: Harness<ClientEngine<()>>,
    handle: ClientHandle,
    /// The logs of two identical managers.
    logs: [Arc<Mutex<Log>>; 2],
}

impl Test {
    /// Creates three brokers, which all claim to be the controller, and a client that knows them.
    fn new() -> Self {
        let mut peer = Peer::new(3);
        peer.cluster.create("t", &[1, 2]);
        peer.cluster.create("u", &[3]);
        peer.script(ApiKey::DescribeCluster, |request, _| {
            request.respond(&DescribeClusterResponse {
                controller_id: request.broker,
                ..Default::default()
            })
        });
        let logs = <[Arc<Mutex<Log>>; 2]>::default();
        let (engine, handle) =
            ClientEngine::without_managers(&config(3), MetadataTopics::All, (), 1, START);
        let [first, second] = logs.clone().map(Recorder);
        let mut harness = Harness::new(engine.with(first).with(second), peer);
        harness.run_until(secs(1), |harness| harness.engine.metadata().version() > 0);
        Self { harness, handle, logs }
    }

    fn log(&self) -> MutexGuard<'_, Log> {
        self.logs[1].lock().expect("not poisoned")
    }

    fn submit(&mut self, target: Target, change: impl FnOnce(&mut UnsentRequest)) {
        let deadline = self.harness.now + secs(30);
        let mut request = UnsentRequest::new(DescribeClusterRequest::default(), deadline);
        change(&mut request);
        self.log().to_submit.push((target, request));
        self.harness.poll();
    }
}

#[test]
fn completion_goes_to_the_manager_of_the_request() {
    let mut test = Test::new();
    test.submit(Target::Node(2), |_| {});
    test.harness.advance(ms(50));
    let token = test.log().submitted[0];
    assert!(matches!(test.log().completions[..], [(ended, Ok(2))] if ended == token));
    assert!(test.logs[0].lock().expect("not poisoned").completions.is_empty());
}

#[test]
fn hedged_request_takes_the_first_response() {
    let mut test = Test::new();
    // The first broker does not respond, the second one responds late, and the third one
    // immediately.
    let mut asked = Vec::new();
    test.harness.peer.script(ApiKey::DescribeCluster, move |request, _| {
        asked.push(request.broker);
        let response =
            DescribeClusterResponse { controller_id: request.broker, ..Default::default() };
        let delay = [secs(20), secs(10)].get(asked.len() - 1).copied().unwrap_or_default();
        Reply::After(delay, Box::new(request.respond(&response)))
    });
    test.submit(Target::Any, |request| request.hedge_after = Some(ms(100)));
    test.harness.advance(ms(300));
    let asked: Vec<i32> = test
        .harness
        .peer
        .asked(ApiKey::DescribeCluster)
        .iter()
        .map(|request| request.broker)
        .collect();
    assert_eq!(asked.len(), 3, "each is asked once: {asked:?}");
    assert!(matches!(test.log().completions[..], [(_, Ok(broker))] if broker == asked[2]));
    test.harness.advance(secs(30));
    assert_eq!(test.log().completions.len(), 1, "later answers mean nothing");
}

#[test]
fn retry_keeps_the_token_and_backs_off() {
    let mut test = Test::new();
    test.log().retries = vec![ErrorCode::COORDINATOR_LOAD_IN_PROGRESS];
    let mut errors = 2;
    test.harness.peer.script(ApiKey::DescribeCluster, move |request, _| {
        let mut response =
            DescribeClusterResponse { controller_id: request.broker, ..Default::default() };
        if errors > 0 {
            errors -= 1;
            response.error_code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
        }
        request.respond(&response)
    });
    test.submit(Target::Node(1), |_| {});
    test.harness.advance(secs(1));
    crate::support::assert_gaps(&test.harness.peer.gaps(ApiKey::DescribeCluster), &[100, 200]);
    let token = test.log().submitted[0];
    assert!(matches!(test.log().completions[..], [(ended, Ok(1))] if ended == token));
}

/// Returns the coordinator of group `g`, or an error.
fn coordinate(test: &mut Test, found: Result<i32, ErrorCode>) {
    test.harness.peer.script(ApiKey::FindCoordinator, move |request, _| {
        let asked: FindCoordinatorRequest = request.decode();
        assert_eq!((asked.key_type, asked.coordinator_keys), (0, vec!["g".to_owned()]));
        let coordinator = Coordinator {
            key: "g".to_owned(),
            node_id: found.unwrap_or(-1),
            error_code: found.err().unwrap_or_default(),
            ..Default::default()
        };
        request.respond(&FindCoordinatorResponse {
            coordinators: vec![coordinator],
            ..Default::default()
        })
    });
}

fn group() -> Target {
    Target::Coordinator(CoordinatorKey { coordinator_type: CoordinatorType::Group, id: "g".into() })
}

#[test]
fn coordinator_is_looked_up_again_after_it_moved() {
    let mut test = Test::new();
    test.log().retries = vec![ErrorCode::NOT_COORDINATOR];
    coordinate(&mut test, Ok(2));
    test.submit(group(), |_| {});
    test.submit(group(), |_| {});
    test.harness.advance(ms(50));
    assert!(matches!(test.log().completions[..], [(_, Ok(2)), (_, Ok(2))]));
    assert_eq!(test.harness.peer.count(ApiKey::FindCoordinator), 1);
    test.harness.peer.script(ApiKey::DescribeCluster, |request, _| {
        let error_code =
            if request.broker == 3 { ErrorCode::NONE } else { ErrorCode::NOT_COORDINATOR };
        let controller_id = request.broker;
        request.respond(&DescribeClusterResponse {
            controller_id,
            error_code,
            ..Default::default()
        })
    });
    coordinate(&mut test, Ok(3));
    test.submit(group(), |_| {});
    test.harness.advance(secs(1));
    assert!(matches!(test.log().completions[2..], [(_, Ok(3))]));
    assert_eq!(test.harness.peer.count(ApiKey::FindCoordinator), 2);
}

#[test]
fn request_soon_follows_a_silent_coordinator_that_moves() {
    for moved_after in [8_050, 8_300, 8_600, 8_900] {
        let mut test = Test::new();
        coordinate(&mut test, Ok(2));
        test.submit(group(), |_| {});
        test.harness.advance(ms(50));
        test.harness.peer.broker(2).silent = true;
        test.submit(group(), |request| (request.retries_lost, request.may_repeat) = (true, false));
        test.harness.advance(ms(moved_after));
        coordinate(&mut test, Ok(3));
        test.harness.advance(ms(500));
        assert!(matches!(test.log().completions[..], [(_, Ok(2)), (_, Ok(3))]));
    }
}

#[test]
fn refused_coordinator_fails_the_request_at_once() {
    let mut test = Test::new();
    coordinate(&mut test, Err(ErrorCode::GROUP_AUTHORIZATION_FAILED));
    test.submit(group(), |_| {});
    test.harness.advance(ms(50));
    let log = test.log();
    let [(_, Err(failure))] = &log.completions[..] else { panic!("{log:?}") };
    assert!(
        failure
            .to_string()
            .starts_with("cannot find the coordinator of group `g`: GROUP_AUTHORIZATION"),
        "{failure}"
    );
}

#[test]
fn deadline_ends_a_request_that_no_broker_answers() {
    let mut test = Test::new();
    test.harness.peer.broker(2).silent = true;
    test.submit(Target::Node(2), |request| request.deadline = START + secs(3));
    test.harness.advance(secs(5));
    let log = test.log();
    let [(_, Err(failure))] = &log.completions[..] else { panic!("{log:?}") };
    assert!(matches!(failure, RequestFailure::DeadlinePassed { .. }), "{failure}");
}

#[test]
fn metadata_change_names_the_topics_that_differ() {
    let mut test = Test::new();
    let first = test.log().changes.remove(0);
    assert!(
        first.nodes_changed && first.topics.iter().map(|topic| &**topic).eq(["t", "u"]),
        "{first:?}"
    );
    test.harness.peer.cluster.move_leader("t", 1, 3);
    test.harness.advance(secs(301));
    test.harness.peer.cluster.topics.remove("u");
    test.harness.advance(secs(301));
    let changes: Vec<Vec<String>> = test
        .log()
        .changes
        .iter()
        .map(|change| change.topics.iter().map(ToString::to_string).collect())
        .collect();
    assert_eq!(changes, [["t"], ["u"]], "a refresh without news is no change");
}

#[derive(Debug)]
struct Work(bool);

impl Job for Work {
    fn run(&mut self) {
        self.0 = true;
    }
}

#[test]
fn finished_job_returns_to_its_manager() {
    let mut test = Test::new();
    test.log().to_run = Some(Box::new(Work(false)));
    test.harness.advance(ms(1));
    let job = test.log().jobs.pop().expect("it has run") as Box<dyn Any>;
    assert!(job.downcast::<Work>().expect("its own type").0);
    assert!(test.logs[0].lock().expect("not poisoned").jobs.is_empty());
}

#[test]
fn close_waits_for_the_managers_until_its_deadline() {
    for (is_busy, waits) in [(true, secs(2)), (false, ms(0))] {
        let mut test = Test::new();
        test.log().is_busy = is_busy;
        let begun = test.harness.now;
        test.handle.begin_close(begun + secs(2));
        test.harness.run_until(secs(3), |harness| harness.engine.is_closed());
        assert_eq!(test.harness.now - begun, waits);
        assert_eq!(
            Arc::strong_count(&test.logs[1]),
            1,
            "the managers are gone, so that what waits for them fails"
        );
    }
}

/// Broker 4 is missing in the metadata of the other brokers.
#[test]
fn metadata_66_coordinator_outside_the_metadata_is_used() {
    let mut test = Test::new();
    test.harness.peer.add_broker(4);
    test.harness.peer.broker(4).api_versions = milena_protocol::VersionRange::new(0, 4);
    test.harness.peer.broker(4).delay = ms(300);
    test.harness.peer.script(ApiKey::FindCoordinator, |request, _| {
        let found =
            Coordinator { node_id: 4, host: "b4".to_owned(), port: 9092, ..Default::default() };
        request
            .respond(&FindCoordinatorResponse { coordinators: vec![found], ..Default::default() })
    });
    test.submit(group(), |_| {});
    test.harness.advance(secs(3));
    assert!(matches!(test.log().completions[..], [(_, Ok(4))]));
}

#[test]
fn metadata_63_stale_coordinator_is_not_the_only_broker_asked() {
    let mut test = Test::new();
    test.log().retries = vec![ErrorCode::NOT_COORDINATOR];
    let mut stale = None;
    test.harness.peer.script(ApiKey::FindCoordinator, move |request, _| {
        let node_id = if *stale.get_or_insert(request.broker) == request.broker { 1 } else { 3 };
        let coordinators = vec![Coordinator { node_id, ..Default::default() }];
        request.respond(&FindCoordinatorResponse { coordinators, ..Default::default() })
    });
    test.harness.peer.script(ApiKey::DescribeCluster, |request, _| {
        let error_code =
            if request.broker == 3 { ErrorCode::NONE } else { ErrorCode::NOT_COORDINATOR };
        let controller_id = request.broker;
        request.respond(&DescribeClusterResponse {
            controller_id,
            error_code,
            ..Default::default()
        })
    });
    test.submit(group(), |_| {});
    test.harness.advance(secs(2));
    assert!(matches!(test.log().completions[..], [(_, Ok(3))]));
}
