//! [`ControlFence`]: decides which requests of the controller a broker accepts.

use milena_protocol::ErrorCode;

use crate::control_plane::registry::Registration;

/// The epochs and the sequence number of a control request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ControlStamp {
    /// The epoch of the controller.
    pub(crate) controller_epoch: i32,
    /// The broker epoch of the recipient; −1 for any.
    pub(crate) broker_epoch: i64,
    /// Increases with each request of a controller. −1 for Kafka's controller, which does not send
    /// it.
    pub(crate) sequence: i64,
}

/// Rejects requests of a replaced controller, and requests for an earlier epoch of the broker
/// (KIP-380). The registry stores both epochs, and returns them when a broker registers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ControlFence {
    controller_epoch: i32,
    broker_epoch: i64,
    /// The sequence number of the last accepted request from the current controller.
    sequence: i64,
    /// Whether a request was accepted since the broker registered.
    has_accepted_request: bool,
}

impl ControlFence {
    /// Creates the fence of a broker that has registered.
    pub(crate) fn new(registration: Registration) -> Self {
        let Registration { controller_epoch, broker_epoch } = registration;
        Self { controller_epoch, broker_epoch, sequence: -1, has_accepted_request: false }
    }

    /// Updates the epochs after the broker has registered again.
    pub(crate) fn update_epochs(&mut self, registration: Registration) {
        self.broker_epoch = self.broker_epoch.max(registration.broker_epoch);
        self.has_accepted_request = false;
        self.record_controller_epoch(registration.controller_epoch);
    }

    /// Checks a request, and records its epoch and sequence number.
    ///
    /// Returns whether the broker must check for stray replicas, because it may have missed a
    /// StopReplica. That is so for the first request of a new controller, since the previous one
    /// may have died before it sent all changes. It is also so for the first request after a
    /// registration, since the controller sends nothing to a broker without a session.
    ///
    /// Accepts a newer broker epoch than the broker's own, because the controller may learn of a
    /// registration before the broker does.
    ///
    /// If a response is missing, the controller repeats the request on a new connection. The first
    /// copy may still arrive, after later requests. Such a late copy is rejected, but the latest
    /// request may be repeated.
    ///
    /// # Errors
    /// STALE_BROKER_EPOCH, STALE_CONTROLLER_EPOCH, or INVALID_UPDATE_VERSION if a later request of
    /// the same controller was already accepted. Nothing changes then.
    pub(crate) fn admit(&mut self, stamp: ControlStamp) -> Result<bool, ErrorCode> {
        let ControlStamp { controller_epoch, broker_epoch, sequence } = stamp;
        if broker_epoch != -1 && broker_epoch < self.broker_epoch {
            return Err(ErrorCode::STALE_BROKER_EPOCH);
        }
        if controller_epoch < self.controller_epoch {
            return Err(ErrorCode::STALE_CONTROLLER_EPOCH);
        }
        let is_late_copy =
            controller_epoch == self.controller_epoch && sequence != -1 && sequence < self.sequence;
        if is_late_copy {
            return Err(ErrorCode::INVALID_UPDATE_VERSION);
        }

        let may_have_strays =
            controller_epoch > self.controller_epoch || !self.has_accepted_request;
        self.record_controller_epoch(controller_epoch);
        self.sequence = self.sequence.max(sequence);
        self.has_accepted_request = true;
        Ok(may_have_strays)
    }

