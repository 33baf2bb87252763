//! The calls for client quotas (KIP-546).

use std::collections::BTreeMap;
use std::fmt;

use milena_core::admin::{ItemCall, ItemError, ItemRoute, Subject, Target};
use milena_protocol::messages::alter_client_quotas_request::{EntityData, EntryData};
use milena_protocol::messages::{
    AlterClientQuotasRequest, ComponentData, DescribeClientQuotasRequest, OpData,
};

use super::client::Admin;
use super::{AdminRequest, AlterOptions, PerItem};
use crate::error::Error;

/// Kafka's `DescribeClientQuotasRequest.MATCH_TYPE_*`.
const MATCH_EXACT: i8 = 0;
const MATCH_DEFAULT: i8 = 1;

/// The clients that have a quota: a user, a client id, both together, or an IP address.
///
/// The name `None` selects the default quota, which applies to every user, client id or address
/// without a quota of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QuotaEntity(BTreeMap<String, Option<String>>);

impl QuotaEntity {
    /// Creates an entity without parts.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a user, by its name without `User:`.
    #[must_use]
    pub fn user<'a>(self, name: impl Into<Option<&'a str>>) -> Self {
        self.with("user", name.into())
    }

    /// Adds a client id.
    #[must_use]
    pub fn client_id<'a>(self, id: impl Into<Option<&'a str>>) -> Self {
        self.with("client-id", id.into())
    }

    /// Adds an IP address. It cannot be combined with other parts.
    #[must_use]
    pub fn ip<'a>(self, address: impl Into<Option<&'a str>>) -> Self {
        self.with("ip", address.into())
    }

    /// Returns the type and the name of each part. The types are `user`, `client-id` and `ip`.
    pub fn parts(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        // The map is sorted by type. Reversing it puts `user` before `client-id`.
        self.0.iter().rev().map(|(entity_type, name)| (entity_type.as_str(), name.as_deref()))
    }

    fn with(mut self, entity_type: &str, name: Option<&str>) -> Self {
        self.0.insert(entity_type.to_owned(), name.map(str::to_owned));
        self
    }
}

impl fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = self
            .parts()
            .map(|(entity_type, name)| format!("{entity_type}={}", name.unwrap_or("<default>")));
        f.write_str(&parts.collect::<Vec<_>>().join(","))
    }
}

/// Changes to the quotas of one entity. Its other quotas stay.
#[derive(Clone, Debug)]
pub struct QuotaAlteration {
    entity: QuotaEntity,
    values: BTreeMap<String, Option<f64>>,
}

impl QuotaAlteration {
    /// Creates an alteration that changes nothing yet.
    pub fn new(entity: QuotaEntity) -> Self {
        Self { entity, values: BTreeMap::new() }
    }

    /// Sets a quota for each broker: `producer_byte_rate`, `consumer_byte_rate`,
    /// `request_percentage`, `controller_mutation_rate`, or `connection_creation_rate` for an IP
    /// address.
    #[must_use]
    pub fn set(mut self, key: impl Into<String>, value: f64) -> Self {
        self.values.insert(key.into(), Some(value));
        self
    }

    /// Removes a quota.
    #[must_use]
    pub fn remove(mut self, key: impl Into<String>) -> Self {
        self.values.insert(key.into(), None);
        self
    }

    fn into_entry(self) -> EntryData {
        let entity = self
            .entity
            .0
            .into_iter()
            .map(|(entity_type, entity_name)| EntityData { entity_type, entity_name });
        let op = |(key, value): (_, Option<f64>)| OpData {
            key,
            value: value.unwrap_or(0.0),
            remove: value.is_none(),
        };
        EntryData { entity: entity.collect(), ops: self.values.into_iter().map(op).collect() }
    }
}

impl Admin {
    /// Returns the quotas of all entities that contain the parts of `filter`. `QuotaEntity::new()`
    /// selects all of them.
    pub fn describe_client_quotas(
        &self,
        filter: QuotaEntity,
    ) -> AdminRequest<BTreeMap<QuotaEntity, BTreeMap<String, f64>>> {
        let components = filter.0.into_iter().map(|(entity_type, name)| ComponentData {
            entity_type,
            match_type: if name.is_some() { MATCH_EXACT } else { MATCH_DEFAULT },
            r#match: name,
        });
        let request =
            DescribeClientQuotasRequest { components: components.collect(), strict: false };

        AdminRequest::new(self, async move |call| {
            let response = call.ask_any(request).await?;
            Error::check_response(response.error_code, response.error_message)?;

            let entries = response.entries.into_iter().flatten().map(|entry| {
                let parts =
                    entry.entity.into_iter().map(|part| (part.entity_type, part.entity_name));
                let values = entry.values.into_iter().map(|quota| (quota.key, quota.value));
                (QuotaEntity(parts.collect()), values.collect())
            });
            Ok(entries.collect())
        })
    }

    /// Sets and removes quotas.
    ///
    /// ```no_run
    /// # async fn run(admin: milena::Admin) -> milena::Result<()> {
    /// use milena::admin::{QuotaAlteration, QuotaEntity};
    ///
    /// let alice = QuotaAlteration::new(QuotaEntity::new().user("alice")).set("producer_byte_rate", 10e6);
    /// let others = QuotaAlteration::new(QuotaEntity::new().user(None)).set("producer_byte_rate", 1e6);
    /// admin.alter_client_quotas([alice, others]).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn alter_client_quotas(
        &self,
        alterations: impl IntoIterator<Item = QuotaAlteration>,
    ) -> AdminRequest<PerItem<QuotaEntity, ()>, AlterOptions> {
        self.request_items(ItemCall::with_inputs(
            ItemRoute::to(Target::Any, |entity: QuotaEntity| Subject::Other(entity.to_string())),
            alterations.into_iter().map(|one| (one.entity.clone(), one.into_entry())),
            |entries, options| AlterClientQuotasRequest {
                entries: entries.into_iter().map(|(_, entry)| entry).collect(),
                validate_only: options.validate_only,
            },
            |_, response| {
                let results = response.entries.into_iter().map(|entry| {
                    let parts =
                        entry.entity.into_iter().map(|part| (part.entity_type, part.entity_name));
                    let checked = ItemError::check(entry.error_code, entry.error_message);
                    (QuotaEntity(parts.collect()), checked)
                });
                Ok(results)
            },
        ))
    }
}
