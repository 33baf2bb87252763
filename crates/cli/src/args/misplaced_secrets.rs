//! Keeps a secret that is in the wrong place on the command line out of errors (behaviour
//! settings_11).
//!
//! Errors end up in the logs of CI systems. One stray space turns `-X sasl.password=SECRET` into
//! two arguments, and the parser would repeat the second one. So it may repeat only words that have
//! the form of an option or a command.

use clap::error::{ContextKind, ContextValue, ErrorKind};

const HIDDEN: &str = "[hidden]";
/// The ends of the names of settings whose values are secrets.
const SECRET_SUFFIXES: [&str; 7] =
    ["password", "passphrase", "secret", "token", ".key", ".user.info", ".jaas.config"];

/// Refuses `sasl.password= SECRET`. A command with operands would take the secret for a topic or a
/// file, and then print or even create it.
pub(super) fn refuse_detached_secret(words: &[String]) -> Result<(), clap::Error> {
    let own_words = words.split(|word| word == "--").next().unwrap_or_default();

    for (position, pair) in own_words.windows(2).enumerate() {
        let lacks_secret = pair[0].strip_suffix('=').is_some_and(|key| {
            key.contains('.') && SECRET_SUFFIXES.iter().any(|suffix| key.ends_with(suffix))
        });
        if lacks_secret && !pair[1].starts_with('-') {
            let message = format!(
                "argument {position} is a secret setting without a value: remove the space after \
                 `=`. If the value is meant to be empty, put the setting last\n"
            );
            return Err(clap::Error::raw(ErrorKind::InvalidValue, message));
        }
    }
    Ok(())
}

/// Removes the words that may be secrets from an error of the parser. `words` is the whole command
/// line, with the name of the program.
pub(super) fn hide_secrets(mut error: clap::Error, words: &[String]) -> clap::Error {
    let context = match error.kind() {
        ErrorKind::UnknownArgument => ContextKind::InvalidArg,
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        ErrorKind::ValueValidation | ErrorKind::TooManyValues => ContextKind::InvalidValue,
        _ => return error,
    };
    let Some(text) = error.get(context).map(ToString::to_string) else { return error };

    // The parser cuts `--name=value` and `-abc` short.
    let position = words
        .iter()
        .rposition(|word| *word == text)
        .or_else(|| words.iter().rposition(|word| word.starts_with(&text)));
    let follows_empty_value =
        position.is_some_and(|position| position > 0 && words[position - 1].ends_with('='));
    let is_harmless = match error.kind() {
        _ if follows_empty_value => false,
        ErrorKind::UnknownArgument => text.starts_with('-') && (text.len() == 2 || is_name(&text)),
        ErrorKind::InvalidSubcommand => is_name(&text),
        ErrorKind::ValueValidation => {
            let takes_pairs = error
                .get(ContextKind::InvalidArg)
                .is_some_and(|option| option.to_string().contains('='));
            !takes_pairs && !text.contains("://")
        }
        _ => false,
    };
    if is_harmless {
        return error;
    }

    error.insert(context, ContextValue::String(HIDDEN.to_owned()));
    // The parser's own tips repeat the word too.
    error.remove(ContextKind::Suggested);
    if let Some(position) = position {
        let tip =
            format!("that is argument {position}, which is hidden because it may be a secret");
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

fn is_name(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_lowercase() || matches!(byte, b'-' | b'.'))
}
