//! Clients of other projects, for any bootstrap list: Kafka's own command-line tools and kcat.
//!
//! A program that does not end within [`TOOL_TIMEOUT`] is killed. The error then has its output.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

use crate::process::{self, Output};
use crate::{Program, jars, jvm, skip};

/// Maximum duration of a tool. The start of Java takes several seconds on a busy machine.
pub const TOOL_TIMEOUT: Duration = Duration::from_secs(300);

/// How long [`console_consumer`] waits for the next record.
const CONSUMER_TIMEOUT_MS: &str = "90000";

/// `ConsoleProducer` has a request timeout of 1.5 s and three retries. On a busy machine, a cluster
/// needs longer to replace a dead broker. These settings are the defaults of other producers, with
/// two minutes for the first metadata.
pub const PRODUCER_TIMEOUTS: [&str; 6] = [
    "--request-timeout-ms",
    "30000",
    "--message-send-max-retries",
    "2147483647",
    "--max-block-ms",
    "120000",
];

/// Errors in the output of `DumpLogSegments`. Its exit status is 0 even with errors.
const DUMP_ERRORS: [&str; 9] = [
    "isvalid: false",
    "isValid: false",
    "invalid bytes at the end of",
    "Non-consecutive offsets in",
    "Mismatches in",
    "indexed offsets are not found in",
    "Found out of order timestamp",
    "Found timestamp mismatch",
    "Exception",
];

/// Whether Kafka's tools can run here. Prints the reason if not.
///
/// # Panics
/// If they cannot run and `MILENA_REQUIRE_KAFKA=1`.
#[must_use]
pub fn available() -> bool {
    jars::missing(jars::VERSION).map(skip).is_none()
}

/// Runs one of Kafka's classes, for example `org.apache.kafka.tools.TopicCommand`.
///
/// # Errors
/// If the class cannot be started or does not end in time. The output has its exit status.
pub fn run(class: &str, arguments: &[&str], stdin: &[u8]) -> Result<Output> {
    let mut java = java(jars::VERSION, class, arguments)?;
    process::run(&mut java, stdin, TOOL_TIMEOUT)
        .with_context(|| format!("{class} {}", arguments.join(" ")))
}

/// Starts one of Kafka's classes, with input and output while it runs.
///
/// # Errors
/// If the class cannot be started.
pub fn start(class: &str, arguments: &[&str]) -> Result<Program> {
    Program::start(java(jars::VERSION, class, arguments)?)
}

/// Like [`start`], with Kafka Streams in the class path. The first use downloads it.
///
/// # Errors
/// If the class cannot be started.
pub fn start_with_streams(class: &str, arguments: &[&str]) -> Result<Program> {
    Program::start(java(&format!("{}+streams", jars::VERSION), class, arguments)?)
}

/// A Java program that is compiled once. It starts much faster than its source file.
#[derive(Debug)]
pub struct CompiledClass {
    name: String,
    folder: TempDir,
}

impl CompiledClass {
    /// Compiles a source file with Kafka's classes.
    ///
    /// # Errors
    /// If the file has errors, or Java has no compiler.
    pub fn compile(source: &Path) -> Result<Self> {
        let name =
            source.file_stem().context("the source has no name")?.to_string_lossy().into_owned();
        let folder = tempfile::tempdir().context("cannot create a folder for the classes")?;
        let source = source.to_string_lossy();
        let classes = folder.path().to_string_lossy();
        output("com.sun.tools.javac.Main", &["-proc:none", "-d", &classes, &source])?;
        Ok(Self { name, folder })
    }

    /// Starts the program, with input and output while it runs.
    ///
    /// # Errors
    /// If the program cannot be started.
    pub fn start(&self, arguments: &[&str]) -> Result<Program> {
        // The class archive is valid only if the jars come first.
        let classpath =
            format!("{}:{}", jars::classpath(jars::VERSION)?, self.folder.path().display());
        Program::start(java_with_classpath(jars::VERSION, &classpath, &self.name, arguments))
    }
}

fn java(version: &str, class: &str, arguments: &[&str]) -> Result<Command> {
    Ok(java_with_classpath(version, &jars::classpath(version)?, class, arguments))
}

