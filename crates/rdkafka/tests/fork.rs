//! Clients in the child of a `fork`. The only test in this process, because the child has copies of
//! all locks and sockets.

#![cfg(unix)]
#![allow(unsafe_code, reason = "the standard library cannot fork")]

use std::ffi::{c_int, c_uint};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use milena::blocking::wait;
use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{FutureProducer, FutureRecord, Producer};
use rdkafka::util::Timeout;

unsafe extern "C" {
    fn fork() -> c_int;
    fn waitpid(pid: c_int, status: *mut c_int, options: c_int) -> c_int;
    safe fn alarm(seconds: c_uint) -> c_uint;
    safe fn _exit(status: c_int) -> !;
}

/// Runs `test` in a child process, which is killed if it hangs. The parent then drops `test` with
/// its clients.
fn in_child(test: impl FnOnce()) {
    // SAFETY: the child runs only `test`, and ends without the destructors of the parent's other
    // objects.
    let child = unsafe { fork() };
    if child == 0 {
        alarm(20);
        _exit(catch_unwind(AssertUnwindSafe(test)).is_err().into());
    }
    let mut status = -1;
    // SAFETY: `status` is valid during the call.
    assert_eq!(unsafe { waitpid(child, &raw mut status, 0) }, child);
    assert_eq!(status, 0, "the child has failed (256) or hung (14)");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: parking a thread after a fork")]
fn connections_61_drop_in_fails_after_a_fork() -> Result<(), KafkaError> {
    use RDKafkaErrorCode::Fatal;
    let cluster = MockCluster::new(1)?;
    cluster.create_topic("t", 1, 1)?;
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", cluster.bootstrap_servers());
    let producer: FutureProducer = config.clone().set("linger.ms", "60000").create()?;
    let consumer: BaseConsumer = config.clone().set("group.id", "g").create()?;
    let admin: AdminClient<_> = config.create()?;
    let record = || FutureRecord::<(), str>::to("t").payload("v");
    let delivery = producer.send_result(record()).map_err(|(error, _)| error)?;

    in_child(move || {
        let refused = wait(producer.send(record(), Timeout::Never)).map_err(|(error, _)| error);
        assert_eq!(refused.err(), Some(KafkaError::MessageProduction(Fatal)));
        assert!(producer.client().fatal_error().is_some_and(|(_, reason)| reason.contains("fork")));
        assert!(matches!(wait(delivery), Ok(Err((KafkaError::MessageProduction(Fatal), _)))));
        assert_eq!(producer.flush(Timeout::Never), Err(KafkaError::Flush(Fatal)));
        producer.poll(Timeout::Never);
        assert!(producer.client().fetch_metadata(None, Timeout::Never).is_err());
        assert!(consumer.subscribe(&["t"]).is_err());
        assert!(matches!(
            consumer.poll(Timeout::Never),
            Some(Err(KafkaError::MessageConsumptionFatal(_)))
        ));
        assert!(consumer.commit_consumer_state(CommitMode::Sync).is_err());
        assert!(wait(admin.delete_topics(&["t"], &AdminOptions::new())).is_err());
        drop((producer, consumer, admin));
        let own: FutureProducer = config.create().expect("valid settings");
        wait(own.send(record(), Duration::ZERO)).expect("a client that the child creates works");
    });
    Ok(())
}
