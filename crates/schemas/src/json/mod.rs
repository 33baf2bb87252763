//! JSON Schema. `boon` validates. It gets no loader, so a `$ref` never reads a file or asks a host.

mod graph;

use std::sync::OnceLock;

use boon::{CompileError, Compiler, Draft, SchemaIndex, Schemas, SchemeUrlLoader, ValidationError};
use serde::de::IgnoredAny;
use serde_json::{Number, Value};
use url::Url;

use self::graph::Graph;
use crate::codec::{Codec, NAME_BYTES_MAX, json_object, not_json, parse_schema_json};
use crate::error::{Error, ErrorKind, Result};

/// The URL of a schema without an `$id`.
const ROOT_URL: &str = "registry:///milena-root-schema";
/// The maximum compiled size of all patterns together. A compiled pattern can be a million times
/// larger than its text.
const PATTERN_BYTES_MAX: usize = 64 << 20;

/// A JSON Schema with its references.
pub(crate) struct JsonSchema {
    pub(crate) root: Value,
    pub(crate) references: Vec<(String, Value)>,
    graph: Graph,
    /// Compiled on first use. A reader does not validate, so it can read data whose schema has a
    /// pattern that Rust's regular expressions do not support.
    validator: OnceLock<Result<(Schemas, SchemaIndex)>>,
}

/// Returns the root and the references with their URLs. The name of a reference is relative to the
/// document that uses it.
fn documents<'a>(
    root: &'a Value,
    references: &'a [(String, Value)],
) -> Result<Vec<(Url, &'a Value)>> {
    let root_url = Url::parse(ROOT_URL).map_err(Error::invalid_schema)?;
    let base_of = |url: &Url, document: &Value| {
        let id = document["$id"].as_str().or(document["id"].as_str());
        id.and_then(|id| url.join(id).ok()).unwrap_or_else(|| url.clone())
    };

    let mut documents = vec![(root_url.clone(), root)];
    // Go backward, because each reference is listed before the documents that use it.
    for (name, reference) in references.iter().rev() {
        let file = name.split('#').next().unwrap_or_default();
        let (user_url, user) =
            documents.iter().find(|(_, document)| has_ref(document, file)).unwrap_or(&documents[0]);
        let url = base_of(user_url, user)
            .join(file)
            .or_else(|_| root_url.join(file))
            .map_err(|error| Error::invalid_schema(format_args!("reference `{name}`: {error}")))?;
        documents.push((url, reference));
    }

    Ok(documents)
}

fn has_ref(value: &Value, file: &str) -> bool {
    if value["$ref"].as_str().is_some_and(|target| target.split('#').next() == Some(file)) {
        return true;
    }

    match value {
        Value::Object(members) => members.values().any(|inner| has_ref(inner, file)),
        Value::Array(items) => items.iter().any(|inner| has_ref(inner, file)),
        _ => false,
    }
}

impl JsonSchema {
    pub(crate) fn parse(text: &str, references: &[(String, String)]) -> Result<Self> {
        let root = parse_schema_json(text)?;
        if !root.is_object() && !root.is_boolean() {
            return Err(Error::invalid_schema("expected an object or a boolean"));
        }

        let references =
            references.iter().map(|(name, text)| Ok((name.clone(), parse_schema_json(text)?)));
        let references = references.collect::<Result<Vec<_>>>()?;
        let graph = Graph::new(&documents(&root, &references)?)?;
        Ok(Self { root, references, graph, validator: OnceLock::new() })
    }

    /// The first call needs a large stack: call `ParsedSchema::prepare_validation` before.
    fn validator(&self) -> Result<&(Schemas, SchemaIndex)> {
        self.validator.get_or_init(|| self.compile()).as_ref().map_err(Error::clone)
    }