fn java_with_classpath(version: &str, classpath: &str, class: &str, arguments: &[&str]) -> Command {
    let mut java = Command::new("java");
    java.arg("-Xmx256m").args(jvm::quick_start(version));
    java.args(["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classpath, class])
        .args(arguments);
    java
}

/// Runs a Java source file with Kafka's classes.
///
/// # Errors
/// See [`run`]. This needs a compiler. With a JRE, the output says that `jdk.compiler` is missing.
pub fn run_source(file: &Path, arguments: &[&str], stdin: &[u8]) -> Result<Output> {
    run(file.to_str().context("the path is not UTF-8")?, arguments, stdin)
}

/// Runs a class without input. Returns its output.
///
/// # Errors
/// If the class failed. The error has its output.
pub fn output(class: &str, arguments: &[&str]) -> Result<String> {
    text(class, arguments, b"")
}

/// Runs a class. Returns its output, or an error if it failed.
fn text(class: &str, arguments: &[&str], stdin: &[u8]) -> Result<String> {
    run(class, arguments, stdin)?.text().with_context(|| format!("{class} {}", arguments.join(" ")))
}

/// Runs `TopicCommand --bootstrap-server …` with `arguments`. Returns its output.
///
/// # Errors
/// If the command failed.
pub fn topics(bootstrap: &str, arguments: &[&str]) -> Result<String> {
    text(
        "org.apache.kafka.tools.TopicCommand",
        &[&["--bootstrap-server", bootstrap], arguments].concat(),
        b"",
    )
}

/// Creates a topic.
///
/// # Errors
/// If the command failed, for example because the topic exists already.
pub fn create_topic(
    bootstrap: &str,
    topic: &str,
    partitions: u32,
    replication_factor: u16,
) -> Result<()> {
    let partitions = partitions.to_string();
    let factor = replication_factor.to_string();
    let arguments = [
        "--create",
        "--topic",
        topic,
        "--partitions",
        &partitions,
        "--replication-factor",
        &factor,
    ];
    topics(bootstrap, &arguments).map(drop)
}

/// Runs `ConsoleProducer`, which sends each line of `lines` as a record. `more` has further
/// arguments, for example `--reader-property parse.key=true`.
///
/// # Errors
/// If the producer failed. Its exit status is 0 even if records were not delivered, so an error in
/// its log is a failure too.
pub fn console_producer(bootstrap: &str, topic: &str, lines: &str, more: &[&str]) -> Result<()> {
    let class = "org.apache.kafka.tools.ConsoleProducer";
    let arguments =
        [&["--bootstrap-server", bootstrap, "--topic", topic], &PRODUCER_TIMEOUTS[..], more]
            .concat();
    let output = run(class, &arguments, lines.as_bytes())?;
    ensure!(!output.stderr.contains("ERROR"), "{class}: {}", output.stderr);
    output.text().map(drop)
}

/// Runs `ConsoleConsumer`, which reads `count` records from the beginning with a random group id.
/// Returns its output, with one line per record. `more` has further arguments, for example
/// `--formatter-property print.key=true` or `--partition 0`.
///
/// # Errors
/// If the consumer failed, or got fewer records.
pub fn console_consumer(
    bootstrap: &str,
    topic: &str,
    count: usize,
    more: &[&str],
) -> Result<String> {
    let limit = count.to_string();
    let mut arguments =
        vec!["--bootstrap-server", bootstrap, "--topic", topic, "--max-messages", &limit];
    arguments.extend(["--timeout-ms", CONSUMER_TIMEOUT_MS]);
    if !more.contains(&"--offset") {
        arguments.push("--from-beginning");
    }
    arguments.extend(more);
    let output = run("org.apache.kafka.tools.consumer.ConsoleConsumer", &arguments, b"")?;
    let summary = format!("Processed a total of {count} messages");
    ensure!(
        output.stderr.contains(&summary),
        "the consumer did not get {count} records: {}",
        output.stderr
    );
    output.text()
}

/// Runs `DumpLogSegments --deep-iteration --print-data-log` for segment files (`….log`, `….index`,
/// `….timeindex`). Returns its output.
///
/// # Errors
/// If the tool failed, or found an error, for example a wrong checksum, or an index that does not
/// match its log.
pub fn dump_log_segments(files: &[&Path]) -> Result<String> {
    dump(files, &["--deep-iteration", "--print-data-log"], without_false_gaps)
}

/// Like [`dump_log_segments`] for a compacted log, which can have gaps between the offsets.
///
/// # Errors
/// See [`dump_log_segments`].
pub fn dump_compacted_log_segments(files: &[&Path]) -> Result<String> {
    let is_gap = |line: &&str| {
        line.starts_with("Non-consecutive offsets in ") || line.contains(" is followed by ")
    };
    let without_gaps = |tool_output: &str| {
        tool_output.lines().filter(|line| !is_gap(line)).collect::<Vec<_>>().join("\n")
    };
    dump(files, &["--deep-iteration", "--print-data-log"], without_gaps)
}

/// Runs `DumpLogSegments --verify-index-only` and `--index-sanity-check` for index files
/// (`….index`, `….timeindex`). Their logs must be in the same folder.
///
/// # Errors
/// If the tool failed, found an error, or did not check all files.
pub fn check_indexes(files: &[&Path]) -> Result<()> {
    dump(files, &["--verify-index-only"], without_false_gaps)?;
    let tool_output = dump(files, &["--index-sanity-check"], without_false_gaps)?;
    ensure!(
        tool_output.matches("passed sanity check").count() == files.len(),
        "not all indexes passed: {tool_output}"
    );
    Ok(())
}

/// `relevant` removes the lines of the output that are not errors.
fn dump(files: &[&Path], how: &[&str], relevant: impl Fn(&str) -> String) -> Result<String> {
    let files: Vec<&str> = files
        .iter()
        .map(|file| file.to_str().context("the path is not UTF-8"))
        .collect::<Result<_>>()?;
    let files = files.join(",");
    let output =
        run("org.apache.kafka.tools.DumpLogSegments", &[how, &["--files", &files]].concat(), b"")?;
    let errors = output.stderr.clone();
    let dump = output.text()?;
    let tool_output = relevant(&format!("{dump}\n{errors}"));
    let dump_error = DUMP_ERRORS.iter().find(|dump_error| tool_output.contains(**dump_error));
    ensure!(dump_error.is_none(), "DumpLogSegments found an error: {tool_output}");
    Ok(dump)
}

/// Removes false errors of `DumpLogSegments` 4.4.0, which reports a gap at the start of each
/// segment except the first one: "-1 is followed by 555" in 00000000000000000555.log.
fn without_false_gaps(tool_output: &str) -> String {
    let mut kept = String::new();
    let mut heading = None;
    for line in tool_output.lines() {
        if line.starts_with("Non-consecutive offsets in ") {
            heading = Some(line);
            continue;
        }
        let first = line
            .trim()
            .strip_prefix("-1 is followed by ")
            .and_then(|first| first.parse::<i64>().ok());
        let of_segment = first.map(|first| format!("{first:020}.log"));
        if heading.zip(of_segment).is_some_and(|(heading, segment)| heading.ends_with(&segment)) {
            continue;
        }
        let heading = heading.take_if(|_| line.contains(" is followed by "));
        for line in heading.into_iter().chain([line]) {
            kept.push_str(line);
            kept.push('\n');
        }
    }
    kept
}

/// Runs kcat. Returns `None` and prints the reason if it is not installed.
///
/// # Errors
/// If kcat does not end in time. The output has its exit status.
///
/// # Panics
/// If kcat is not installed and `MILENA_REQUIRE_KAFKA=1`.
pub fn kcat(arguments: &[&str], stdin: &[u8]) -> Result<Option<Output>> {
    if Command::new("kcat").arg("-V").output().is_err() {
        skip("kcat is not installed (Debian: apt-get install kcat)");
        return Ok(None);
    }
    process::run(Command::new("kcat").args(arguments), stdin, TOOL_TIMEOUT).map(Some)
}

/// Starts kcat, with input and output while it runs. Returns `None` and prints the reason if it is
/// not installed.
///
/// # Errors
/// If kcat cannot be started.
///
/// # Panics
/// See [`kcat`].
pub fn start_kcat(arguments: &[&str]) -> Result<Option<Program>> {
    if kcat(&["-V"], b"")?.is_none() {
        return Ok(None);
    }
    let mut command = Command::new("kcat");
    command.args(arguments);
    Program::start(command).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gap_at_the_start_of_a_segment_is_ignored() {
        let heading = "Non-consecutive offsets in /data/t-0/00000000000000000555.log";
        let tool_output = |gaps: &str| without_false_gaps(&format!("{heading}\n{gaps}after\n"));
        assert_eq!(tool_output("  -1 is followed by 555\n"), "after\n");
        for gap in ["  -1 is followed by 556\n", "  560 is followed by 562\n"] {
            assert_eq!(tool_output(gap), format!("{heading}\n{gap}after\n"));
        }
        assert_eq!(
            tool_output("  -1 is followed by 555\n  560 is followed by 562\n"),
            format!("{heading}\n  560 is followed by 562\nafter\n")
        );
    }
}
