//! Starts a broker on a directory and prints its address. Shuts it down at the end of standard
//! input.
//!
//! `cargo run -p milena-examples --example broker -- DIR [PORT] [every-batch|os|MILLISECONDS]`

use std::io::{Read, Write};
use std::time::Duration;

use milena_broker::config::{FsyncPolicy, ListenerConfig};
use milena_broker::{Broker, BrokerConfig};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let dir = arguments.next().ok_or("usage: broker DIR [PORT] [every-batch|os|MILLISECONDS]")?;
    let port = arguments.next().map(|port| port.parse()).transpose()?.unwrap_or(0);
    let fsync = match arguments.next().as_deref() {
        None | Some("os") => FsyncPolicy::Os,
        Some("every-batch") => FsyncPolicy::EveryBatch,
        Some(millis) => FsyncPolicy::Interval(Duration::from_millis(millis.parse()?)),
    };

    let mut config = BrokerConfig::new(dir);
    config.listeners = vec![ListenerConfig::loopback(port)];
    config.fsync = fsync;

    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let broker = runtime.block_on(Broker::start(config))?;
    writeln!(std::io::stdout(), "{}", broker.bootstrap())?;

    // This blocks until standard input is closed, for example with Ctrl-D.
    let mut rest = Vec::new();
    std::io::stdin().read_to_end(&mut rest)?;
    runtime.block_on(broker.shutdown())?;
    Ok(())
}
