//! A program that writes to new topics all the time, such as a gateway with a topic for each job.
//! Its memory must not grow (accumulator_68 in docs/dev/behaviours).

use std::sync::Arc;

use milena::admin::NewTopic;
use milena::{Admin, Producer, Record, Result};
use tokio::time::sleep;

use crate::plan::{TOPIC, secs};
use crate::process::{Process, held_bytes};
use crate::sim::{Phase, Sim};

/// The id of its machine.
const MACHINE: u32 = 91;
/// The number of topics in each round.
const TOPICS: usize = 3;
/// The number of partitions of each topic. Each of them gets a queue.
const PARTITIONS: i32 = 16;
/// How much more memory the producer may hold after its second round than after its first one. It
/// keeps the metrics of a topic for an hour, which costs about 2 kB. The queues of a topic cost
/// about 18 kB.
const GROWTH_MAX: usize = TOPICS * 6_000;

/// Runs the program when the faults are healed, because it needs minutes of virtual time, which are
/// only cheap in a quiet cluster.
pub(crate) async fn run(sim: Arc<Sim>) {
    while sim.phase() < Phase::Draining {
        sim.phase_changed.notified().await;
    }
    let own = Arc::clone(&sim);
    let process = Process::start(&sim, MACHINE, async move {
        match write_two_rounds(&own).await {
            Ok([first, second]) if second > first + GROWTH_MAX => {
                own.history().broken.push(format!(
                    "memory grows with unused topics: from {first} to {second} bytes"
                ));
            }
            Ok(_) => own.visit("a producer has used many short-lived topics"),
            Err(error) => own.ignore_error(&error),
        }
    });
    process.ended().await;
    process.crash();
}

/// Returns the memory after each round, when the producer has forgotten its topics and has no
/// connection.
async fn write_two_rounds(sim: &Sim) -> Result<[usize; 2]> {
    let builder = Producer::builder(sim.plan.bootstrap()).set("connections.max.idle.ms", "1000");
    let producer =
        builder.set("metadata.max.idle.ms", "5000").set("metadata.max.age.ms", "20000").build()?;
    let mut held = [0; 2];
    for (round, held) in held.iter_mut().enumerate() {
        let admin = Admin::new(sim.plan.bootstrap())?;
        for name in (0..TOPICS).map(|number| format!("job-{round}-{number}")) {
            admin
                .create_topic(NewTopic::new(&name).partitions(PARTITIONS).replication_factor(1))
                .await?;
            let records =
                (0..PARTITIONS).map(|partition| Record::to(&name).partition(partition).key("job"));
            // The queues exist even if the topic's defaults refuse the records.
            let _result = producer.send_all(records).await?.all().await;
            admin.delete_topics([&name]).await?.all()?;
        }
        drop(admin);
        // The producer looks for unused topics once a minute.
        sleep(secs(70)).await;
        producer.partitions_for(TOPIC).await?;
        while Process::current().has_connections() {
            sleep(secs(1)).await;
        }
        sleep(secs(1)).await;
        *held = held_bytes();
    }
    Ok(held)
}
