//! [`ScriptRunner`]: runs a script with one of the clients, on a cluster of its own.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;

use anyhow::{Context, Result, ensure};
use tokio::sync::mpsc::{Receiver, Sender};

use crate::cluster::ScriptCluster;
use crate::interpreter::host::{Host, HostCall};
use crate::interpreter::{self, wait::STUCK_TIMEOUT};
use crate::transcript::{ObservedStep, Transcript};

#[derive(Clone)]
pub(crate) enum ScriptRunner {
    /// The package, on a thread of this process.
    Package,
    /// The real rdkafka, in this program.
    Librdkafka(PathBuf),
}

/// A call of the interpreter with the channel for its reply, or None when the script has ended
/// without a crash.
type InterpreterMessage = Option<(HostCall, mpsc::Sender<String>)>;

impl ScriptRunner {
    pub(crate) fn build_librdkafka() -> Result<Self> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let manifest = "interop/clients/rdkafka/Cargo.toml";
        let target = "target/rdkafka-interpreter";
        let status = Command::new(env!("CARGO"))
            .args(["build", "--locked", "--manifest-path", manifest, "--target-dir", target])
            .current_dir(&root)
            .status()?;
        ensure!(
            status.success(),
            "cannot build {manifest}: librdkafka needs make and compilers for C and C++"
        );
        Ok(Self::Librdkafka(root.join(target).join("debug/rdkafka-interpreter")))
    }

    pub(crate) fn run(&self, script: &[String]) -> Result<Transcript> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut cluster = runtime.block_on(ScriptCluster::start())?;
        let (sender, messages) = tokio::sync::mpsc::channel(1);
        let Self::Librdkafka(program) = self else {
            let lines = script.to_vec();
            let bootstrap = cluster.bootstrap();
            let calls = sender.clone();
            thread::spawn(move || {
                interpreter::run(
                    &lines,
                    &bootstrap,
                    &Host::new(move |call| exchange(&calls, call)),
                );
                _ = sender.blocking_send(None);
            });
            return runtime.block_on(serve(script, &mut cluster, messages));
        };
        let mut child = Command::new(program)
            .arg(cluster.bootstrap())
            .args(script)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .with_context(|| format!("cannot start {}", program.display()))?;
        let (mut input, output) =
            child.stdin.take().zip(child.stdout.take()).context("the interpreter has no pipes")?;
        thread::spawn(move || -> Option<()> {
            let mut lines = BufReader::new(output).lines();
            while let Some(call) = serde_json::from_str(&lines.next()?.ok()?).ok()? {
                input.write_all((exchange(&sender, call)? + "\n").as_bytes()).ok()?;
            }
            sender.blocking_send(None).ok()
        });
        let transcript = runtime.block_on(serve(script, &mut cluster, messages));
        child.kill()?;
        child.wait()?;
        transcript
    }
}

fn exchange(calls: &Sender<InterpreterMessage>, call: HostCall) -> Option<String> {
    let (sender, reply) = mpsc::channel();
    calls.blocking_send(Some((call, sender))).ok()?;
    reply.recv().ok()
}

/// Answers the calls of an interpreter until its script ends. A crash and a call that never returns
/// are observations too.
async fn serve(
    script: &[String],
    cluster: &mut ScriptCluster,
    mut messages: Receiver<InterpreterMessage>,
) -> Result<Transcript> {
    let mut steps: Vec<_> = script.iter().map(|line| ObservedStep::new(line)).collect();
    let mut started_count = 0;
    let failure = loop {
        let (call, replies) =
            match tokio::time::timeout(STUCK_TIMEOUT * 3 / 2, messages.recv()).await {
                Ok(Some(Some(call))) => call,
                Ok(Some(None)) => return Ok(Transcript(steps)),
                Ok(None) => break "the interpreter has crashed",
                Err(_) => break "a call does not return",
            };
        let mut reply = String::new();
        match call {
            HostCall::NextStep => started_count += 1,
            HostCall::Observe { subject, value } => {
                steps[started_count - 1].observe(&subject, &value);
            }
            HostCall::Append { partition, count } => cluster.append(&partition, count).await?,
            HostCall::Grow => cluster.grow().await?,
            HostCall::DescribeGroup => {
                reply = serde_json::to_string(&cluster.describe_group().await?)?;
            }
            HostCall::ReadLogs => reply = serde_json::to_string(&cluster.read_logs().await?)?,
            HostCall::FailRequests { client, api, error, times } => {
                cluster.fail_requests(client, api, &error, times)?;
            }
            HostCall::FailFetches { client, error, times } => {
                cluster.fail_fetches(client, &error, times)?;
            }
            HostCall::Heal { client, api } => cluster.heal(client, api),
            HostCall::Expire { client } => cluster.expire(&client).await?,
        }
        _ = replies.send(reply);
    };
    steps[..started_count].last_mut().context(failure)?.observe("stuck", failure);
    Ok(Transcript(steps))
}
