//! The layout of the help.
//!
//! `-h` is a summary with one line for each option, while `--help` and the man pages have all the
//! text. That line is the first paragraph of the option's doc comment, unless the option has
//! `#[arg(help = "…", long_help)]`. A rare option has `#[arg(hide_short_help = true, long_help)]`.
//! In both forms, `long_help` keeps the doc comment in `--help` and in the man page.

use clap::Command;
use clap::builder::StyledStr;

/// The last line of `-h` for a command that has too much to show there.
pub(super) const MORE_IN_LONG_HELP: &str = "`--help` has all options, their details, and examples.";

/// The width of the narrowest usual terminal.
const WIDTH: usize = 80;
const ROW_INDENT: &str = "  ";
const CONTINUATION_INDENT: &str = "    ";
const EXPLANATION_INDENT: &str = "        ";

/// Fits the text after the options into a narrow terminal, for this command and all its
/// subcommands.
///
/// clap wraps each line by itself. That would mix the two columns of a table, and break a command
/// so that it cannot be pasted.
pub(super) fn fit_examples(mut command: Command) -> Command {
    if let Some(text) = command.get_after_help().map(fit_text) {
        command = command.after_help(text);
    }
    if let Some(text) = command.get_after_long_help().map(fit_text) {
        command = command.after_long_help(text);
    }
    command.mut_subcommands(fit_examples)
}

fn fit_text(text: &StyledStr) -> String {
    text.to_string().split("\n\n").map(block).collect::<Vec<_>>().join("\n\n")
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
        let after = command.get_after_long_help().or(command.get_after_help());
        let after = after.map(ToString::to_string).unwrap_or_default();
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

    /// Adds what is wrong with `-h` of this command and its subcommands to `faults`.
    fn check_short_help(command: &mut Command, faults: &mut Vec<String>) {
        const MAX_LINES: usize = 62;
        const SECTIONS_WITHOUT_OPTIONS: [&str; 2] = ["Usage:", "Commands:"];

        let name = command.get_bin_name().unwrap_or("milena").to_owned();
        let help = command.render_help().to_string();
        if help.lines().count() > MAX_LINES {
            faults.push(format!("{name}: {} lines", help.lines().count()));
        }
        if !help.contains("'--help'") {
            faults.push(format!("{name}: no pointer to --help"));
        }

        // clap indents the name of an option by at most six spaces, and a continuation by more.
        let after = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        let sections = help.split("\n\n").filter(|section| !after.contains(section.trim_end()));
        for section in sections {
            if SECTIONS_WITHOUT_OPTIONS.iter().any(|heading| section.starts_with(heading)) {
                continue;
            }
            for line in section.lines().filter(|line| line.starts_with("       ")) {
                faults.push(format!("{name}: an option needs another line for `{}`", line.trim()));
            }
        }

        for arg in command.get_arguments() {
            if arg.is_hide_short_help_set() && arg.get_long_help().is_none() {
                faults.push(format!("{name}: the man page has no text for {arg}"));
            }
        }

        for subcommand in command.get_subcommands_mut() {
            if !subcommand.is_hide_set() && subcommand.get_name() != "help" {
                check_short_help(subcommand, faults);
            }
        }
    }

    #[test]
    fn short_help_has_one_line_for_each_option_and_fits_on_a_screen() {
        let mut command = fit_examples(Cli::command())
            .term_width(100)
            // Otherwise the length of that line depends on the environment of the test.
            .mut_arg("data", |arg| arg.hide_env_values(true));
        command.build();

        let mut faults = Vec::new();
        check_short_help(&mut command, &mut faults);
        assert!(faults.is_empty(), "{}", faults.join("\n"));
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
