//! [`Variables`]: the ids and epochs that later requests take from earlier responses.
//!
//! `"$generation"` is a variable of the client that sends the request, `"$b.member"` one of the
//! client `b`, and `"$generation+1"` or `"$generation+-1"` is a near miss. Each cluster fills in
//! its own values.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use milena_protocol::ApiKey;
use serde_json::{Value, json};

use super::batch;
use super::transcript::Step;

/// Where responses have the values of variables.
const SOURCES: [(ApiKey, &str, &str); 13] = [
    (ApiKey::JoinGroup, "/member_id", "member"),
    (ApiKey::JoinGroup, "/generation_id", "generation"),
    (ApiKey::ConsumerGroupHeartbeat, "/member_id", "member"),
    (ApiKey::ConsumerGroupHeartbeat, "/member_epoch", "generation"),
    (ApiKey::ConsumerGroupHeartbeat, "/assignment/topic_partitions", "assignment"),
    (ApiKey::ShareGroupHeartbeat, "/member_epoch", "generation"),
    (ApiKey::InitProducerId, "/producer_id", "producer_id"),
    (ApiKey::InitProducerId, "/producer_epoch", "producer_epoch"),
    (ApiKey::EndTxn, "/producer_id", "producer_id"),
    (ApiKey::EndTxn, "/producer_epoch", "producer_epoch"),
    (ApiKey::Fetch, "/session_id", "session"),
    (
        ApiKey::ShareFetch,
        "/responses/0/partitions/0/acquired_records/0/first_offset",
        "first_acquired",
    ),
    (
        ApiKey::ShareFetch,
        "/responses/0/partitions/0/acquired_records/0/last_offset",
        "last_acquired",
    ),
];

/// An id that no topic has.
pub(super) const UNKNOWN_ID: &str = "UnknownUnknownUnknownA";

#[derive(Debug)]
pub(super) struct Variables {
    /// Replaces `~` in names.
    pub(super) prefix: String,
    topic_id: Value,
    /// By `CLIENT.NAME`.
    values: BTreeMap<String, Value>,
}

impl Variables {
    pub(super) fn new(prefix: String) -> Self {
        Self { prefix, topic_id: json!(UNKNOWN_ID), values: BTreeMap::new() }
    }

    /// Returns a request with the values of its variables.
    pub(super) fn fill(&self, client: &str, value: &Value) -> Result<Value> {
        match value {
            Value::Array(items) => items.iter().map(|item| self.fill(client, item)).collect(),
            Value::Object(fields) => {
                fields.iter().map(|(name, value)| Ok((name, self.fill(client, value)?))).collect()
            }
            Value::String(text) => match text.strip_prefix('$') {
                Some(variable) => self.get(client, variable),
                None => Ok(json!(text.replace('~', &self.prefix))),
            },
            other => Ok(other.clone()),
        }
    }

    fn get(&self, client: &str, variable: &str) -> Result<Value> {
        if let Some((variable, addend)) = variable.rsplit_once('+') {
            return Ok(json!(
                self.get(client, variable)?.as_i64().unwrap_or(0) + addend.parse::<i64>()?
            ));
        }
        let (client, name) = variable.split_once('.').unwrap_or((client, variable));
        if let Some(value) = self.values.get(&format!("{client}.{name}")) {
            return Ok(value.clone());
        }
        let topic = format!("{}topic", self.prefix);
        Ok(match name {
            "topic_id" => self.topic_id.clone(),
            "name" => json!(format!("member-{client}")),
            "long" => json!(self.prefix.clone() + &"x".repeat(5_000)),
            // Version 0 of the consumer protocol, with one topic and empty user data. The
            // assignment has partition 0.
            "subscription" => {
                json!(format!("\0\0\0\0\0\x01\0{}{topic}\0\0\0\0", char::from(topic.len() as u8)))
            }
            "partition_0" => json!(format!(
                "\0\0\0\0\0\x01\0{}{topic}\0\0\0\x01\0\0\0\0\0\0\0\0",
                char::from(topic.len() as u8)
            )),
            "member" => json!(""),
            "generation" => json!(-1),
            "assignment" => json!([]),
            "producer_id" => json!(1_i64 << 40),
            "producer_epoch" | "sequence" | "session" | "session_epoch" | "first_acquired"
            | "last_acquired" => json!(0),
            _ => bail!("unknown variable ${name}"),
        })
    }

    /// Takes the values from a response, as a client would.
    pub(super) fn learn(
        &mut self,
        Step { client, api, request, .. }: &Step,
        response: &Value,
    ) -> Result<()> {
        if !matches!(response["error_code"].as_str(), None | Some("NONE" | "MEMBER_ID_REQUIRED")) {
            return Ok(());
        }
        let request = self.fill(client, request)?;
        let mut set = |name, value| _ = self.values.insert(format!("{client}.{name}"), value);
        for (_, path, name) in SOURCES.into_iter().filter(|(source, ..)| source == api) {
            if let Some(value) = response.pointer(path).filter(|value| !value.is_null()) {
                set(name, value.clone());
            }
        }
        if response.get("producer_epoch").is_some() {
            set("sequence", json!(0));
        }
        if let Some(sequence) =
            request["topic_data"][0]["partition_data"][0]["records"]["sequence"].as_i64()
            && response["responses"][0]["partition_responses"][0]["error_code"] == "NONE"
        {
            set("sequence", json!((sequence + batch::RECORDS) % (1 << 31)));
        }
        if let Some(epoch) =
            request["session_epoch"].as_i64().or(request["share_session_epoch"].as_i64())
        {
            set("session_epoch", json!(epoch + 1));
        }
        if matches!(api, ApiKey::CreateTopics | ApiKey::Metadata) {
            for topic in response["topics"].as_array().into_iter().flatten() {
                if topic["name"] == format!("{}topic", self.prefix)
                    && topic["topic_id"].as_str().is_some_and(|id| !id.is_empty())
                {
                    self.topic_id = topic["topic_id"].clone();
                }
            }
        }
        Ok(())
    }
}
