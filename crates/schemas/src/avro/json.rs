//! Converts between Avro and plain JSON: logical types are text, and other bytes are base64.
//!
//! The value of a union is printed plain if the [`Encoder`] gives that JSON the same branch again,
//! and else as `{"NAME": value}`. For example, `5` in `["int", "long"]` is an int, so the long 5 is
//! printed as `{"long": 5}`, while the long 5000000000 needs no name.

use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Map, Value};

use super::binary::{END_OF_BLOCKS, Input, write_bytes, write_count, write_long};
use super::logical::Logical;
use super::nodes::{Field, Kind, Node, NodeId, Nodes, Type};
use crate::codec::{
    BYTES_KEY, DEPTH_MAX, JsonOutput, escape_key, escaped_bytes, json_object, mismatch,
    narrow_float, output_limit, too_deep, too_large, unescape_key,
};
use crate::error::{Error, Result};

/// In a larger union, the printer names a branch without trying the others, which bounds its time
/// for each value.
const TRIED_BRANCHES_MAX: usize = 16;

pub(super) fn print(nodes: &Nodes, input: &mut Input<'_>, out: &mut Vec<u8>) -> Result<()> {
    Printer { nodes, json: JsonOutput::new(out, input.rest.len()) }.print(nodes.root(), input)
}

struct Printer<'a> {
    nodes: &'a Nodes,
    json: JsonOutput<'a>,
}

impl Printer<'_> {
    fn print(&mut self, node: &Node, input: &mut Input<'_>) -> Result<()> {
        let nodes = self.nodes;
        match &node.kind {
            Kind::Null => self.json.value(()),
            Kind::Boolean => self.json.value(input.boolean()?),
            Kind::Int => self.integer(node, input.int()?.into()),
            Kind::Long => self.integer(node, input.long()?),
            Kind::Float => input.float().and_then(|number| self.json.float(number)),
            Kind::Double => input.double().and_then(|number| self.json.float(number)),
            Kind::Bytes => self.bytes(node, input.bytes()?),
            Kind::Fixed(size) => self.bytes(node, input.fixed(*size)?),
            Kind::String => self.json.text(input.bytes()?),
            Kind::Enum { symbols, .. } => self.json.value(input.choice(symbols)?.1),
            Kind::Union(branches) => {
                let (index, id) = input.choice(branches)?;
                if self.needs_name(branches, index, *input)? {
                    self.between(*b"{}", |this| this.member(&nodes[*id].name, *id, input))
                } else {
                    self.print(&nodes[*id], input)
                }
            }
            Kind::Array(item) => self.between(*b"[]", |this| {
                input.items(|input, index| {
                    if index > 0 {
                        this.json.out.push(b',');
                    }
                    this.print(&nodes[*item], input).map_err(|error| error.in_item(index))
                })
            }),
            Kind::Map(value) => self.between(*b"{}", |this| {
                input.items(|input, _| this.member(&escape_key(input.bytes()?), *value, input))
            }),
            Kind::Record(fields) => self.between(*b"{}", |this| {
                input.nested(fields.len(), |input| {
                    fields.iter().try_for_each(|field| this.member(&field.name, field.node, input))
                })
            }),
        }
    }

    fn between(
        &mut self,
        [open, close]: [u8; 2],
        print: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<()> {
        self.json.out.push(open);
        print(self)?;
        self.json.out.push(close);
        Ok(())
    }

    /// Whether the plain JSON of the value at `input` could be taken for another branch, or for the
    /// name of one.
    fn needs_name(
        &mut self,
        branches: &[NodeId],
        index: usize,
        mut input: Input<'_>,
    ) -> Result<bool> {
        let nodes = self.nodes;
        let node = &self.nodes[branches[index]];
        let all = || branches.iter().map(|id| &nodes[*id]);
        let is_name = |key: &str| key == BYTES_KEY || all().any(|branch| branch.name == key);
        let is_object = |node: &&Node| matches!(node.kind, Kind::Record(_) | Kind::Map(_));

        Ok(match &node.kind {
            Kind::Null | Kind::Boolean | Kind::Array(_) => false,
            Kind::Record(_) | Kind::Map(_) if all().filter(is_object).nth(1).is_some() => true,
            Kind::Record(fields) => matches!(&fields[..], [field] if is_name(&field.name)),
            Kind::Map(_) => input.block()? > 0 && is_name(&escape_key(input.bytes()?)),
            _ if !has_choice(nodes, branches) => false,
            Kind::String => input.string().is_err(),
            _ if branches.len() > TRIED_BRANCHES_MAX => true,
            _ => {
                // Try it out: print the plain JSON, and see which branch the encoder gives it.
                let start = self.json.out.len();
                self.print(node, &mut input)?;
                let out = &mut *self.json.out;
                let plain = serde_json::from_slice(&out[start..]).map_err(Error::invalid_record)?;
                let chosen = Encoder::new(nodes, 0, out).encode_union(branches, &plain, out);
                out.truncate(start);
                chosen.ok() != Some(index)
            }
        })
    }

    fn member(&mut self, name: &str, node: NodeId, input: &mut Input<'_>) -> Result<()> {
        self.json.key(name)?;
        self.print(&self.nodes[node], input).map_err(|error| error.in_field(name))
    }

    fn integer(&mut self, node: &Node, number: i64) -> Result<()> {
        match node.logical.and_then(|logical| logical.print_number(number)) {
            Some(text) => self.json.value(text),
            None => self.json.value(number),
        }
    }

    fn bytes(&mut self, node: &Node, bytes: &[u8]) -> Result<()> {
        let Some(logical) = node.logical else {
            return self.json.value(BASE64_STANDARD.encode(bytes));
        };
        match logical.print_bytes(bytes) {
            Some(text) => self.json.value(text),
            None => self.json.escape(bytes),
        }
    }
}

