//! [`Node`]: a part of a JSON Schema, with the document that gives its keywords and references
//! their meaning.

use std::collections::HashSet;
use std::ptr;

use serde_json::Value;

static ANYTHING: Value = Value::Bool(true);

/// A schema, or one that it refers to.
pub(super) struct Document<'a> {
    name: &'a str,
    root: &'a Value,
    /// 4, 6, 7, 2019 or 2020.
    draft: u16,
    /// An inner `$id` changes what references mean. That is not followed here.
    has_inner_ids: bool,
}

impl<'a> Document<'a> {
    pub(super) fn new(name: &'a str, root: &'a Value) -> Self {
        let declared = root["$schema"].as_str().unwrap_or("draft-07");
        let drafts = [("draft-04", 4), ("draft-06", 6), ("draft-07", 7), ("2019-09", 2019)];
        let draft = drafts
            .iter()
            .find(|(name, _)| declared.contains(name))
            .map_or(2020, |(_, draft)| *draft);

        let keyword = if draft == 4 { "id" } else { "$id" };
        Self {
            name,
            root,
            draft,
            has_inner_ids: children(root).any(|child| has_id(child, keyword)),
        }
    }

    /// In draft 4, `1.0` is not an integer.
    pub(super) fn has_strict_integers(&self) -> bool {
        self.draft == 4
    }
}

fn children(value: &Value) -> impl Iterator<Item = &Value> {
    value
        .as_array()
        .into_iter()
        .flatten()
        .chain(value.as_object().into_iter().flat_map(|map| map.values()))
}

/// Whether a part with an id of its own has a reference.
fn has_id(value: &Value, keyword: &str) -> bool {
    fn has_reference(value: &Value) -> bool {
        value["$ref"].is_string() || children(value).any(has_reference)
    }
    match value[keyword].as_str() {
        Some(id) if !id.starts_with('#') => has_reference(value),
        _ => children(value).any(|child| has_id(child, keyword)),
    }
}

/// The schemas for the items of an array.
pub(super) struct ItemSchemas<'a> {
    /// One schema for each of the first items.
    pub(super) first: Vec<Node<'a>>,
    /// The schema of all further items.
    pub(super) rest: Node<'a>,
}

#[derive(Clone, Copy)]
pub(super) struct Node<'a> {
    pub(super) value: &'a Value,
    document: &'a Document<'a>,
    documents: &'a [Document<'a>],
    is_strict: bool,
}

