//! Checks that brokers without a fault serve while other brokers have one.
//!
//! A probe for each broker writes records to partitions that only this broker has. The [`FaultRegister`] says what can be expected of
//! the broker: a healthy one must acknowledge each record soon.

use std::collections::BTreeMap;
use std::ops::AddAssign;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use milena::{Producer, Record};
use milena_broker::EmbeddedCluster;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::Error;

const PROBE_INTERVAL: Duration = Duration::from_millis(20);

/// The faults of each broker.
#[derive(Debug, Default)]
pub(crate) struct FaultRegister(Mutex<BTreeMap<i32, FaultHistory>>);

#[derive(Clone, Copy, Debug, Default)]
struct FaultHistory {
    active: u32,
    /// All faults so far, the active ones included.
    count: u64,
    /// What `count` was when the broker last acknowledged a record without an active fault.
    served_after: u64,
}

impl FaultHistory {
    /// Whether the broker has acknowledged a record since its last fault ended.
    fn is_healthy(self) -> bool {
        self.active == 0 && self.served_after == self.count
    }
}

/// A fault of some brokers. Dropping it ends the fault.
#[derive(Debug)]
pub(crate) struct RegisteredFault {
    register: Arc<FaultRegister>,
    brokers: Vec<i32>,
}

impl FaultRegister {
    /// Registers a fault. Call it before the fault starts.
    pub(crate) fn begin(self: &Arc<Self>, brokers: &[i32]) -> RegisteredFault {
        for broker in brokers {
            self.update(*broker, |history| {
                history.active += 1;
                history.count += 1;
            });
        }
        RegisteredFault { register: self.clone(), brokers: brokers.to_vec() }
    }

    fn update(&self, broker: i32, change: impl FnOnce(&mut FaultHistory)) -> FaultHistory {
        let mut histories = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let history = histories.entry(broker).or_default();
        change(history);
        *history
    }

    fn history(&self, broker: i32) -> FaultHistory {
        self.update(broker, |_| {})
    }
}

impl Drop for RegisteredFault {
    fn drop(&mut self) {
        for broker in &self.brokers {
            self.register.update(*broker, |history| history.active -= 1);
        }
    }
}

/// What the probe of one broker needs.
#[derive(Clone, Debug)]
pub(crate) struct Probe {
    pub(crate) producer: Arc<Producer>,
    /// Its partitions have one replica each.
    pub(crate) topic: String,
    pub(crate) faults: Arc<FaultRegister>,
    /// How soon a healthy broker must acknowledge a record.
    pub(crate) served_within: Duration,
}

/// The records that healthy brokers have acknowledged.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ProbeTotals {
    pub(crate) served: u64,
    pub(crate) slowest: Duration,
}

impl AddAssign for ProbeTotals {
    fn add_assign(&mut self, other: Self) {
        self.served += other.served;
        self.slowest = self.slowest.max(other.slowest);
    }
}

impl Probe {
    /// Writes to the partitions of `broker` until `stop` is true.
    ///
    /// # Errors
    /// A record failed or was acknowledged too late, although the broker was healthy all the time.
    pub(crate) async fn run(
        self,
        cluster: Arc<EmbeddedCluster>,
        broker: i32,
        stop: watch::Receiver<bool>,
    ) -> Result<ProbeTotals, Error> {
        let leaders = (0..).map_while(|partition| Some((partition, cluster.leader(&self.topic, partition)?)));
        let of_broker: Vec<i32> =
            leaders.filter(|(_, leader)| *leader == broker).map(|(partition, _)| partition).collect();
        let mut totals = ProbeTotals::default();
        // Use all partitions in turn. So the broker must reopen log files that it closed because of the limit of open files.
        for partition in of_broker.iter().cycle() {
            if *stop.borrow() {
                break;
            }
            sleep(PROBE_INTERVAL).await;
            let before = self.faults.history(broker);
            let record = Record::to(&self.topic).partition(*partition).value(b"probe");
            if before.active > 0 {
                // The broker may be slow, but must not delay the probes of other brokers.
                let _sent = timeout(PROBE_INTERVAL, self.producer.send(record)).await;
                continue;
            }
            let sent_at = Instant::now();
            let acknowledged = async { Ok::<_, Error>(self.producer.send(record).await?.await?) };
            let outcome = timeout(self.served_within, acknowledged).await;
            let took = sent_at.elapsed();
            if self.faults.history(broker).count != before.count {
                // A fault began meanwhile.
                continue;
            }
            // Compare the time too: if the runtime was blocked, `timeout` may return a late acknowledgement.
            let failure = match outcome {
                Ok(Ok(_)) if took <= self.served_within => None,
                Ok(Err(error)) => Some(error.to_string()),
                Ok(Ok(_)) | Err(_) => Some(format!("not acknowledged within {:?}", self.served_within)),
            };
            match failure {
                Some(failure) if before.is_healthy() => {
                    let place = format!("{}-{partition}", self.topic);
                    return Err(
                        format!("broker {broker} has no fault, but a record to {place}: {failure}").into()
                    );
                }
                // The broker is still recovering from its last fault.
                Some(_) => {}
                None if before.is_healthy() => {
                    totals.served += 1;
                    totals.slowest = totals.slowest.max(took);
                }
                None => {
                    self.faults.update(broker, |history| history.served_after = before.count);
                }
            }
        }
        Ok(totals)
    }
}
