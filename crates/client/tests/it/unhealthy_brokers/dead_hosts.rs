//! Tests of the behaviours unhealthy_35 to unhealthy_39.

use std::time::Duration;

use milena::{ErrorKind, Record};

use super::support::{
    AN_HOUR, LIMIT, TOPIC, TestResult, acknowledged, cluster, led_by, patient, read, send,
    suspected,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unhealthy_36_new_leader_gets_records_without_a_timeout() -> TestResult {
    let cluster = cluster(Duration::from_secs(1)).await?;
    let producer = patient(&cluster).build()?;
    for number in 0..100 {
        for partition in 0..3 {
            acknowledged(send(&producer, partition, number).await?).await?;
        }
    }
    let sick = led_by(&cluster, 3);
    let gone = cluster.black_hole(3)?;
    let mut in_flight = Vec::new();
    for number in 100..600 {
        for partition in 0..3 {
            in_flight.push(send(&producer, partition, number).await?);
        }
    }
    for delivery in in_flight {
        acknowledged(delivery).await?;
    }
    assert_ne!(
        cluster.leader(TOPIC, sick),
        Some(3),
        "a new leader must have acknowledged the records"
    );
    // When the dead host is back, it must not write the requests that are still in its sockets.
    gone.heal();
    cluster.wait("a full ISR", |cluster| cluster.isr(TOPIC, sick).len() == 3).await?;
    for partition in 0..3 {
        acknowledged(send(&producer, partition, 600).await?).await?;
        assert_eq!(
            read(&cluster, partition, 600).await?,
            (0..=600).collect::<Vec<u32>>(),
            "each record once, in order"
        );
    }
    producer.close(LIMIT).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unhealthy_36_resumed_leader_writes_no_duplicates() -> TestResult {
    let cluster = cluster(Duration::from_secs(1)).await?;
    let producer = patient(&cluster).build()?;
    let partition = led_by(&cluster, 2);
    let mut sent = 0;
    for _ in 0..3 {
        let leader = cluster.leader(TOPIC, partition).ok_or("no leader")?;
        cluster.pause(leader)?;
        let mut in_flight = Vec::new();
        for _ in 0..200 {
            in_flight.push(send(&producer, partition, sent).await?);
            sent += 1;
        }
        for delivery in in_flight {
            acknowledged(delivery).await?;
        }
        assert_ne!(cluster.leader(TOPIC, partition), Some(leader));
        cluster.resume(leader)?;
        cluster.wait("a full ISR", |cluster| cluster.isr(TOPIC, partition).len() == 3).await?;
    }
    assert_eq!(read(&cluster, partition, sent - 1).await?, (0..sent).collect::<Vec<u32>>());
    producer.close(LIMIT).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unhealthy_35_and_37_dead_leader_delays_no_other_partition() -> TestResult {
    // With a session timeout of an hour, the dead host stays the leader, and its records wait until
    // the end of the test.
    let cluster = cluster(AN_HOUR).await?;
    let builder = patient(&cluster).set("buffer.memory", "262144").set("batch.size", "1024");
    let producer = builder.build()?;
    for partition in 0..3 {
        acknowledged(send(&producer, partition, 0).await?).await?;
    }
    let sick = led_by(&cluster, 3);
    let gone = cluster.black_hole(3)?;
    // Sends to the dead host until the memory for it is full. Then only records for this host wait.
    let big = vec![b'x'; 1_000];
    let mut kept = Vec::new();
    let blocked = loop {
        let record = Record::to(TOPIC).partition(sick).value(&big);
        let mut send = Box::pin(producer.send(record));
        // The first records detect the dead host. Records for the other partitions continue.
        for partition in (0..3).filter(|partition| *partition != sick) {
            acknowledged(self::send(&producer, partition, 1).await?).await?;
        }
        match poll_once(&mut send).await {
            Some(delivery) => kept.push(delivery?),
            None => break send,
        }
        assert!(kept.len() < 1_000, "records for a dead host have no limit");
    };
    for number in 2..50 {
        for partition in (0..3).filter(|partition| *partition != sick) {
            acknowledged(send(&producer, partition, number).await?).await?;
        }
    }
    drop(blocked);
    // `close` fails the waiting records at its deadline.
    let (closed, ()) = tokio::join!(
        tokio::time::timeout(LIMIT, producer.close(Duration::from_millis(200))),
        async {
            for delivery in kept {
                assert!(delivery.await.is_err(), "the host was dead all the time");
            }
        }
    );
    closed?.expect_err("records were not delivered");
    gone.heal();
    Ok(())
}

/// Polls the future once, after other tasks have run. Returns its output if it is ready.
async fn poll_once<F: Future + Unpin>(future: &mut F) -> Option<F::Output> {
    tokio::time::timeout(Duration::from_millis(1), future).await.ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unhealthy_37_buffer_full_error_names_the_dead_broker() -> TestResult {
    let cluster = cluster(AN_HOUR).await?;
    let builder = patient(&cluster).set("buffer.memory", "262144").set("batch.size", "1024");
    let producer = builder.set("max.block.ms", "3000").build()?;
    let sick = led_by(&cluster, 3);
    acknowledged(send(&producer, sick, 0).await?).await?;
    let _gone = cluster.black_hole(3)?;
    let big = vec![b'x'; 1_000];
    let refused = loop {
        let record = Record::to(TOPIC).partition(sick).value(&big);
        match tokio::time::timeout(LIMIT, producer.send(record)).await? {
            Ok(_) => {}
            Err(refused) => break refused,
        }
    };
    // The first record may have started to wait before the broker was suspected. At the deadline,
    // the error must name the broker in any case.
    assert_eq!(refused.kind(), ErrorKind::BufferFull);
    assert!(refused.to_string().starts_with("broker 3 (127.0.0.1:"), "{refused}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unhealthy_38_keyless_records_avoid_a_permanently_dead_host() -> TestResult {
    let cluster = cluster(AN_HOUR).await?;
    let producer = patient(&cluster).build()?;
    for partition in 0..3 {
        acknowledged(send(&producer, partition, 0).await?).await?;
    }
    let sick = led_by(&cluster, 3);
    let _gone = cluster.black_hole(3)?;
    // The batch that detects the dead host stays in flight to it.
    let in_flight = send(&producer, sick, 1).await?;
    suspected(&producer, 3).await?;
    let value = vec![b'x'; 500];
    for round in 0..20 {
        let mut deliveries = Vec::new();
        for _ in 0..100 {
            deliveries.push(producer.send(Record::to(TOPIC).value(&value)).await?);
        }
        for delivery in deliveries {
            let metadata = tokio::time::timeout(LIMIT, delivery).await??;
            assert_ne!(metadata.partition, sick, "round {round}");
        }
    }
    drop(in_flight);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unhealthy_39_dead_bootstrap_address_does_not_block() -> TestResult {
    let cluster = cluster(AN_HOUR).await?;
    let _gone = cluster.black_hole(3)?;
    for offset in 0..100 {
        // The client tries the addresses in random order.
        let producer = patient(&cluster).build()?;
        let written = acknowledged(send(&producer, led_by(&cluster, 1), 0).await?).await?;
        assert_eq!(written.offset, Some(offset));
        producer.close(Duration::ZERO).await?;
    }
    Ok(())
}
