//! Decides which Avro type stands for a Rust type, or for a type of another version of the schema.
//!
//! A position in a union means nothing outside of its own schema. If `[Created, Paid]` becomes
//! `[Created, Failed, Paid]`, which is a compatible change, a program that wrote "the second
//! branch" would turn each payment into a failure. So each candidate gets a [`Fit`] from its name
//! or its type alone, and [`best`] selects the closest one. A tie is an error, because only the
//! position could break it.

use std::fmt;

use super::nodes::{Kind, Node, NodeId, Nodes, Type};
use crate::error::{Error, Result};

/// Why two types match. The closest match comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fit {
    VariantName(NameFit),
    TypeName(NameFit),
    SameType,
    /// A promotion, such as that of an int to a long. The order of [`Type`] prefers the target that
    /// keeps the most digits.
    Promotion(Type),
    /// A named type for a Rust value that cannot name it, such as a `fixed` for bytes.
    Unnamed,
    /// Only the content of a variant has the name of the type, and the variant's own name would be
    /// lost. `Paid(OrderPaid)` says nothing that the branch `OrderPaid` does not say, but
    /// `Refunded(OrderPaid)` would turn a refund into a payment.
    ReusedContent,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NameFit {
    Full,
    FullAlias,
    Simple,
    SimpleAlias,
    OtherCase,
}

/// Returns the candidate with the closest fit.
#[inline]
pub(super) fn best<T>(
    wanted: &dyn fmt::Display,
    candidates: impl Iterator<Item = (T, Option<Fit>)>,
) -> Result<Option<T>> {
    let mut best = None;
    let mut is_tied = false;
    for (candidate, fit) in candidates {
        match (fit, &best) {
            (None, _) => {}
            (Some(fit), Some((_, closest))) if fit >= *closest => is_tied |= fit == *closest,
            (Some(fit), _) => {
                best = Some((candidate, fit));
                is_tied = false;
            }
        }
    }

    if is_tied {
        return Err(Error::invalid_record(format_args!(
            "{wanted} has more than one match: use the full name of the Avro type to tell them \
             apart"
        )));
    }
    Ok(best.map(|(candidate, _)| candidate))
}

/// Returns how the type `to` of one schema matches the type `from` of another, by the
/// specification. Their content may still differ.
#[inline]
pub(crate) fn schema_fit(from: &Node, to: &Node) -> Option<Fit> {
    if from.type_of() != to.type_of() {
        from.type_of().is_promotable_to(to.type_of()).then_some(Fit::Promotion(to.type_of()))
    } else if !from.is_named() || from.name == to.name {
        Some(Fit::TypeName(NameFit::Full))
    } else if to.aliases.contains(&from.name) {
        Some(Fit::TypeName(NameFit::FullAlias))
    } else {
        (from.simple_name == to.simple_name).then_some(Fit::TypeName(NameFit::Simple))
    }
}

/// What serde reveals about a Rust value. For `Event::Paid(OrderPaid { .. })`, that is the variant
/// `Paid`, the name `OrderPaid`, and a record.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RustType {
    pub(super) variant: Option<&'static str>,
    pub(super) name: Option<&'static str>,
    /// `None` for a unit variant, which matches only by its name. Otherwise each misspelled symbol
    /// would be written as null.
    pub(super) avro: Option<Type>,
}

impl RustType {
    /// Matches the branch with this name, whatever its type.
    pub(super) fn with_name_only(name: &'static str) -> Self {
        Self { variant: Some(name), ..Self::default() }
    }

    /// Returns the index and the type of the branch to which this Rust type is written.
    #[inline]
    pub(super) fn find_branch<'a>(
        &self,
        nodes: &'a Nodes,
        branches: &[NodeId],
    ) -> Result<Option<(usize, &'a Node)>> {
        let branches = branches.iter().map(|id| &nodes[*id]).enumerate();
        best(self, branches.map(|(index, node)| ((index, node), self.write_fit(node))))
    }

    #[inline]
    pub(super) fn write_fit(&self, node: &Node) -> Option<Fit> {
        let to = node.type_of();
        self.fit(node).or_else(|| self.avro?.is_promotable_to(to).then_some(Fit::Promotion(to)))
    }

    /// Refuses [`Fit::ReusedContent`]. It counts as a match until here, so that `#[serde(other)]`
    /// cannot hide the error.
    #[inline]
    pub(super) fn check_variant(&self, node: &Node) -> Result<()> {
        if self.fit(node) == Some(Fit::ReusedContent) { Err(self.mismatch(node)) } else { Ok(()) }
    }

    #[cold]
    pub(super) fn mismatch(&self, node: &Node) -> Error {
        let name = &node.name;
        Error::invalid_record(format_args!(
            "the Avro type {name} does not match {self}: if they mean the same, add \
             #[serde(rename = \"{name}\")]"
        ))
    }

    /// Returns how this variant matches `node`, which is one of `branches`.
    pub(super) fn read_fit(&self, node: &Node, nodes: &Nodes, branches: &[NodeId]) -> Option<Fit> {
        let promotion =
            self.avro.filter(|to| node.type_of().is_promotable_to(*to)).map(Fit::Promotion);
        let is_named = |id: &NodeId| matches!(self.fit(&nodes[*id]), Some(Fit::VariantName(_)));

        match self.fit(node).or(promotion)? {
            // For an enum, a unit variant stands for one symbol, and not for the branch.
            _ if self.avro.is_none() && node.type_of() == Type::Enum => None,
            // `Refunded(Paid)` does not match the branch `Paid` if the union also has `Refunded`.
            Fit::TypeName(_) | Fit::ReusedContent if branches.iter().any(is_named) => None,
            fit => Some(fit),
        }
    }

    #[inline]
    fn fit(&self, node: &Node) -> Option<Fit> {
        if let Some(fit) = self.variant.and_then(|variant| name_fit(variant, node)) {
            return Some(Fit::VariantName(fit));
        }

        match (self.avro?, node.type_of()) {
            (Type::Record, Type::Record) | (Type::Enum, Type::Enum) => {
                let name = self.name?;
                let fit = name_fit(name, node)?;
                let is_reused = self.variant.is_some_and(|variant| !name.contains(variant));
                Some(if is_reused { Fit::ReusedContent } else { Fit::TypeName(fit) })
            }
            // A struct with `#[serde(flatten)]` appears as a map, and a tuple as an array.
            (Type::Bytes, Type::Fixed) | (Type::Map | Type::Array, Type::Record)
                if self.variant.is_none() =>
            {
                Some(Fit::Unnamed)
            }
            (rust, avro) => (rust == avro).then_some(Fit::SameType),
        }
    }
}

impl fmt::Display for RustType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.variant {
            Some(variant) => write!(f, "the Rust variant {variant}"),
            None => write!(f, "the Rust type {}", self.name.unwrap_or_default()),
        }
    }
}

fn name_fit(name: &str, node: &Node) -> Option<NameFit> {
    let simple_name = &node.simple_name;
    let is_alias = |alias: &String| alias == name || alias.rsplit('.').next() == Some(name);

    if node.name == name {
        Some(NameFit::Full)
    } else if simple_name == name {
        Some(NameFit::Simple)
    } else if node.aliases.iter().any(is_alias) {
        Some(NameFit::SimpleAlias)
    } else {
        let is_null = matches!(node.kind, Kind::Null) && name == "None";
        (is_null || simple_name.eq_ignore_ascii_case(name)).then_some(NameFit::OtherCase)
    }
}
