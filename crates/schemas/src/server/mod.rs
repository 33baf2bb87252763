//! A schema registry in the embedded cluster, with the REST API of Confluent's. It is for tests, as
//! the cluster is.
//!
//! ```
//! use milena_broker::EmbeddedCluster;
//! use milena_schemas::SchemaRegistry;
//! use milena_schemas::server::{ClusterBuilderExt, ClusterExt};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = EmbeddedCluster::builder().schema_registry().start().await?;
//! let registry = SchemaRegistry::new(&cluster.schema_registry_url().ok_or("no registry")?)?;
//! assert!(registry.subjects().await?.is_empty());
//! # Ok(())
//! # }
//! ```
//!
//! # Which changes it accepts
//!
//! - **Avro** follows the resolution rules of its specification, as Java's library does. Logical
//!   types are ignored.
//! - **Protobuf** compares fields by their numbers. You can add, remove and rename fields, add
//!   messages, change enums, and change a type to one with the same encoding, such as `int32` to
//!   `int64`. You cannot change the package, remove a message, change a field's message type,
//!   change `required`, or change `repeated` for numbers. Nor can you move a field out of a oneof
//!   that remains, or combine fields into a oneof if they could be set together before.
//! - **JSON Schema** requires the reader to accept every value that the writer allows. So you can
//!   add a property only to an object with `additionalProperties: false`, because otherwise old
//!   records may already have that property with any value. A new required property is rejected
//!   even if it has a `default`, although Confluent's registry accepts that.
//!
//! The compatibility of two JSON Schemas cannot always be decided. If the registry cannot prove it,
//! it rejects the change as `undecidable`. That happens with a new or changed `pattern`, `format`,
//! `contains` or `if`, with `unevaluatedProperties`, and with branches of a `oneOf` that may
//! overlap. If you know that the change is safe, set the subject's level to `NONE` while you
//! register it.
//!
//! # How it works
//!
//! A request goes through `http` (connections and limits) and `store` (the topic `_schemas`). The
//! function `api::respond` then makes the response from the `state`, without I/O. If it returns
//! records too, the store writes them before the response is sent.

mod api;
mod compatibility;
mod content;
mod error;
mod http;
mod printer;
mod state;
mod store;

use std::time::Duration;

use milena_broker::internal::{
    ServiceListener, ServiceLogs, ServiceSpec, ServiceStart, ServiceTask,
};
use milena_broker::{ClusterError, EmbeddedCluster, EmbeddedClusterBuilder, FaultGuard};

use self::store::Store;

const NAME: &str = "schema registry";

/// Adds a schema registry to an [`EmbeddedCluster`].
pub trait ClusterBuilderExt: Sized {
    /// Starts a schema registry with the brokers, at their address and a port that the system
    /// chooses.
    ///
    /// It keeps its schemas in the topic `_schemas`. It has no TLS and no login, even in a secured
    /// cluster.
    #[must_use]
    fn schema_registry(self) -> Self {
        self.schema_registry_at(0)
    }

    /// Like [`schema_registry`](Self::schema_registry), at this port.
    #[must_use]
    fn schema_registry_at(self, port: u16) -> Self;
}

impl ClusterBuilderExt for EmbeddedClusterBuilder {
    fn schema_registry_at(self, port: u16) -> Self {
        self.service(ServiceSpec { name: NAME, port, start })
    }
}

/// The schema registry of an [`EmbeddedCluster`], and its faults. [`EmbeddedCluster::heal_all`]
/// ends these too.
pub trait ClusterExt {
    /// Returns the value for `schema.registry.url`; `None` if the cluster has no registry.
    fn schema_registry_url(&self) -> Option<String>;

    /// Makes the registry unreachable, like [`EmbeddedCluster::black_hole`]: requests and new
    /// connections hang.
    ///
    /// # Errors
    /// [`ClusterError::Cluster`] if the cluster has no registry.
    fn black_hole_schema_registry(&self) -> Result<FaultGuard, ClusterError>;

    /// Makes the registry slow, like [`EmbeddedCluster::delay`]: it receives each request later.
    ///
    /// # Errors
    /// [`ClusterError::Cluster`] if the cluster has no registry.
    fn delay_schema_registry(&self, by: Duration) -> Result<FaultGuard, ClusterError>;
}

impl ClusterExt for EmbeddedCluster {
    fn schema_registry_url(&self) -> Option<String> {
        self.service_address(NAME).map(|address| format!("http://{address}"))
    }

    fn black_hole_schema_registry(&self) -> Result<FaultGuard, ClusterError> {
        self.black_hole_service(NAME)
    }

    fn delay_schema_registry(&self, by: Duration) -> Result<FaultGuard, ClusterError> {
        self.delay_service(NAME, by)
    }
}

fn start(listener: ServiceListener, logs: ServiceLogs) -> ServiceStart {
    Box::pin(async move {
        let store = Store::open(logs).await?;
        Ok(Box::pin(http::serve(listener, store)) as ServiceTask)
    })
}
