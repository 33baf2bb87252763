//! Removes from a response what differs between any two clusters: ids, addresses, times, texts for
//! humans, and the order of lists.

use serde_json::{Map, Value, json};

use super::layout::Layout;
use super::target::PREFIX_MARK;

/// Timestamps in requests are earlier than this, so a later one is from a broker's clock.
const BROKER_TIMES_FROM_MS: i64 = 1_750_000_000_000;

/// Normalises a value of this kind, and leaves out the fields that have their default. `prefix` is
/// that of the conversation's names.
pub(super) fn normalise(layout: Layout, kind: &str, value: &mut Value, prefix: &str) {
    match value {
        Value::Array(items) => {
            items.retain(|item| !is_foreign(item, prefix));
            // Nearly all conversations create a topic. It is enough to compare its dozens of
            // defaults in DescribeConfigs.
            items.retain(|item| {
                !kind.starts_with("CreateTopics")
                    || item["config_source"].as_i64().is_none_or(|source| source == 1)
            });
            items.iter_mut().for_each(|item| normalise(layout, kind, item, prefix));
            items.sort_by_cached_key(Value::to_string);
        }
        Value::Object(fields) => {
            for field in layout.fields(kind) {
                let Some(mut value) = fields.remove(&field.name) else { continue };
                normalise(layout, &field.kind, &mut value, prefix);
                mask(&field.name, &mut value);
                let is_for_humans =
                    field.name.ends_with("error_message") || field.name == "documentation";
                if !is_for_humans && value != field.default {
                    fields.insert(field.name.clone(), value);
                }
            }
        }
        Value::String(id) if kind == "uuid" && !id.is_empty() => *value = json!("*"),
        Value::String(text) => *text = format!("{:.100}", text.replace(prefix, "~")),
        _ => {}
    }
}

/// Whether an item of a list, such as that of all groups, belongs to another conversation or to the
/// brokers.
fn is_foreign(item: &Value, prefix: &str) -> bool {
    let is_listed_shared_group = item["group_id"] == "" && item.get("error_code").is_none();
    let own_fields = item.as_object().into_iter().flat_map(Map::values);
    let mut names = own_fields.chain([&item["entity"][0]["entity_name"]]).filter_map(Value::as_str);
    is_listed_shared_group
        || names.any(|name| {
            name.starts_with("__") || (name.starts_with(PREFIX_MARK) && !name.starts_with(prefix))
        })
}

/// Replaces a value that the cluster chooses. Whether there is a value at all remains visible.
fn mask(name: &str, value: &mut Value) {
    let text = value.as_str().unwrap_or_default();
    let number = value.as_i64().unwrap_or(-1);
    let is_chosen = match name {
        "producer_id" | "node_id" | "controller_id" | "port" => number >= 0,
        "session_id" => number > 0,
        "cluster_id" => !text.is_empty(),
        "host" => ["localhost", "127.0.0.1"].contains(&text),
        // The id that a coordinator gives to a member ends with a UUID.
        "member_id" | "leader" => text.len() >= 22,
        _ => {
            name.contains("time")
                && (BROKER_TIMES_FROM_MS..2 * BROKER_TIMES_FROM_MS).contains(&number)
        }
    };
    if is_chosen {
        *value = json!("*");
    }
}
