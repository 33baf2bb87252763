//! Runs the browser tests of `milena ui`, which are in crates/ui/browser-tests.
//!
//! This is a test binary of its own, so that the load of the browser does not slow the other tests
//! down.

use std::path::Path;
use std::process::Command;

#[test]
#[ignore = "second tier: it needs Chromium, and `npm ci` in crates/ui/browser-tests"]
fn browser_tests_pass() {
    let output = Command::new("npm")
        .arg("test")
        .current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../ui/browser-tests"))
        .env("MILENA", env!("CARGO_BIN_EXE_milena"))
        .output()
        .expect("npm is installed");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
    );
}
