//! The writer's side: [`Written`] describes what it can write, and each [`Case`] one type or value
//! of that.

use serde_json::{Map, Value};

use super::node::Node;

static NULL: [Value; 1] = [Value::Null];
static BOOLEANS: [Value; 2] = [Value::Bool(false), Value::Bool(true)];

/// The writer's keywords that are not understood. They can only narrow what it writes.
const IGNORED: [&str; 8] = [
    "not",
    "if",
    "contains",
    "dependentSchemas",
    "unevaluatedProperties",
    "unevaluatedItems",
    "$dynamicRef",
    "$recursiveRef",
];

/// The types of JSON, without an overlap.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum JsonType {
    Null,
    Boolean,
    Integer,
    Fraction,
    String,
    Array,
    Object,
}

impl JsonType {
    const ALL: [Self; 7] = [
        Self::Null,
        Self::Boolean,
        Self::Integer,
        Self::Fraction,
        Self::String,
        Self::Array,
        Self::Object,
    ];

    pub(super) fn of(value: &Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Bool(_) => Self::Boolean,
            Value::Number(number) if number.as_f64().is_some_and(|x| x.fract() != 0.0) => {
                Self::Fraction
            }
            Value::Number(_) => Self::Integer,
            Value::String(_) => Self::String,
            Value::Array(_) => Self::Array,
            Value::Object(_) => Self::Object,
        }
    }

    pub(super) fn name(self) -> &'static str {
        ["null", "boolean", "integer", "number", "string", "array", "object"][self as usize]
    }

    /// Whether the keyword `type` of a node allows this type.
    pub(super) fn is_allowed_by(self, node: Node<'_>) -> bool {
        let fits =
            |name: &Value| name == self.name() || (self == Self::Integer && name == "number");
        match node.get("type") {
            None => *node.value != false,
            Some(Value::Array(names)) => names.iter().any(fits),
            Some(name) => fits(name),
        }
    }
}

/// Alternatives of which a value fits at least one, or exactly one.
#[derive(Clone)]
pub(super) struct Choice<'a> {
    pub(super) branches: Vec<Node<'a>>,
    pub(super) is_exclusive: bool,
}

/// The values that a writer can write at one place. It may describe more than those, but never
/// less.
#[derive(Clone, Default)]
pub(super) struct Written<'a> {
    /// The values fit all of these. Their references, `allOf`, `anyOf` and `oneOf` are in these
    /// lists too.
    pub(super) all: Vec<Node<'a>>,
    pub(super) choices: Vec<Choice<'a>>,
    /// The values fit none of these.
    pub(super) excluded: Vec<Node<'a>>,
    /// Whether it may describe more than the writer can write.
    pub(super) is_vague: bool,
}

impl<'a> Written<'a> {
    pub(super) fn of(nodes: impl IntoIterator<Item = Node<'a>>) -> Self {
        let mut written = Self::default();
        for node in nodes {
            written.add(node);
        }
        written
    }

    /// Narrows the values to those that fit `node`.
    pub(super) fn add(&mut self, node: Node<'a>) {
        /// The maximum number of nodes in a description. Leaving out further ones is safe, because
        /// it only makes the description less strict.
        const MAX_NODES: usize = 100;

        let mut open = vec![node];
        while let Some(node) = open.pop() {
            if *node.value == true || self.all.iter().any(|known| known.address() == node.address())
            {
                continue;
            }
            if self.all.len() == MAX_NODES {
                self.is_vague = true;
                return;
            }

            self.all.push(node);
            self.is_vague |= IGNORED.iter().any(|keyword| node.get(keyword).is_some());
            self.excluded.extend(node.child("not"));
            open.extend(node.list("allOf"));

            if let Some(reference) = node.get("$ref") {
                let target = node.resolve(reference);
                self.is_vague |= target.is_none();
                open.extend(target);
            }

            for (keyword, is_exclusive) in [("anyOf", false), ("oneOf", true)] {
                if node.get(keyword).is_some() {
                    self.choices.push(Choice { branches: node.list(keyword), is_exclusive });
                }
            }
        }
    }

    /// The values of a keyword in all nodes.
    pub(super) fn get(&self, keyword: &'static str) -> impl Iterator<Item = &'a Value> {
        self.all.iter().filter_map(move |node| node.get(keyword))
    }

    /// Splits the values by type, or into single values if they are listed. Ignores the choices.
    pub(super) fn cases(&self) -> Vec<Case<'_, 'a>> {
        let allows_everything = |node: &Node<'_>| {
            *node.value == true || node.value.as_object().is_some_and(Map::is_empty)
        };
        if self.excluded.iter().any(allows_everything) {
            return Vec::new();
        }

        let listed =
            self.all.iter().flat_map(|node| node.value_lists()).min_by_key(|values| values.len());
        let mut cases = Vec::new();
        for kind in JsonType::ALL {
            if !self.all.iter().all(|node| kind.is_allowed_by(*node)) {
                continue;
            }

            let case = |value| Case { written: self, kind, value };
            match (listed, kind) {
                (Some(values), _) => {
                    let of_kind = values.iter().filter(|value| JsonType::of(value) == kind);
                    cases.extend(of_kind.map(Some).map(case));
                }
                (None, JsonType::Null) => cases.extend(NULL.iter().map(Some).map(case)),
                (None, JsonType::Boolean) => cases.extend(BOOLEANS.iter().map(Some).map(case)),
                (None, JsonType::Fraction) if self.get("multipleOf").any(Value::is_u64) => {}
                (None, _) => cases.push(case(None)),
            }
        }

        cases
    }
}

/// The written values of one type, or one value.
#[derive(Clone, Copy)]
pub(super) struct Case<'w, 'a> {
    pub(super) written: &'w Written<'a>,
    pub(super) kind: JsonType,
    pub(super) value: Option<&'a Value>,
}

impl Case<'_, '_> {
    pub(super) fn requires(self, name: &str) -> bool {
        self.written.all.iter().any(|node| node.names("required").any(|required| required == name))
    }
}
