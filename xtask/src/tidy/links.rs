//! The rule for Markdown files: each relative link leads to a file or folder of the repository, and
//! each anchor to a heading.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

/// Adds all broken links in `pages`, the texts of the Markdown files, to `faults`.
pub(crate) fn check(
    pages: &BTreeMap<PathBuf, String>,
    files: &[PathBuf],
    faults: &mut Vec<String>,
) {
    for (page, text) in pages {
        for (line, number) in prose(text) {
            for link in links(line).into_iter().filter(|link| !link.contains("://")) {
                let (path, anchor) = link.split_once('#').unwrap_or((&link, ""));
                let target = if path.is_empty() { page.clone() } else { resolve(page, path) };
                let is_valid = match pages.get(&target) {
                    Some(text) => anchor.is_empty() || has_anchor(text, anchor),
                    None => files.iter().any(|file| file.starts_with(&target)),
                };
                if !is_valid {
                    faults.push(format!(
                        "{}:{number}: the target of the link {link} does not exist",
                        page.display()
                    ));
                }
            }
        }
    }
}

/// The lines outside of code blocks, with their numbers.
fn prose(text: &str) -> impl Iterator<Item = (&str, usize)> {
    let mut is_code = false;
    text.lines().zip(1..).filter(move |(line, _)| {
        is_code ^= line.trim_start().starts_with("```");
        !is_code
    })
}

/// The targets of `[text](target)`, outside of code spans.
fn links(line: &str) -> Vec<String> {
    let text: String = line.split('`').step_by(2).collect();
    text.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0.to_owned())).collect()
}

fn resolve(page: &Path, link: &str) -> PathBuf {
    let mut target = page.with_file_name("");
    for part in Path::new(link).components() {
        if part != Component::ParentDir || !target.pop() {
            target.push(part);
        }
    }
    target
}

/// GitHub and mdBook write a heading in lower case, with hyphens for spaces, and without
/// punctuation.
fn has_anchor(text: &str, anchor: &str) -> bool {
    prose(text).filter(|(line, _)| line.starts_with('#')).any(|(line, _)| {
        let mut heading = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        heading.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
        heading == anchor
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_files_and_anchors_are_reported() {
        for (text, count) in [
            ("[a](../b.md#the-broker-cpu) [`b`](../docs) ![c](c.svg) [d](https://example.com)", 0),
            ("# Top\n[a](#top) `f[0](x)`\n```\n[b](x)\n```", 0),
            ("[a](b.md) [b](../../b.md)", 2),
            ("[a](../b.md#cpu) [b](#top)", 2),
        ] {
            let pages = [("docs/a.md", text), ("b.md", "## The `broker`: CPU")];
            let pages = pages.map(|(name, text)| (name.into(), text.to_owned())).into();
            let mut faults = Vec::new();
            check(&pages, &["docs/c.svg".into()], &mut faults);
            assert_eq!(faults.len(), count, "{text}: {faults:?}");
        }
    }
}
