//! Runs one script of the differential test with librdkafka. See docs/dev/differential.md.
//!
//! The arguments are the bootstrap servers and the lines of the script. Each call of the host is a
//! line of JSON on standard output, and its reply is a line on standard input. The line `null`
//! marks the end of the script.

#[path = "../../../crates/rdkafka/examples/differential/interpreter/mod.rs"]
mod interpreter;

use interpreter::host::Host;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let (bootstrap, script) =
        arguments.split_first().expect("the bootstrap servers as the first argument");
    let mut host = Host::new(|call| {
        println!("{}", serde_json::json!(call));
        std::io::stdin().lines().next()?.ok()
    });
    host.needs_workarounds = true;
    interpreter::run(script, bootstrap, &host);
    println!("null");
}
