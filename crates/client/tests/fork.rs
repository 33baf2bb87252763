//! Clients in the child of a `fork`. The only test in this process, because the child has copies of
//! all locks and sockets.

#![cfg(unix)]
#![allow(unsafe_code, reason = "the standard library cannot fork")]

use std::ffi::{c_int, c_uint};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use milena::admin::NewTopic;
use milena::blocking::wait;
use milena::consumer::StartAt;
use milena::{Admin, Consumer, Error, Producer, Record, ShareConsumer, TopicPartition};
use milena_broker::{Broker, BrokerConfig};

unsafe extern "C" {
    fn fork() -> c_int;
    fn waitpid(pid: c_int, status: *mut c_int, options: c_int) -> c_int;
    safe fn alarm(seconds: c_uint) -> c_uint;
    safe fn _exit(status: c_int) -> !;
}

const LIMIT: Duration = Duration::from_secs(60);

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

#[track_caller]
fn assert_forked<T>(result: Result<T, Error>) {
    let error = result.err().expect("the client belongs to the parent");
    assert!(error.is_fatal() && error.to_string().contains("fork"), "{error}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: parking a thread after a fork")]
fn connections_61_clients_of_the_parent_fail_after_a_fork() -> Result<(), Box<dyn std::error::Error>>
{
    let dir = tempfile::tempdir()?;
    let runtime = tokio::runtime::Runtime::new()?;
    let broker = runtime.block_on(Broker::start(BrokerConfig::new(dir.path())))?;
    let address = broker.bootstrap();
    let admin = Admin::new(&address)?;
    wait(admin.create_topic(NewTopic::new("t").partitions(1)))?;
    let record = Record::to("t").value("v");
    let partition = TopicPartition::new("t", 0);
    let producer = Producer::builder(&address).set("linger.ms", "60000").build()?;
    let mut delivery = wait(producer.send(record))?;
    let mut transactional = wait(Producer::builder(&address).transactional("x").build())?;
    let mut consumer = Consumer::builder(&address).build()?;
    consumer.assign([(partition.clone(), StartAt::Beginning)])?;
    let mut member = Consumer::builder(&address).group("g").build()?;
    member.subscribe(["t"])?;
    let mut worker =
        ShareConsumer::from_properties([("bootstrap.servers", &*address), ("group.id", "s")])
            .build()?;
    let inherited = producer.clone();
    let pending = &mut delivery;

    in_child(move || {
        assert_forked(wait(inherited.send(record)));
        assert_forked(inherited.try_send(record));
        assert!(
            pending.result().is_some_and(|result| result.is_err_and(|error| error.maybe_written()))
        );
        assert_forked(wait(pending));
        assert_forked(wait(inherited.partitions_for("t")));
        assert_forked(wait(inherited.flush()));
        assert_forked(wait(inherited.close(LIMIT)));
        assert_forked(wait(transactional.begin()));
        assert_forked(wait(transactional.close(LIMIT)));
        assert_forked(wait(consumer.poll()));
        assert_forked(wait(consumer.stream().next()).transpose());
        assert_forked(wait(consumer.offsets_for([(partition.clone(), StartAt::End)])));
        assert_forked(consumer.control().seek(&partition, StartAt::End));
        assert!(wait(consumer.metadata().changed(u64::MAX)).closed);
        wait(consumer.close());
        assert_forked(wait(member.poll()));
        assert_forked(wait(member.commit()));
        assert_forked(wait(member.control().commit_async()));
        assert_forked(wait(member.control().committed([partition])));
        assert_forked(wait(member.close(LIMIT)));
        assert_forked(worker.subscribe(["t"]));
        assert_forked(wait(worker.poll()));
        assert_forked(wait(worker.commit()));
        assert_forked(wait(worker.close(LIMIT)));
        assert_forked(wait(admin.list_topics()));
        wait(admin.close());
        let own = Admin::new(&address).and_then(|admin| wait(admin.list_topics()));
        own.expect("a client that the child creates works");
    });

    wait(producer.flush())?;
    assert_eq!(wait(delivery)?.offset, Some(0));
    Ok(())
}
