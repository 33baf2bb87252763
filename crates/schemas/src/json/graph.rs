//! [`Graph`]: the subschemas of a JSON Schema, with each `$ref` resolved.
//!
//! The validator has no limit for its time and its stack, and a small schema can need exponential
//! time. So the graph counts first how many subschemas the validator would apply at most.

use std::collections::{BTreeMap, HashMap};

use percent_encoding::percent_decode_str;
use serde_json::Value;
use url::Url;

use crate::codec::check_name;
use crate::error::{Error, Result};

/// How deeply subschemas may be nested during a validation. Each level uses the caller's stack.
const APPLIED_DEPTH_MAX: usize = 128;
const NODES_MAX: usize = 50_000;

/// Keywords with subschemas for the same value, for the members of an object, and for the items of
/// an array.
const SAME_VALUE: [&str; 7] = ["allOf", "anyOf", "oneOf", "not", "if", "then", "else"];
const EACH_MEMBER: [&str; 2] = ["propertyNames", "unevaluatedProperties"];
const EACH_ITEM: [&str; 3] = ["additionalItems", "contains", "unevaluatedItems"];
/// Keywords with an object of subschemas.
const BY_NAME: [&str; 6] =
    ["properties", "patternProperties", "dependencies", "dependentSchemas", "definitions", "$defs"];
const FOR_EXAMPLES: [&str; 11] = [
    "type",
    "const",
    "enum",
    "default",
    "examples",
    "format",
    "minimum",
    "exclusiveMinimum",
    "maximum",
    "minLength",
    "minItems",
];

/// The numbers are indexes of `Graph::nodes`.
#[derive(Default)]
pub(super) struct Node {
    /// The keywords from which an example is made.
    pub(super) keywords: serde_json::Map<String, Value>,
    pub(super) same_value: Vec<(&'static str, usize)>,
    pub(super) properties: BTreeMap<String, usize>,
    other_members: Option<usize>,
    each_member: Vec<usize>,
    pub(super) first_items: Vec<usize>,
    pub(super) each_item: Vec<usize>,
    /// The number of names that an object may need. The validator's error lists each missing one.
    required: usize,
    /// The length of `enum`, which the validator searches for each value.
    listed: usize,
}

/// The root is the first node.
pub(super) struct Graph {
    pub(super) nodes: Vec<Node>,
    pub(super) patterns: Vec<String>,
    /// The target of such a reference depends on the path to it.
    pub(super) has_dynamic_ref: bool,
}

/// Subschemas are identified by their addresses.
#[derive(Default)]
struct Builder<'a> {
    /// Documents, and subschemas with an `$id` or an anchor.
    by_url: HashMap<Url, &'a Value>,
    bases: HashMap<*const Value, Url>,
    indexes: HashMap<*const Value, usize>,
    found: Vec<&'a Value>,
    /// Draft 4 has `id` instead of `$id`.
    id_keyword: &'static str,
    /// Before draft 2019-09, an id beside a `$ref` is ignored.
    is_old_draft: bool,
}

impl Graph {
    /// The first document is the root.
    pub(super) fn new(documents: &[(Url, &Value)]) -> Result<Self> {
        let mut builder = Builder::default();
        for (url, document) in documents {
            let is_draft_4 =
                document["$schema"].as_str().is_some_and(|draft| draft.contains("draft-04"));
            builder.id_keyword = if is_draft_4 { "id" } else { "$id" };
            builder.is_old_draft =
                document["$schema"].as_str().is_none_or(|draft| draft.contains("draft-0"));
            builder.by_url.entry(url.clone()).or_insert(document);
            builder.scan(document, url)?;
        }

        let mut graph = Self { nodes: Vec::new(), patterns: Vec::new(), has_dynamic_ref: false };
        builder.index_of(documents[0].1);
        while let Some(&schema) = builder.found.get(graph.nodes.len()) {
            graph.nodes.push(builder.node(schema)?);
            graph.has_dynamic_ref |=
                schema.get("$dynamicRef").or(schema.get("$recursiveRef")).is_some();
            graph.patterns.extend(schema["pattern"].as_str().map(str::to_owned));
            if let Some(by_pattern) = schema["patternProperties"].as_object() {
                graph.patterns.extend(by_pattern.keys().cloned());
            }
        }

        // Null has no members and no items, so this follows only the subschemas that apply to the
        // same value.
        let mut steps_left = 20 * NODES_MAX;
        for index in 0..graph.nodes.len() {
            graph.count(index, &Value::Null, 0, &mut steps_left).ok_or_else(|| {
                Error::invalid_schema(
                    "its `$ref`s form a cycle, or apply too many subschemas to one value",
                )
            })?;
        }

        Ok(graph)
    }

