//! Writes all mutants of a file into its text, each behind a switch ("mutant schemata").
//!
//! A mutated operator keeps the operands of the original: `a && b && c` becomes `(a || b) && c`.

use std::ops::Range;

use anyhow::Result;
use proc_macro2::Span;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{BinOp, Expr};

use super::mutant::{Genre, Mutant, MutantId, Position};

/// The module with the switch, for the end of `lib.rs`.
pub(super) const SWITCH_MODULE: &str = include_str!("switch.rs.in");
const SWITCH: &str = "crate::mutant::on(";

/// Returns `text` with a switch for each mutant that can have one.
pub(super) fn insert_switches(text: &str, mutants: &[&Mutant]) -> Result<String> {
    let mut finder = SiteFinder { text, mutants, sites: Vec::new() };
    finder.visit_file(&syn::parse_file(text)?);
    // The sort is stable, so an outer site stays before the sites in it.
    finder.sites.sort_by_key(|site| site.range.start);
    Ok(render(text, 0..text.len(), &finder.sites))
}

/// Returns the switches in a text, with their byte offsets.
pub(super) fn switches(text: &str) -> impl Iterator<Item = (usize, MutantId)> {
    let id_at = |at: usize| text[at + SWITCH.len()..].split_once(')')?.0.parse().ok();
    text.match_indices(SWITCH).filter_map(move |(at, _)| Some((at, id_at(at)?)))
}

/// A range of the source, and its new text. `$0` and `$1` in the template stand for the operands.
struct Site {
    range: Range<usize>,
    template: String,
    operands: Vec<Range<usize>>,
}

fn render(text: &str, range: Range<usize>, sites: &[Site]) -> String {
    let (mut rendered, mut at) = (String::new(), range.start);
    for (index, site) in sites.iter().enumerate() {
        if site.range.start < at || site.range.end > range.end {
            continue;
        }
        let mut pieces = site.template.split('$');
        rendered += &text[at..site.range.start];
        rendered += pieces.next().unwrap_or_default();
        for piece in pieces {
            let operand = &site.operands[usize::from(piece.starts_with('1'))];
            rendered += &render(text, operand.clone(), &sites[index + 1..]);
            rendered += &piece[1..];
        }
        at = site.range.end;
    }
    rendered + &text[at..range.end]
}

struct SiteFinder<'a> {
    text: &'a str,
    mutants: &'a [&'a Mutant],
    sites: Vec<Site>,
}

impl SiteFinder<'_> {
    /// Joins the code that `case` returns for the switch and the replacement of each mutant at `span`.
    fn cases(&self, genre: Genre, span: Span, case: impl Fn(&str, &str) -> String) -> Option<String> {
        let start = Position { line: span.start().line, column: span.start().column + 1 };
        let here = self.mutants.iter().filter(|mutant| mutant.genre == genre && mutant.span.start == start);
        let cases: String =
            here.map(|mutant| case(&format!("{SWITCH}{})", mutant.id), &mutant.replacement)).collect();
        (!cases.is_empty()).then_some(cases)
    }

    fn add(&mut self, span: Span, template: Option<String>, operands: &[Span]) {
        let operands = operands.iter().map(Span::byte_range).collect();
        self.sites.extend(template.map(|template| Site { range: span.byte_range(), template, operands }));
    }

    fn add_function(&mut self, signature: &syn::Signature, body: &syn::Block) {
        // An `impl Trait` is one type, so the function cannot return a second one.
        let is_opaque = signature.output.span().source_text().is_some_and(|text| text.contains("impl "));
        if let Some(first) = body.stmts.first().filter(|_| !is_opaque) {
            let cases = self
                .cases(Genre::FnValue, first.span(), |on, value| format!("if {on} {{ return {value}; }} "));
            self.add(body.span(), cases.map(|cases| format!("{{ {cases} $0 }}")), &[body.span()]);
        }
    }

    fn binary_template(&self, binary: &syn::ExprBinary) -> Option<String> {
        let op = &self.text[binary.op.span().byte_range()];
        let cases =
            |case: &dyn Fn(&str, &str) -> String| self.cases(Genre::BinaryOperator, binary.op.span(), case);
        match binary.op {
            BinOp::And(_) if has_let(&binary.left) || has_let(&binary.right) => None,
            BinOp::And(_) => cases(&|on, _| format!("(if ($0) != {on} {{ $1 }} else {{ {on} }})")),
            BinOp::Or(_) => cases(&|on, _| format!("(if ($0) == {on} {{ $1 }} else {{ !{on} }})")),
            // The switch is read only if it changes the result. So a test without equal operands does not reach `<=` for `<`.
            BinOp::Eq(_) | BinOp::Ne(_) | BinOp::Lt(_) | BinOp::Le(_) | BinOp::Gt(_) | BinOp::Ge(_) => {
                let cases = cases(&|on, new| format!(" ^ ((*l {op} *r) != (*l {new} *r) && {on})"))?;
                Some(format!("(match (&($0), &($1)) {{ (l, r) => (*l {op} *r){cases} }})"))
            }
            _ if op.ends_with('=') => {
                let cases = cases(&|on, new| format!("operand if {on} => $0 {new} operand, "))?;
                Some(format!("(match ($1) {{ {cases} operand => $0 {op} operand }})"))
            }
            // The first arm sets the type, so that the compiler reports a wrong type at the mutant.
            _ => {
                let cases = cases(&|on, new| format!("(l, r) if {on} => l {new} r, "))?;
                Some(format!(
                    "(match ($0, $1) {{ (l, r) if false => l {op} r, {cases} (l, r) => l {op} r }})"
                ))
            }
        }
    }
}

