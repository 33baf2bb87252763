//! Compares the output with that of kcat.

use std::io::Write as _;
use std::process::{Command, Output, Stdio};

use crate::support::Sandbox;

fn kcat(bootstrap: &str, args: &[&str], input: &[u8]) -> Output {
    let mut command = Command::new("kcat");
    command.args(["-q", "-b", bootstrap]).args(args);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("kcat is installed");
    child.stdin.take().unwrap().write_all(input).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    output
}

#[test]
#[ignore = "second tier: it needs kcat"]
fn formats_match_kcat() {
    let sandbox = Sandbox::new();
    let (_broker, bootstrap) = sandbox.broker("0");
    let headers = ["-H", "a=1", "-H", "empty=", "-H", "null", "-H", "a=2"];
    let args = ["produce", "-b", &bootstrap, "-t", "t", "-K", ":"];
    sandbox
        .run_with(&[&args[..], &headers].concat(), b"k:v\nno key\nu\xcc\x88:\xff\xfe\x00x\n")
        .ok();
    sandbox.run_with(&args, b"plain:w\n").ok();
    for format in [
        r"%s\n",
        r"%t %p %o %T %K %k %S %s %h\n",
        r"%R%s",
        r"100%% \x41\t\r\\%o\n",
        r"Topic %t [%p] at offset %o: key %k: %s\n",
    ] {
        let theirs =
            kcat(&bootstrap, &["-C", "-t", "t", "-e", "-o", "beginning", "-f", format], b"");
        let ours = sandbox.run(&["consume", "-b", &bootstrap, "-t", "t", "-e", "-f", format]);
        let ours = String::from_utf8_lossy(&ours.stdout);
        let theirs = String::from_utf8_lossy(&theirs.stdout);
        assert_eq!(ours, theirs, "{format}");
    }
}

#[test]
#[ignore = "second tier: it needs kcat"]
fn json_lines_of_kcat_can_be_produced() {
    let sandbox = Sandbox::new();
    let (_broker, bootstrap) = sandbox.broker("0");
    let args = [
        "produce", "-b", &bootstrap, "-t", "a", "-K", ":", "-Z", "-H", "b=1", "-H", "a", "-H",
        "b=\u{e9}",
    ];
    sandbox.run_with(&args, b"k:v\nk:\n:\xff\xfe\t\n").ok();
    let printed = kcat(&bootstrap, &["-C", "-t", "a", "-e", "-o", "beginning", "-J"], b"");
    sandbox.run_with(&["produce", "-b", &bootstrap, "-t", "b", "-J"], printed.stdout).ok();
    let all_of = |topic| {
        sandbox
            .run(&["consume", "-b", &bootstrap, "-t", topic, "-e", "-f", r"%T %K[%k] %S[%s] %h\n"])
            .stdout
    };
    assert_eq!(String::from_utf8_lossy(&all_of("b")), String::from_utf8_lossy(&all_of("a")));
}

#[test]
#[ignore = "second tier: it needs kcat"]
fn records_from_kcat_can_be_consumed() {
    let sandbox = Sandbox::new();
    let (_broker, bootstrap) = sandbox.broker("0");
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let args = ["-P", "-t", "t", "-K", ":", "-H", "h=1", "-z", codec];
        kcat(&bootstrap, &args, format!("{codec}:payload\n").as_bytes());
    }
    let back = sandbox.ok(&["consume", "-b", &bootstrap, "-t", "t", "-e", "-f", r"%k %s %h\n"]);
    let expected =
        ["none", "gzip", "snappy", "lz4", "zstd"].map(|codec| format!("{codec} payload h=1\n"));
    assert_eq!(back, expected.concat());
}
