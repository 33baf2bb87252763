//! Fits the examples of the help into a narrow terminal.
//!
//! clap wraps each line by itself. That would mix the two columns of a table, and break a command
//! so that it cannot be pasted.

use clap::Command;

/// The width of the narrowest usual terminal.
const WIDTH: usize = 80;
const ROW_INDENT: &str = "  ";
const CONTINUATION_INDENT: &str = "    ";
const EXPLANATION_INDENT: &str = "        ";

/// Lays out the text after the options, for this command and all its subcommands.
pub(super) fn fit_examples(command: Command) -> Command {
    let command = match command.get_after_help().map(ToString::to_string) {
        Some(text) => {
            command.after_help(text.split("\n\n").map(block).collect::<Vec<_>>().join("\n\n"))
        }
        None => command,
    };
    command.mut_subcommands(fit_examples)
}

/// Joins the lines of a paragraph, for clap to wrap. In a table that is too wide, moves each
/// explanation below its row.
fn block(text: &str) -> String {
    if !text.lines().any(|line| line.starts_with(ROW_INDENT)) {
        return text.replace('\n', " ");
    }
    if text.lines().all(|line| line.chars().count() <= WIDTH) {
        return text.to_owned();
    }

    let mut lines = Vec::new();
    for line in text.lines() {
        let Some(row) = line.strip_prefix(ROW_INDENT) else {
            lines.push(line.to_owned());
            continue;
        };

        let (example, explanation) = row.split_once("  ").unwrap_or((row, ""));
        if !example.is_empty() {
            lines.push(with_continuations(example));
        }
        if !explanation.is_empty() {
            lines.push(format!("{EXPLANATION_INDENT}{}", explanation.trim()));
        }
    }
    lines.join("\n")
}

/// Breaks a long command with backslashes, outside of quotes.
fn with_continuations(command: &str) -> String {
    let mut is_quoted = false;
    let mut words = command.split(|c| {
        is_quoted ^= c == '\'';
        c == ' ' && !is_quoted
    });

    let mut text = format!("{ROW_INDENT}{}", words.next().unwrap_or_default());
    for word in words {
        let used = text.lines().last().unwrap_or_default().chars().count();
        if used + format!(" {word} \\").chars().count() > WIDTH {
            text.push_str(" \\\n");
            text.push_str(CONTINUATION_INDENT);
        } else {
            text.push(' ');
        }
        text.push_str(word);
    }
    text
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::args::Cli;

    fn check_help(command: &mut Command) {
        let help = command.render_long_help().to_string();
        // clap does not wrap the usage, which is the syntax of a command.
        for line in help.lines().filter(|line| !line.starts_with("Usage: ")) {
            assert!(line.chars().count() <= WIDTH, "{}: {line}", command.get_name());
        }
        let after = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        for example in after.lines().filter(|line| line.starts_with("  milena ")) {
            assert!(help.contains(example), "clap has broken the example {example}");
        }
        command.get_subcommands_mut().for_each(check_help);
    }

    #[test]
    fn all_help_fits_80_columns_with_whole_examples() {
        let mut command = fit_examples(Cli::command()).term_width(WIDTH);
        command.build();
        check_help(&mut command);
    }

    #[test]
    fn wide_table_gets_explanations_below_and_continuations() {
        let long = "x".repeat(66);
        assert_eq!(
            block(&format!("Examples:\n  a b   first\n  {long} -f 'c d e f g'   second")),
            format!(
                "Examples:\n  a b\n        first\n  {long} -f \\\n    'c d e f g'\n        second"
            )
        );
        assert_eq!(block("Tokens:\n  %a   first"), "Tokens:\n  %a   first");
        assert_eq!(block("one\nparagraph"), "one paragraph");
    }
}
