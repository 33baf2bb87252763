use clap::{Args, Subcommand};
use milena::admin::ScramMechanism;

use super::Properties;

const EXAMPLES: &str = "\
Examples:
  milena -F admin.properties users add billing < password.txt
  milena -F admin.properties users add billing --password '${env:PASSWORD}' -m SCRAM-SHA-512";

/// List, add and remove the users that log in with SCRAM
#[derive(Debug, Subcommand)]
pub(crate) enum UsersCommand {
    /// List the users with their mechanisms
    List {
        /// Print one JSON object per line
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        properties: Properties,
    },
    /// Add a user, or change the password. `milena acls add` grants permissions
    #[command(after_help = EXAMPLES)]
    Add {
        #[command(flatten)]
        user: UserArgs,
        /// The password. Other users can see command-line arguments, so pass it by reference:
        /// ${env:NAME} or ${file:PATH} [default: the first line of standard input]
        #[arg(help = "${env:NAME} or ${file:PATH} [default: standard input]", long_help)]
        #[arg(long, value_name = "PASSWORD", allow_hyphen_values = true)]
        password: Option<PasswordArg>,
        /// The iterations of PBKDF2, 4096 to 16384
        #[arg(long, value_name = "N", default_value_t = 4096)]
        iterations: u16,
    },
    /// Remove a user. Its open connections and its ACLs remain
    Remove(UserArgs),
}

#[derive(Debug, Args)]
pub(crate) struct UserArgs {
    /// The name of the user, without `User:`
    #[arg(value_name = "USER")]
    pub(crate) name: String,
    /// SCRAM-SHA-256 or SCRAM-SHA-512 [default: both]
    #[arg(short, long, value_name = "MECHANISM")]
    pub(crate) mechanism: Option<ScramMechanism>,
    #[command(flatten)]
    pub(crate) properties: Properties,
}

#[derive(Clone)]
pub(crate) struct PasswordArg(pub(crate) String);

impl From<String> for PasswordArg {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl std::fmt::Debug for PasswordArg {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("[hidden]")
    }
}
