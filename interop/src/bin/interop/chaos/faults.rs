//! The faults of brokers, of their disks and of the network between them.

use std::sync::Arc;
use std::time::Duration;

use milena_broker::{ClusterError, EmbeddedCluster};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::watch;
use tokio::time::sleep;

use super::Error;
use super::availability::FaultRegister;

/// A fault that makes a broker unavailable.
#[derive(Clone, Copy, Debug)]
enum Outage {
    Killed,
    Stopped,
    Paused,
    BlackHole,
}

/// A fault that makes the disk or the network of a running broker slow or unreliable.
#[derive(Clone, Copy, Debug)]
enum Degradation {
    Partition,
    OneWayPartition,
    NoClients,
    Delay,
    SlowDisk,
    HangingDisk,
    FullDisk,
}

/// The shared state of a round's fault injectors.
#[derive(Clone, Debug)]
pub(crate) struct FaultInjector {
    pub(crate) cluster: Arc<EmbeddedCluster>,
    pub(crate) register: Arc<FaultRegister>,
    /// How long an operation of a hanging disk takes.
    pub(crate) disk_hangs_for: Duration,
}

impl FaultInjector {
    /// Lets the disk of one broker hang. No other broker has a fault at that time.
    pub(crate) async fn hang_disk(&self, broker: i32) -> Result<(), Error> {
        let _registered = self.register.begin(&[broker]);
        let fault = self.cluster.slow_disk(broker, self.disk_hangs_for)?;
        sleep(self.disk_hangs_for).await;
        fault.heal();
        Ok(())
    }

    /// Causes outages one after the other until `stop` is true. Returns their number.
    pub(crate) async fn cause_outages(
        self,
        seed: u64,
        mut stop: watch::Receiver<bool>,
    ) -> Result<u64, Error> {
        let Self { cluster, register, .. } = self;
        let mut rng = SmallRng::seed_from_u64(seed);
        let outages = [Outage::Killed, Outage::Killed, Outage::Stopped, Outage::Paused, Outage::BlackHole];
        let mut count = 0;
        while pause(&mut stop, rng.random_range(100..2_000)).await {
            let id = choose(&cluster.broker_ids(), &mut rng);
            let outage = choose(&outages, &mut rng);
            let millis = rng.random_range(100..4_000);
            count += 1;
            let _registered = register.begin(&[id]);
            match outage {
                Outage::Killed => {
                    cluster.kill(id)?;
                    pause(&mut stop, millis).await;
                    cluster.restart(id).await?;
                }
                Outage::Stopped => {
                    // A broker whose disk is full or hangs may fail to stop cleanly. Its restart then recovers the logs.
                    if let Err(error) = cluster.stop(id).await
                        && !matches!(error, ClusterError::Broker { .. })
                    {
                        return Err(error.into());
                    }
                    pause(&mut stop, millis).await;
                    cluster.restart(id).await?;
                }
                Outage::Paused => {
                    cluster.pause(id)?;
                    pause(&mut stop, millis).await;
                    cluster.resume(id)?;
                }
                Outage::BlackHole => {
                    let fault = cluster.black_hole(id)?;
                    pause(&mut stop, millis).await;
                    fault.heal();
                }
            }
        }
        Ok(count)
    }

    /// Degrades networks and disks one after the other until `stop` is true. Returns the number of faults.
    pub(crate) async fn degrade(self, seed: u64, mut stop: watch::Receiver<bool>) -> Result<u64, Error> {
        let Self { cluster, register, disk_hangs_for } = self;
        let mut rng = SmallRng::seed_from_u64(seed);
        let degradations = [
            Degradation::Partition,
            Degradation::OneWayPartition,
            Degradation::NoClients,
            Degradation::Delay,
            Degradation::SlowDisk,
            Degradation::HangingDisk,
            Degradation::FullDisk,
        ];
        let mut count = 0;
        while pause(&mut stop, rng.random_range(500..3_000)).await {
            let ids = cluster.broker_ids();
            let a = choose(&ids, &mut rng);
            let b = choose(&ids.iter().copied().filter(|id| *id != a).collect::<Vec<_>>(), &mut rng);
            let delay = Duration::from_millis(rng.random_range(1..100));
            let degradation = choose(&degradations, &mut rng);
            let is_between_two = matches!(degradation, Degradation::Partition | Degradation::OneWayPartition);
            let both = [a, b];
            let _registered = register.begin(if is_between_two { &both } else { &both[..1] });
            let fault = match degradation {
                Degradation::Partition => cluster.partition(a, b)?,
                Degradation::OneWayPartition => cluster.partition_one_way(a, b)?,
                Degradation::NoClients => cluster.partition_clients(a)?,
                Degradation::Delay => cluster.delay(a, delay)?,
                Degradation::SlowDisk => cluster.slow_disk(a, delay / 10)?,
                Degradation::HangingDisk => cluster.slow_disk(a, disk_hangs_for)?,
                Degradation::FullDisk => cluster.disk_full(a)?,
            };
            count += 1;
            pause(&mut stop, rng.random_range(100..3_000)).await;
            fault.heal();
        }
        Ok(count)
    }
}

fn choose<T: Copy>(from: &[T], rng: &mut SmallRng) -> T {
    from[rng.random_range(0..from.len())]
}

/// Waits for `millis`, or until `stop` is true. Returns false if `stop` is true.
async fn pause(stop: &mut watch::Receiver<bool>, millis: u64) -> bool {
    if *stop.borrow_and_update() {
        return false;
    }
    tokio::select! {
        () = sleep(Duration::from_millis(millis)) => true,
        _ = stop.changed() => false,
    }
}
