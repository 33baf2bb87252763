//! Behaviour of a cluster that the tests of its brokers do not cover.

use crate::cluster::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn created_topic_is_ready_at_once() {
    let cluster = EmbeddedCluster::builder().start().await.unwrap();
    assert_eq!(cluster.broker_ids(), [1, 2, 3]);
    cluster.create_topic("orders", 6, 3).await.unwrap();
    // Check without waiting.
    assert!(cluster.is_ready("orders"));
    for partition in 0..6 {
        assert!(cluster.leader("orders", partition).is_some());
        assert_eq!(cluster.isr("orders", partition).len(), 3);
    }
    assert_eq!(cluster.leader("orders", 6), None);
    let exists = cluster.create_topic("orders", 6, 3).await.unwrap_err();
    assert!(
        matches!(exists, ClusterError::Refused { code: ErrorCode::TOPIC_ALREADY_EXISTS, .. }),
        "{exists}"
    );
    let too_many = cluster.create_topic("more", 1, 4).await.unwrap_err();
    assert!(
        matches!(
            too_many,
            ClusterError::Refused { code: ErrorCode::INVALID_REPLICATION_FACTOR, .. }
        ),
        "{too_many}"
    );
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_topic_gets_a_replica_on_an_unavailable_broker_only_if_it_needs_all() {
    let cluster = EmbeddedCluster::builder()
        .session_timeout(Duration::from_millis(400))
        .start()
        .await
        .unwrap();
    let without = async |id: i32, topic: &str| {
        cluster.create_topic(topic, 6, 1).await.unwrap();
        let leaders: Vec<_> = (0..6).map(|number| cluster.leader(topic, number)).collect();
        assert!(
            leaders.iter().all(|leader| leader.is_some_and(|leader| leader != id)),
            "{id}: {leaders:?}"
        );
        let on_all = format!("{topic}-on-all");
        cluster.create_topic(&on_all, 1, 3).await.unwrap();
        let partition = cluster.registry.cluster_state().partition(&on_all, 0).cloned().unwrap();
        assert!(partition.replicas[2] == id && !partition.isr.contains(&id), "{id}: {partition:?}");
    };
    let controller = cluster.controller().unwrap();
    let other = cluster.broker_ids().into_iter().find(|id| *id != controller).unwrap();
    for id in [other, controller] {
        cluster.pause(id).unwrap();
        without(id, &format!("pause-{id}")).await;
        cluster.resume(id).unwrap();
        let all = |cluster: &EmbeddedCluster| cluster.registry.watch().borrow().brokers.len() == 3;
        cluster.wait("the return of the broker", all).await.unwrap();
        cluster.kill(id).unwrap();
        without(id, &format!("kill-{id}")).await;
        cluster.restart(id).await.unwrap();
        let hole = cluster.black_hole(id).unwrap();
        without(id, &format!("hole-{id}")).await;
        drop(hole);
        cluster.wait("the return of the broker", all).await.unwrap();
    }
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn error_names_the_partitions_that_are_not_ready() {
    let cluster =
        EmbeddedCluster::builder().session_timeout(Duration::from_hours(1)).start().await.unwrap();
    cluster.create_topic("orders", 3, 1).await.unwrap();
    assert_eq!(cluster.missing_parts("orders"), ["not all brokers know its leaders"]);
    let killed = cluster.leader("orders", 1).unwrap();
    cluster.kill(killed).unwrap();
    let lacking = format!("partition 1 waits for its leader, broker {killed}");
    assert_eq!(cluster.missing_parts("orders"), [lacking]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_start_and_stop_run_one_after_the_other() {
    let cluster = EmbeddedCluster::builder().brokers(2).start().await.unwrap();
    let (stopped, restarted) = tokio::join!(cluster.stop(2), cluster.restart(2));
    stopped.unwrap();
    restarted.unwrap();
    cluster.kill(2).unwrap();
    let (first, second) = tokio::join!(cluster.restart(2), cluster.restart(2));
    first.unwrap();
    assert!(matches!(second, Err(ClusterError::StillRunning(2))), "{second:?}");
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_broker_has_the_same_ports() {
    let cluster = EmbeddedCluster::builder().brokers(2).start().await.unwrap();
    let addresses = |cluster: &EmbeddedCluster| {
        let broker = &cluster.brokers.lock()[&2];
        ["PLAINTEXT", "INTERNAL"].map(|name| broker.listener_address(name).unwrap())
    };
    let before = addresses(&cluster);
    let bootstrap = cluster.bootstrap();
    assert_eq!(bootstrap.split(',').count(), 2);
    assert!(matches!(cluster.restart(2).await, Err(ClusterError::StillRunning(2))));
    cluster.kill(2).unwrap();
    assert_eq!(cluster.running(), [1]);
    assert!(matches!(cluster.kill(2), Err(ClusterError::NotRunning(2))));
    assert!(matches!(cluster.stop(3).await, Err(ClusterError::UnknownBroker { id: 3, .. })));
    cluster.restart(2).await.unwrap();
    assert_eq!(addresses(&cluster), before);
    cluster.stop(2).await.unwrap();
    cluster.restart(2).await.unwrap();
    assert_eq!(addresses(&cluster), before);
    assert_eq!(cluster.bootstrap(), bootstrap);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_cluster_has_the_same_id_and_topics() {
    let dir = tempfile::tempdir().unwrap();
    let builder = || EmbeddedCluster::builder().brokers(2).data_dir(dir.path().join("cluster"));
    let cluster = builder().start().await.unwrap();
    cluster.create_topic("orders", 2, 2).await.unwrap();
    let id = cluster.registry.cluster_state().cluster_id.clone();
    let in_use = builder().start().await.unwrap_err();
    assert!(matches!(in_use, ClusterError::Cluster(BrokerError::DataDirInUse { .. })), "{in_use}");
    cluster.shutdown().await.unwrap();

    let cluster = builder().start().await.unwrap();
    assert_eq!(cluster.registry.cluster_state().cluster_id, id);
    cluster.wait("the old topic", |cluster| cluster.is_ready("orders")).await.unwrap();
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_cluster_settings_are_rejected() {
    for builder in [
        EmbeddedCluster::builder().brokers(0),
        EmbeddedCluster::builder().session_timeout(Duration::ZERO),
    ] {
        let error = builder.start().await.unwrap_err();
        assert!(matches!(error, ClusterError::Cluster(BrokerError::InvalidConfig(_))), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_broker_is_replaced_and_returns_as_a_follower() {
    let cluster = EmbeddedCluster::builder()
        .session_timeout(Duration::from_millis(400))
        .start()
        .await
        .unwrap();
    cluster.create_topic("orders", 1, 3).await.unwrap();
    let paused = cluster.leader("orders", 0).unwrap();
    cluster.pause(paused).unwrap();
    let moved = |cluster: &EmbeddedCluster| {
        cluster.leader("orders", 0).is_some_and(|leader| leader != paused)
    };
    cluster.wait("another leader", moved).await.unwrap();
    cluster.wait("it serves", |cluster| cluster.is_ready("orders")).await.unwrap();
    let leads = |cluster: &EmbeddedCluster| {
        let partition =
            cluster.brokers.lock()[&paused].context().replica_manager.partition("orders", 0);
        partition.unwrap().check_leader(-1).is_ok()
    };
    assert!(leads(&cluster), "a paused broker does not learn of the new leader");
    // If the broker was the controller, there is a new one, too.
    cluster.create_topic("more", 1, 2).await.unwrap();
    cluster.resume(paused).unwrap();
    cluster.wait("a follower", |cluster| !leads(cluster)).await.unwrap();
    cluster.wait("a full ISR", |cluster| cluster.isr("orders", 0).len() == 3).await.unwrap();
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropped_cluster_ends_its_paused_brokers() {
    let dir = tempfile::tempdir().unwrap();
    let builder = || EmbeddedCluster::builder().brokers(2).data_dir(dir.path());
    let cluster = builder().start().await.unwrap();
    cluster.create_topic("orders", 1, 2).await.unwrap();
    cluster.pause(2).unwrap();
    let nodes: Vec<_> =
        cluster.brokers.lock().values().map(|broker| Arc::downgrade(broker.context())).collect();
    let bootstrap = cluster.bootstrap();
    drop(cluster);
    // The directories are unlocked when the last task has ended.
    let next = builder().start().await.unwrap();
    assert!(
        nodes.iter().all(|context| context.upgrade().is_none()),
        "a task of a broker is still running"
    );
    for address in bootstrap.split(',').filter(|address| !next.bootstrap().contains(address)) {
        assert!(
            tokio::net::TcpStream::connect(address).await.is_err(),
            "{address} still accepts connections"
        );
    }
    next.wait("the old topic", |cluster| cluster.is_ready("orders")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn directory_belongs_to_a_cluster_or_to_a_single_broker() {
    let dir = tempfile::tempdir().unwrap();
    let builder = |brokers| EmbeddedCluster::builder().brokers(brokers).data_dir(dir.path());
    assert_eq!(EmbeddedCluster::broker_count_in(dir.path()), None);
    let cluster = builder(2).start().await.unwrap();
    assert_eq!(crate::node::running(dir.path()).unwrap().bootstrap, cluster.bootstrap());
    cluster.kill(2).unwrap();
    cluster.pause(1).unwrap();
    let states: Vec<_> = cluster.status().into_iter().map(|broker| broker.state).collect();
    assert_eq!(states, [BrokerState::Paused, BrokerState::Down]);
    cluster.shutdown().await.unwrap();
    assert_eq!(crate::node::running(dir.path()), None);
    assert_eq!(EmbeddedCluster::broker_count_in(dir.path()), Some(2));

    let fewer = builder(1).start().await.unwrap_err();
    assert!(fewer.to_string().contains("has the data of 2 brokers"), "{fewer}");
    let single = Broker::start(BrokerConfig::new(dir.path())).await.unwrap_err();
    assert!(single.to_string().contains("cluster of several brokers"), "{single}");
    builder(3).start().await.unwrap().shutdown().await.unwrap();

    let other = tempfile::tempdir().unwrap();
    Broker::start(BrokerConfig::new(other.path())).await.unwrap().shutdown().await.unwrap();
    let cluster = EmbeddedCluster::builder().data_dir(other.path()).start().await.unwrap_err();
    assert!(cluster.to_string().contains("a single broker"), "{cluster}");
}

#[tokio::test]
async fn more_than_100_brokers_are_rejected() {
    let refused = EmbeddedCluster::builder().brokers(101).start().await.map(drop).unwrap_err();
    assert!(refused.to_string().contains("1 to 100"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn infinite_intervals_are_allowed() {
    let never = |config: &mut BrokerConfig| {
        config.retention_check_interval = Duration::MAX;
        config.log_cleaner_backoff = Duration::MAX;
        config.leader_imbalance_check_interval = Duration::MAX;
    };
    let builder =
        EmbeddedCluster::builder().brokers(2).session_timeout(Duration::MAX).configure(never);
    let cluster = builder.start().await.unwrap();
    cluster.create_topic("orders", 2, 2).await.unwrap();
    // Its session never times out, but the broker can still return.
    cluster.kill(2).unwrap();
    cluster.restart(2).await.unwrap();
    cluster.wait("a full ISR", |cluster| cluster.isr("orders", 0).len() == 2).await.unwrap();
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn start_waits_while_another_process_checks_the_directory() {
    let dir = tempfile::tempdir().unwrap();
    let fs = RealFileSystem::shared();
    let held_lock = DataDir::lock(&fs, dir.path()).unwrap();
    let start = EmbeddedCluster::builder().brokers(1).data_dir(dir.path()).start();
    let release_lock = async {
        tokio::task::yield_now().await;
        drop(held_lock);
    };
    let (started, ()) = tokio::join!(start, release_lock);
    started.unwrap().shutdown().await.unwrap();
}

/// The reservation keeps other tests off the port. It does not prevent a listener.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn cluster_02_port_is_free_when_the_drop_returns() {
    let port = PortReservation::new(([127, 0, 0, 1], 0).into()).unwrap();
    for _ in 0..3 {
        // No task of this runtime runs between the drop and the check.
        let builder = EmbeddedCluster::builder().runtime(tokio::runtime::Handle::current());
        let cluster = builder.brokers(1).listen(port.address).start().await.unwrap();
        let _client = tokio::net::TcpStream::connect(port.address).await.unwrap();
        drop(cluster);
        assert!(std::net::TcpListener::bind(port.address).is_ok(), "the port is still in use");
    }
}

/// Polls a future on this thread, which has no runtime.
fn poll_without_tokio<F: Future>(work: F) -> F::Output {
    struct Unpark(std::thread::Thread);
    impl std::task::Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }
    let waker = Arc::new(Unpark(std::thread::current())).into();
    let mut work = Box::pin(work);
    loop {
        match work.as_mut().poll(&mut std::task::Context::from_waker(&waker)) {
            std::task::Poll::Ready(output) => return output,
            std::task::Poll::Pending => std::thread::park(),
        }
    }
}

#[test]
fn cluster_01_cluster_outlives_the_runtime_of_its_start() {
    let first = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let cluster = first.block_on(EmbeddedCluster::builder().brokers(2).start()).unwrap();
    drop(first);
    poll_without_tokio(async {
        drop(cluster.black_hole(2).unwrap());
        cluster.stop(2).await.unwrap();
        cluster.restart(2).await.unwrap();
        cluster.create_topic("orders", 2, 1).await.unwrap();
        assert_eq!(cluster.records("orders").await.unwrap(), []);
        cluster.metrics().await;
        cluster.shutdown().await.unwrap();
    });
}

/// The clock of the test jumps whenever the test waits. That must not end the waits and sessions of
/// the cluster.
#[tokio::test(start_paused = true)]
async fn cluster_01_test_may_block_and_pause_its_clock() {
    let cluster = EmbeddedCluster::builder().brokers(1).start_blocking().unwrap();
    cluster.block_on(cluster.create_topic("blocking", 1, 1)).unwrap();
    tokio::time::sleep(Duration::from_hours(1)).await;
    cluster.create_topic("paused", 1, 1).await.unwrap();
    assert_eq!([cluster.leader("blocking", 0), cluster.leader("paused", 0)], [Some(1); 2]);
}

#[tokio::test]
async fn cluster_04_directory_of_another_program_is_not_changed() {
    let of_kafka = ["meta.properties", ".lock"];
    for files in
        [&["logs"][..], &["cluster.log"], &["milena.json"], &of_kafka, &["client.properties"]]
    {
        let dir = tempfile::tempdir().unwrap();
        for file in files {
            std::fs::write(dir.path().join(file), "precious").unwrap();
        }
        let is_named =
            |error| matches!(error, BrokerError::ForeignFile(path) if path.ends_with(files[0]));
        let cluster = EmbeddedCluster::builder().data_dir(dir.path()).secured().start().await;
        assert!(
            matches!(cluster.map(drop), Err(ClusterError::Cluster(BrokerError::ForeignFile(_)))),
            "{files:?}"
        );
        // Only a secured cluster writes that file.
        if files[0] != "client.properties" {
            assert!(is_named(Broker::start(BrokerConfig::new(dir.path())).await.unwrap_err()));
            assert!(is_named(
                Broker::start_or_join(BrokerConfig::new(dir.path())).await.unwrap_err()
            ));
        }
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), files.len());
    }
}
