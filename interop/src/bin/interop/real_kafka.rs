//! `cargo run -p milena-interop -- real-kafka [N] [key=value
//! …]`: runs a real Apache Kafka with N brokers for manual tests. Prints the bootstrap list, and
//! stops at the end of the input (Ctrl-D, Ctrl-C).

use std::io::{Read as _, Write as _};

use anyhow::{Context as _, Result};
use milena_interop::RealKafka;

pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let mut builder = RealKafka::builder().jvm(&["-Xmx512m"]);
    for argument in arguments {
        builder = match argument.split_once('=') {
            Some((key, value)) => builder.property(key, value),
            None => builder.brokers(argument.parse().with_context(|| {
                format!("invalid argument `{argument}`: use a number of brokers, or key=value")
            })?),
        };
    }
    let kafka = builder.start()?;
    writeln!(std::io::stdout(), "{}", kafka.bootstrap())
        .context("cannot print the bootstrap list")?;
    std::io::stdin().read_to_end(&mut Vec::new()).context("cannot read the input")?;
    Ok(())
}
