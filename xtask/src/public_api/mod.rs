//! Checks of the stable API, which is what `milena` and `milena-broker` export.
//!
//! Many of these items, such as `Error` and `Record`, are defined in internal crates and only
//! re-exported. rustdoc describes each crate in a JSON file of its own, and the usual tools do not
//! follow a re-export into another file. So both checks begin with [`rustdoc::Api`], which does.

mod rustdoc;
pub(crate) mod semver;
pub(crate) mod signatures;

/// The packages that follow semver.
const STABLE_PACKAGES: [&str; 2] = ["milena", "milena-broker"];

#[allow(clippy::print_stdout, reason = "the commands say what they have checked")]
fn say(text: &str) {
    println!("{text}");
}