    fn compile(&self) -> Result<(Schemas, SchemaIndex)> {
        if self.graph.has_dynamic_ref {
            return Err(Error::new(
                ErrorKind::Unsupported,
                "cannot validate with `$dynamicRef` or `$recursiveRef`: use `$ref`",
            ));
        }
        check_patterns(&self.graph.patterns)?;

        let mut compiler = Compiler::new();
        let mut schemas = Schemas::new();
        compiler.use_loader(Box::new(SchemeUrlLoader::new()));
        // Confluent's default.
        compiler.set_default_draft(Draft::V7);
        for (url, document) in documents(&self.root, &self.references)? {
            compiler
                .add_resource(url.as_str(), document.clone())
                .map_err(|error| compile_error(&error))?;
        }

        let index =
            compiler.compile(ROOT_URL, &mut schemas).map_err(|error| compile_error(&error))?;
        Ok((schemas, index))
    }

    pub(crate) fn validate(&self, json: &[u8]) -> Result<()> {
        let (schemas, index) = self.validator()?;
        let value = serde_json::from_slice(json).map_err(not_json)?;
        self.graph.check_cost(&value, json.len())?;

        let Err(mut error) = schemas.validate(&value, *index) else { return Ok(()) };
        if retain_real_causes(&mut error) { Err(mismatch(&error)) } else { Ok(()) }
    }

    /// Returns `None` for a subschema within itself, so that its property is left out.
    fn example_of(
        &self,
        index: usize,
        open: &mut Vec<usize>,
        steps_left: &mut usize,
    ) -> Option<String> {
        let node = &self.graph.nodes[index];
        if open.contains(&index) || open.len() >= 32 {
            return None;
        }
        *steps_left = steps_left.checked_sub(1)?;

        let keyword = |name: &str| node.keywords.get(name).unwrap_or(&Value::Null);
        let given =
            [keyword("const"), &keyword("examples")[0], keyword("default"), &keyword("enum")[0]];
        if let Some(given) = given.into_iter().find(|value| !value.is_null()) {
            return Some(given.to_string()).filter(|json| json.len() <= 10_000);
        }

        let types =
            keyword("type").as_array().map_or(std::slice::from_ref(keyword("type")), Vec::as_slice);
        let count = |name| keyword(name).as_u64().map_or(0, |count| count.min(100) as usize);

        open.push(index);
        let mut inner = |index: &usize| self.example_of(*index, open, steps_left);
        // Of several types, any other one makes a more useful example than null.
        let preferred_type =
            types.iter().filter_map(Value::as_str).min_by_key(|name| *name == "null");
        let json = match preferred_type {
            _ if !node.properties.is_empty() => Some(json_object(
                node.properties
                    .iter()
                    .filter(|(name, _)| name.len() <= NAME_BYTES_MAX)
                    .filter_map(|(name, index)| Some((name.as_str(), inner(index)?))),
            )),
            Some("string") => Some(match keyword("format").as_str() {
                Some("date-time") => "\"2030-01-31T12:30:00Z\"".to_owned(),
                Some("date") => "\"2030-01-31\"".to_owned(),
                Some("uuid") => "\"00000000-0000-0000-0000-000000000000\"".to_owned(),
                Some("email") => "\"name@example.com\"".to_owned(),
                Some("uri") => "\"https://example.com\"".to_owned(),
                _ => format!("\"{}\"", "a".repeat(count("minLength"))),
            }),
            Some("integer" | "number") => {
                let above = keyword("exclusiveMinimum").as_f64().map(|limit| limit.floor() + 1.0);
                let number =
                    above.or(keyword("minimum").as_f64()).map_or(0.0, |minimum| minimum.max(0.0));
                Some(number.min(keyword("maximum").as_f64().unwrap_or(number)).to_string())
            }
            Some("boolean") => Some("false".to_owned()),
            Some("null") => Some("null".to_owned()),
            Some("array") => {
                let more = node.each_item.iter().take(1).cycle().take(count("minItems").max(1));
                let items = Vec::from_iter(node.first_items.iter().chain(more).map_while(inner));
                Some(format!("[{}]", items.join(",")))
            }
            _ if node.same_value.is_empty() => Some("{}".to_owned()),
            _ => {
                let branches = node
                    .same_value
                    .iter()
                    .filter(|(keyword, _)| ["$ref", "allOf", "anyOf", "oneOf"].contains(keyword));
                branches.filter_map(|(_, index)| inner(index)).min_by_key(|json| json == "null")
            }
        };

        open.pop();
        json
    }
}

