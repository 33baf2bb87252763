//! Puts the advice of the client's errors into the command's words.
//!
//! An error of the client prints its [`Advice`] for a Rust programmer, with methods and types. A
//! user of the command has options instead. The test in this folder fails if any library message
//! mentions Rust's API outside of an `Advice`.

#[cfg(test)]
mod tests;

use milena::Advice;

/// Returns the text of an error, with advice that a user of the command can follow.
pub(crate) fn for_command(error: &milena::Error) -> String {
    error.text_with(|advice| match advice {
        Advice::JoinGroup => Some("Use it with `milena consume -g GROUP`."),
        Advice::JoinShareGroup => Some("Use it with `milena consume --share-group GROUP`."),
        Advice::UseTransactions => Some("Only `milena produce` has one, so remove the setting."),
        Advice::Seek => {
            Some("Or choose an offset with -o or `milena groups reset`, and start again.")
        }
        Advice::KeepLocks => Some("Or read the output faster."),
        Advice::Serialize | Advice::Deserialize => Some("For schemas, use --schema-registry."),
        Advice::EnableLog => Some("Use -v."),
        Advice::DetectEnd => Some("Use `milena consume -e`."),
        Advice::UseOwnToken => {
            Some("Put the token into a file: `sasl.oauthbearer.token.endpoint.url=file:PATH`.")
        }
        Advice::Api(_) => None,
    })
}