    /// Records a newer controller epoch and resets the sequence number.
    fn record_controller_epoch(&mut self, controller_epoch: i32) {
        if controller_epoch > self.controller_epoch {
            self.controller_epoch = controller_epoch;
            self.sequence = -1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fence() -> ControlFence {
        ControlFence::new(Registration { broker_epoch: 10, controller_epoch: 5 })
    }

    fn stamp(controller_epoch: i32, broker_epoch: i64) -> ControlStamp {
        ControlStamp { controller_epoch, broker_epoch, sequence: -1 }
    }

    #[test]
    fn fencing_08_request_of_an_old_controller_is_rejected() {
        let mut fence = fence();
        let before = fence;
        assert_eq!(
            fence.admit(stamp(4, 10)),
            Err(ErrorCode::STALE_CONTROLLER_EPOCH),
            "the current epoch is known from the registry"
        );
        assert_eq!(fence, before);
        assert_eq!(
            fence.admit(stamp(5, 10)),
            Ok(true),
            "the first request since the broker registered"
        );
        assert_eq!(fence.admit(stamp(5, 10)), Ok(false));
        assert_eq!(fence.admit(stamp(7, 10)), Ok(true));
        assert_eq!(fence.admit(stamp(7, 10)), Ok(false));
        assert_eq!(fence.admit(stamp(6, 10)), Err(ErrorCode::STALE_CONTROLLER_EPOCH));
        fence.update_epochs(Registration { broker_epoch: 11, controller_epoch: 6 });
        assert_eq!(fence.admit(stamp(6, 11)), Err(ErrorCode::STALE_CONTROLLER_EPOCH));
        assert_eq!(
            fence.admit(stamp(7, 11)),
            Ok(true),
            "the controller may have decided something before it knew the new broker epoch"
        );
        assert_eq!(fence.admit(stamp(7, 11)), Ok(false));
    }

    #[test]
    fn fencing_09_request_for_an_old_broker_epoch_is_rejected() {
        let mut fence = fence();
        assert_eq!(fence.admit(stamp(5, 10)), Ok(true));
        assert_eq!(fence.admit(stamp(9, 9)), Err(ErrorCode::STALE_BROKER_EPOCH));
        assert_eq!(
            fence.admit(stamp(5, 10)),
            Ok(false),
            "a rejected request does not change the controller epoch"
        );
        assert_eq!(fence.admit(stamp(5, -1)), Ok(false));
        assert_eq!(
            fence.admit(stamp(5, 11)),
            Ok(false),
            "the controller may know a registration first"
        );
        fence.update_epochs(Registration { broker_epoch: 12, controller_epoch: 5 });
        assert_eq!(fence.admit(stamp(5, 11)), Err(ErrorCode::STALE_BROKER_EPOCH));
    }

    #[test]
    fn fencing_08_request_after_a_later_one_is_rejected() {
        let mut fence = fence();
        let of = |controller_epoch, sequence| ControlStamp {
            controller_epoch,
            broker_epoch: 10,
            sequence,
        };
        assert_eq!(fence.admit(of(5, 3)), Ok(true));
        assert_eq!(fence.admit(of(5, 4)), Ok(false));
        let before = fence;
        assert_eq!(fence.admit(of(5, 3)), Err(ErrorCode::INVALID_UPDATE_VERSION));
        assert_eq!(fence, before);
        assert_eq!(fence.admit(of(5, 4)), Ok(false), "repeated after a lost response");
        assert_eq!(fence.admit(of(5, -1)), Ok(false), "from a controller without sequence numbers");
        assert_eq!(
            fence.admit(of(5, 3)),
            Err(ErrorCode::INVALID_UPDATE_VERSION),
            "that request does not change the sequence number"
        );
        assert_eq!(
            fence.admit(of(6, 1)),
            Ok(true),
            "the sequence starts again with a new controller"
        );
        assert_eq!(fence.admit(of(5, 9)), Err(ErrorCode::STALE_CONTROLLER_EPOCH));
        fence.update_epochs(Registration { broker_epoch: 11, controller_epoch: 6 });
        let again = ControlStamp { controller_epoch: 6, broker_epoch: 11, sequence: 0 };
        assert_eq!(
            fence.admit(again),
            Err(ErrorCode::INVALID_UPDATE_VERSION),
            "the controller is the same"
        );
        fence.update_epochs(Registration { broker_epoch: 12, controller_epoch: 7 });
        let newer = ControlStamp { controller_epoch: 7, broker_epoch: 12, sequence: 0 };
        assert_eq!(fence.admit(newer), Ok(true), "the registry has reported a new controller");
    }
}
