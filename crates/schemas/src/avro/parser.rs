//! [`Parser`]: turns the JSON of a schema into [`Nodes`].
//!
//! It accepts what Java's parser accepts without name validation, because registries serve such
//! schemas: Debezium, for example, can make the namespace `my-db.public.t` from a table.
//! [`check_names`] has the stricter rules for a schema that is being registered.

use std::collections::{HashMap, HashSet};

use serde_json::Value;

use super::logical::{Logical, SCALE_MAX};
use super::nodes::{Field, Kind, Node, NodeId, Nodes};
use crate::codec::{check_name, parse_schema_json};
use crate::error::{Error, Result};
use crate::schema::Format;

/// Limits the memory for aliases and forward references. Each takes only a few bytes in the schema,
/// but gets its own copy of a namespace.
const EXTRA_NAMES_MAX: usize = 5_000;

/// The last text is the root. Each text can use the named types of the others.
pub(super) fn parse<'a>(texts: impl Iterator<Item = &'a str>) -> Result<Nodes> {
    let mut parser = Parser::default();
    let mut root = NodeId(0);
    for text in texts {
        parser.defined_in_text.clear();
        root = parser.parse(&parse_schema_json(&Format::Avro.standard_text(text))?, "")?;
    }

    match parser.undefined.keys().min() {
        Some(name) => Err(Error::invalid_schema(format_args!("unknown type `{name}`"))),
        None => Ok(Nodes { all: parser.nodes, root }),
    }
}

#[derive(Default)]
struct Parser {
    nodes: Vec<Node>,
    defined: HashMap<String, NodeId>,
    /// Two references may define the same name, but one text must not define it twice.
    defined_in_text: HashSet<String>,
    /// The names that were used before their definition, with the nodes that are reserved for them.
    undefined: HashMap<String, NodeId>,
    aliases: usize,
}

impl Parser {
    fn parse(&mut self, schema: &Value, namespace: &str) -> Result<NodeId> {
        self.check_extra_names()?;

        let name = match schema.get("type").unwrap_or(schema) {
            Value::String(name) => name.as_str(),
            Value::Array(branches) => return self.parse_union(branches, namespace),
            _ => return self.parse(attribute(schema, "type", Some)?, namespace),
        };

        let kind = match name {
            "record" | "error" | "enum" | "fixed" if schema.is_object() => {
                return self.define(name, schema, namespace);
            }
            "array" if schema.is_object() => {
                Kind::Array(self.parse(attribute(schema, "items", Some)?, namespace)?)
            }
            "map" if schema.is_object() => {
                Kind::Map(self.parse(attribute(schema, "values", Some)?, namespace)?)
            }
            _ => match primitive(name) {
                Some(kind) => kind,
                None => return self.refer_to(name, namespace),
            },
        };

        Ok(self.add(name, logical_type_of(schema, &kind), kind))
    }

    fn add(&mut self, name: &str, logical: Option<Logical>, kind: Kind) -> NodeId {
        let simple_name = name.rsplit('.').next().unwrap_or_default().to_owned();
        self.nodes.push(Node {
            kind,
            logical,
            name: name.to_owned(),
            simple_name,
            aliases: Vec::new(),
        });
        NodeId(self.nodes.len() - 1)
    }

    fn check_extra_names(&self) -> Result<()> {
        if self.aliases + self.undefined.len() > EXTRA_NAMES_MAX {
            return Err(Error::invalid_schema("it has too many aliases or undefined types"));
        }
        Ok(())
    }

    fn parse_union(&mut self, branches: &[Value], namespace: &str) -> Result<NodeId> {
        let ids = branches
            .iter()
            .map(|branch| self.parse(branch, namespace))
            .collect::<Result<Vec<_>>>()?;

        if ids.iter().any(|id| matches!(self.nodes[id.0].kind, Kind::Union(_))) {
            return Err(Error::invalid_schema("a union contains a union"));
        }
        check_unique("branch", ids.iter().map(|id| &self.nodes[id.0].name))?;

        Ok(self.add("union", None, Kind::Union(ids)))
    }

    /// Resolves the name of a type. As in Java, it is looked up in the current namespace, and then
    /// without a namespace.
    fn refer_to(&mut self, name: &str, namespace: &str) -> Result<NodeId> {
        let full_name = qualify(name, namespace)?;
        let defined = self.defined.get(&full_name).or_else(|| self.defined.get(name));
        if let Some(id) = defined.or_else(|| self.undefined.get(&full_name)) {
            return Ok(*id);
        }

        // The definition may come later, so reserve a node that `define` fills in.
        let id = self.add(&full_name, None, Kind::Null);
        self.undefined.insert(full_name, id);
        Ok(id)
    }

    fn define(&mut self, keyword: &str, schema: &Value, outer_namespace: &str) -> Result<NodeId> {
        let namespace = schema["namespace"].as_str().unwrap_or(outer_namespace);
        let name = qualify(attribute(schema, "name", Value::as_str)?, namespace)?;
        if primitive(&name).is_some() || !self.defined_in_text.insert(name.clone()) {
            return Err(Error::invalid_schema(format_args!("the type `{name}` is defined twice")));
        }

        // Register the name before parsing the content, because a record may refer to itself.
        let id = self.undefined.remove(&name).unwrap_or_else(|| self.add(&name, None, Kind::Null));
        self.defined.insert(name.clone(), id);

        let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);
        let kind = match keyword {
            "fixed" => {
                Kind::Fixed(attribute(schema, "size", |size| size.as_u64()?.try_into().ok())?)
            }
            "enum" => parse_enum(schema)?,
            _ => Kind::Record(self.parse_fields(schema, namespace)?),
        };

        let aliases = aliases_of(schema)?;
        self.aliases += aliases.len();
        self.check_extra_names()?;

