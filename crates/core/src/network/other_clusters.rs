//! [`OtherClusters`]: the addresses of a host that lead to another cluster than the client's (metadata_61).

use std::net::SocketAddr;
use std::sync::Arc;

/// Another cluster that a host has reported.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OtherCluster<'a> {
    pub(crate) id: &'a Arc<str>,
    /// Whether all addresses of the host have reported this id. One name often lists all brokers.
    pub(crate) is_at_all_addresses: bool,
}

/// The addresses from the last DNS lookup, each with the other cluster that it has reported.
#[derive(Debug, Default)]
pub(super) struct OtherClusters(Vec<(SocketAddr, Option<Arc<str>>)>);

impl OtherClusters {
    /// Takes the addresses of a new lookup. Moves those of other clusters to the end, so that each address gets its turn.
    pub(super) fn resolved(&mut self, addresses: &mut [SocketAddr]) {
        addresses.sort_by_key(|address| self.id_at(*address).is_some());
        self.0 = addresses.iter().map(|address| (*address, self.id_at(*address).cloned())).collect();
    }

    pub(super) fn note(&mut self, address: SocketAddr, id: &Arc<str>) {
        for (_, reported) in self.0.iter_mut().filter(|(known, _)| *known == address) {
            *reported = Some(Arc::clone(id));
        }
    }

    pub(super) fn clear(&mut self) {
        self.0.iter_mut().for_each(|(_, reported)| *reported = None);
    }

    pub(super) fn reported(&self) -> Option<OtherCluster<'_>> {
        let (first, id) = self.0.iter().find_map(|(address, id)| Some((address, id.as_ref()?)))?;
        // Brokers often listen on only one family: `localhost` refuses on ::1.
        let mut family = self.0.iter().filter(|(address, _)| address.is_ipv4() == first.is_ipv4());
        Some(OtherCluster { id, is_at_all_addresses: family.all(|(_, other)| other.as_ref() == Some(id)) })
    }

    fn id_at(&self, address: SocketAddr) -> Option<&Arc<str>> {
        self.0.iter().find(|(known, _)| *known == address)?.1.as_ref()
    }
}
