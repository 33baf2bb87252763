//! Changes settings and quotas while the cluster runs.

use milena_broker::simulation::setting_names;
use milena_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use milena_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use milena_protocol::messages::{AlterClientQuotasRequest, IncrementalAlterConfigsRequest};

use super::{controller, send};
use crate::choices::{DrawnSettings, Setting};
use crate::note;
use crate::plan::TOPIC;
use crate::sim::Sim;

/// The type and the name of a resource with settings.
type Resource = (i8, &'static str);

const OF_TOPIC: Resource = (2, TOPIC);
const OF_ALL_BROKERS: Resource = (4, "");
const SET: i8 = 0;
const DELETE: i8 = 1;

/// The quotas of each client.
pub(crate) const QUOTAS: &[Setting] = &[
    Setting::range("producer_byte_rate", 100, 1_000_000).percent(80),
    Setting::range("consumer_byte_rate", 100, 1_000_000).percent(60),
    Setting::range("request_percentage", 1, 100).percent(10),
    Setting::range(CONNECTION_RATE, 1, 10).percent(10),
];
/// The only quota that applies to an IP address. All others apply to a client id.
const CONNECTION_RATE: &str = "connection_creation_rate";

/// Sets `values`, and returns the other `names` to their defaults. Returns whether that has
/// succeeded.
async fn alter(sim: &Sim, resource: Resource, names: Vec<&str>, values: &DrawnSettings) -> bool {
    let change = |name: &str| AlterableConfig {
        name: name.to_owned(),
        config_operation: if values.get(name).is_some() { SET } else { DELETE },
        value: values.get(name).map(str::to_owned),
    };
    let resources = vec![AlterConfigsResource {
        resource_type: resource.0,
        resource_name: resource.1.to_owned(),
        configs: names.into_iter().map(change).collect(),
    }];
    let request = IncrementalAlterConfigsRequest { resources, ..Default::default() };
    let response =
        send(sim, controller(sim), 1, &request).await.and_then(|mut all| all.responses.pop());
    note!(sim.trace, "the settings of {resource:?} become {values:?}: {response:?}");
    sim.note_log_configs();
    response.is_some_and(|response| response.error_code.is_ok())
}

/// Replaces the settings of the topic, or the defaults of all topics, by those that are drawn for
/// `owner`.
pub(crate) async fn change_log_settings(sim: &Sim, owner: &str, is_default: bool) {
    let mut drawn = sim.plan.cluster.draw_log_settings(&sim.plan.choices, owner);
    let (names, broker_names) = setting_names().1.into_iter().unzip();
    if is_default {
        let (defaults, own) = sim.plan.cluster.split_defaults(&drawn);
        alter(sim, OF_ALL_BROKERS, broker_names, &defaults).await;
        drawn = own;
    }
    if alter(sim, OF_TOPIC, names, &drawn).await {
        sim.visit("cluster: the topic's settings changed");
    }
}

/// Replaces the brokers' values of the settings in `table`. Returns whether that has succeeded.
pub(crate) async fn set_on_brokers(sim: &Sim, table: &[Setting], values: &DrawnSettings) -> bool {
    alter(sim, OF_ALL_BROKERS, table.iter().map(Setting::name).collect(), values).await
}

/// Applies the brokers' replication throttles to all replicas of the topic.
pub(crate) async fn throttle_replicas(sim: &Sim) {
    let names =
        ["follower.replication.throttled.replicas", "leader.replication.throttled.replicas"];
    let mut all = DrawnSettings::default();
    names.into_iter().for_each(|name| all.set(name, "*"));
    alter(sim, OF_TOPIC, names.to_vec(), &all).await;
}

/// Replaces the [`QUOTAS`] of all clients. Returns whether that has succeeded.
pub(crate) async fn set_quotas(sim: &Sim, values: &DrawnSettings) -> bool {
    let entry = |entity_type: &str, is_for_address: bool| {
        let keys = QUOTAS
            .iter()
            .map(Setting::name)
            .filter(|key| (*key == CONNECTION_RATE) == is_for_address);
        let operation = |key: &str| OpData {
            key: key.to_owned(),
            value: values.number(key).unwrap_or(0) as f64,
            remove: values.get(key).is_none(),
        };
        let entity = EntityData { entity_type: entity_type.to_owned(), entity_name: None };
        EntryData { entity: vec![entity], ops: keys.map(operation).collect() }
    };
    let entries = vec![entry("client-id", false), entry("ip", true)];
    let response =
        send(sim, controller(sim), 1, &AlterClientQuotasRequest { entries, ..Default::default() })
            .await;
    note!(sim.trace, "the quotas become {values:?}: {response:?}");
    response.is_some_and(|response| response.entries.iter().all(|entry| entry.error_code.is_ok()))
}
