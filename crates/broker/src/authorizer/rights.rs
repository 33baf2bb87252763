//! [`Rights`]: what the client of a request may do.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use milena_protocol::{ApiKey, ErrorCode};
use milena_security::acl::AclOperation;
use tokio::time::Instant;

use super::decision::{AclQuery, Resource};
use crate::configs::{AuthorizerConfig, SharedConfigs};
use crate::network::{ConnectionSession, LoggedName, PeerLog};
use crate::principal::Principal;

/// The authorizer of one broker.
#[derive(Debug)]
pub(crate) struct Authorizer {
    config: AuthorizerConfig,
    configs: SharedConfigs,
    denials: PeerLog,
}

impl Authorizer {
    pub(crate) fn new(config: AuthorizerConfig, configs: SharedConfigs) -> Arc<Self> {
        if !config.enabled && !configs.load().acls.all().is_empty() {
            tracing::warn!(
                "the cluster has ACLs, but authorizer.class.name is not set: the ACLs are not \
                 enforced"
            );
        }
        Arc::new(Self { config, configs, denials: PeerLog::new() })
    }

    /// Checks that an inter-broker request really comes from a broker. This applies even without an
    /// authorizer, and no ACL can allow such a request to a client.
    pub(crate) fn authorize_broker(
        &self,
        session: &ConnectionSession,
        api: ApiKey,
    ) -> Result<(), ErrorCode> {
        let ConnectionSession { principal, address, is_broker: false, .. } = session else {
            return Ok(());
        };

        let denied = Denied {
            principal,
            operation: AclOperation::ClusterAction,
            resource: Resource::Cluster,
        };
        self.log_denial(
            denied,
            address.ip(),
            &format_args!("only brokers may send {}", api.name()),
        );
        Err(denied.code())
    }

    fn log_denial(
        &self,
        Denied { principal, operation, resource }: Denied<'_>,
        host: IpAddr,
        rule: &dyn fmt::Display,
    ) {
        if let Some(suppressed) = self.denials.admit(Instant::now()) {
            let suppressed = if suppressed > 0 { Some(suppressed) } else { None };
            let principal = LoggedName(principal.as_str());
            tracing::warn!(
                %principal,
                %host,
                %operation,
                %resource,
                %rule,
                suppressed,
                "access denied"
            );
        }
    }

    pub(crate) fn rights_of(self: &Arc<Self>, session: &ConnectionSession) -> Rights {
        let is_super_user =
            || self.config.super_users.iter().any(|user| user == session.principal.as_str());
        if !self.config.enabled || session.is_broker || is_super_user() {
            return Rights::UNRESTRICTED;
        }

        let principal = session.principal.clone();
        let address = session.address.ip();
        Rights(Some(RestrictedClient { authorizer: Arc::clone(self), principal, address }))
    }
}

/// What a client may do. Each check uses the current ACLs, even in a request that has waited.
#[derive(Debug, Clone)]
pub(crate) struct Rights(Option<RestrictedClient>);

#[derive(Debug, Clone)]
struct RestrictedClient {
    authorizer: Arc<Authorizer>,
    principal: Principal,
    address: IpAddr,
}

/// The name of a resource that has passed [`Rights::authorize`]. A request can find a partition
/// only with one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Authorized<'a>(&'a str);

/// A denied operation. Its text is the error message for the client.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Denied<'a> {
    principal: &'a Principal,
    operation: AclOperation,
    resource: Resource<'a>,
}

impl Rights {
    pub(crate) const UNRESTRICTED: Self = Self(None);

    /// Checks an operation that the client has requested. Logs a denial.
    pub(crate) fn authorize<'a>(
        &'a self,
        operation: AclOperation,
        resource: Resource<'a>,
    ) -> Result<Authorized<'a>, Denied<'a>> {
        let authorized = Authorized(resource.name());
        let Some(client) = &self.0 else { return Ok(authorized) };

        client.query(|query| {
            let Err(rule) = query.decide(operation, resource) else { return Ok(authorized) };
            let denied = Denied { principal: &client.principal, operation, resource };
            client.authorizer.log_denial(denied, client.address, &rule);
            Err(denied)
        })
    }

    /// Checks an operation without logging a denial. Use it to filter a list, or when another
    /// permission would also be enough.
    pub(crate) fn allows(&self, operation: AclOperation, resource: Resource<'_>) -> bool {
        let Some(client) = &self.0 else { return true };
        client.query(|query| query.decide(operation, resource).is_ok())
    }

    pub(crate) fn can_describe_topic(&self, topic: &str) -> bool {
        self.allows(AclOperation::Describe, Resource::Topic(topic))
    }

    pub(crate) fn allows_on_any_topic(&self, operation: AclOperation) -> bool {
        let Some(client) = &self.0 else { return true };
        client.query(|query| query.allows_on_any_topic(operation))
    }

    /// Checks for CREATE on the cluster or on the topic.
    pub(crate) fn authorize_creation<'a>(&'a self, topic: &'a str) -> Result<(), Denied<'a>> {
        if self.allows(AclOperation::Create, Resource::Cluster) {
            return Ok(());
        }
        self.authorize(AclOperation::Create, Resource::Topic(topic)).map(drop)
    }

    /// Returns the field `authorized_operations` of a response: one bit for the code of each
    /// allowed operation (KIP-430).
    pub(crate) fn authorized_operations(&self, is_requested: bool, resource: Resource<'_>) -> i32 {
        if !is_requested {
            return i32::MIN;
        }
        if !self.allows(AclOperation::Describe, resource) {
            return 0;
        }

        let allowed = resource
            .supported_operations()
            .iter()
            .filter(|operation| self.allows(**operation, resource));
        allowed.map(|operation| 1 << operation.code()).sum()
    }

    /// Returns a number that changes whenever these permissions may have changed.
    pub(crate) fn version(&self) -> u64 {
        let Some(client) = &self.0 else { return 0 };
        client.query(|query| query.acls.version)
    }
}

impl RestrictedClient {
    fn query<T>(&self, ask: impl FnOnce(AclQuery<'_>) -> T) -> T {
        ask(AclQuery {
            acls: &self.authorizer.configs.load().acls,
            principal: self.principal.as_str(),
            address: self.address,
            allow_if_no_acl: self.authorizer.config.allow_everyone_if_no_acl_found,
        })
    }
}

impl<'a> Authorized<'a> {
    pub(crate) fn name(self) -> &'a str {
        self.0
    }
}

impl Denied<'_> {
    pub(crate) fn code(self) -> ErrorCode {
        self.resource.error_code()
    }
}

impl From<Denied<'_>> for ErrorCode {
    fn from(denied: Denied<'_>) -> Self {
        denied.code()
    }
}

impl fmt::Display for Denied<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} lacks the {} permission on {}.",
            self.principal, self.operation, self.resource
        )
    }
}
