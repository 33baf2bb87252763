//! [`KafkaTools`]: runs Kafka's command-line tools.

use anyhow::{Context as _, Result, ensure};
use milena_interop::{Program, tools};
use tokio::task::block_in_place;

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/java/KafkaTools.java");

/// One Java process for all tools, because each start takes seconds.
pub(crate) struct KafkaTools {
    java: Program,
    pub(crate) bootstrap: String,
}

impl KafkaTools {
    pub(crate) fn start(bootstrap: String) -> Result<Self> {
        Ok(Self { java: tools::start(SOURCE, &[&bootstrap])?, bootstrap })
    }

    /// Runs a command, and checks that its output contains the texts. Returns the output, with
    /// single spaces between all words.
    pub(crate) fn run(&mut self, command: &str, expected: &[&str]) -> Result<String> {
        self.java.write(&format!("{command}\n"));
        let mut words = Vec::new();
        let collect = |line: &str| {
            words.extend(line.split_whitespace().map(str::to_owned));
            line == "done"
        };
        block_in_place(|| self.java.wait_for(collect)).context(command.to_owned())?;
        let output = words.join(" ");
        ensure!(
            expected.iter().all(|text| output.contains(text)),
            "{command}: expected {expected:?} in {output}"
        );
        Ok(output)
    }
}