impl Codec for JsonSchema {
    fn check(&self) -> Result<()> {
        self.validator().map(drop)
    }

    fn record_name(&self, _: &[i32]) -> Option<String> {
        self.root["title"].as_str().map(str::to_owned)
    }

    fn decode_json(&self, _: &[i32], payload: &[u8], out: &mut Vec<u8>) -> Result<usize> {
        serde_json::from_str::<IgnoredAny>(str::from_utf8(payload).map_err(not_json)?)
            .map_err(not_json)?;
        append_compact(payload, out);
        Ok(0)
    }

    fn encode_json(&self, _: &[i32], json: &[u8], out: &mut Vec<u8>) -> Result<()> {
        self.validate(json)?;
        append_compact(json, out);
        Ok(())
    }

    fn example(&self, _: &[i32]) -> String {
        self.example_of(0, &mut Vec::new(), &mut 2_000).unwrap_or_else(|| "{}".to_owned())
    }
}

/// Removes the white space of valid JSON. Numbers and the order of members stay as they are.
pub(crate) fn append_compact(json: &[u8], out: &mut Vec<u8>) {
    let mut is_in_string = false;
    let mut is_escaped = false;
    out.extend(json.iter().filter(|byte| {
        is_in_string ^= **byte == b'"' && !is_escaped;
        is_escaped = **byte == b'\\' && !is_escaped;
        is_in_string || !byte.is_ascii_whitespace()
    }));
}

/// A pattern that the library refuses may be valid in other languages, so it makes a schema
/// unsupported, not invalid.
fn compile_error(error: &CompileError) -> Error {
    let is_unsupported = match error {
        // The library reports an unusable `pattern` as a bug of its own.
        CompileError::InvalidRegex { .. } | CompileError::Bug(_) => true,
        CompileError::ValidationError { src, .. } => has_refused_pattern(src),
        _ => false,
    };
    let kind = if is_unsupported { ErrorKind::Unsupported } else { ErrorKind::InvalidSchema };
    Error::new(kind, format!("{error:#}").replace(ROOT_URL, "").replace('\n', ";"))
}

fn has_refused_pattern(error: &ValidationError<'_, '_>) -> bool {
    matches!(error.kind, boon::ErrorKind::Format { want: "regex", .. })
        || error.causes.iter().any(has_refused_pattern)
}

fn check_patterns(patterns: &[String]) -> Result<()> {
    let mut bytes = 0;
    for pattern in patterns {
        // Check the pattern first, because the validator treats an invalid one as its own bug, and
        // panics in a debug build. `\c` is replaced because the validator supports it but `regex`
        // does not.
        let parsed = regex::RegexBuilder::new(&pattern.replace("\\c", "\\t")).size_limit(0).build();
        if let Err(regex::Error::Syntax(reason)) = parsed {
            let reason = reason.lines().last().unwrap_or_default();
            // The pattern may be valid in other languages, for example if it uses lookahead.
            let text = format!("cannot use the pattern `{pattern}`: {reason}");
            return Err(Error::new(ErrorKind::Unsupported, text));
        }

        // These classes are ASCII in JSON Schema, and large Unicode classes in Rust.
        let ascii = ["\\w", "\\W", "\\d", "\\D"]
            .iter()
            .fold(pattern.replace("\\\\", "a").replace("\\c", "\\t"), |text, class| {
                text.replace(class, "a")
            });

        // The library does not report the compiled size, so count the smallest limit within which
        // the pattern compiles.
        let fits =
            |limit: &usize| regex::RegexBuilder::new(&ascii).size_limit(*limit).build().is_ok();
        bytes += [1 << 14, 1 << 17, 1 << 20, 1 << 23]
            .into_iter()
            .find(fits)
            .unwrap_or(PATTERN_BYTES_MAX + 1);
        if bytes > PATTERN_BYTES_MAX {
            return Err(Error::new(
                ErrorKind::Unsupported,
                format_args!("its patterns are too large, or invalid: `{pattern}`"),
            ));
        }
    }
    Ok(())
}