    /// Fails if the validation of this value could take too long.
    pub(super) fn check_cost(&self, value: &Value, json_bytes: usize) -> Result<()> {
        let mut steps_left = json_bytes.saturating_mul(2).saturating_add(100_000);
        self.count(0, value, 0, &mut steps_left).ok_or_else(|| {
            Error::invalid_record(
                "the data is nested too deeply for its schema, or its validation needs too many \
                 steps",
            )
        })
    }

    /// Subtracts the cost of applying a subschema to `value` from `steps_left`. Returns `None` if
    /// the steps run out or the nesting is too deep.
    fn count(
        &self,
        index: usize,
        value: &Value,
        depth: usize,
        steps_left: &mut usize,
    ) -> Option<()> {
        if depth >= APPLIED_DEPTH_MAX {
            return None;
        }

        let size = match value {
            Value::Object(members) => members.len(),
            Value::Array(items) => items.len(),
            _ => 0,
        };
        let node = &self.nodes[index];
        let missing = if value.is_object() { node.required.saturating_sub(size) } else { 0 };
        let steps = 1 + size / 16 + missing / 8 + node.listed / 256;
        *steps_left = steps_left.checked_sub(steps)?;

        let mut apply =
            |index: &usize, value: &Value| self.count(*index, value, depth + 1, steps_left);
        node.same_value.iter().try_for_each(|(_, index)| apply(index, value))?;
        for (name, member) in value.as_object().into_iter().flatten() {
            let own = node.properties.get(name).or(node.other_members.as_ref());
            own.into_iter().chain(&node.each_member).try_for_each(|index| apply(index, member))?;
        }
        for (position, item) in value.as_array().into_iter().flatten().enumerate() {
            let own = node.first_items.get(position);
            own.into_iter().chain(&node.each_item).try_for_each(|index| apply(index, item))?;
        }

        Some(())
    }
}

/// Returns the subschema, or the subschemas of an array.
fn one_or_many(value: Option<&Value>) -> &[Value] {
    value.map_or(&[], |value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice))
}

fn join(base: &Url, reference: &str) -> Result<Url> {
    check_name(reference)?;
    let mut url = base
        .join(reference)
        .map_err(|error| Error::invalid_schema(format_args!("`{reference}`: {error}")))?;

    check_name(url.path())?;
    if url.fragment() == Some("") {
        url.set_fragment(None);
    }
    Ok(url)
}

impl<'a> Builder<'a> {
    /// Notes the base URL of a subschema, and of all within it.
    fn scan(&mut self, schema: &'a Value, base: &Url) -> Result<()> {
        if self.bases.len() >= NODES_MAX {
            return Err(Error::invalid_schema(format_args!(
                "it has more than {NODES_MAX} subschemas"
            )));
        }

        let mut base = base.clone();
        if let Some(id) = schema[self.id_keyword].as_str()
            && !(self.is_old_draft && schema.get("$ref").is_some())
        {
            base = join(&base, id)?;
            self.by_url.entry(base.clone()).or_insert(schema);
            base.set_fragment(None);
        }

        for anchor in
            ["$anchor", "$dynamicAnchor"].iter().filter_map(|keyword| schema[keyword].as_str())
        {
            self.by_url.entry(join(&base, &format!("#{anchor}"))?).or_insert(schema);
        }

        let direct = SAME_VALUE.iter().chain(&EACH_MEMBER).chain(&EACH_ITEM).chain(&[
            "items",
            "prefixItems",
            "additionalProperties",
        ]);
        let named = BY_NAME
            .iter()
            .filter_map(|keyword| schema[keyword].as_object())
            .flat_map(serde_json::Map::values);
        for inner in direct.flat_map(|keyword| one_or_many(schema.get(keyword))).chain(named) {
            self.scan(inner, &base)?;
        }

        self.bases.insert(schema, base);
        Ok(())
    }

