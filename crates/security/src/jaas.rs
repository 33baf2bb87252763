//! Parses sasl.jaas.config, and Java's JAAS files. The text contains passwords, so an error has the
//! position and never the text.
//!
//! Kafka: `JaasConfig`. Java: `ConfigFile`.

use std::collections::BTreeMap;

use crate::error::{Result, SecurityError};
use crate::secret::Secret;

const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

/// The login module of a sasl.jaas.config: `CLASS required key="value";`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoginModule {
    /// The class without its package, because some vendors rename the package.
    pub name: String,
    /// The options by their keys.
    pub options: BTreeMap<String, Secret>,
    /// The position of each key, for errors.
    positions: BTreeMap<String, usize>,
}

impl LoginModule {
    /// Parses exactly one module.
    ///
    /// # Errors
    /// The syntax is invalid.
    pub fn parse(text: &str) -> Result<Self> {
        let mut scanner = Scanner { rest: text, position: 1, source: "sasl.jaas.config" };
        let module = Self::read(&mut scanner)?;

        scanner.skip_comments()?;
        if !scanner.rest.is_empty() {
            return Err(scanner.expected("only one login module, but the text continues"));
        }
        Ok(module)
    }

    fn read(scanner: &mut Scanner<'_>) -> Result<Self> {
        let class = scanner.read_word("the class of a login module", |_| true)?;
        let name = class.rsplit('.').next().unwrap_or(class).to_owned();
        let is_flag = |word: &str| FLAGS.iter().any(|flag| flag.eq_ignore_ascii_case(word));
        scanner.read_word("`required` after the class", is_flag)?;

        let mut module = Self { name, options: BTreeMap::new(), positions: BTreeMap::new() };
        while !scanner.skip_char(';')? {
            let position = scanner.position;
            let key = scanner.read_value("an option or `;`")?.expose().clone();
            if !scanner.skip_char('=')? {
                return Err(scanner.expected("`=`"));
            }
            module.positions.insert(key.clone(), position);
            module.options.insert(key, scanner.read_value("a value")?);
        }

        Ok(module)
    }

    /// Checks that the caller has removed all options. `known` lists the valid ones for the error.
    ///
    /// # Errors
    /// An option is left. Its key could be a part of a password without quotes, so the error has
    /// only its position.
    pub fn reject_other_options(&self, known: &str) -> Result<()> {
        match self.options.keys().filter_map(|key| self.positions.get(key)).min() {
            Some(position) => Err(SecurityError::new(format!(
                "invalid sasl.jaas.config: unknown option at character {position}: use {known}"
            ))),
            None => Ok(()),
        }
    }
}

/// A login module in a JAAS file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileModule {
    /// The name of the entry that contains it, such as `KafkaServer`.
    pub entry: String,
    /// The class without its package.
    pub name: String,
    /// The text of the module, which is a valid sasl.jaas.config.
    pub text: Secret,
}

/// Returns the modules of a file for `java.security.auth.login.config`, in their order. Its entries
/// have the form `NAME { MODULES };`.
///
/// # Errors
/// The syntax is invalid.
pub fn parse_file(text: &str) -> Result<Vec<FileModule>> {
    let mut scanner = Scanner { rest: text, position: 1, source: "JAAS file" };
    let mut modules = Vec::new();
    loop {
        scanner.skip_comments()?;
        if scanner.rest.is_empty() {
            return Ok(modules);
        }

        let entry = scanner.read_entry_name()?;
        while !scanner.skip_char('}')? {
            let start = scanner.rest;
            let name = LoginModule::read(&mut scanner)?.name;
            let text = start[..start.len() - scanner.rest.len()].into();
            modules.push(FileModule { entry: entry.to_owned(), name, text });
        }

        if !scanner.skip_char(';')? {
            return Err(scanner.expected("`;` after `}`"));
        }
    }
}

