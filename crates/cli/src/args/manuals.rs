//! The arguments of `milena completions` and `milena man`.

use std::path::PathBuf;

use clap::Args;
use clap_complete::Shell;

const EXAMPLES: &str = "\
Examples:
  source <(milena completions bash)                in ~/.bashrc
  source <(milena completions zsh)                 in ~/.zshrc, after compinit
  milena completions fish | source                 in ~/.config/fish/config.fish";

/// Print a shell completion script
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CompletionsArgs {
    /// The shell
    pub(crate) shell: Shell,
}

/// Write a man page for each command
#[derive(Debug, Args)]
pub(crate) struct ManArgs {
    /// The directory for the pages, such as ~/.local/share/man/man1
    pub(crate) dir: PathBuf,
}
