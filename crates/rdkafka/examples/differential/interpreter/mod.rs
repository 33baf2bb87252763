//! Runs a script with whichever crate is called `rdkafka`. `interop/clients/rdkafka` compiles this
//! folder with the real one.
//!
//! The interpreter judges nothing. Its job is to report observations that do not depend on timing.
//! Any selection of a script's lines is a script too, because a step that makes no sense in the
//! current state is skipped.

mod group;
mod hooks;
pub(crate) mod host;
mod member;
mod producer;
pub(crate) mod wait;
mod words;

use rdkafka::ClientConfig;

use self::group::ScriptGroup;
use self::hooks::{DefaultRebalance, HookContext, OwnRebalance};
use self::host::{Host, HostCall};
use self::producer::ScriptProducer;
use self::wait::Stuck;

/// Short pauses make scripts quick. The timeouts keep their long defaults, so that none ends on a
/// loaded machine.
const PROPERTIES: [(&str, &str); 4] = [
    // Otherwise librdkafka closes a new connection again after a disconnect, which sometimes
    // duplicates a record.
    ("metadata.recovery.strategy", "none"),
    ("retry.backoff.ms", "50"),
    ("reconnect.backoff.ms", "50"),
    ("enable.metrics.push", "false"),
];

pub(crate) fn run(script: &[String], bootstrap: &str, host: &Host) {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap);
    for (name, value) in PROPERTIES {
        config.set(name, value);
    }
    if script.iter().any(|line| line == "override rebalance") {
        run_steps::<OwnRebalance>(script, config, host);
    } else {
        run_steps::<DefaultRebalance>(script, config, host);
    }
}

fn run_steps<C: HookContext>(script: &[String], mut config: ClientConfig, host: &Host) {
    for line in script {
        if let ["set", name, value] = words::split(line)[..] {
            config.set(name, value);
        }
    }
    let mut group = ScriptGroup::<C>::new(config.clone(), script, host);
    let mut producer = None;
    for line in script {
        host.execute(HostCall::NextStep);
        let result = match words::split(line)[..] {
            ["set" | "on" | "override", ..] => Ok(()),
            ["p", ref step @ ..] => {
                producer.get_or_insert_with(|| ScriptProducer::new(&config, host)).run_step(step)
            }
            [member @ ("a" | "b"), ref step @ ..] => group.run_step(member, step),
            _ => panic!("unknown step `{line}`"),
        };
        if let Err(Stuck(what)) = result {
            return host.observe("stuck", what);
        }
    }
}
