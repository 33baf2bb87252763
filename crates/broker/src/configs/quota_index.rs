//! [`QuotaIndex`]: finds the quota of a client (KIP-55, KIP-546).

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use foldhash::HashMap;
use serde::{Deserialize, Serialize};

/// What a quota limits. Each broker enforces the quota separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum QuotaType {
    Produce,
    Fetch,
    Request,
    ControllerMutation,
    ConnectionCreation,
}

impl QuotaType {
    pub(crate) const ALL: [Self; 5] = [
        Self::Produce,
        Self::Fetch,
        Self::Request,
        Self::ControllerMutation,
        Self::ConnectionCreation,
    ];

    pub(crate) fn key(self) -> &'static str {
        match self {
            Self::Produce => "producer_byte_rate",
            Self::Fetch => "consumer_byte_rate",
            Self::Request => "request_percentage",
            Self::ControllerMutation => "controller_mutation_rate",
            Self::ConnectionCreation => "connection_creation_rate",
        }
    }
}

/// The clients that a quota is set for. The name `None` is the default for all other names.
pub(crate) type ClientQuotaEntity = BTreeMap<QuotaEntityType, Option<String>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum QuotaEntityType {
    User,
    ClientId,
    Ip,
}

impl QuotaEntityType {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::ClientId => "client-id",
            Self::Ip => "ip",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        [Self::User, Self::ClientId, Self::Ip].into_iter().find(|known| known.name() == name)
    }

    /// Collects the parts of an entity or of a filter by their type.
    ///
    /// # Errors
    /// The message for the client, if the types do not form an entity.
    pub(crate) fn collect<'a, T>(
        parts: impl Iterator<Item = (&'a str, T)>,
    ) -> Result<BTreeMap<Self, T>, String> {
        let mut by_type = BTreeMap::new();
        for (name, part) in parts {
            let known = Self::from_name(name).ok_or_else(|| {
                format!("Unknown entity type `{name:.200}`: use user, client-id or ip.")
            })?;
            if by_type.insert(known, part).is_some() {
                return Err(format!("The entity type {name} occurs more than once."));
            }
        }

        if by_type.len() > 1 && by_type.contains_key(&Self::Ip) {
            return Err("The entity type ip cannot be combined with user or client-id.".to_owned());
        }
        Ok(by_type)
    }
}

/// All quotas of a cluster.
#[derive(Debug, Clone, Default)]
pub(crate) struct QuotaIndex {
    /// By user, then by client id.
    clients: ByEntityName<ByEntityName<QuotaRates>>,
    addresses: ByEntityName<QuotaRates>,
}

/// Indexed by [`QuotaType`].
type QuotaRates = [Option<f64>; QuotaType::ALL.len()];

#[derive(Debug, Clone, Default, PartialEq)]
struct ByEntityName<T> {
    named: HashMap<Arc<str>, T>,
    default: T,
    /// For entities without a part of this type.
    absent: T,
}

impl<T: Default + PartialEq> ByEntityName<T> {
    fn change(&mut self, name: Option<&Option<String>>, change: impl FnOnce(&mut T)) {
        match name {
            None => change(&mut self.absent),
            Some(None) => change(&mut self.default),
            Some(Some(name)) => {
                let mut value = self.named.remove(name.as_str()).unwrap_or_default();
                change(&mut value);
                if value != T::default() {
                    self.named.insert(name.as_str().into(), value);
                }
            }
        }
    }

    /// Returns the entries for a name, the most specific one first. An entry includes the name if
    /// each name has its own quota there.
    fn candidates<'n>(&self, name: &'n str) -> impl Iterator<Item = (&T, Option<&'n str>)> {
        let named = self.named.get(name).map(|value| (value, Some(name)));
        named.into_iter().chain([(&self.default, Some(name)), (&self.absent, None)])
    }
}

impl QuotaIndex {
    pub(super) fn replace(
        &mut self,
        entity: &ClientQuotaEntity,
        values: &BTreeMap<String, String>,
    ) {
        let set = |rates: &mut QuotaRates| {
            *rates = QuotaType::ALL.map(|quota| values.get(quota.key())?.parse().ok());
        };

        let name = |entity_type| entity.get(&entity_type);
        match name(QuotaEntityType::Ip) {
            None => self.clients.change(name(QuotaEntityType::User), |ids| {
                ids.change(name(QuotaEntityType::ClientId), set);
            }),
            address => self.addresses.change(address, set),
        }
    }

    /// Returns the rate for a client, and the user and the client id of all connections that share
    /// it. `None` stands for any name.
    pub(crate) fn of_client<'n>(
        &self,
        quota: QuotaType,
        user: &'n str,
        client_id: &'n str,
    ) -> Option<(f64, [Option<&'n str>; 2])> {
        self.clients.candidates(user).find_map(|(ids, user)| {
            ids.candidates(client_id)
                .find_map(|(rates, id)| Some((rates[quota as usize]?, [user, id])))
        })
    }

    /// Returns the rate of new connections for an address.
    pub(crate) fn of_address(&self, address: IpAddr) -> Option<f64> {
        self.addresses
            .candidates(&address.to_string())
            .find_map(|(rates, _)| rates[QuotaType::ConnectionCreation as usize])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn security_52_most_specific_quota_applies() {
        let user = Some(Some("u"));
        let id = Some(Some("c"));
        let default = Some(None);
        let order = [
            (user, id),
            (user, default),
            (user, None),
            (default, id),
            (default, default),
            (default, None),
            (None, id),
            (None, default),
        ];
        let mut index = QuotaIndex::default();
        for (rate, (user, id)) in (1..).zip(order.into_iter().rev()) {
            let parts =
                [(QuotaEntityType::User, user), (QuotaEntityType::ClientId, id)].into_iter();
            let entity = parts
                .filter_map(|(entity_type, name)| Some((entity_type, name?.map(str::to_owned))));
            index.replace(
                &entity.collect(),
                &[("producer_byte_rate".to_owned(), format!("{rate}"))].into(),
            );
            let shared_by = [user.and(Some("u")), id.and(Some("c"))];
            assert_eq!(
                index.of_client(QuotaType::Produce, "u", "c"),
                Some((f64::from(rate), shared_by))
            );
        }
        assert_eq!(
            index.of_client(QuotaType::Produce, "v", "d"),
            Some((4.0, [Some("v"), Some("d")]))
        );
        assert_eq!(index.of_client(QuotaType::Fetch, "u", "c"), None);
    }
}
