//! Tests of the consequences of dead and slow brokers, in the order of the list in `main.rs`.

use std::collections::BTreeSet;
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use milena::metadata::RefreshReason;
use milena_broker::EmbeddedCluster;
use milena_protocol::records::BatchHeader;

use super::observed::{ObservedResult, Observer, batches};
use super::support::{
    AN_HOUR, Error, LIMIT, PARTITIONS, TOPIC, TestResult, acknowledged, all_acknowledged,
    asked_because, assert_written, cluster, led_by, patient, send, send_all, start, suspected,
};

/// The minimum interval between two metadata requests while a broker is suspected.
const STEP: Duration = Duration::from_millis(250);

/// The maximum number of metadata requests in this time.
fn steps(time: Duration) -> usize {
    usize::try_from(time.as_millis() / STEP.as_millis()).unwrap_or(usize::MAX) + 1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reach_1_records_go_to_the_new_leader_as_soon_as_known() -> TestResult {
    let cluster = cluster(Duration::from_secs(1)).await?;
    let producer = patient(&cluster).set("client.id", "observed").build()?;
    all_acknowledged(send_all(&producer, PARTITIONS, 0..10).await?).await?;
    let sick = led_by(&cluster, 3);
    let observer = Observer::of(&cluster, "observed")?;
    let _gone = cluster.black_hole(3)?;
    all_acknowledged(send_all(&producer, PARTITIONS, 10..200).await?).await?;

    let responses = observer.take();
    let moved =
        |response: &ObservedResult| response.leader(sick).is_some_and(|(leader, _)| leader != 3);
    let named = responses.iter().position(moved).ok_or("no response has named a new leader")?;
    let written = responses.iter().position(|response| response.written(sick).is_some());
    let written = written.ok_or("no broker has written the records")?;
    assert!(named < written, "the records were sent before the new leader was known");
    assert_eq!(
        Some(responses[written].by),
        responses[named].leader(sick).map(|(leader, _)| leader)
    );
    // The client has requested metadata at the allowed interval all the time, and has sent the
    // records as soon as it knew the new leader.
    let asked = |responses: &[ObservedResult]| {
        responses.iter().filter(|response| response.is_metadata()).count()
    };
    let from = responses.first().ok_or("no answers")?.at;
    for part in [&responses[..=named], &responses[named..=written]] {
        let allowed = steps(part.last().map_or(from, |response| response.at) - part[0].at) + 1;
        assert!(asked(part) <= allowed, "{} requests, {allowed} steps", asked(part));
    }
    assert_written(&cluster, PARTITIONS, 200).await?;
    producer.close(LIMIT).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reach_1_other_partitions_do_not_wait_for_a_dead_broker() -> TestResult {
    // With a session timeout of an hour, no other broker replaces the dead host.
    let cluster = cluster(AN_HOUR).await?;
    let producer = patient(&cluster).build()?;
    all_acknowledged(send_all(&producer, PARTITIONS, 0..10).await?).await?;
    let sick = led_by(&cluster, 3);
    let gone = cluster.black_hole(3)?;
    let sent = send_all(&producer, PARTITIONS, 10..500).await?;
    let (mut of_the_sick, of_the_healthy): (Vec<_>, Vec<_>) =
        sent.into_iter().partition(|(partition, ..)| *partition == sick);
    all_acknowledged(of_the_healthy).await?;
    for (_, number, delivery) in &mut of_the_sick {
        assert!(
            delivery.result().is_none(),
            "record {number} was acknowledged although its leader is dead"
        );
    }
    // The host is back. It has stayed the leader.
    gone.heal();
    all_acknowledged(of_the_sick).await?;
    assert_written(&cluster, PARTITIONS, 500).await?;
    producer.close(LIMIT).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reach_3_dead_bootstrap_host_does_not_delay_the_first_record() -> TestResult {
    // The kernel accepts connections, but no process answers.
    let dead = TcpListener::bind("127.0.0.1:0")?;
    dead.set_nonblocking(true)?;
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    cluster.create_topic(TOPIC, 1, 1).await?;
    for number in 0..100 {
        // The client asks the brokers in random order. The live broker answers only after the dead
        // one was asked.
        cluster.pause(1)?;
        let list = format!("{},{}", dead.local_addr()?, cluster.bootstrap());
        let producer = patient(&cluster).set("bootstrap.servers", &list).build()?;
        let first = async { acknowledged(send(&producer, 0, number).await?).await };
        let (placed, asked) = tokio::join!(first, async {
            let asked = connection_to(&dead).await?;
            assert!(
                is_client_waiting(&asked)?,
                "the client has closed the connection to the dead host before the live broker has \
                 answered"
            );
            cluster.resume(1)?;
            Ok::<TcpStream, Error>(asked)
        });
        // Keep the connection open until here, like a dead host.
        let asked = asked?;
        assert_eq!(placed?.offset, Some(i64::from(number)));
        producer.close(LIMIT).await?;
        drop(asked);
    }
    Ok(())
}

/// Waits until a client connects to the dead host and sends a request.
async fn connection_to(dead: &TcpListener) -> Result<TcpStream, Error> {
    let until = Instant::now() + LIMIT;
    let mut ticks = tokio::time::interval(Duration::from_millis(2));
    loop {
        match dead.accept() {
            Ok((stream, _)) => return Ok(stream),
            Err(error)
                if error.kind() == std::io::ErrorKind::WouldBlock && Instant::now() < until =>
            {
                ticks.tick().await;
            }
            Err(error) => return Err(error.into()),
        }
    }
}

/// Whether the client still waits for the response, so its end of the connection is open.
fn is_client_waiting(stream: &TcpStream) -> Result<bool, Error> {
    stream.set_nonblocking(true)?;
    let mut request = [0; 1024];
    loop {
        match std::io::Read::read(&mut &*stream, &mut request) {
            Ok(0) => return Ok(false),
            Ok(_) => {}
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => return Ok(true),
            Err(error) => return Err(error.into()),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "second tier: it is slow"]
async fn reach_4_slow_broker_costs_four_metadata_requests_a_second() -> TestResult {
    // Two of the five brokers do not depend on the slow one: it has no replicas of their
    // partitions.
    const SLOW: i32 = 3;
    const ALL: std::ops::Range<i32> = 0..5;
    // The stalls are shorter than the session timeout and replica.lag.time.max.ms, so leaders and
    // ISRs do not change.
    let dir = tempfile::tempdir()?;
    let builder = EmbeddedCluster::builder().data_dir(dir.path()).session_timeout(AN_HOUR);
    let cluster =
        start(builder.configure(|config| config.replica_lag_time_max = AN_HOUR), ALL.end).await?;
    let producer = patient(&cluster).set("client.id", "observed").set("acks", "all").build()?;
    all_acknowledged(send_all(&producer, ALL, 0..20).await?).await?;
    let epochs = || -> Vec<_> {
        let cluster = &producer.metadata().view().cluster;
        ALL.map(|id| cluster.partition(TOPIC, id).map(|found| (found.leader, found.leader_epoch)))
            .collect()
    };
    let epochs_before = epochs();

    let observer = Observer::of(&cluster, "observed")?;
    let mut sent = 20;
    let mut responses = Vec::new();
    for stall in 0..12 {
        // Send single records with quick answers, until the client suspects slow answers again.
        for number in sent..sent + 20 {
            all_acknowledged(send_all(&producer, ALL, number..number + 1).await?).await?;
        }
        responses.extend(observer.take());
        // The effects of the previous stall are over.
        producer.metadata().take_refreshes();
        let begun = Instant::now();
        cluster.pause(SLOW)?;
        let in_flight = send_all(&producer, ALL, sent + 20..sent + 50).await?;
        // The minimum for a suspicion is half a second. Each fourth stall is longer, so that more
        // requests are allowed.
        let length = STEP * if stall % 4 == 3 { 6 } else { 2 };
        while begun.elapsed() < length {
            asked_because(&producer, |reason| matches!(reason, RefreshReason::Unresponsive(_)))
                .await?;
        }
        cluster.resume(SLOW)?;
        all_acknowledged(in_flight).await?;
        sent += 50;
        let answered = observer.take();
        let allowed = steps(begun.elapsed());
        let asked = answered.iter().filter(|response| response.is_metadata()).count();
        assert!(asked > 0, "the client has not noticed the stall");
        assert!(asked <= allowed, "{asked} metadata requests in the time of {allowed}");
        responses.extend(answered);
    }
    assert_eq!(epochs(), epochs_before, "a leader has changed");
    for partition in ALL {
        let leader = cluster.leader(TOPIC, partition);
        let written: Vec<(i32, i64)> = responses
            .iter()
            .filter_map(|response| Some((response.by, response.written(partition)?)))
            .collect();
        assert!(
            written.iter().all(|(by, _)| Some(*by) == leader),
            "a batch was sent to another broker: {written:?}"
        );
        let distinct: BTreeSet<i64> = written.iter().map(|(_, offset)| *offset).collect();
        assert_eq!(distinct.len(), written.len(), "a batch was sent twice: {written:?}");
    }
    assert_written(&cluster, ALL, sent).await?;
    producer.close(LIMIT).await?;
    let leaders: Vec<_> = ALL.map(|partition| cluster.leader(TOPIC, partition)).collect();
    cluster.shutdown().await?;
    for (partition, leader) in ALL.zip(leaders) {
        let batches = batches(dir.path(), leader.ok_or("no leader")?, partition)?;
        let mut next = 0;
        let first = *batches.first().ok_or("no batch")?;
        for batch in batches {
            let epochs = |batch: &BatchHeader| (batch.producer_epoch, batch.partition_leader_epoch);
            assert_eq!((batch.base_sequence, epochs(&batch)), (next, epochs(&first)), "{batch:?}");
            next += batch.record_count;
        }
        assert_eq!((next, first.producer_epoch), (i32::try_from(sent)?, 0));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reach_5_faults_cause_no_loss_duplicate_or_reordering() -> TestResult {
    let cluster = cluster(Duration::from_secs(1)).await?;
    let producer = patient(&cluster).build()?;
    let mut sent = 0;
    for scenario in ["dead", "dead for clients", "paused", "flapping", "slow", "killed"] {
        let victim = cluster.leader(TOPIC, 0).ok_or("no leader")?;
        // On a busy machine, the sessions of both followers may have ended just before the fault.
        // Then no broker can take over.
        let is_irreplaceable = |cluster: &EmbeddedCluster| cluster.isr(TOPIC, 0) == [victim];
        let is_replaced = |cluster: &EmbeddedCluster| {
            cluster.leader(TOPIC, 0).is_some_and(|leader| leader != victim)
                || is_irreplaceable(cluster)
        };
        let mut in_flight = Vec::new();
        let mut more = async || {
            in_flight.extend(send_all(&producer, PARTITIONS, sent..sent + 100).await?);
            sent += 100;
            Ok::<(), Error>(())
        };
        more().await?;
        match scenario {
            "dead" => {
                let _gone = cluster.black_hole(victim)?;
                more().await?;
                cluster.wait("another leader", is_replaced).await?;
                more().await?;
            }
            "dead for clients" => {
                // The other brokers can reach it, so the cluster does not replace it.
                let _cut_off = cluster.partition_clients(victim)?;
                more().await?;
                suspected(&producer, victim).await?;
            }
            "paused" => {
                cluster.pause(victim)?;
                more().await?;
                cluster.wait("another leader", is_replaced).await?;
                more().await?;
                cluster.resume(victim)?;
            }
            "flapping" => {
                for _ in 0..5 {
                    let _gone = cluster.black_hole(victim)?;
                    more().await?;
                    let is_out = |cluster: &EmbeddedCluster| {
                        !cluster.isr(TOPIC, 0).contains(&victim) || is_irreplaceable(cluster)
                    };
                    cluster.wait("a broker outside the ISR", is_out).await?;
                }
            }
            "slow" => {
                let _late = cluster.delay(victim, Duration::from_millis(100))?;
                for _ in 0..5 {
                    more().await?;
                }
            }
            _ => {
                cluster.kill(victim)?;
                more().await?;
                cluster.wait("another leader", is_replaced).await?;
                cluster.restart(victim).await?;
            }
        }
        more().await?;
        all_acknowledged(in_flight).await.map_err(|error| format!("{scenario}: {error}"))?;
        let is_whole = |cluster: &EmbeddedCluster| {
            PARTITIONS.into_iter().all(|partition| cluster.isr(TOPIC, partition).len() == 3)
        };
        cluster.wait("full ISRs", is_whole).await?;
    }
    assert_written(&cluster, PARTITIONS, sent).await?;
    producer.close(LIMIT).await?;
    Ok(())
}