/// Whether a union has several branches besides null.
fn has_choice(nodes: &Nodes, branches: &[NodeId]) -> bool {
    branches.iter().filter(|id| nodes[**id].type_of() != Type::Null).nth(1).is_some()
}

/// Writes JSON as Avro.
pub(super) struct Encoder<'a> {
    nodes: &'a Nodes,
    /// A default has the form of the specification: no text for logical types, and a character for
    /// each byte.
    is_in_default: bool,
    depth: usize,
    /// Limits the work of one conversion, because nested unions and defaults can take exponential
    /// time.
    steps_left: usize,
    limit: usize,
}

impl<'a> Encoder<'a> {
    pub(super) fn new(nodes: &'a Nodes, json_bytes: usize, out: &[u8]) -> Self {
        let steps_left = json_bytes.saturating_mul(16).saturating_add(1 << 17);
        Self {
            nodes,
            is_in_default: false,
            depth: 0,
            steps_left,
            limit: out.len() + output_limit(json_bytes),
        }
    }

    pub(super) fn encode_missing(&mut self, field: &Field, out: &mut Vec<u8>) -> Result<()> {
        match &field.default {
            Some(default) => self.encode_default(&self.nodes[field.node], default, out),
            None => Err(Error::invalid_record("it is missing, and has no default")),
        }
    }

    pub(super) fn encode_default(
        &mut self,
        node: &Node,
        default: &Value,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let was_in_default = std::mem::replace(&mut self.is_in_default, true);
        let result = self.encode(node, default, out);
        self.is_in_default = was_in_default;

        result
            .map_err(|error| if was_in_default { error } else { error.context("invalid default") })
    }

    pub(super) fn encode(&mut self, node: &Node, value: &Value, out: &mut Vec<u8>) -> Result<()> {
        if self.steps_left == 0 || out.len() > self.limit {
            return Err(too_large());
        }
        if self.depth > DEPTH_MAX {
            return Err(too_deep());
        }

        self.steps_left -= 1;
        let level = usize::from(!matches!(node.kind, Kind::Union(_)));
        self.depth += level;

        let result = self.encode_value(node, value, out);
        self.depth -= level;
        result
    }