    fn index_of(&mut self, schema: &'a Value) -> usize {
        *self.indexes.entry(schema).or_insert_with(|| {
            self.found.push(schema);
            self.found.len() - 1
        })
    }

    fn resolve(&mut self, schema: &'a Value, reference: &str) -> Result<&'a Value> {
        let unknown = || {
            Error::invalid_schema(format_args!(
                "the `$ref` `{reference}` is neither in the schema nor in its references. Files \
                 and hosts are never read: add it as a reference"
            ))
        };

        let mut url =
            join(self.bases.get(&std::ptr::from_ref(schema)).ok_or_else(unknown)?, reference)?;
        let pointer = url
            .fragment()
            .filter(|text| text.starts_with('/'))
            .map(|text| percent_decode_str(text).decode_utf8_lossy().into_owned());
        if pointer.is_some() {
            url.set_fragment(None);
        }

        let resource = *self.by_url.get(&url).ok_or_else(unknown)?;
        let target = resource.pointer(&pointer.unwrap_or_default()).ok_or_else(unknown)?;

        // A pointer can lead into an unknown keyword, such as OpenAPI's `components`.
        if !self.bases.contains_key(&std::ptr::from_ref(target)) {
            let base = self.bases.get(&std::ptr::from_ref(resource)).cloned().unwrap_or(url);
            self.scan(target, &base)?;
        }
        Ok(target)
    }

    fn node(&mut self, schema: &'a Value) -> Result<Node> {
        let length = |list: &Value| list.as_array().map_or(0, Vec::len);
        let dependent = ["dependencies", "dependentRequired"]
            .into_iter()
            .filter_map(|keyword| schema[keyword].as_object())
            .flat_map(serde_json::Map::values);
        let required = dependent.chain([&schema["required"]]).map(length).sum();
        let mut node = Node { required, listed: length(&schema["enum"]), ..Node::default() };

        if let Some(reference) = schema["$ref"].as_str() {
            let target = self.resolve(schema, reference)?;
            node.same_value.push(("$ref", self.index_of(target)));
        }

        for (keyword, value) in schema.as_object().into_iter().flatten() {
            let keyword = keyword.as_str();
            let members = value.as_object().into_iter().flatten();
            let subschemas = one_or_many(Some(value)).iter();
            if let Some(keyword) = SAME_VALUE.into_iter().find(|known| *known == keyword) {
                node.same_value.extend(subschemas.map(|inner| (keyword, self.index_of(inner))));
                continue;
            }
            match keyword {
                "dependencies" | "dependentSchemas" => {
                    node.same_value
                        .extend(members.map(|(_, inner)| ("dependencies", self.index_of(inner))));
                }
                "properties" => {
                    node.properties
                        .extend(members.map(|(name, inner)| (name.clone(), self.index_of(inner))));
                }
                "patternProperties" => {
                    node.each_member.extend(members.map(|(_, inner)| self.index_of(inner)));
                }
                "additionalProperties" if !value.is_array() => {
                    node.other_members = Some(self.index_of(value));
                }
                "items" | "prefixItems" if value.is_array() => {
                    node.first_items = subschemas.map(|inner| self.index_of(inner)).collect();
                }
                _ if EACH_MEMBER.contains(&keyword) => {
                    node.each_member.extend(subschemas.map(|inner| self.index_of(inner)));
                }
                _ if keyword == "items" || EACH_ITEM.contains(&keyword) => {
                    node.each_item.extend(subschemas.map(|inner| self.index_of(inner)));
                }
                _ if FOR_EXAMPLES.contains(&keyword) => {
                    node.keywords.insert(keyword.to_owned(), value.clone());
                }
                _ => {}
            }
        }

        Ok(node)
    }
}
