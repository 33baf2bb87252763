//! Runs the browser tests of `milena ui`, which are in crates/ui/browser-tests.
//!
//! This is a test binary of its own, so that the load of the browser does not slow the other tests down.

use std::env;
use std::path::Path;
use std::process::Command;

#[test]
fn browser_tests_pass() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../ui/browser-tests");
    let chromium = env::var("CHROMIUM").unwrap_or_else(|_| "/usr/bin/chromium".to_owned());
    if !dir.join("node_modules").exists() || !Path::new(&chromium).exists() {
        let reason = format!(
            "the browser tests need {chromium} (or CHROMIUM), and `npm ci` in crates/ui/browser-tests"
        );
        assert!(env::var_os("MILENA_REQUIRE_BROWSER").is_none(), "{reason}");
        // The test harness would hide `eprintln!`.
        std::io::Write::write_all(&mut std::io::stderr(), format!("skipped: {reason}\n").as_bytes()).unwrap();
        return;
    }
    let output = Command::new("npm")
        .arg("test")
        .current_dir(dir)
        .env("MILENA", env!("CARGO_BIN_EXE_milena"))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}
