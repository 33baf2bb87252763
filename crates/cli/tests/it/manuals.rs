//! `milena completions` and `milena man`.

use std::fs;

use crate::support::Sandbox;

#[test]
fn completions_have_the_options_of_subcommands() {
    let sandbox = Sandbox::new();
    for shell in ["bash", "zsh", "fish", "powershell", "elvish"] {
        assert!(sandbox.ok(&["completions", shell]).contains("to-earliest"), "{shell}");
    }
}

#[test]
fn subcommands_have_man_pages_with_their_examples() {
    let dir = tempfile::tempdir().unwrap();
    Sandbox::new().ok(&["man", dir.path().to_str().unwrap()]);
    for name in ["milena.1", "milena-groups-reset.1"] {
        let page = fs::read_to_string(dir.path().join(name)).unwrap();
        assert!(page.contains(".SH EXAMPLES") && page.contains("MILENA_BOOTSTRAP"), "{page}");
    }
}
