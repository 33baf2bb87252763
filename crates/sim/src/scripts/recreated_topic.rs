//! A topic is deleted and created again, and old Metadata responses arrive afterwards. A consumer
//! must get each record of both topics once.
//!
//! The new topic may have grown beyond the old position before the consumer learns of it, so only
//! the topic id shows the change. A consumer that keeps its position skips records. One that
//! believes an old response resets twice, and gets records again.

use std::sync::Arc;

use milena::ErrorKind;
use tokio::time::{Instant, sleep};

use super::programs::{ScriptedReader, ScriptedWriter, by_partition};
use super::{STEP_TIMEOUT, ScriptResult, create_topic};
use crate::operator::topics;
use crate::plan::{ClusterPlan, ms, secs};
use crate::sim::Sim;

const TOPIC: &str = "payments";

pub(crate) async fn play(sim: &Arc<Sim>) -> ScriptResult {
    let partitions = sim.plan.partitions;
    let topic_settings = ClusterPlan::plain_topic_settings();
    create_topic(sim, TOPIC, partitions, &topic_settings).await?;
    let choices = &sim.plan.choices;
    let mut rng = sim.plan.choices.rng("script");
    let (kind, absence, mut settings) = ScriptedReader::draw(choices);
    if choices.has("script/frequent-refreshes", 60) {
        // A consumer that works does not ask for metadata, so only a routine refresh gets one of
        // the old responses.
        settings.set("metadata.max.age.ms", 100);
    }
    let reports_reset = settings.get("auto.offset.reset") == Some("none");
    let mut reader = ScriptedReader::start(sim, TOPIC, partitions, kind, settings).await?;
    let mut writer = ScriptedWriter::start(sim, TOPIC, partitions);
    let mut written = writer.write("old", rng.range(1, 4)).await?;
    reader.wait_for(&written).await?;
    reader.leave(absence).await?;

    if !topics::delete(sim, TOPIC, Instant::now() + STEP_TIMEOUT).await {
        return Err(format!("script stuck: no controller deletes {TOPIC}"));
    }
    // With a long pause the clients notice that the topic is missing, and with a short one they
    // hardly can.
    let longest = rng.pick(&[ms(0), ms(50), secs(2)]);
    sleep(rng.time(ms(0), longest)).await;
    create_topic(sim, TOPIC, partitions, &topic_settings).await?;
    // The producer still has the sequence numbers of the deleted topic.
    writer.end_offsets.fill(0);
    written.extend(writer.write("new", rng.range(1, 8)).await?);
    reader.come_back(absence);
    reader.wait_for(&written).await?;

    sleep(secs(4)).await;
    written.extend(writer.write("later", 1).await?);
    reader.wait_for(&written).await?;
    reader.restart_member().await?;
    written.extend(writer.write("last", 1).await?);
    reader.wait_for(&written).await?;

    let received = reader.received();
    if by_partition(received.entries.clone()) != by_partition(written) {
        return Err(format!("wrong records after a recreation: {received:?}"));
    }
    // With auto.offset.reset=none, the program must hear of each partition that has lost its
    // position, and only once.
    let mut errors: Vec<_> =
        received.errors.iter().map(|error| (error.partition(), error.kind())).collect();
    errors.sort_by_key(|(partition, _)| *partition);
    let expected =
        (0..partitions).filter(|_| reports_reset).map(|of| (Some(of), ErrorKind::OffsetOutOfRange));
    if !expected.eq(errors) {
        return Err(format!("wrong errors after a recreation: {received:?}"));
    }
    Ok(())
}