impl<'a> Node<'a> {
    pub(super) fn root(document: &'a Document<'a>, documents: &'a [Document<'a>]) -> Self {
        Self { value: document.root, document, documents, is_strict: false }
    }

    pub(super) fn with(self, value: &'a Value) -> Self {
        Self { value, is_strict: false, ..self }
    }

    /// Up to draft 7, the keywords beside a `$ref` have no effect, but some validators apply them.
    /// To be safe, they count only on the side that makes demands. This returns the node for that
    /// side.
    pub(super) fn strict(self) -> Self {
        Self { is_strict: true, ..self }
    }

    /// Whether the keyword `format` is validated. Since draft 2019-09, it is only an annotation.
    pub(super) fn checks_formats(self) -> bool {
        self.document.draft <= 7
    }

    pub(super) fn address(self) -> *const Value {
        ptr::from_ref(self.value)
    }

    /// Returns the value of a keyword, if the keyword has an effect in the document's draft.
    pub(super) fn get(self, keyword: &str) -> Option<&'a Value> {
        let drafts = match keyword {
            "const" | "contains" | "propertyNames" => 6..=2020,
            "if" | "then" | "else" => 7..=2020,
            "dependentRequired" | "dependentSchemas" | "minContains" | "maxContains" => 2019..=2020,
            "prefixItems" => 2020..=2020,
            // Only some validators still apply it in later drafts.
            "dependencies" if !self.is_strict => 4..=7,
            _ => 4..=2020,
        };

        let is_in_draft = drafts.contains(&self.document.draft);
        let is_hidden_by_ref =
            self.document.draft <= 7 && keyword != "$ref" && self.value["$ref"].is_string();
        if !is_in_draft || (is_hidden_by_ref && !self.is_strict) {
            return None;
        }

        self.value.get(keyword)
    }

    pub(super) fn child(self, keyword: &str) -> Option<Self> {
        self.get(keyword).map(|value| self.with(value))
    }

    /// Like [`child`](Self::child), but a missing keyword allows everything.
    pub(super) fn child_or_anything(self, keyword: &str) -> Self {
        self.with(self.get(keyword).unwrap_or(&ANYTHING))
    }

    pub(super) fn list(self, keyword: &str) -> Vec<Self> {
        self.get(keyword)
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
            .map(|item| self.with(item))
            .collect()
    }

    pub(super) fn entries(self, keyword: &str) -> impl Iterator<Item = (&'a str, Self)> + use<'a> {
        let entries = self.get(keyword).and_then(Value::as_object).into_iter().flatten();
        entries.map(move |(name, value)| (name.as_str(), self.with(value)))
    }

    pub(super) fn names(self, keyword: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        self.get(keyword).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str)
    }

    /// The lists of values that `const` and `enum` allow.
    pub(super) fn value_lists(self) -> impl Iterator<Item = &'a [Value]> {
        let listed = self.get("enum").and_then(Value::as_array).map(Vec::as_slice);
        self.get("const").map(std::slice::from_ref).into_iter().chain(listed)
    }

    pub(super) fn items(self) -> ItemSchemas<'a> {
        if self.get("items").is_some_and(Value::is_array) {
            ItemSchemas {
                first: self.list("items"),
                rest: self.child_or_anything("additionalItems"),
            }
        } else {
            ItemSchemas { first: self.list("prefixItems"), rest: self.child_or_anything("items") }
        }
    }

    /// Returns the target of a reference in this node; `None` if it is not certain.
    pub(super) fn resolve(self, reference: &Value) -> Option<Self> {
        if self.document.has_inner_ids {
            return None;
        }

        let reference = reference.as_str()?;
        let (name, pointer) = reference.split_once('#').unwrap_or((reference, ""));

        let is_meant =
            |document: &&Document<'_>| document.name == name || document.root["$id"] == name;
        let document =
            if name.is_empty() { self.document } else { self.documents.iter().find(is_meant)? };
        let pointer = percent_encoding::percent_decode_str(pointer).decode_utf8().ok()?;
        Some(Self { document, ..self.with(document.root.pointer(&pointer)?) })
    }

    /// Whether both nodes have the same text, and so have the targets of their references. Adds its
    /// work to `steps`.
    pub(super) fn is_same(self, other: Self, steps: &mut usize) -> bool {
        let mut open = vec![(self, other)];
        let mut seen = HashSet::new();

        while let Some((a, b)) = open.pop() {
            *steps += 1;
            match (a.value, b.value) {
                (Value::Object(ours), Value::Object(theirs)) => {
                    let is_dynamic =
                        ours.contains_key("$dynamicRef") || ours.contains_key("$recursiveRef");
                    if is_dynamic
                        || a.document.draft != b.document.draft
                        || !ours.keys().eq(theirs.keys())
                    {
                        return false;
                    }

                    if a.value["$ref"].is_string() && seen.insert((a.address(), b.address())) {
                        let Some(targets) =
                            a.resolve(&a.value["$ref"]).zip(b.resolve(&b.value["$ref"]))
                        else {
                            return false;
                        };
                        open.push(targets);
                    }
                }
                (Value::Array(ours), Value::Array(theirs)) if ours.len() == theirs.len() => {}
                (ours, theirs) if ours == theirs => {}
                _ => return false,
            }

            let before = open.len();
            open.extend(
                children(a.value).zip(children(b.value)).map(|(x, y)| (a.with(x), b.with(y))),
            );
            *steps += open.len() - before;
        }

        true
    }
}
