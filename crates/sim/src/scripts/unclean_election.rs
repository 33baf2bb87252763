//! One unclean election loses records that a consumer has already read. The consumer must go back
//! to where the logs diverge (KIP-320).
//!
//! Suppose that both replicas have the offsets 0 and 1, and only the leader has 2 to 4. The
//! follower takes over, and writes other records to 2 to 6. The consumer's position 5 exists in
//! that log too, so one that just fetches from there skips three records without an error.

use std::sync::Arc;

use milena::ErrorKind;

use super::programs::{LogEntry, Received, ScriptedReader, ScriptedWriter};
use super::{ScriptResult, create_topic, wait_for_replicas, wait_until};
use crate::faults::{Stop, stop};
use crate::plan::ClusterPlan;
use crate::sim::Sim;

const TOPIC: &str = "payments";

pub(crate) async fn play(sim: &Arc<Sim>) -> ScriptResult {
    let mut settings = ClusterPlan::plain_topic_settings();
    settings.set("unclean.leader.election.enable", true);
    settings.set("min.insync.replicas", 1);
    create_topic(sim, TOPIC, 1, &settings).await?;
    let state = || sim.registry.cluster_state().partition(TOPIC, 0).cloned();
    let replicas = state().map(|state| (state.leader, state.replicas)).unwrap_or_default();
    let hosts = replicas.1.iter().filter_map(|id| sim.host(*id));
    let (leaders, followers): (Vec<_>, Vec<_>) = hosts.partition(|host| host.id == replicas.0);
    let ([leader], [follower]) = (&leaders[..], &followers[..]) else {
        return Err(format!("script stuck: it needs two replicas, not {replicas:?}"));
    };

    let choices = &sim.plan.choices;
    let mut rng = sim.plan.choices.rng("script");
    let (kind, absence, mut settings) = ScriptedReader::draw(choices);
    if settings.get("auto.offset.reset").is_none() && choices.has("script/latest", 40) {
        // A truncation is no reset, so even this consumer goes on where the logs diverge.
        settings.set("auto.offset.reset", "latest");
    }
    let reports_truncation = settings.get("auto.offset.reset") == Some("none");
    let mut reader = ScriptedReader::start(sim, TOPIC, 1, kind, settings).await?;
    let mut writer = ScriptedWriter::start(sim, TOPIC, 1);
    let kept = writer.write("kept", rng.range(1, 4)).await?;
    reader.wait_for(&kept).await?;
    let divergence = writer.end_offsets[0];

    stop(sim, follower, Stop::Kill).await;
    wait_until(sim, "the follower has left the ISR", || {
        state().is_some_and(|state| state.isr.len() == 1)
    })
    .await?;
    let mut lost = writer.write("lost", rng.range(1, 4)).await?;
    reader.wait_for(&lost).await?;
    reader.leave(absence).await?;
    // These may be in the consumer's buffer or in its socket when it comes back.
    lost.extend(writer.write("unread", rng.range(0, 2)).await?);

    stop(sim, leader, rng.pick(&[Stop::Kill, Stop::Clean, Stop::PowerCut])).await;
    follower.start(sim).await;
    wait_until(sim, "the follower leads", || {
        state().is_some_and(|state| state.leader == follower.id)
    })
    .await?;
    // The producer's next sequence number leaves a gap in this log. It must begin a new epoch, and
    // must not fail the records.
    writer.end_offsets[0] = divergence;
    let mut new = writer.write("new", rng.range(1, 8)).await?;
    if rng.one_in(2) {
        leader.start(sim).await;
        wait_for_replicas(sim).await?;
    }
    reader.come_back(absence);
    reader.wait_for(&new).await?;

    leader.start(sim).await;
    reader.restart_member().await?;
    new.extend(writer.write("last", 1).await?);
    reader.wait_for(&new).await?;
    check(&reader.received(), [&kept, &lost, &new], reports_truncation.then_some(divergence))
}

/// The reader must have got each kept record, the first of the lost ones, and each new record. With
/// auto.offset.reset=none, it must have got one error, which names the offset `reported`.
fn check(
    received: &Received,
    [kept, lost, new]: [&[LogEntry]; 3],
    reported: Option<i64>,
) -> ScriptResult {
    let between = received.entries.strip_prefix(kept).and_then(|rest| rest.strip_suffix(new));
    if !between.is_some_and(|between| lost.starts_with(between)) {
        return Err(format!("wrong records after a truncation: {received:?}"));
    }
    let errors = received.errors.iter().map(|error| (error.kind(), error.offset()));
    if !errors.eq(reported.map(|offset| (ErrorKind::LogTruncated, Some(offset)))) {
        return Err(format!("wrong errors after a truncation: {received:?}"));
    }
    Ok(())
}
