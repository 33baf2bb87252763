//! [`TimeEstimate`]: how long the remaining faults will take on this machine.

use std::time::Duration;

/// Corrects the planned times of faults by how long the finished ones have really taken.
///
/// A plan adds up the waits of a fault and the times of the runs without faults. On a busy machine,
/// each of the many steps between those waits takes longer too, by a factor that only a measurement
/// can show.
#[derive(Debug, Default)]
pub(super) struct TimeEstimate {
    planned: Duration,
    measured: Duration,
}

impl TimeEstimate {
    /// Records a fault that has passed. One with another verdict has needed further runs, so it
    /// says nothing about the machine.
    pub(super) fn record(&mut self, planned: Duration, measured: Duration) {
        self.planned += planned;
        self.measured += measured;
    }

    /// Returns the expected time for faults with this planned time. It is never shorter, because
    /// their waits are fixed.
    pub(super) fn correct(&self, planned: Duration) -> Duration {
        if self.planned.is_zero() || self.measured <= self.planned {
            return planned;
        }
        planned.mul_f64(self.measured.div_duration_f64(self.planned))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_41_estimate_follows_the_faults_that_have_finished() {
        let seconds = Duration::from_secs;
        let mut estimate = TimeEstimate::default();
        assert_eq!(estimate.correct(seconds(100)), seconds(100));

        estimate.record(seconds(10), seconds(5));
        assert_eq!(estimate.correct(seconds(100)), seconds(100));

        estimate.record(seconds(10), seconds(55));
        assert_eq!(estimate.correct(seconds(100)), seconds(300));
    }
}
