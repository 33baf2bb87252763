//! [`AclIndex`]: finds the ACLs of a resource and a principal, in a time that does not depend on
//! the number of other ACLs.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use foldhash::HashMap;
use ipnet::IpNet;
use milena_security::acl::{
    AclBinding, AclOperation, AclPermission, PatternType, ResourcePattern, ResourceType,
};

use super::dynamic_settings::{DynamicSettings, SettingResource, SettingValues};

const ALL_NAMES: &str = "*";
const ALL_HOSTS: &str = "*";
const ALL_USERS: &str = "User:*";

impl DynamicSettings {
    pub(crate) fn add_acl(&mut self, acl: &AclBinding) {
        self.set_acl(acl, Some(String::new()));
    }

    pub(crate) fn remove_acl(&mut self, acl: &AclBinding) {
        self.set_acl(acl, None);
    }

    /// Stores an ACL as a dynamic setting of its resource pattern. The setting's name encodes the
    /// ACL's other fields, and its value is empty.
    fn set_acl(&mut self, acl: &AclBinding, value: Option<String>) {
        let resource = SettingResource::Acl {
            resource_type: acl.pattern.resource_type.code(),
            pattern_type: acl.pattern.pattern_type.code(),
            name: acl.pattern.name.clone(),
        };
        let name = serde_json::json!([
            acl.principal,
            acl.host,
            acl.operation.code(),
            acl.permission.code()
        ]);
        self.set(&resource, &name.to_string(), value);
    }
}

/// All ACLs of a cluster.
#[derive(Debug, Clone, Default)]
pub(crate) struct AclIndex {
    /// Increases with each change of an ACL.
    pub(crate) version: u64,
    by_type: BTreeMap<ResourceType, AclsOfType>,
}

#[derive(Debug, Clone, Default)]
struct AclsOfType {
    literal: AclsByName,
    /// The prefixed ACLs, grouped by the length of the prefix. A name needs one lookup for each
    /// length in use.
    prefixed: BTreeMap<usize, AclsByName>,
}

type AclsByName = HashMap<Arc<str>, Arc<AclsOfPattern>>;

/// The ACLs with the same pattern, by principal. Never empty.
#[derive(Debug, Default)]
pub(crate) struct AclsOfPattern(HashMap<String, Vec<IndexedAcl>>);

#[derive(Debug)]
struct IndexedAcl {
    acl: AclBinding,
    addresses: Option<IpNet>,
}

impl AclIndex {
    /// Replaces the ACLs of a pattern with those in its settings.
    pub(super) fn replace(&mut self, pattern: &ResourcePattern, values: &SettingValues) {
        let mut acls = AclsOfPattern::default();
        for (principal, host, operation, permission) in
            values.keys().flat_map(|name| serde_json::from_str(name))
        {
            let operation = AclOperation::from_code(operation);
            let permission = AclPermission::from_code(permission);
            let acl =
                AclBinding { pattern: pattern.clone(), principal, host, operation, permission };
            let addresses = parse_acl_host(&acl.host);
            acls.0.entry(acl.principal.clone()).or_default().push(IndexedAcl { acl, addresses });
        }

        let name = pattern.name.as_str();
        let of_type = self.by_type.entry(pattern.resource_type).or_default();
        let by_name = match pattern.pattern_type {
            PatternType::Prefixed => of_type.prefixed.entry(name.len()).or_default(),
            _ => &mut of_type.literal,
        };

        if acls.0.is_empty() {
            by_name.remove(name);
            of_type.prefixed.retain(|_, by_name| !by_name.is_empty());
        } else {
            by_name.insert(name.into(), Arc::new(acls));
        }

        self.version += 1;
    }

    /// Returns the ACLs of all patterns that match a resource.
    pub(crate) fn of_resource(
        &self,
        resource_type: ResourceType,
        name: &str,
    ) -> impl Iterator<Item = &AclsOfPattern> {
        self.by_type.get(&resource_type).into_iter().flat_map(move |of_type| {
            let literal =
                [name, ALL_NAMES].into_iter().filter_map(|name| of_type.literal.get(name));
            let lengths = of_type.prefixed.range(..=name.len());
            let prefixed =
                lengths.filter_map(|(length, by_name)| by_name.get(name.get(..*length)?));
            literal.chain(prefixed).map(Arc::as_ref)
        })
    }

    /// Returns the ACLs of all patterns of a resource type.
    pub(crate) fn of_type(
        &self,
        resource_type: ResourceType,
    ) -> impl Iterator<Item = &AclsOfPattern> {
        let of_type = self.by_type.get(&resource_type).into_iter();
        let by_name =
            of_type.flat_map(|of_type| of_type.prefixed.values().chain([&of_type.literal]));
        by_name.flat_map(HashMap::values).map(Arc::as_ref)
    }

    /// Returns all ACLs, sorted by pattern.
    pub(crate) fn all(&self) -> Vec<&AclBinding> {
        let patterns = self.by_type.keys().flat_map(|resource_type| self.of_type(*resource_type));
        let mut all: Vec<_> = patterns
            .flat_map(|acls| acls.0.values().flatten())
            .map(|indexed| &indexed.acl)
            .collect();
        all.sort_unstable();
        all
    }
}

impl AclsOfPattern {
    /// Returns the ACLs whose principal and host match a client.
    pub(crate) fn of_client(
        &self,
        principal: &str,
        address: IpAddr,
    ) -> impl Iterator<Item = &AclBinding> {
        let of_principal =
            [principal, ALL_USERS].into_iter().filter_map(|name| self.0.get(name)).flatten();
        let has_host = move |indexed: &&IndexedAcl| match indexed.addresses {
            Some(addresses) => addresses.contains(&address.to_canonical()),
            None => indexed.acl.host == ALL_HOSTS,
        };
        of_principal.filter(has_host).map(|indexed| &indexed.acl)
    }
}

/// Parses an IP address or a CIDR block (KIP-1276).
pub(crate) fn parse_acl_host(host: &str) -> Option<IpNet> {
    let block: IpNet = match host.parse::<IpAddr>() {
        Ok(address) => address.to_canonical().into(),
        Err(_) => host.parse().ok()?,
    };

    // Clients are compared by their IPv4 address, so a block of IPv4-mapped addresses would never
    // match.
    let is_ipv4_mapped = block.addr() != block.addr().to_canonical();
    if is_ipv4_mapped { None } else { Some(block) }
}
