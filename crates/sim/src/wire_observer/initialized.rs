//! The InitProducerId requests with which transactional producers start.

use milena_protocol::messages::InitProducerIdRequest;

use crate::history::{FirstInit, History};
use crate::sim::Sim;

/// The place of a request in `History::instances`.
pub(super) struct PendingInit {
    instance: usize,
    index: usize,
}

impl PendingInit {
    /// Returns None unless the request fences the earlier producers of a transactional.id.
    pub(super) fn new(
        sim: &Sim,
        client_id: Option<&str>,
        request: &InitProducerIdRequest,
    ) -> Option<Self> {
        request.transactional_id.as_ref()?;
        let instances = &mut sim.history().instances;
        let instance = instances.iter().position(|instance| Some(&*instance.name) == client_id)?;
        if request.producer_id >= 0 {
            instances[instance].raised_from.push((request.producer_id, request.producer_epoch));
            return None;
        }
        let inits = &mut instances[instance].inits;
        inits.push(FirstInit { at: sim.now(), has_response: false });
        Some(Self { instance, index: inits.len() - 1 })
    }

    pub(super) fn note_response(self, history: &mut History) {
        if let Some(instance) = history.instances.get_mut(self.instance) {
            instance.inits[self.index].has_response = true;
        }
    }
}
