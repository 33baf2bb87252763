//! Splits Rust source into tokens and finds functions, their attributes and their calls. This also
//! works in macros such as `proptest!`, where a parser would not find them.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr as _;

use anyhow::{Context as _, Result, ensure};
use proc_macro2::{Delimiter, Ident, TokenStream, TokenTree};

/// The address of the repository from `Cargo.toml`, unless the project has none yet.
pub(crate) fn address() -> Option<&'static str> {
    let address = env!("CARGO_PKG_REPOSITORY");
    (!address.is_empty()).then_some(address)
}

/// The root of the repository.
pub(crate) fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.parent().unwrap_or(here).to_path_buf()
}

/// The files in the repository, and new files that git does not ignore. The paths are relative to
/// `root` and sorted.
///
/// # Errors
/// If git cannot run, or `root` is not a git checkout.
pub(crate) fn tracked_files(root: &Path) -> Result<Vec<PathBuf>> {
    let output = Command::new("git")
        .args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"])
        .current_dir(root)
        .output()
        .context("cannot run git ls-files")?;
    ensure!(
        output.status.success(),
        "git ls-files: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    let names = String::from_utf8(output.stdout).context("a file name is not UTF-8")?;
    let mut files: Vec<PathBuf> =
        names.split('\0').filter(|name| !name.is_empty()).map(PathBuf::from).collect();
    files.retain(|file| root.join(file).is_file());
    files.sort();
    files.dedup();
    Ok(files)
}

/// Whether the file is generated.
pub(crate) fn is_generated(name: &str, text: &str) -> bool {
    name.contains("/generated") || text.lines().take(5).any(|line| line.contains("@generated"))
}

/// Splits a source file into tokens.
///
/// # Errors
/// If the text is not valid Rust, for example because of an open bracket.
pub(crate) fn tokens(text: &str) -> Result<TokenStream> {
    TokenStream::from_str(text).map_err(|error| anyhow::anyhow!("invalid Rust: {error}"))
}

/// A function with a body.
pub(crate) struct Function {
    pub(crate) name: String,
    pub(crate) line: usize,
    pub(crate) attributes: Vec<TokenStream>,
    pub(crate) body: TokenStream,
}

impl Function {
    /// Whether an attribute marks this as a test: `#[test]`, `#[tokio::test(…)]`, or another path
    /// that ends in `test`.
    pub(crate) fn is_test(&self) -> bool {
        self.attributes.iter().any(|attribute| attribute_name(attribute).as_deref() == Some("test"))
    }

    /// Whether the test runs only on request. That is not so if the reason of its `#[ignore]` moves
    /// it to the second tier, which `.ci/run` runs.
    pub(crate) fn is_ignored(&self) -> bool {
        self.attributes.iter().any(|attribute| {
            attribute_name(attribute).as_deref() == Some("ignore")
                && !attribute.to_string().contains("\"second tier: ")
        })
    }

    /// Whether the body checks a result. A `?` does not count: it shows only that a call succeeds.
    pub(crate) fn has_assertion(&self) -> bool {
        let prefixes = ["assert_", "check_", "expect_", "must_", "verify_", "prop_assert"];
        let names = ["assert", "check", "verify", "ensure", "panic", "unreachable"];
        let mut found = false;
        walk(&self.body, &mut |_, tokens| {
            if let Some(TokenTree::Ident(ident)) = tokens.first()
                && (is_punct(tokens.get(1), '!') || is_call(tokens))
            {
                let name = ident.to_string();
                found |= names.contains(&name.as_str())
                    || prefixes.iter().any(|prefix| name.starts_with(prefix));
            }
        });
        found
    }
}

/// All functions with a body in `tokens`, including those in macros and in other functions.
pub(crate) fn functions(tokens: &TokenStream) -> Vec<Function> {
    let mut found = Vec::new();
    collect_functions(tokens, &mut found);
    found
}

fn collect_functions(stream: &TokenStream, found: &mut Vec<Function>) {
    let mut attributes: Vec<TokenStream> = Vec::new();
    let tokens: Vec<TokenTree> = stream.clone().into_iter().collect();
    for (at, token) in tokens.iter().enumerate() {
        match token {
            TokenTree::Group(group) => {
                if group.delimiter() == Delimiter::Bracket && is_punct(previous(&tokens, at), '#') {
                    attributes.push(group.stream());
                } else {
                    if group.delimiter() != Delimiter::Parenthesis {
                        attributes.clear();
                    }
                    collect_functions(&group.stream(), found);
                }
            }
            TokenTree::Ident(ident) if *ident == "fn" => {
                let attributes = std::mem::take(&mut attributes);
                if let Some(function) = function_at(&tokens, at, attributes) {
                    found.push(function);
                }
            }
            TokenTree::Punct(punct) if punct.as_char() == ';' => attributes.clear(),
            _ => {}
        }
    }
}

/// The function whose `fn` token is at `at`. `None` for function pointer types and for trait
/// methods without a body.
fn function_at(tokens: &[TokenTree], at: usize, attributes: Vec<TokenStream>) -> Option<Function> {
    let rest = tokens.get(at + 1..)?;
    let TokenTree::Ident(name) = rest.first()? else { return None };
    for token in rest {
        match token {
            TokenTree::Group(group) if group.delimiter() == Delimiter::Brace => {
                let line = name.span().start().line;
                return Some(Function {
                    name: name.to_string(),
                    line,
                    attributes,
                    body: group.stream(),
                });
            }
            TokenTree::Punct(punct) if punct.as_char() == ';' => return None,
            _ => {}
        }
    }
    None
}

/// The last name in the path of an attribute: `test` for `tokio::test(start_paused = true)`.
pub(crate) fn attribute_name(attribute: &TokenStream) -> Option<String> {
    let mut last: Option<Ident> = None;
    for token in attribute.clone() {
        match token {
            TokenTree::Ident(ident) => last = Some(ident),
            TokenTree::Punct(punct) if punct.as_char() == ':' => {}
            _ => break,
        }
    }
    last.map(|ident| ident.to_string())
}

/// Whether the token is the brackets of `#[cfg(test)]`.
pub(crate) fn is_cfg_test(brackets: &TokenTree) -> bool {
    let TokenTree::Group(group) = brackets else { return false };
    group.stream().to_string().replace(' ', "") == "cfg(test)"
}

/// Calls `visit` for all tokens, including those in groups, with the previous token and a slice
/// from the current token on.
pub(crate) fn walk(stream: &TokenStream, visit: &mut impl FnMut(Option<&TokenTree>, &[TokenTree])) {
    let tokens: Vec<TokenTree> = stream.clone().into_iter().collect();
    for at in 0..tokens.len() {
        visit(previous(&tokens, at), &tokens[at..]);
        if let TokenTree::Group(group) = &tokens[at] {
            walk(&group.stream(), visit);
        }
    }
}

/// Whether the token is this punctuation character.
pub(crate) fn is_punct(token: Option<&TokenTree>, wanted: char) -> bool {
    matches!(token, Some(TokenTree::Punct(punct)) if punct.as_char() == wanted)
}

/// Whether `tokens` start with a function call: `name(…)` or `name::<T>(…)`.
pub(crate) fn is_call(tokens: &[TokenTree]) -> bool {
    let parenthesis = |token: Option<&TokenTree>| match token {
        Some(TokenTree::Group(group)) => group.delimiter() == Delimiter::Parenthesis,
        _ => false,
    };
    if parenthesis(tokens.get(1)) {
        return true;
    }
    let turbofish = is_punct(tokens.get(1), ':')
        && is_punct(tokens.get(2), ':')
        && is_punct(tokens.get(3), '<');
    let end = tokens.iter().position(|token| is_punct(Some(token), '>'));
    turbofish && end.is_some_and(|end| parenthesis(tokens.get(end + 1)))
}

fn previous(tokens: &[TokenTree], at: usize) -> Option<&TokenTree> {
    at.checked_sub(1).and_then(|before| tokens.get(before))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> Vec<Function> {
        functions(&tokens(text).unwrap())
    }

    #[test]
    fn tests_are_recognized() {
        let found = of("
            #[test] fn a() { assert!(true); }
            #[tokio::test(start_paused = true)] pub(crate) async fn b() -> Result<()> { x()?; Ok(()) }
            fn c() { assert!(true) }
            #[derive(Debug)] struct S; fn d() {}
            mod m { #[cfg(test)] #[test] #[ignore = \"slow\"] fn e() {} }
            trait T { fn f(&self); fn g(&self) { } }
            // #[test] fn h() {}
            #[test] #[ignore = \"second tier: it takes 20 s\"] fn j() {}
            const TEXT: &str = \"#[test] fn i() {}\";");
        let seen: Vec<_> = found
            .iter()
            .map(|f| (f.name.as_str(), f.is_test(), f.is_ignored(), f.has_assertion()))
            .collect();
        let wanted = [
            ("a", true, false, true),
            ("b", true, false, false),
            ("c", false, false, true),
            ("d", false, false, false),
            ("e", true, true, false),
            ("g", false, false, false),
            ("j", true, false, false),
        ];
        assert_eq!(seen, wanted);
        assert_eq!(found[1].line, 3);
    }

    #[test]
    fn tests_in_macros_are_found() {
        let found = of("proptest! { #[test] fn a(x in any::<u8>()) { prop_assert!(x > 0); } }");
        assert!(found.len() == 1 && found[0].is_test() && found[0].has_assertion());
    }

    #[test]
    fn assertions_are_recognized() {
        for (body, fails) in [
            ("let x = 1;", false),
            ("assert_eq!(1, 1);", true),
            ("check_order(&log);", true),
            ("log.expect_ordered::<u8>(1);", true),
            ("log.checkpoint();", false),
            ("ensure!(a);", true),
            ("if a { panic!(\"no\") }", true),
            ("let assert = 1;", false),
            ("println!(\"assert!(x)\");", false),
            ("send().await?;", false),
        ] {
            let found = of(&format!("#[test] fn t() {{ {body} }}"));
            assert_eq!(found[0].has_assertion(), fails, "{body}");
        }
    }
}
