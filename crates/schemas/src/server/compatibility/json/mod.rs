//! JSON Schema: the reader must accept every value that the writer allows.
//!
//! No program can decide that for all schemas, so this check looks for a proof, and refuses a
//! change without one. It splits the writer's values into cases (`writer.rs`), and shows for each
//! case that each keyword of the reader holds. A keyword that it cannot reason about holds only if
//! the writer has it too; otherwise the reason is marked as undecidable.

mod node;
mod scalars;
mod writer;

use std::collections::{BTreeSet, HashMap};

use regex_lite::Regex;
use serde_json::Value;

use self::node::{Document, ItemSchemas, Node};
use self::scalars::Sizes;
use self::writer::{Case, Choice, JsonType, Written};
use super::walk::{Check, Reason, Walk, each};

/// Groups of keywords that count as satisfied only if the writer has the same values, each with the
/// JSON type that it applies to. A group has an effect only if its first keyword is present.
const ONLY_IF_SAME: [(&[&str], Option<JsonType>); 3] = [
    (&["format"], Some(JsonType::String)),
    (&["contains", "minContains", "maxContains"], Some(JsonType::Array)),
    (&["if", "then", "else"], None),
];
/// Keywords that older drafts lack. Confluent's Python client applies them to a schema without
/// `$schema`.
const NEWER: [(&str, JsonType); 5] = [
    ("prefixItems", JsonType::Array),
    ("minContains", JsonType::Array),
    ("maxContains", JsonType::Array),
    ("dependentRequired", JsonType::Object),
    ("dependentSchemas", JsonType::Object),
];
/// Keywords that depend on their surroundings.
const NEVER_PROVEN: [&str; 4] =
    ["unevaluatedProperties", "unevaluatedItems", "$dynamicRef", "$recursiveRef"];
/// A pattern counts as this number of steps when it is compiled.
const PATTERN_STEPS: usize = 2000;

/// Each side is a list of documents with their names: the schema, then its references.
pub(super) fn can_read(reader: &[(&str, &Value)], writer: &[(&str, &Value)]) -> Vec<Reason> {
    if reader == writer {
        return Vec::new();
    }

    let [readers, writers] = [reader, writer]
        .map(|side| side.iter().map(|(name, root)| Document::new(name, root)).collect::<Vec<_>>());

    JsonCheck::default().run(|check| {
        let Some(reader) = readers.first() else { return false };
        let Some(writer) = writers.first() else { return false };

        if reader.has_strict_integers() && !writer.has_strict_integers() {
            return check.refuse_undecidable(
                "only the reader has draft 4, in which `1.0` is not an integer",
            );
        }
        check.covers(Node::root(reader, &readers), &Written::of([Node::root(writer, &writers)]))
    })
}

/// A node of the reader, with the nodes and choices of the writer.
type NodePair = (*const Value, Vec<Vec<*const Value>>);

#[derive(Default)]
struct JsonCheck {
    walk: Walk<NodePair>,
    patterns: HashMap<String, Option<Regex>>,
    /// The depth of the properties that `has_other_property` compares at this moment.
    property_levels: usize,
}

impl Check for JsonCheck {
    type Pair = NodePair;

    fn walk(&mut self) -> &mut Walk<NodePair> {
        &mut self.walk
    }
}