fn has_let(expr: &Expr) -> bool {
    matches!(expr, Expr::Let(_))
        || matches!(expr, Expr::Binary(it) if has_let(&it.left) || has_let(&it.right))
}

impl Visit<'_> for SiteFinder<'_> {
    fn visit_item_fn(&mut self, function: &syn::ItemFn) {
        self.add_function(&function.sig, &function.block);
        visit::visit_item_fn(self, function);
    }

    fn visit_impl_item_fn(&mut self, function: &syn::ImplItemFn) {
        self.add_function(&function.sig, &function.block);
        visit::visit_impl_item_fn(self, function);
    }

    fn visit_trait_item_fn(&mut self, function: &syn::TraitItemFn) {
        if let Some(body) = &function.default {
            self.add_function(&function.sig, body);
        }
        visit::visit_trait_item_fn(self, function);
    }

    /// A constant cannot read a switch.
    fn visit_item_const(&mut self, _: &syn::ItemConst) {}

    fn visit_expr_binary(&mut self, binary: &syn::ExprBinary) {
        self.add(binary.span(), self.binary_template(binary), &[binary.left.span(), binary.right.span()]);
        visit::visit_expr_binary(self, binary);
    }

    fn visit_expr_unary(&mut self, unary: &syn::ExprUnary) {
        let op = &self.text[unary.op.span().byte_range()];
        let template = self.cases(Genre::UnaryOperator, unary.op.span(), |on, _| {
            format!("(match ($0) {{ v if !{on} => {op}v, v => v }})")
        });
        self.add(unary.span(), template, &[unary.expr.span()]);
        visit::visit_expr_unary(self, unary);
    }

    fn visit_expr_match(&mut self, expr: &syn::ExprMatch) {
        // Without a last arm for all values, the match would be incomplete.
        if let Some((syn::Arm { pat: syn::Pat::Wild(_), guard: None, .. }, arms)) = expr.arms.split_last() {
            for arm in arms {
                let template = self.cases(Genre::MatchArm, arm.span(), |on, _| format!("$0 if !{on}"));
                self.add(arm.pat.span(), template, &[arm.pat.span()]);
            }
        }
        visit::visit_expr_match(self, expr);
    }

    fn visit_arm(&mut self, arm: &syn::Arm) {
        if let Some((_, guard)) = &arm.guard {
            let span = guard.span();
            let cases =
                self.cases(Genre::MatchArmGuard, span, |on, value| format!(" ^ (v != {value} && {on})"));
            self.add(span, cases.map(|cases| format!("(match ($0) {{ v => v{cases} }})")), &[span]);
        }
        visit::visit_arm(self, arm);
    }

    fn visit_expr_struct(&mut self, literal: &syn::ExprStruct) {
        let source = |span: Span| span.source_text().unwrap_or_default();
        // The base is evaluated twice, so it must not move a value.
        let base = source(literal.rest.span());
        for field in literal.fields.iter().filter(|_| base.ends_with("()")) {
            let template = self.cases(Genre::StructField, field.span(), |on, _| {
                let (name, path) = (source(field.member.span()), source(literal.path.span()));
                format!("{name}: if {on} {{ {path} {{ ..{base} }}.{name} }} else {{ $0 }}")
            });
            self.add(field.span(), template, &[field.expr.span()]);
        }
        visit::visit_expr_struct(self, literal);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_mutants_each_get_a_switch() {
        let mutant = |id, genre, column, replacement: &str| Mutant {
            id,
            name: String::new(),
            package: String::new(),
            file: String::new(),
            span: crate::mutants::mutant::Span { start: Position { line: 1, column } },
            replacement: replacement.to_owned(),
            genre,
        };
        let mutants = [
            mutant(1, Genre::FnValue, 18, "true"),
            mutant(2, Genre::UnaryOperator, 18, ""),
            mutant(3, Genre::BinaryOperator, 21, "&&"),
        ];
        let text = insert_switches("fn f() -> bool { !a || b }", &mutants.each_ref()).unwrap();
        assert_eq!(
            text.replace("crate::mutant::", ""),
            "fn f() -> bool { if on(1) { return true; }  \
             { (if ((match (a) { v if !on(2) => !v, v => v })) == on(3) { b } else { !on(3) }) } }"
        );
        assert_eq!(switches(&text).map(|(_, id)| id).collect::<Vec<_>>(), [1, 2, 3, 3]);
    }
}