    fn encode_value(&mut self, node: &Node, value: &Value, out: &mut Vec<u8>) -> Result<()> {
        let nodes = self.nodes;
        match (&node.kind, value) {
            (Kind::Union(branches), _) => return self.encode_union(branches, value, out).map(drop),
            (Kind::Record(fields), Value::Object(members)) => {
                return self.encode_record(fields, members, out);
            }
            (Kind::Array(item), Value::Array(items)) => {
                write_count(items.len(), out);
                for (index, value) in items.iter().enumerate() {
                    self.encode(&nodes[*item], value, out).map_err(|error| error.in_item(index))?;
                }
                if !items.is_empty() {
                    out.push(END_OF_BLOCKS);
                }
            }
            (Kind::Map(item), Value::Object(members)) => {
                write_count(members.len(), out);
                for (key, value) in members {
                    write_bytes(&unescape_key(key), out);
                    self.encode(&nodes[*item], value, out).map_err(|error| error.in_field(key))?;
                }
                if !members.is_empty() {
                    out.push(END_OF_BLOCKS);
                }
            }
            _ => self
                .encode_scalar(node, value, out)
                .ok_or_else(|| mismatch(&describe(node), value))?,
        }
        Ok(())
    }

    fn encode_scalar(&self, node: &Node, value: &Value, out: &mut Vec<u8>) -> Option<()> {
        let logical = node.logical.filter(|_| !self.is_in_default);
        let integer = || value.as_i64().or_else(|| logical?.parse_number(value.as_str()?));
        let float = || match value.as_str() {
            Some(text @ ("NaN" | "Infinity" | "-Infinity")) => text.parse().ok(),
            _ => value.as_f64(),
        };

        let bytes = |size| match (logical, value) {
            (Some(logical), Value::String(text)) => logical.parse_bytes(text, size),
            // Refuse a number with more digits, because the JSON parser may have rounded it.
            (Some(logical), Value::Number(number)) => {
                let text = number.to_string();
                let may_be_rounded = number.is_f64() && text.len() > 16;
                if may_be_rounded { None } else { logical.parse_bytes(&text, size) }
            }
            (None, Value::String(text)) if self.is_in_default => {
                text.chars().map(|c| u8::try_from(c).ok()).collect()
            }
            (_, Value::Object(_)) => escaped_bytes(value),
            _ => BASE64_STANDARD.decode(value.as_str()?).ok(),
        };

        match &node.kind {
            Kind::Null => value.as_null()?,
            Kind::Boolean => out.push(value.as_bool()?.into()),
            Kind::Int => write_long(i32::try_from(integer()?).ok()?.into(), out),
            Kind::Long => write_long(integer()?, out),
            Kind::Float => out.extend(narrow_float(float()?)?.to_le_bytes()),
            Kind::Double => out.extend(float()?.to_le_bytes()),
            Kind::Bytes => write_bytes(&bytes(None)?, out),
            Kind::Fixed(size) => {
                out.extend(bytes(Some(*size)).filter(|bytes| bytes.len() == *size)?);
            }
            Kind::String if value.is_object() => write_bytes(&bytes(None)?, out),
            Kind::String => write_bytes(value.as_str()?.as_bytes(), out),
            Kind::Enum { symbols, .. } => {
                write_count(symbols.iter().position(|symbol| value == symbol)?, out);
            }
            _ => return None,
        }
        Some(())
    }

    fn encode_record(
        &mut self,
        fields: &[Field],
        members: &Map<String, Value>,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let nodes = self.nodes;
        self.steps_left = self.steps_left.saturating_sub(fields.len() / 8);

        let known_members =
            || fields.iter().filter(|field| members.contains_key(&field.name)).count();
        if !self.is_in_default && known_members() < members.len() {
            let unknown =
                members.keys().find(|name| fields.iter().all(|field| field.name != **name));
            return Err(Error::invalid_record("the schema has no such field")
                .in_field(unknown.map_or("", String::as_str)));
        }

        for field in fields {
            let result = match members.get(&field.name) {
                Some(value) => self.encode(&nodes[field.node], value, out),
                None => self.encode_missing(field, out),
            };
            result.map_err(|error| error.in_field(&field.name))?;
        }

        Ok(())
    }