impl JsonCheck {
    /// Whether the reader accepts all written values.
    fn covers<'a>(&mut self, reader: Node<'a>, written: &Written<'a>) -> bool {
        *reader.value == true
            || written.all.iter().any(|node| self.is_same(reader, *node))
            || self.for_each_case(written, &mut |check, case| check.accepts(reader, case))
    }

    /// Like `covers`, for a property or an item. Only there can a recursive schema be assumed: the
    /// value has become smaller.
    fn covers_part<'a>(&mut self, name: &str, reader: Node<'a>, written: &Written<'a>) -> bool {
        let choices = written.choices.iter().map(|choice| &choice.branches);
        let lists = [&written.all].into_iter().chain(choices);
        let pair = (
            reader.address(),
            lists.map(|nodes| nodes.iter().map(|node| node.address()).collect()).collect(),
        );

        self.at(name, |check| check.assume(pair, |check| check.covers(reader, written)))
    }

    fn for_each_case<'a>(
        &mut self,
        written: &Written<'a>,
        test: &mut dyn FnMut(&mut Self, Case<'_, 'a>) -> bool,
    ) -> bool {
        let mut rest = written.clone();
        let Some(Choice { branches, is_exclusive }) = rest.choices.pop() else {
            return written
                .cases()
                .into_iter()
                .all(|case| self.spend(written.all.len()) && test(self, case));
        };

        branches.iter().enumerate().all(|(index, branch)| {
            let mut narrowed = rest.clone();
            narrowed.add(*branch);
            if is_exclusive {
                narrowed.excluded.extend(branches[..index].iter().chain(&branches[index + 1..]));
            }
            self.spend(narrowed.all.len() + narrowed.excluded.len())
                && self.descend(|check| check.for_each_case(&narrowed, test))
        })
    }

    fn is_same<'a>(&mut self, a: Node<'a>, b: Node<'a>) -> bool {
        if !self.spend(1) {
            return false;
        }

        let mut steps = 0;
        let is_same = a.is_same(b, &mut steps);
        let is_within_limits = self.spend(steps / 4);
        is_same && is_within_limits
    }

    /// Returns `None` for a pattern that this engine does not have.
    fn matches(&mut self, pattern: &str, text: &str) -> Option<bool> {
        if !self.patterns.contains_key(pattern) && self.spend(PATTERN_STEPS) {
            let compiled = regex_lite::RegexBuilder::new(pattern).size_limit(1 << 16).build();
            self.patterns.insert(pattern.to_owned(), compiled.ok());
        }

        // Decide only for printable ASCII, because regex engines differ in what `\s` and `.` match
        // elsewhere.
        let is_plain = text.bytes().all(|byte| (b' '..=b'~').contains(&byte));
        if !self.spend(text.len() + 1) || !is_plain {
            return None;
        }

        Some(self.patterns.get(pattern)?.as_ref()?.is_match(text))
    }

    /// Reports a case as incompatible. The verdict is certain only if the writer can really write
    /// every value of the case.
    fn reject(&mut self, case: Case<'_, '_>, text: impl Into<String>) -> bool {
        let is_compound = case.value.is_some_and(|value| value.is_array() || value.is_object());
        self.refuse_as(case.written.is_vague || is_compound, text)
    }

    /// Whether all keywords of the reader hold for a case.
    fn accepts<'a>(&mut self, reader: Node<'a>, case: Case<'_, 'a>) -> bool {
        let reader = reader.strict();
        if case.written.all.iter().any(|node| self.is_same(reader, *node)) {
            return true;
        }
        if !case.kind.is_allowed_by(reader) {
            return self.reject(
                case,
                format!("the writer allows the type {}, and the reader does not", case.kind.name()),
            );
        }

        // Unlike `&&`, `&` goes on after a failure, so that all reasons are reported.
        self.descend(|check| {
            check.values(reader, case)
                & check.combinations(reader, case)
                & check.limits(reader, case)
                & check.other_keywords(reader, case)
                & (case.kind != JsonType::Array || check.array(reader, case))
                & (case.kind != JsonType::Object || check.object(reader, case))
        })
    }

    fn values(&mut self, reader: Node<'_>, case: Case<'_, '_>) -> bool {
        reader.value_lists().all(|values| match case.value {
            Some(value) if self.spend(values.len() / 16) && values.contains(value) => true,
            Some(value) => self.reject(
                case,
                format!("the reader does not list the value {:.100}", value.to_string()),
            ),
            None => self.reject(case, "the reader lists its values, and the writer does not"),
        })
    }

    fn combinations<'a>(&mut self, reader: Node<'a>, case: Case<'_, 'a>) -> bool {
        let fits_reference = match reader.get("$ref") {
            None => true,
            Some(reference) => match reader.resolve(reference) {
                Some(target) => self.accepts(target, case),
                None => self.refuse_undecidable(format!(
                    "cannot follow the reference {:.100}",
                    reference.to_string()
                )),
            },
        };

        let fits_all_of = each(reader.list("allOf"), |part| self.accepts(part, case));
        let fits_branches = each(["anyOf", "oneOf"], |keyword| {
            reader.get(keyword).is_none() || self.branches(reader, keyword, case)
        });

        let avoids_not = match reader.child("not") {
            Some(not) if !self.never_fits(case, not) => {
                self.refuse_undecidable("the writer's values may fit the reader's `not`")
            }
            _ => true,
        };

        fits_reference && fits_all_of && fits_branches && avoids_not
    }

    fn branches<'a>(&mut self, reader: Node<'a>, keyword: &str, case: Case<'_, 'a>) -> bool {
        let mut possible = reader.list(keyword);
        possible.retain(|branch| !self.never_fits(case, *branch));

        match possible[..] {
            [] => self.reject(
                case,
                format!(
                    "no branch of the reader's `{keyword}` accepts the writer's {}",
                    case.kind.name()
                ),
            ),
            [branch] => self.accepts(branch, case),
            _ if keyword == "oneOf" => {
                self.refuse_undecidable("a value may fit several branches of the reader's `oneOf`")
            }
            _ => {
                let is_accepted = possible
                    .iter()
                    .any(|branch| self.attempt(|check| check.accepts(*branch, case)));
                let reason =
                    "no single branch of the reader's `anyOf` accepts all of the writer's values";
                is_accepted || self.refuse_undecidable(reason)
            }
        }
    }

    /// Whether it is certain that no value of the case fits a node.
    fn never_fits<'a>(&mut self, case: Case<'_, 'a>, node: Node<'a>) -> bool {
        // 1 and 1.0 are the same number, even within arrays and objects.
        let may_equal = |listed: &Value| {
            JsonType::of(listed) == case.kind
                && case.value.is_none_or(|value| match value {
                    Value::Number(_) => value.as_f64() == listed.as_f64(),
                    Value::Array(_) | Value::Object(_) => true,
                    _ => value == listed,
                })
        };

        if !case.kind.is_allowed_by(node) {
            return true;
        }

        let lists_other_values = node
            .value_lists()
            .any(|values| self.spend(values.len() / 16) && !values.iter().any(may_equal));
        if lists_other_values {
            return true;
        }

        self.descend(|check| {
            let target = node.get("$ref").and_then(|reference| node.resolve(reference));
            target.into_iter().chain(node.list("allOf")).any(|part| check.never_fits(case, part))
                || ["anyOf", "oneOf"].iter().any(|keyword| {
                    node.get(keyword).is_some()
                        && node.list(keyword).iter().all(|branch| check.never_fits(case, *branch))
                })
                || case.written.excluded.iter().any(|excluded| check.is_same(*excluded, node))
                || (case.kind == JsonType::Object && check.has_other_property(case, node))
        })
    }

    /// Whether a property that one side requires tells the case and the node apart, such as a
    /// `type` with a constant.
    fn has_other_property<'a>(&mut self, case: Case<'_, 'a>, node: Node<'a>) -> bool {
        /// Recursive schemas would never end.
        const MAX_LEVELS: usize = 3;
        if self.property_levels == MAX_LEVELS {
            return false;
        }

        self.property_levels += 1;
        let nodes = case.written.all.iter().copied().chain([node]);
        let has_other = nodes.flat_map(|node| node.names("required")).any(|name| {
            let written = self.written_property(case, name);
            let parts = self.property(node, name).unwrap_or_default();
            self.for_each_case(&written, &mut |check, case| {
                parts.iter().any(|part| check.never_fits(case, *part))
            })
        });

        self.property_levels -= 1;
        has_other
    }

    fn limits(&mut self, reader: Node<'_>, case: Case<'_, '_>) -> bool {
        let mut lacking = Vec::new();
        if matches!(case.kind, JsonType::Integer | JsonType::Fraction) {
            for (keyword, is_upper) in [("minimum", false), ("maximum", true)] {
                if !scalars::keeps_bounds(reader, case, is_upper) {
                    lacking.push(keyword);
                }
            }
            if let Some(divisor) = reader.get("multipleOf")
                && !scalars::are_multiples(divisor, case)
            {
                lacking.push("multipleOf");
            }
        }

        if let Some(Sizes { keywords: [min, max], least, most }) = scalars::sizes(case) {
            let limit = |keyword| reader.get(keyword).and_then(Value::as_f64);
            if limit(min).is_some_and(|limit| limit > least) {
                lacking.push(min);
            }
            if limit(max).is_some_and(|limit| limit < most) {
                lacking.push(max);
            }

            let needs_unique = case.kind == JsonType::Array
                && reader.get("uniqueItems").is_some_and(|flag| flag == true);
            if needs_unique
                && most > 1.0
                && !case.written.get("uniqueItems").any(|flag| flag == true)
            {
                lacking.push("uniqueItems");
            }
        }

        each(lacking, |keyword| {
            self.reject(case, format!("the reader's `{keyword}` is stricter than the writer's"))
        })
    }

    fn other_keywords<'a>(&mut self, reader: Node<'a>, case: Case<'_, 'a>) -> bool {
        let mut unproven: Vec<_> = NEVER_PROVEN
            .into_iter()
            .filter(|keyword| reader.get(keyword).is_some_and(|value| value != true))
            .collect();

        for (group, kind) in ONLY_IF_SAME {
            // A format can also be about numbers, such as `int32`, but validators ignore those.
            let is_on = reader.get(group[0]).is_some() && kind.is_none_or(|kind| kind == case.kind);
            let has_same = |node: &Node<'a>| {
                group.iter().all(|keyword| match (reader.child(keyword), node.child(keyword)) {
                    (Some(ours), Some(theirs)) => self.is_same(ours, theirs),
                    (ours, theirs) => ours.is_none() && theirs.is_none(),
                })
            };
            let mut nodes = case.written.all.iter().filter(|node| {
                group[0] != "format" || node.checks_formats() || !reader.checks_formats()
            });
            if is_on && !nodes.any(has_same) {
                unproven.push(group[0]);
            }
        }

        for (keyword, kind) in NEWER {
            if let Some(ours) = reader.value.get(keyword)
                && kind == case.kind
                && reader.get(keyword).is_none()
                && !case.written.all.iter().any(|node| {
                    let theirs = node.value.get(keyword);
                    theirs.is_some_and(|theirs| self.is_same(reader.with(ours), node.with(theirs)))
                })
            {
                unproven.push(keyword);
            }
        }

        if case.kind == JsonType::String
            && let Some(Value::String(pattern)) = reader.get("pattern")
            && !case.written.get("pattern").any(|other| other == pattern)
            && case.value.and_then(|value| self.matches(pattern, value.as_str()?)) != Some(true)
        {
            unproven.push("pattern");
        }

        each(unproven, |keyword| {
            self.refuse_undecidable(format!(
                "the writer's values may not fit the reader's `{keyword}`"
            ))
        })
    }

    fn array<'a>(&mut self, reader: Node<'a>, case: Case<'_, 'a>) -> bool {
        let ours = reader.items();
        let theirs: Vec<_> = case.written.all.iter().map(|node| node.items()).collect();
        let listed = theirs.iter().chain([&ours]).map(|items| items.first.len()).max().unwrap_or(0);
        let most = scalars::sizes(case).map_or(f64::INFINITY, |sizes| sizes.most);

        // The index `listed` stands for all further items.
        each((0..=listed).take_while(|index| (*index as f64) < most), |index| {
            let item =
                |items: &ItemSchemas<'a>| items.first.get(index).copied().unwrap_or(items.rest);
            let name = if index == listed { "*".to_owned() } else { index.to_string() };
            let mut written = Written::of(theirs.iter().map(item));
            written.is_vague |= case.written.is_vague || case.value.is_some();
            self.covers_part(&name, item(&ours), &written)
        })
    }

    /// Returns the schemas that a property must fit; `None` if a pattern is not understood.
    fn property<'a>(&mut self, node: Node<'a>, name: &str) -> Option<Vec<Node<'a>>> {
        let declared = node.get("properties").and_then(|properties| properties.get(name));
        let mut parts: Vec<_> = declared.map(|value| node.with(value)).into_iter().collect();
        for (pattern, part) in node.entries("patternProperties") {
            if self.matches(pattern, name)? {
                parts.push(part);
            }
        }

        if parts.is_empty() {
            parts.push(node.child_or_anything("additionalProperties"));
        }
        self.spend(1).then_some(parts)
    }

    fn written_property<'a>(&mut self, case: Case<'_, 'a>, name: &str) -> Written<'a> {
        let parts: Vec<_> =
            case.written.all.iter().map(|node| self.property(*node, name)).collect();
        let is_vague =
            case.written.is_vague || case.value.is_some() || parts.iter().any(Option::is_none);
        let mut written = Written::of(parts.into_iter().flatten().flatten());
        written.is_vague |= is_vague;
        written
    }

    fn object<'a>(&mut self, reader: Node<'a>, case: Case<'_, 'a>) -> bool {
        let nodes = case.written.all.iter().copied().chain([reader]);
        let names: BTreeSet<_> =
            nodes.flat_map(|node| node.entries("properties")).map(|(name, _)| name).collect();
        let required = reader.names("required").count();
        if !self.spend(names.len() + required * required / 16) {
            return false;
        }

        self.required_properties(reader, case)
            & each(names, |name| self.named_property(reader, case, name))
            & self.unnamed_properties(reader, case)
            & self.dependencies(reader, case)
            & self.property_names(reader, case)
    }

    fn required_properties<'a>(&mut self, reader: Node<'a>, case: Case<'_, 'a>) -> bool {
        each(reader.names("required"), |name| {
            case.requires(name)
                || self.at(name, |check| {
                    check.reject(case, "the reader requires this property, and the writer does not")
                })
        })
    }

    fn property_names<'a>(&mut self, reader: Node<'a>, case: Case<'_, 'a>) -> bool {
        let Some(ours) = reader.child("propertyNames") else { return true };

        let mut theirs = case.written.all.iter().filter_map(|node| node.child("propertyNames"));
        let is_covered = theirs.any(|theirs| {
            self.attempt(|check| check.covers_part("", ours, &Written::of([theirs])))
        });
        is_covered
            || self.refuse_undecidable(
                "the writer's properties may not fit the reader's `propertyNames`",
            )
    }

    fn named_property<'a>(&mut self, reader: Node<'a>, case: Case<'_, 'a>, name: &str) -> bool {
        let written = self.written_property(case, name);
        let Some(parts) = self.property(reader, name) else {
            return self.at(name, |check| {
                check.refuse_undecidable("the reader's `patternProperties` may apply")
            });
        };

        let hint = if written.all.is_empty() {
            "the writer's object is open, so this property can have any value, and the reader \
             restricts it: properties can only be added to objects with `additionalProperties: \
             false`"
        } else if parts.iter().any(|part| *part.value == false) {
            "the writer has this property, and the reader forbids it"
        } else {
            return each(parts, |part| self.covers_part(name, part, &written));
        };

        self.attempt(|check| parts.iter().all(|part| check.covers_part(name, *part, &written)))
            || self.at(name, |check| check.refuse_as(written.is_vague, hint))
    }

    /// Compares the properties that neither side names: those of each pattern of the reader, and
    /// the rest.
    fn unnamed_properties<'a>(&mut self, reader: Node<'a>, case: Case<'_, 'a>) -> bool {
        let patterns =
            reader.entries("patternProperties").map(|(pattern, part)| (Some(pattern), part));
        let rest = (None, reader.child_or_anything("additionalProperties"));

        each(patterns.chain([rest]), |(pattern, part)| {
            let written = self.written_unnamed_property(reader, case, pattern);
            if *part.value == false {
                return self.attempt(|check| check.covers_part("*", part, &written))
                    || self.refuse_as(
                        written.is_vague,
                        "the writer allows further properties, and the reader does not",
                    );
            }
            self.covers_part(pattern.unwrap_or("*"), part, &written)
        })
    }

    /// Returns what the writer can write in a property that matches this pattern of the reader.
    /// Without a pattern, the property matches none of them.
    fn written_unnamed_property<'a>(
        &mut self,
        reader: Node<'a>,
        case: Case<'_, 'a>,
        pattern: Option<&'a str>,
    ) -> Written<'a> {
        let declared = |node: Node<'a>, pattern| node.get("patternProperties")?.get(pattern);
        let mut written = Written {
            is_vague: case.written.is_vague || case.value.is_some(),
            ..Written::default()
        };

        for node in case.written.all.iter().copied() {
            if let Some(same) = pattern.and_then(|pattern| declared(node, pattern)) {
                written.add(node.with(same));
                continue;
            }

            // Any other pattern may match too. The rest matches none of the reader's.
            let mut branches: Vec<_> = node
                .entries("patternProperties")
                .filter(|&(other, _)| pattern.is_some() || declared(reader, other).is_none())
                .map(|(_, part)| part)
                .collect();
            self.spend(branches.len());
            written.is_vague |= !branches.is_empty();
            branches.push(node.child_or_anything("additionalProperties"));
            written.choices.push(Choice { branches, is_exclusive: false });
        }

        written
    }

    fn dependencies<'a>(&mut self, reader: Node<'a>, case: Case<'_, 'a>) -> bool {
        let of = |node: Node<'a>| {
            ["dependencies", "dependentRequired", "dependentSchemas"]
                .into_iter()
                .flat_map(move |key| node.entries(key))
        };

        each(of(reader), |(name, ours)| {
            let theirs = case.written.all.iter().flat_map(|node| of(*node));
            let theirs: Vec<_> = theirs
                .filter(|(other, _)| self.spend(1) && *other == name)
                .map(|(_, node)| node)
                .collect();

            let is_implied = match ours.value.as_array() {
                Some(needed) => needed.iter().all(|other| {
                    let is_listed = |node: &Node<'_>| {
                        node.value.as_array().is_some_and(|list| list.contains(other))
                    };
                    self.spend(needed.len() / 16)
                        && (other.as_str().is_some_and(|other| case.requires(other))
                            || theirs.iter().any(is_listed))
                }),
                None => {
                    theirs.iter().any(|node| self.is_same(ours, *node))
                        || self.attempt(|check| check.accepts(ours, case))
                }
            };

            is_implied
                || self.written_property(case, name).cases().is_empty()
                || self.at(name, |check| {
                    check.refuse_undecidable(
                        "the writer may lack what the reader needs with this property",
                    )
                })
        })
    }
}