struct Scanner<'a> {
    rest: &'a str,
    /// The number of the next character, from 1.
    position: usize,
    /// What the text is, for errors.
    source: &'static str,
}

impl<'a> Scanner<'a> {
    fn expected(&self, what: &str) -> SecurityError {
        SecurityError::new(format!(
            "invalid {}: expected {what} at character {}",
            self.source, self.position
        ))
    }

    fn advance(&mut self, bytes: usize) -> &'a str {
        let (read, rest) = self.rest.split_at(bytes);
        self.position += read.chars().count();
        self.rest = rest;
        read
    }

    /// Skips comments and white space.
    fn skip_comments(&mut self) -> Result<()> {
        loop {
            self.advance(self.rest.len() - self.rest.trim_start().len());
            if self.rest.starts_with("//") {
                self.advance(self.rest.find('\n').unwrap_or(self.rest.len()));
            } else if let Some(comment) = self.rest.strip_prefix("/*") {
                let length =
                    comment.find("*/").ok_or_else(|| self.expected("`*/` for the comment"))?;
                self.advance(length + "/**/".len());
            } else {
                return Ok(());
            }
        }
    }

    fn skip_char(&mut self, wanted: char) -> Result<bool> {
        self.skip_comments()?;
        let is_next = self.rest.starts_with(wanted);
        if is_next {
            self.advance(wanted.len_utf8());
        }
        Ok(is_next)
    }

    fn read_word(&mut self, what: &str, is_valid: impl Fn(&str) -> bool) -> Result<&'a str> {
        self.skip_comments()?;
        let end = self.rest.find(|c: char| c.is_whitespace() || "=;\"'/".contains(c));
        let word = &self.rest[..end.unwrap_or(self.rest.len())];
        if word.is_empty() || !is_valid(word) {
            return Err(self.expected(what));
        }
        Ok(self.advance(word.len()))
    }

    /// Reads `NAME {`.
    fn read_entry_name(&mut self) -> Result<&'a str> {
        let end = self.rest.find(|c: char| c.is_whitespace() || "{/".contains(c));
        let name = self.advance(end.unwrap_or(self.rest.len()));
        if name.is_empty() || !self.skip_char('{')? {
            return Err(self.expected("an entry such as `KafkaServer {`"));
        }
        Ok(name.trim_matches('"'))
    }

    /// Reads a word, or a text in quotes with the escapes of Java's `StreamTokenizer`.
    fn read_value(&mut self, what: &str) -> Result<Secret> {
        self.skip_comments()?;
        let mut chars = self.rest.char_indices();
        let Some((_, quote @ ('"' | '\''))) = chars.next() else {
            return self.read_word(what, |_| true).map(Secret::from);
        };

        let mut is_escaped = false;
        let end = chars.find(|&(_, c)| {
            let is_end = c == quote && !is_escaped;
            is_escaped = c == '\\' && !is_escaped;
            is_end
        });
        let (end, _) = end.ok_or_else(|| self.expected("a closing quote for the value"))?;
        Ok(unescape(&self.advance(end + 1)[1..end]))
    }
}

fn unescape(text: &str) -> Secret {
    let mut value = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        // The next character is consumed only after a backslash.
        let escaped = chars.next_if(|_| c == '\\');
        value.push(match escaped {
            None => c,
            Some('a') => '\x07',
            Some('b') => '\x08',
            Some('f') => '\x0c',
            Some('n') => '\n',
            Some('r') => '\r',
            Some('t') => '\t',
            Some('v') => '\x0b',
            // An octal escape has three digits only if its value fits into a byte (`\377`).
            Some(first @ '0'..='7') => {
                let more = std::iter::from_fn(|| chars.next_if(|c| c.is_digit(8)));
                let digits =
                    std::iter::once(first).chain(more.take(if first <= '3' { 2 } else { 1 }));
                char::from(digits.fold(0, |code, digit| code * 8 + (digit as u8 - b'0')))
            }
            Some(other) => other,
        });
    }
    Secret::new(value)
}
