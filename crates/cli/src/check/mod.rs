//! `milena check`: runs a program through the scenarios of the embedded cluster, and reports what it lost, doubled or waited for.
//!
//! Start with [`run()`]. Each scenario has its own cluster, process and feed (`run.rs`), and several run side by side. The scenarios and
//! the findings are those of `milena_broker`.

mod feed;
mod outcome;
mod process;
mod run;

use std::collections::VecDeque;
use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use indicatif::{ProgressBar, ProgressStyle};
use milena_broker::BrokerConfig;
use milena_broker::scenario::Scenario;
use tokio::task::JoinSet;

use self::feed::FeedFile;
use self::outcome::{CheckOutcome, ScenarioRun, exit_code};
use self::run::CheckPlan;
use crate::args::{CheckArgs, TopicSpec};
use crate::output::print;
use crate::signals::Stop;
use crate::{Outcome, in_one_line, say, usage_error};

pub(crate) async fn run(args: CheckArgs) -> anyhow::Result<Outcome> {
    let plan = Arc::new(plan(args).map_err(|error| usage_error(in_one_line(&error)))?);
    let (args, stop) = (&plan.args, Stop::listen()?);
    let is_named = !args.scenarios.is_empty();
    let scenarios =
        Scenario::ALL.into_iter().filter(|scenario| !is_named || args.scenarios.contains(scenario));
    let (mut tasks, bar) = (JoinSet::new(), ProgressBar::new_spinner());
    let runs = tokio::select! {
        runs = run_all(&plan, scenarios.collect(), &mut tasks, &bar) => Some(runs),
        () = stop.asked(1) => None,
    };
    // Kills the programs that still run.
    tasks.shutdown().await;
    bar.finish_and_clear();
    let Some(runs) = runs.transpose()? else {
        say(&format!("interrupted; the seed was {}", plan.seed));
        return Ok(Outcome::Interrupted);
    };
    let verdicts: Vec<_> = runs.iter().map(|run| run.verdict).collect();
    let outcome = CheckOutcome {
        command: args.command.clone(),
        seed: plan.seed,
        exit_code: exit_code(&verdicts, is_named),
        runs,
    };
    print(&format!("\n{}\n", outcome.summary()))?;
    if let Some(path) = &args.json {
        write_report(path, &serde_json::to_string_pretty(&outcome)?)?;
    }
    if let Some(path) = &args.html {
        write_report(path, &outcome.to_html())?;
    }
    Ok(match outcome.exit_code {
        0 => Outcome::Done,
        1 => Outcome::Failed,
        _ => Outcome::NotTested,
    })
}

/// Checks the arguments, and reads the files.
fn plan(args: CheckArgs) -> anyhow::Result<CheckPlan> {
    let mut config = BrokerConfig::new("unused");
    for setting in &args.properties {
        config.set(&setting.key, &setting.value)?;
    }
    for (input, _) in &args.expect_keys {
        let is_written = args.feeds.iter().any(|(topic, _)| topic == input)
            || args.expect_keys.iter().any(|(_, output)| output == input);
        anyhow::ensure!(is_written, "--expect-keys needs records in {input}: add --feed {input}=FILE");
    }
    let mut topics = args.topics.clone();
    for name in
        args.feeds.iter().map(|(topic, _)| topic).chain(args.expect_keys.iter().map(|(_, output)| output))
    {
        if topics.iter().all(|topic| topic.name != *name) {
            topics.push(TopicSpec { name: name.clone(), partitions: None, replicas: None });
        }
    }
    let (mut files, mut lines) = (Vec::new(), 0);
    for (topic, path) in &args.feeds {
        let schema = args.feed_schemas.iter().find(|(name, _)| name == topic).map(|(_, path)| path.as_path());
        let separator = args.key_separator.as_deref();
        files.push(Arc::new(FeedFile::read((topic, path), schema, separator, args.rate, &mut lines)?));
    }
    for (topic, _) in &args.feed_schemas {
        let is_fed = args.feeds.iter().any(|(name, _)| name == topic);
        anyhow::ensure!(is_fed, "--feed-schema needs records for {topic}: add --feed {topic}=FILE");
    }
    if let Some(dir) = &args.logs {
        std::fs::create_dir_all(dir)
            .with_context(|| format!("cannot create {} for --logs", dir.display()))?;
    }
    // A wrong path must not show only after minutes.
    for path in [&args.json, &args.html].into_iter().flatten() {
        let has_dir = path.parent().is_some_and(|dir| dir.as_os_str().is_empty() || dir.is_dir());
        anyhow::ensure!(
            has_dir && !path.is_dir(),
            "cannot write {}: name a file in a directory that exists",
            path.display()
        );
    }
    let seed = args.seed.unwrap_or_else(|| RandomState::new().hash_one(()) % 1_000_000);
    Ok(CheckPlan { args, topics, files, seed, usual_start: parking_lot::Mutex::default() })
}

/// Runs the scenarios, and prints each result when it is there. Returns them in the order of the scenarios.
async fn run_all(
    plan: &Arc<CheckPlan>,
    mut waiting: VecDeque<Scenario>,
    tasks: &mut JoinSet<anyhow::Result<ScenarioRun>>,
    bar: &ProgressBar,
) -> anyhow::Result<Vec<ScenarioRun>> {
    // This scenario compares the start of the program with an earlier one.
    waiting.make_contiguous().sort_by_key(|scenario| *scenario == Scenario::DeadBootstrapHost);
    let has_fixed_port = plan.args.port.is_some() || plan.args.schema_registry.is_some_and(|port| port != 0);
    let jobs = if has_fixed_port { 1 } else { plan.args.jobs.into() };
    bar.set_style(ProgressStyle::with_template(
        "{spinner} {elapsed}, {pos} of {len} scenarios done; playing {wide_msg}",
    )?);
    bar.set_length(waiting.len() as u64);
    bar.enable_steady_tick(Duration::from_millis(200));
    if let [scenario @ Scenario::DeadBootstrapHost] = *waiting.make_contiguous() {
        bar.set_message("a start without faults, for comparison");
        plan.measure_start(scenario).await?;
    }
    let (mut playing, mut runs) = (Vec::new(), Vec::<ScenarioRun>::new());
    loop {
        while tasks.len() < jobs
            && let Some(scenario) = waiting.pop_front()
        {
            let plan = Arc::clone(plan);
            tasks.spawn(async move { Box::pin(plan.run(scenario)).await });
            playing.push(scenario.name());
        }
        bar.set_message(playing.join(", "));
        let Some(ended) = tasks.join_next().await else { break };
        let run = ended??;
        playing.retain(|name| *name != run.scenario.name());
        bar.inc(1);
        bar.suspend(|| print(&run.to_string()))?;
        let has_never_worked =
            plan.usual_start.lock().startup_time.is_none() && run.report.clients.is_empty();
        runs.push(run);
        if has_never_worked && !(waiting.is_empty() && tasks.is_empty()) {
            bar.suspend(|| {
                say("the program neither fetched nor wrote, so the other scenarios are not played");
            });
            break;
        }
    }
    runs.sort_by_key(|run| run.scenario);
    Ok(runs)
}

fn write_report(path: &Path, text: &str) -> anyhow::Result<()> {
    std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
}