        let node = &mut self.nodes[id.0];
        node.aliases =
            aliases.iter().map(|alias| qualify(alias, namespace)).collect::<Result<_>>()?;
        node.logical = logical_type_of(schema, &kind);
        node.kind = kind;
        Ok(id)
    }

    fn parse_fields(&mut self, record: &Value, namespace: &str) -> Result<Vec<Field>> {
        let mut fields = Vec::new();
        for field in attribute(record, "fields", Value::as_array)? {
            let name = attribute(field, "name", Value::as_str)?.to_owned();
            check_name(&name)?;
            let node = self.parse(attribute(field, "type", Some)?, namespace);
            let node = node.map_err(|error| error.in_field(&name))?;

            fields.push(Field {
                name,
                aliases: aliases_of(field)?,
                node,
                default: field.get("default").cloned(),
            });
        }

        check_unique("field", fields.iter().map(|field| &field.name))?;
        Ok(fields)
    }
}

fn primitive(name: &str) -> Option<Kind> {
    Some(match name {
        "null" => Kind::Null,
        "boolean" => Kind::Boolean,
        "int" => Kind::Int,
        "long" => Kind::Long,
        "float" => Kind::Float,
        "double" => Kind::Double,
        "bytes" => Kind::Bytes,
        "string" => Kind::String,
        _ => return None,
    })
}

fn parse_enum(schema: &Value) -> Result<Kind> {
    let symbols = attribute(schema, "symbols", strings)?;
    symbols.iter().try_for_each(|symbol| check_name(symbol))?;
    check_unique("symbol", symbols.iter())?;

    match schema["default"].as_str().map(str::to_owned) {
        Some(default) if !symbols.contains(&default) => Err(Error::invalid_schema(format_args!(
            "the default `{default}` is not a symbol of its enum"
        ))),
        default => Ok(Kind::Enum { symbols, default }),
    }
}

fn attribute<'a, T>(
    object: &'a Value,
    key: &str,
    read: impl Fn(&'a Value) -> Option<T>,
) -> Result<T> {
    let invalid = || format!("`{key}` is missing or invalid in {:.100}", object.to_string());
    object.get(key).and_then(read).ok_or_else(|| Error::invalid_schema(invalid()))
}

fn strings(list: &Value) -> Option<Vec<String>> {
    list.as_array()?.iter().map(|item| item.as_str().map(str::to_owned)).collect()
}

fn aliases_of(object: &Value) -> Result<Vec<String>> {
    if object["aliases"].is_null() { Ok(Vec::new()) } else { attribute(object, "aliases", strings) }
}

fn qualify(name: &str, namespace: &str) -> Result<String> {
    check_name(name)?;
    check_name(namespace)?;
    Ok(match name.rsplit_once('.').unwrap_or((namespace, name)) {
        ("", name) => name.to_owned(),
        (namespace, name) => format!("{namespace}.{name}"),
    })
}

fn check_unique<'a>(what: &str, mut names: impl Iterator<Item = &'a String>) -> Result<()> {
    let mut seen = HashSet::new();
    match names.find(|name| !seen.insert(*name)) {
        Some(name) => Err(Error::invalid_schema(format_args!("the {what} `{name}` occurs twice"))),
        None => Ok(()),
    }
}

/// Checks the names of types, fields and symbols against the specification.
pub(super) fn check_names(nodes: &Nodes) -> Result<()> {
    let check = |name: &str| {
        let is_valid = name.starts_with(|first: char| !first.is_ascii_digit())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let invalid = || {
            format!("invalid name `{name}`: use A-Z a-z 0-9 and _, and do not begin with a digit")
        };
        if is_valid { Ok(()) } else { Err(Error::invalid_schema(invalid())) }
    };

    for node in &nodes.all {
        node.aliases
            .iter()
            .chain([&node.name])
            .flat_map(|name| name.split('.'))
            .try_for_each(check)?;

        match &node.kind {
            Kind::Record(fields) => fields.iter().try_for_each(|field| check(&field.name))?,
            Kind::Enum { symbols, .. } => symbols.iter().try_for_each(|symbol| check(symbol))?,
            _ => {}
        }
    }

    Ok(())
}

/// Returns the logical type of a schema. By the specification, an unknown or invalid one is
/// ignored.
fn logical_type_of(schema: &Value, kind: &Kind) -> Option<Logical> {
    let name = schema["logicalType"].as_str()?;
    let timestamp =
        |unit_nanos| Logical::Timestamp { unit_nanos, is_local: name.starts_with("local-") };

    Some(match (name, kind) {
        ("date", Kind::Int) => Logical::Date,
        ("time-millis", Kind::Int) => Logical::Time { unit_nanos: 1_000_000 },
        ("time-micros", Kind::Long) => Logical::Time { unit_nanos: 1_000 },
        ("timestamp-millis" | "local-timestamp-millis", Kind::Long) => timestamp(1_000_000),
        ("timestamp-micros" | "local-timestamp-micros", Kind::Long) => timestamp(1_000),
        ("timestamp-nanos" | "local-timestamp-nanos", Kind::Long) => timestamp(1),
        ("decimal", Kind::Bytes | Kind::Fixed(_)) => {
            let number = |value: &Value| usize::try_from(value.as_u64()?).ok();
            let precision = number(&schema["precision"])?;
            let scale = schema.get("scale").map_or(Some(0), number)?;
            if precision == 0 || scale > precision.min(SCALE_MAX) {
                return None;
            }
            Logical::Decimal { precision, scale }
        }
        ("big-decimal", Kind::Bytes) => Logical::BigDecimal,
        ("uuid", Kind::Fixed(16)) => Logical::Uuid,
        ("duration", Kind::Fixed(12)) => Logical::Duration,
        _ => return None,
    })
}
