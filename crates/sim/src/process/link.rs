//! [`Link`]: the bandwidth and the distance of a client's machine.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use crate::choices::spread;
use crate::network::MachineId;
use crate::sim::{Phase, Sim};

/// The range of a narrow link, in bytes per second.
const RATES: (i64, i64) = (10_000, 3_000_000);
/// The range of the round trip to a distant machine, in milliseconds.
const ROUND_TRIPS: (i64, i64) = (10, 300);
/// The payload of a packet.
const PACKET: usize = 1_460;

/// The direction of bytes, as the client sees it.
#[derive(Debug, Clone, Copy)]
pub(super) enum Direction {
    Up,
    Down,
}

#[derive(Debug, Clone, Copy, Default)]
struct Shape {
    /// Bytes per second in each direction. `None` is unlimited.
    rate: Option<u64>,
    round_trip: Duration,
}

/// The link that all connections of a process share. It becomes perfect when the faults are healed,
/// unless the plan says otherwise.
pub(super) struct Link {
    sim: Arc<Sim>,
    machine: MachineId,
    /// Each shape with the time of its start.
    shapes: Vec<(Duration, Shape)>,
    is_lasting: bool,
    busy_until: Mutex<[Instant; 2]>,
}

impl Link {
    pub(super) fn draw(sim: &Arc<Sim>, client: u32) -> Self {
        let choices = &sim.plan.choices;
        let is_narrow = sim.plan.has_narrow_links();
        let is_distant = sim.plan.has_distant_links();
        let changes =
            if (is_narrow || is_distant) && choices.has("link/changes", 50) { 4 } else { 0 };
        let mut rng = choices.rng(&format!("link/{client}"));
        let mut shapes = Vec::new();
        for index in 0..=changes {
            let from = if index == 0 {
                Duration::ZERO
            } else {
                rng.time(Duration::ZERO, sim.plan.faults_for)
            };
            let rate = spread(&mut rng, RATES.0, RATES.1).cast_unsigned();
            let round_trip = spread(&mut rng, ROUND_TRIPS.0, ROUND_TRIPS.1).cast_unsigned();
            let is_perfect = changes > 0 && rng.one_in(3);
            let rate = (is_narrow && !is_perfect).then_some(rate);
            let round_trip =
                Duration::from_millis(if is_distant && !is_perfect { round_trip } else { 0 });
            shapes.push((from, Shape { rate, round_trip }));
        }
        shapes.sort_by_key(|(from, _)| *from);
        Self {
            sim: Arc::clone(sim),
            machine: MachineId::Client(client),
            shapes,
            is_lasting: sim.plan.has_lasting_link(client),
            busy_until: Mutex::new([Instant::now(); 2]),
        }
    }

    fn shape(&self) -> Shape {
        let applies = self.is_lasting || self.sim.phase() == Phase::Running;
        let current = self.shapes.iter().rfind(|(from, _)| applies && *from <= self.sim.now());
        current.map(|(_, shape)| *shape).unwrap_or_default()
    }

    pub(super) fn update_distance(&self) {
        self.sim.network.set_distance(self.machine, self.shape().round_trip / 2);
    }

    /// The number of bytes that a connection transmits before the other ones get their turn.
    pub(super) fn segment(&self) -> usize {
        self.shape().rate.map_or(usize::MAX, |rate| PACKET.max(rate as usize / 100))
    }

    /// Waits until the link has carried this number of bytes.
    pub(super) async fn transmit(&self, direction: Direction, bytes: usize) {
        self.update_distance();
        let Some(rate) = self.shape().rate else { return };
        let now = Instant::now();
        let takes = Duration::from_nanos(bytes as u64 * 1_000_000_000 / rate);
        let until = {
            let busy_until = &mut self.busy_until.lock()[direction as usize];
            *busy_until = now.max(*busy_until) + takes;
            *busy_until
        };
        // Timers have a resolution of one millisecond, so the remainder is added to the wait of the
        // next bytes.
        if let Some(until) =
            until.checked_sub(Duration::from_millis(1)).filter(|until| *until > now)
        {
            sleep_until(until).await;
        }
    }
}