    /// Writes the branch that the value names, or else the most natural one that fits, and returns
    /// its index.
    fn encode_union(
        &mut self,
        branches: &[NodeId],
        value: &Value,
        out: &mut Vec<u8>,
    ) -> Result<usize> {
        let nodes = self.nodes;
        let start = out.len();

        let all = || branches.iter().map(|id| &nodes[*id]).enumerate();
        let wrapper = value.as_object().filter(|members| members.len() == 1 && !self.is_in_default);
        let named = all().filter_map(|(index, node)| {
            Some((index, node, wrapper?.get(&node.name)?, Preference::Named))
        });
        let plain = all()
            .filter_map(|(index, node)| Some((index, node, value, Preference::of(node, value)?)));
        self.steps_left = self.steps_left.saturating_sub(branches.len() / 8);

        // The best branch so far, and an earlier one that fits equally well.
        let mut chosen = None;
        let mut rival = None;
        let mut inner_error = None;
        for (index, node, value, preference) in named.chain(plain) {
            // By the specification, a default has the first branch that fits.
            if chosen.is_some_and(|(_, best)| best < preference || self.is_in_default) {
                continue;
            }

            let end = out.len();
            write_count(index, out);
            match self.encode(node, value, out) {
                Ok(()) => {
                    out.drain(start..end);
                    rival = chosen
                        .replace((index, preference))
                        .filter(|(_, earlier)| *earlier == preference);
                    continue;
                }
                Err(error) if self.steps_left == 0 => return Err(error),
                // A value that names its branch must fit that branch. Otherwise `{"bytes": "99"}`,
                // which is too large for a one-digit decimal, could be written as a map of strings.
                Err(error) if preference == Preference::Named && has_choice(nodes, branches) => {
                    return Err(error);
                }
                Err(error) if error.has_field() => inner_error = inner_error.or(Some(error)),
                Err(_) => {}
            }
            out.truncate(end);
        }

        match (chosen, rival) {
            (Some((index, _)), None) => Ok(index),
            (Some((second, _)), Some((first, _))) => {
                let [first, second] = [first, second].map(|index| &nodes[branches[index]].name);
                Err(Error::invalid_record(format_args!(
                    "the value fits both {first} and {second}: name its branch, as in \
                     {{\"{first}\": ...}}"
                )))
            }
            (None, _) => Err(inner_error.unwrap_or_else(|| {
                let expected = Vec::from_iter(all().take(20).map(|(_, node)| describe(node)));
                mismatch(&expected.join(" or "), value)
            })),
        }
    }
}

/// How naturally a branch takes a JSON value, from the best to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Preference {
    /// The value is `{"NAME": value}`, as in Avro's own JSON encoding.
    Named,
    /// JSON has this type itself. The order of [`Type`] puts an int before a long, a double before
    /// a float, and a record before a map.
    Direct(Type),
    /// A text that is a symbol, a date, a decimal or NaN.
    Parsed,
    /// The last choice, because text is seldom meant as base64, and a number is seldom meant as a
    /// decimal.
    Bytes,
}

impl Preference {
    /// Returns `None` if the branch takes no JSON of this type.
    fn of(node: &Node, value: &Value) -> Option<Self> {
        match (node.type_of(), value) {
            (Type::Null, Value::Null)
            | (Type::Boolean, Value::Bool(_))
            | (Type::Int | Type::Long | Type::Float | Type::Double, Value::Number(_))
            | (Type::String, Value::String(_))
            | (Type::Array, Value::Array(_))
            | (Type::Record | Type::Map, Value::Object(_)) => Some(Self::Direct(node.type_of())),
            (Type::Enum | Type::Float | Type::Double, Value::String(_)) => Some(Self::Parsed),
            (_, Value::String(_)) if node.logical.is_some() => Some(Self::Parsed),
            (Type::Bytes | Type::Fixed, Value::String(_) | Value::Number(_)) => Some(Self::Bytes),
            (Type::String | Type::Bytes | Type::Fixed, _) if value.get(BYTES_KEY).is_some() => {
                Some(Self::Bytes)
            }
            _ => None,
        }
    }
}