/// Removes the causes that come only from rounding, and returns whether the error remains.
///
/// For `multipleOf`, the library divides doubles, and 19.99 / 0.01 is 1998.9999999999998. It has no
/// way to replace a keyword.
fn retain_real_causes(error: &mut ValidationError<'_, '_>) -> bool {
    use boon::ErrorKind::{AllOf, AnyOf, Contains, Group, MultipleOf, OneOf, Reference, Schema};
    let count = error.causes.len();
    error.causes.retain_mut(retain_real_causes);
    let removed = count - error.causes.len();

    match &error.kind {
        MultipleOf { got, want } => is_multiple(got, want) != Some(true),
        _ if removed == 0 => true,
        Schema { .. } | Group | Reference { .. } | AllOf => removed < count,
        AnyOf | Contains => false,
        OneOf(None) => removed > 1,
        _ => true,
    }
}

/// Decides with the decimal digits of both numbers: 19.99 is 1999e-2.
fn is_multiple(number: &Number, step: &Number) -> Option<bool> {
    let split = |number: &Number| {
        let text = format!("{:e}", number.as_f64()?.abs()).replace('.', "");
        let (digits, exponent) = text.split_once('e')?;
        Some((digits.parse::<u64>().ok()?, exponent.parse::<i32>().ok()? + 1 - digits.len() as i32))
    };

    let (digits, exponent) = split(number)?;
    let (step, step_exponent) = split(step)?;
    let rest =
        (step_exponent..exponent).fold(digits.checked_rem(step)?, |rest, _| rest * 10 % step);
    Some(exponent >= step_exponent && rest == 0)
}

/// Reports the cause that is deepest in the data. Of the branches of a `oneOf`, that is usually the
/// intended one.
fn mismatch(error: &ValidationError<'_, '_>) -> Error {
    let mut open = vec![error];
    let mut deepest = None::<&ValidationError<'_, '_>>;
    while let Some(error) = open.pop() {
        open.extend(error.causes.iter().rev());
        let depth = |error: &ValidationError<'_, '_>| error.instance_location.tokens.len();
        if error.causes.is_empty() && deepest.is_none_or(|deepest| depth(error) > depth(deepest)) {
            deepest = Some(error);
        }
    }

    let cause = deepest.unwrap_or(error);
    cause.instance_location.tokens.iter().rev().fold(
        Error::invalid_record(&cause.kind),
        |error, token| match token {
            boon::InstanceToken::Prop(name) => error.in_field(name),
            boon::InstanceToken::Item(index) => error.in_item(*index),
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The registry for tests accepts unsupported schemas, and refuses invalid ones.
    #[test]
    fn only_an_unusable_pattern_makes_a_schema_unsupported() {
        for (text, kind) in [
            (r#"{"pattern": "^(?!a)"}"#, ErrorKind::Unsupported),
            (r#"{"pattern": "\\a"}"#, ErrorKind::Unsupported),
            (r#"{"patternProperties": {"\\a": {}}}"#, ErrorKind::Unsupported),
            (r#"{"pattern": "(a{1000}){10000}"}"#, ErrorKind::Unsupported),
            (r#"{"properties": {"regex": {"type": "text"}}}"#, ErrorKind::InvalidSchema),
        ] {
            let error = JsonSchema::parse(text, &[]).and_then(|schema| schema.check()).unwrap_err();
            assert_eq!(error.kind(), kind, "{text}: {error}");
        }
    }
}
