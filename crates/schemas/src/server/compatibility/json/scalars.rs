//! The limits for numbers, and for the sizes of strings, arrays and objects.

use serde_json::Value;

use super::node::Node;
use super::writer::{Case, JsonType};

/// A lower limit; a greater one is stricter. An upper limit is represented as the lower limit of
/// the negated numbers.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
struct Bound {
    /// With `rest`, it is exact for integers of 64 bits and for floats.
    whole: i128,
    rest: f64,
    is_exclusive: bool,
}

impl Bound {
    fn new(number: &Value, is_upper: bool, is_exclusive: bool, kind: JsonType) -> Option<Self> {
        let (whole, rest) = match number.as_number()?.as_i128() {
            Some(whole) => (if is_upper { -whole } else { whole }, 0.0),
            None => {
                let number = number.as_f64()? * if is_upper { -1.0 } else { 1.0 };
                let whole = number.floor() as i128;
                (whole, number - whole as f64)
            }
        };

        // For integers, both `> 2` and `>= 2.5` mean `>= 3`.
        if kind == JsonType::Integer
            && (is_exclusive || rest > 0.0)
            && whole.unsigned_abs() < 1 << 100
        {
            return Some(Self { whole: whole + 1, rest: 0.0, is_exclusive: false });
        }
        Some(Self { whole, rest, is_exclusive })
    }

    fn all_of(node: Node<'_>, is_upper: bool, kind: JsonType) -> impl Iterator<Item = Self> {
        let keywords = if is_upper {
            ["maximum", "exclusiveMaximum"]
        } else {
            ["minimum", "exclusiveMinimum"]
        };
        let [plain, exclusive] = keywords.map(|keyword| node.get(keyword));

        // In draft 4, `exclusiveMinimum` and `exclusiveMaximum` are booleans that modify `minimum`
        // and `maximum`.
        let plain = plain.and_then(|at| {
            Self::new(at, is_upper, exclusive.is_some_and(|flag| flag == true), kind)
        });
        plain.into_iter().chain(exclusive.and_then(|at| Self::new(at, is_upper, true, kind)))
    }
}

/// Whether the writer's numbers keep the reader's lower or upper limits.
pub(super) fn keeps_bounds(reader: Node<'_>, case: Case<'_, '_>, is_upper: bool) -> bool {
    Bound::all_of(reader, is_upper, case.kind).all(|needed| {
        let declared =
            case.written.all.iter().flat_map(|node| Bound::all_of(*node, is_upper, case.kind));
        let exact = case.value.and_then(|value| Bound::new(value, is_upper, false, case.kind));
        declared.chain(exact).any(|bound| bound >= needed)
    })
}

/// Whether all of the writer's numbers are multiples of `divisor`.
pub(super) fn are_multiples(divisor: &Value, case: Case<'_, '_>) -> bool {
    let one = Value::from(1);
    let whole = |value: &Value| value.as_number()?.as_i128();
    let is_multiple = |step: &Value| match (whole(step), whole(divisor)) {
        (Some(step), Some(divisor)) => step.checked_rem(divisor) == Some(0),
        _ => {
            let quotient =
                step.as_f64().zip(divisor.as_f64()).map(|(step, divisor)| step / divisor);
            quotient.is_some_and(|quotient| {
                quotient.fract() == 0.0 && (1.0..1e9).contains(&quotient.abs())
            })
        }
    };

    case.written.get("multipleOf").chain(case.value).any(is_multiple)
        || (case.kind == JsonType::Integer && is_multiple(&one))
}

/// The smallest and the largest size of the writer's values.
pub(super) struct Sizes {
    /// The keywords for the lower and the upper limit of this type, such as `minLength`.
    pub(super) keywords: [&'static str; 2],
    pub(super) least: f64,
    pub(super) most: f64,
}

/// Returns `None` for a type that has no size.
pub(super) fn sizes(case: Case<'_, '_>) -> Option<Sizes> {
    let nodes = || case.written.all.iter();
    let (keywords, least, most) = match case.kind {
        JsonType::String => (["minLength", "maxLength"], None, None),
        JsonType::Array => {
            let closed =
                nodes().map(|node| node.items()).filter(|items| *items.rest.value == false);
            (["minItems", "maxItems"], None, closed.map(|items| items.first.len()).min())
        }
        JsonType::Object => {
            let closed = nodes().filter(|node| {
                node.get("additionalProperties").is_some_and(|others| others == false)
                    && node.get("patternProperties").is_none()
            });
            let least = nodes().map(|node| node.names("required").count()).max();
            let most = closed.map(|node| node.entries("properties").count()).min();
            (["minProperties", "maxProperties"], least, most)
        }
        _ => return None,
    };

    let exact = case.value.and_then(|value| match value {
        Value::String(text) => Some(text.chars().count()),
        Value::Array(items) => Some(items.len()),
        other => other.as_object().map(serde_json::Map::len),
    });

    let limits = |keyword, implied: Option<usize>| {
        case.written
            .get(keyword)
            .filter_map(Value::as_f64)
            .chain(exact.or(implied).map(|size| size as f64))
    };

    Some(Sizes {
        keywords,
        least: limits(keywords[0], least).fold(0.0, f64::max),
        most: limits(keywords[1], most).fold(f64::INFINITY, f64::min),
    })
}
