//! The tools that health checks use to see whether a cluster is up.
//!
//! They need only the metadata that a bootstrap server returns, so they also work in a container
//! that cannot reach the advertised addresses.

use std::time::Duration;

use anyhow::{Context as _, anyhow};
use milena::metadata::{MetadataView, MetadataWatch};

use crate::args::Global;
use crate::client::{self, Scope};
use crate::cluster::Cluster;
use crate::output::print;
use crate::{Outcome, metadata_cmd};

/// Prints the first and the last line of each entry of `kafka-broker-api-versions`. Health checks
/// use only those and the exit code.
pub(super) async fn print_addresses(global: &Global) -> anyhow::Result<Outcome> {
    print_from_metadata(global, |view| {
        let entries = view.cluster.nodes().map(|node| {
            let rack = node.rack.as_deref().unwrap_or("null");
            format!("{}:{} (id: {} rack: {rack}) -> (\n)\n", node.host, node.port, node.id)
        });
        Ok(entries.collect())
    })
    .await
}

pub(super) async fn print_cluster_id(global: &Global) -> anyhow::Result<Outcome> {
    print_from_metadata(global, |view| {
        let id = view.cluster.cluster_id().context("the cluster has no id")?;
        Ok(format!("Cluster ID: {id}\n"))
    })
    .await
}

async fn print_from_metadata(
    global: &Global,
    format: impl FnOnce(&MetadataView) -> anyhow::Result<String>,
) -> anyhow::Result<Outcome> {
    Cluster::with(global, async |cluster| {
        let admin = client::admin(cluster, &[], Scope::Shown)?;
        let metadata = admin.metadata();
        drop(metadata.refresh());

        let view = tokio::select! {
            error = metadata.authentication_failed() => Err(error.into()),
            view = metadata_cmd::first_view(&metadata, client::api_timeout(cluster, &[])) => view,
        };
        admin.close().await;

        let view = view?;
        print(&format(&view)?)
    })
    .await
}

/// Waits until the cluster has at least `expected` brokers.
///
/// A refused login is tried again like any other failure, because another container may be about
/// to create the user.
pub(super) async fn wait_until_ready(
    global: &Global,
    expected: usize,
    timeout_seconds: u32,
) -> anyhow::Result<Outcome> {
    Cluster::with(global, async |cluster| {
        let admin = client::admin(cluster, &[], Scope::Watched)?;
        let metadata = admin.metadata();
        drop(metadata.refresh());

        let timeout = Duration::from_secs(timeout_seconds.into());
        let waited = tokio::time::timeout(timeout, wait_for_brokers(&metadata, expected)).await;
        let view = metadata.view();
        admin.close().await;

        waited.map(|()| Outcome::Done).map_err(|_| {
            let found = broker_count(&view);
            let advice = match &view.last_failure {
                _ if found > 0 => ": set MILENA_BROKERS in the broker's container".to_owned(),
                Some(failure) => format!(": {failure}"),
                None => format!(": no response from {}", cluster.bootstrap()),
            };
            anyhow!("found {found} of {expected} brokers within {timeout_seconds} s{advice}")
        })
    })
    .await
}

async fn wait_for_brokers(metadata: &MetadataWatch, expected: usize) {
    let mut view = metadata.changed(0).await;
    while broker_count(&view) < expected {
        view = metadata.changed(view.version).await;
    }
}

/// Until a broker has responded, the view lists the bootstrap servers, which do not count.
fn broker_count(view: &MetadataView) -> usize {
    if view.cluster.is_bootstrap() { 0 } else { view.cluster.nodes().len() }
}
