//! [`AuthorizerConfig`]: whether and how a broker checks ACLs.

/// The value of `authorizer.class.name` that turns the authorizer on.
pub(crate) const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// The settings of the authorizer. The brokers of the cluster itself are always authorized.
#[derive(Debug, Clone, Default)]
pub struct AuthorizerConfig {
    /// `authorizer.class.name`: whether ACLs are checked. If not, all clients may do everything, and requests for ACLs fail.
    pub enabled: bool,
    /// `super.users`: the principals that no ACL restricts, such as `User:admin`.
    pub super_users: Vec<String>,
    /// `allow.everyone.if.no.acl.found`: whether a resource that no ACL matches is open to all clients.
    pub allow_everyone_if_no_acl_found: bool,
}

/// Semicolons separate the principals, because the subject of a certificate contains commas.
pub(super) fn parse_super_users(value: &str) -> Option<Vec<String>> {
    let principals = value.split(';').map(str::trim).filter(|principal| !principal.is_empty());
    principals.map(|principal| principal.contains(':').then(|| principal.to_owned())).collect()
}