fn describe(node: &Node) -> Cow<'_, str> {
    match (&node.kind, node.logical) {
        (_, Some(Logical::Decimal { precision, scale })) => format!(
            "a decimal in a string, with at most {precision} digits, {scale} of them after \
                the point"
        )
        .into(),
        (_, Some(logical)) => format!("a text like \"{}\"", logical.example()).into(),
        (Kind::Enum { symbols, .. }, _) => {
            format!("one of {}", symbols[..symbols.len().min(20)].join(", ")).into()
        }
        (Kind::Bytes, _) => "bytes in base64".into(),
        (Kind::Fixed(size), _) => format!("{size} bytes in base64").into(),
        _ => node.name.as_str().into(),
    }
}

pub(super) fn check_defaults(nodes: &Nodes) -> Result<()> {
    let mut out = Vec::new();
    let mut encoder = Encoder::new(nodes, 1 << 14, &out);
    for node in &nodes.all {
        let Kind::Record(fields) = &node.kind else { continue };
        for field in fields {
            let Some(default) = &field.default else { continue };
            let checked = encoder.encode_default(&nodes[field.node], default, &mut out);
            checked.map_err(|error| error.in_field(&field.name).in_field(&node.name))?;
        }
    }

    Ok(())
}

pub(super) fn example(nodes: &Nodes) -> String {
    example_of(nodes, nodes.root(), &mut Vec::new(), &mut 10_000)
        .unwrap_or_else(|| "null".to_owned())
}

/// Returns `None` for a record within itself, so that a union takes another branch, and an array
/// stays empty.
fn example_of<'a>(
    nodes: &'a Nodes,
    node: &'a Node,
    open: &mut Vec<&'a str>,
    steps_left: &mut usize,
) -> Option<String> {
    *steps_left = steps_left.checked_sub(1 + node.name.len() / 100)?;
    if let Some(logical) = node.logical {
        return Some(format!("\"{}\"", logical.example()));
    }

    let is_record = matches!(node.kind, Kind::Record(_));
    if open.len() >= DEPTH_MAX || is_record && open.contains(&node.name.as_str()) {
        return None;
    }

    open.push(&node.name);
    let mut inner = |id: NodeId| example_of(nodes, &nodes[id], open, steps_left);
    let json = match &node.kind {
        Kind::Null => Some("null".to_owned()),
        Kind::Boolean => Some("false".to_owned()),
        Kind::Int | Kind::Long => Some("0".to_owned()),
        Kind::Float | Kind::Double => Some("0.0".to_owned()),
        Kind::Bytes | Kind::String => Some("\"\"".to_owned()),
        Kind::Fixed(size) => {
            (*size <= 1_024).then(|| format!("\"{}\"", BASE64_STANDARD.encode(vec![0; *size])))
        }
        Kind::Enum { symbols, .. } => {
            symbols.first().map(|symbol| Value::from(symbol.as_str()).to_string())
        }
        Kind::Array(item) => Some(format!("[{}]", inner(*item).unwrap_or_default())),
        Kind::Map(value) => Some(json_object(inner(*value).map(|json| ("key", json)))),
        Kind::Union(branches) => {
            let is_null = |id: &NodeId| nodes[*id].kind == Kind::Null;
            let null = || branches.iter().any(is_null).then(|| "null".to_owned());
            let first_example = branches
                .iter()
                .filter(|id| !is_null(id))
                .find_map(|id| Some((&*nodes[*id].name, inner(*id)?)));

            match first_example {
                Some(named) if has_choice(nodes, branches) => Some(json_object([named])),
                Some((_, json)) => Some(json),
                None => null(),
            }
        }
        Kind::Record(fields) => {
            let members =
                fields.iter().map(|field| Some((field.name.as_str(), inner(field.node)?)));
            members.collect::<Option<Vec<_>>>().map(json_object)
        }
    };

    open.pop();
    json.filter(|json| json.len() <= 1 << 20)
}
