//! A share group: the application of a member, and the faults of its machine. The leaders and both coordinators fail too.

use std::future::{pending, poll_fn};
use std::sync::Arc;

use milena_core::admin::{AdminEngine, RetryPolicy, Target};
use milena_core::cluster::TopicPartition;
use milena_core::consumer::share::AcknowledgeType::{Accept, Reject, Release, Renew};
use milena_core::consumer::share::{
    AcknowledgementMode, LockedRecord, ShareConfig, ShareEngine, ShareHandle,
};
use milena_core::error::Error;
use milena_core::metadata::MetadataTopics;
use milena_protocol::messages::IncrementalAlterConfigsRequest;
use milena_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::chance::Chance;
use crate::client::{now, run_client};
use crate::groups::member_machine::cut_off;
use crate::history::RecordId;
use crate::note;
use crate::plan::{SharePlan, TOPIC, ms, secs};
use crate::sim::{Phase, Sim};

/// All workers always release the record at this offset, until the leader gives it up.
const POISONED_OFFSET: i64 = 7;
/// The type of a group in requests for settings.
const GROUP_RESOURCE: i8 = 32;

/// Runs one worker after the other on a machine. The one that runs at `until` stays.
pub(crate) async fn run(sim: Arc<Sim>, client: u32, config: ShareConfig, mut chance: Chance, until: Instant) {
    sim.history().share.has_workers = true;
    loop {
        sleep(chance.time(ms(1), ms(500))).await;
        let (engine, handle) = ShareEngine::new(&config, chance.number(), now(&sim));
        let mut driver = JoinSet::new();
        driver.spawn(run_client(Arc::clone(&sim), client, engine, handle.client().clone()));
        let is_implicit = config.acknowledgement_mode == AcknowledgementMode::Implicit;
        let mut worker =
            Worker { sim: &sim, client, handle, is_implicit, chance: chance.fork(), uncommitted: Vec::new() };
        tokio::select! {
            biased;
            Err(error) = worker.work() => return sim.history().share.errors.push(format!("c{client}: {error}")),
            () = disturb(&sim, client, &mut chance, until) => {}
        }
        if chance.one_in(3) {
            worker.note("a worker closed");
            worker.handle.close(now(&sim) + secs(2));
            if timeout(ms(2_010), driver.join_next()).await.is_err() {
                sim.history().share.errors.push(format!("c{client} has not closed within its timeout"));
            }
            worker.commit().await;
        } else {
            worker.note("a worker crashed");
        }
        driver.shutdown().await;
    }
}

/// Cuts the machine off now and then. Returns when its worker must end.
async fn disturb(sim: &Sim, client: u32, chance: &mut Chance, until: Instant) {
    loop {
        sleep(chance.time(ms(1), secs(8))).await;
        let Some(left) = until.checked_duration_since(Instant::now()) else { return pending().await };
        if !chance.one_in(4) {
            return;
        }
        cut_off(sim, client, chance.time(ms(1), secs(5)).min(left)).await;
    }
}

struct Worker<'a> {
    sim: &'a Sim,
    client: u32,
    handle: ShareHandle,
    is_implicit: bool,
    chance: Chance,
    /// The records that were accepted or rejected since the last commit.
    uncommitted: Vec<(i32, i64)>,
}

impl Worker<'_> {
    async fn work(&mut self) -> Result<(), Error> {
        self.handle.subscribe([TOPIC.into()].into());
        let mut detached = Vec::new();
        loop {
            self.handle.begin_poll(now(self.sim))?;
            let polled = timeout(secs(1), poll_fn(|cx| self.handle.poll_records(cx, now(self.sim)))).await;
            self.handle.end_poll(now(self.sim));
            let records = polled.ok().flatten().transpose()?.unwrap_or_default();
            let stalls = self.sim.phase() == Phase::Running && self.chance.one_in(25);
            sleep(self.chance.time(ms(0), if stalls { secs(6) } else { ms(100) })).await;
            detached.drain(..).for_each(|record| self.acknowledge(&record, false));
            for record in records {
                match self.chance.below(10) {
                    0 => self.handle.acknowledge(&record, Renew),
                    1 => {
                        self.handle.detach(&record);
                        self.handle.keep_locked(&record, now(self.sim) + secs(6));
                        detached.push(record);
                    }
                    _ => self.acknowledge(&record, self.is_implicit),
                }
            }
            if self.chance.percent(50) {
                self.commit().await;
            }
        }
    }

    fn acknowledge(&mut self, locked: &LockedRecord, is_implicit: bool) {
        let key = (locked.partition().partition, locked.record.offset);
        let kind = if key == (0, POISONED_OFFSET) {
            Release
        } else {
            self.chance.pick(&[Accept, Accept, Accept, Reject, Release])
        };
        note!(self.sim.trace, "c{}: {kind:?} for delivery {} of {key:?}", self.client, locked.delivery_count);
        if kind != Accept || !is_implicit {
            self.handle.acknowledge(locked, kind);
        }
        self.uncommitted.extend((kind != Release).then_some(key));
        let mut history = self.sim.history();
        let record = history.share.records.entry(key).or_default();
        record.is_handled |= kind != Release;
        record.contents.insert(locked.record.value.as_deref().and_then(RecordId::parse));
    }

    async fn commit(&mut self) {
        self.handle.begin_commit();
        let results = poll_fn(|cx| self.handle.poll_commit(cx)).await;
        note!(self.sim.trace, "c{} has committed {:?}: {results:?}", self.client, self.uncommitted);
        for key @ (partition, offset) in std::mem::take(&mut self.uncommitted) {
            match results.get(&TopicPartition::new(TOPIC, partition)) {
                None => self
                    .sim
                    .history()
                    .share
                    .errors
                    .push(format!("c{} has no result for {key:?}", self.client)),
                Some(Err(failed)) if failed.offsets.iter().any(|range| range.contains(&offset)) => {
                    self.note("an acknowledgement failed");
                }
                Some(_) => {
                    self.sim
                        .history()
                        .share
                        .records
                        .entry(key)
                        .or_default()
                        .confirmed_at
                        .get_or_insert(self.sim.now());
                }
            }
        }
    }

    fn note(&self, event: &'static str) {
        note!(self.sim.trace, "c{}: {event}", self.client);
        self.sim.history().share.coverage.insert(event);
    }
}

/// Lets the group start at the first record, so that it must get all of them.
pub(crate) async fn configure_group(share: &SharePlan, sim: &Arc<Sim>) {
    let (engine, admin) =
        AdminEngine::new(&share.machines[0].consumer.client, MetadataTopics::Wanted, 0, now(sim));
    let driver = tokio::spawn(run_client(
        Arc::clone(sim),
        sim.plan.member_ids().start,
        engine,
        admin.client().clone(),
    ));
    let reset = AlterableConfig {
        name: "share.auto.offset.reset".to_owned(),
        config_operation: 0,
        value: Some("earliest".to_owned()),
    };
    let group = AlterConfigsResource {
        resource_type: GROUP_RESOURCE,
        resource_name: share.machines[0].group_id.clone(),
        configs: vec![reset],
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![group], validate_only: false };
    if let Err(error) =
        admin.submit(Target::Controller, request, now(sim) + secs(30), RetryPolicy::lost()).await
    {
        sim.history().broken.push(format!("cannot configure the share group: {error}"));
    }
    driver.abort();
}
