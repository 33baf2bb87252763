//! [`Checker`]: makes the runs that one verdict needs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{bail, ensure};
use milena_broker::report::FindingKind;
use milena_broker::scenario::Scenario;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::outcome::{REFERENCE, RunOutcome};
use super::process::Output;
use super::progress::{Notice, Progress};
use super::rules::completion::{Ending, Patience};
use super::rules::difference::Difference;
use super::rules::housekeeping::{find_retry_topics, judge_unsettled, suggest_housekeeping};
use super::rules::ids::InputLines;
use super::rules::judgement::CheckVerdict::{Failed, Passed, Undecided};
use super::rules::judgement::{Advice, Fact, Judgement, ReferencePart, Source};
use super::rules::omissions::{Omission, omissions};
use super::rules::plan::{Profile, Setting, SlowInput};
use super::rules::reference::{CompareOptions, Reference};
use super::rules::result::RunResult;
use super::rules::rounds::RoundSchedule;
use super::rules::steps::{Bisection, RoundInput, StepRound, WireProtocol};
use super::rules::verdict::{Guarantee, RunFacts, judge, judge_findings};
use super::rules::warnings::{Warning, inspect_commits, inspect_results};
use super::run::{Criteria, FinishedRun, RunKind, RunPlan, execute};
use super::setup::Setup;
use super::wording::describe_damage;
use crate::args::ComparisonArgs;
use crate::args::fault::Fault;
use crate::error::CheckUsageError;
use crate::os::HAS_SIGTERM;

/// A start that a silent bootstrap address delays by less is not reported.
const MIN_START_DELAY: Duration = Duration::from_secs(2);

/// What the runs without faults have shown.
#[derive(Default)]
struct ReferenceRuns {
    results: Vec<RunResult>,
    /// What the results agree on; `None` if there is nothing to compare with.
    reference: Option<Arc<Reference>>,
}

pub(super) struct Checker {
    pub(super) setup: Arc<Setup>,
    progress: Arc<Progress>,
    pub(super) profile: Profile,
    /// Complete once the reference is established.
    pub(super) warnings: Vec<Warning>,
    guarantee: Guarantee,
    compare: CompareOptions,
    reference_runs: Mutex<ReferenceRuns>,
    /// The topics that the program writes without faults, but that are no part of its result.
    other_topics: BTreeSet<String>,
    /// See [`find_retry_topics`].
    retry_topics: BTreeSet<String>,
    /// The ignored topics to which the whole input has caused no write. No fault waits for them
    /// again.
    silent_topics: Mutex<BTreeSet<String>>,
    /// The result of the control run, which is made when a reference first needs it.
    control: OnceCell<RunResult>,
    /// Once a run has failed, the exit code is settled. Later runs then neither wait the whole
    /// timeout nor need a confirmation.
    has_failed: AtomicBool,
}

impl Checker {
    pub(super) fn new(setup: Arc<Setup>, args: &ComparisonArgs, progress: Arc<Progress>) -> Self {
        // Until a run shows otherwise, a program whose commits are behind is not done.
        let profile = Profile { commits_reach_end: true, ..Profile::default() };
        let compare = CompareOptions {
            ignored_fields: args.ignored_fields.iter().cloned().collect(),
            modes: args.compare.iter().cloned().collect(),
            is_exactly_once: args.exactly_once,
            id_field: args.id_field.clone(),
            input: InputLines::new(setup.fed_lines()),
        };
        let guarantee = Guarantee {
            is_exactly_once: args.exactly_once,
            dead_letter_topics: args.dead_letter_topics.clone(),
            ignored_topics: args.ignored_topics.clone(),
            max_stall: args.max_stall,
        };

        Self {
            setup,
            progress,
            profile,
            warnings: Vec::new(),
            guarantee,
            compare,
            other_topics: BTreeSet::new(),
            retry_topics: BTreeSet::new(),
            silent_topics: Mutex::default(),
            control: OnceCell::new(),
            reference_runs: Mutex::default(),
            has_failed: false.into(),
        }
    }

    pub(super) fn setting(&self) -> Setting {
        let can_compare =
            self.setup.args.drive.is_some() || self.reference_runs.lock().reference.is_some();
        Setting {
            has_fixed_address: self.setup.args.port.is_some(),
            has_sigterm: HAS_SIGTERM,
            has_break_script: self.setup.args.break_script.is_some(),
            has_feed: !self.setup.args.feeds.is_empty(),
            is_input_compacted: self.setup.is_input_compacted(),
            can_compare,
        }
    }

    /// Returns what the runs do not compare. That can grow during a check, because a further run
    /// without faults can revise the reference.
    pub(super) fn omissions(&self) -> Vec<Omission> {
        let parts = match &self.reference_runs.lock().reference {
            Some(reference) => reference.parts(),
            None if self.setup.args.drive.is_some() => {
                vec![ReferencePart {
                    source: Source::Accepted,
                    total: 0,
                    ignored_fields: BTreeSet::new(),
                }]
            }
            // The verdict already says why nothing could be compared.
            None => return Vec::new(),
        };
        omissions(&parts, &self.other_topics, self.setup.args.observe.is_some())
    }

    /// Returns the dependencies that may be HTTP APIs, but whose requests the proxy cannot answer.
    pub(super) fn dependencies_without_error_responses(&self) -> impl Iterator<Item = &str> {
        let dependencies = self.setup.args.dependencies.iter().zip(&self.profile.steps.protocols);
        let opaque = dependencies
            .filter(|(_, protocol)| matches!(protocol, WireProtocol::Http2 | WireProtocol::Tls));
        opaque.map(|(dependency, _)| dependency.name.as_str())
    }

    /// Makes the runs without faults. Also returns whether faults can be played.
    pub(super) async fn establish_reference(&mut self) -> anyhow::Result<(RunOutcome, bool)> {
        let mut outcome = Self::new_outcome(None);
        let mut established = self.run_references(&mut outcome).await;
        if matches!(established, Ok(true)) {
            let args = &self.setup.args;
            if args.observe.is_some() && args.dependencies.is_empty() && self.setting().can_compare
            {
                self.warnings.push(Warning::WritesNotHeld);
            }
            established = self.count_steps(&mut outcome).await.map(|()| true);
        }

        let can_play = self.undecided_on_error(established, &mut outcome.judgement)?;
        Ok((outcome, can_play.unwrap_or(false)))
    }

    /// Makes one run with steady input and one with a backlog. Returns whether faults can be
    /// played.
    async fn run_references(&mut self, outcome: &mut RunOutcome) -> anyhow::Result<bool> {
        if let Err(judgement) = self.compare.ids() {
            outcome.judgement = judgement;
            return Ok(false);
        }

        let args = &self.setup.args;
        // The brokers can prove the losses of a plain producer even without a reference.
        let is_plain_producer = args.feeds.is_empty() && args.drive.is_none();

        let steady = self.run_steady(outcome).await?;
        self.profile = steady.profile.clone();
        self.other_topics = steady.other_topics.clone();
        self.retry_topics = find_retry_topics(&steady.read_back, &self.compare.input);
        outcome.description = "none; the input arrives at a steady pace";
        self.judge(&steady, outcome);

        if steady.result.topics.is_empty() && steady.result.lines == steady.initial_lines {
            outcome.judgement.verdict = Undecided;
            bail!(self.explain_missing_result(&steady.result));
        }

        // With `--drive`, each run is compared with the ids that the program has accepted in it, so
        // it needs no reference.
        if let Some(ids) = steady.difference.sources.first() {
            if ids.missing.total() == ids.expected {
                outcome.judgement = Judgement::default();
                bail!(
                    "none of the ids that --drive printed is in a key, a value or an observed line"
                );
            }
            outcome.judgement.facts.insert(0, Fact::AcceptedRequests(ids.expected));
            return Ok(outcome.judgement.verdict == Passed);
        }

        if outcome.judgement.verdict != Passed {
            return Ok(false);
        }
        if steady.facts.ending == Ending::Unsettled {
            judge_unsettled(&steady.changing, &steady.early_topics, &mut outcome.judgement);
            return Ok(is_plain_producer);
        }

        // The first result only lets the second run end early. A difference between the two is not
        // the program's failure.
        if self.add_reference(steady.result.clone(), &mut outcome.judgement).await?.is_none() {
            return Ok(false);
        }

        let plan = RunPlan { patience: Patience::UntilDone, ..self.plan(RunKind::Backlog) };
        let backlog =
            FinishedRun { difference: Difference::default(), ..self.run(&plan, outcome).await? };
        outcome.description = "none; all input arrives at once";
        self.judge(&backlog, outcome);
        if outcome.judgement.verdict != Passed {
            return Ok(false);
        }

        let is_reset = backlog.initial_lines.is_empty()
            || self.reference_runs.lock().results[0].lines != backlog.initial_lines;
        ensure!(
            is_reset,
            "--observe prints the whole result before the program has started. Use --reset with a \
             command that deletes it"
        );
        ensure!(
            args.observe.is_none() || !backlog.result.lines.is_empty(),
            "--observe printed nothing after a run without faults. Run it by hand to see why: a \
             pipeline hides the failure of all its commands but the last"
        );

        self.warnings = inspect_results(&[&steady.result, &backlog.result], &self.compare);
        self.warnings.extend(inspect_commits(steady.facts.last));
        self.profile.work_time = backlog.profile.work_time;
        self.profile.result_pause = backlog.profile.result_pause;
        self.profile.commits_reach_end &= backlog.profile.commits_reach_end;

        let Some(reference) = self.add_reference(backlog.result, &mut outcome.judgement).await?
        else {
            self.reference_runs.lock().reference = None;
            suggest_housekeeping(&BTreeSet::new(), &steady.early_topics, &mut outcome.judgement);
            return Ok(is_plain_producer);
        };

        let totals =
            Fact::Reference { input_lines: backlog.facts.last.fed, parts: reference.parts() };
        let first_facts = [totals].into_iter().chain(reference.count_reached_inputs());
        outcome.judgement.facts.splice(..0, first_facts);
        Ok(true)
    }

    /// Returns the message for a first run that has neither written to a topic nor changed what
    /// `--observe` prints.
    fn explain_missing_result(&self, result: &RunResult) -> &'static str {
        if !result.is_empty() {
            "the program did not change what --observe prints. If that is the result of an \
             earlier run, use --reset with a command that deletes it"
        } else if self.setup.args.observe.is_some() {
            "the program has no result: it wrote to no topic, and --observe printed no line. \
             Run that command by hand, or use --topic if the program's output topic must exist"
        } else {
            "the program has no result: it wrote to no topic, and no line was observed. Use \
             --observe if it writes to a database, or --topic if its output topic must exist"
        }
    }

    /// Makes the first run.
    async fn run_steady(&self, outcome: &mut RunOutcome) -> anyhow::Result<FinishedRun> {
        let plan = self.plan(RunKind::Steady);
        let mut run = self
            .run(&RunPlan { patience: Patience::WhileObservable, ..plan.clone() }, outcome)
            .await?;

        // `--observe` failed while the program was running, but worked once it was stopped. So the
        // program locks its database, and we may have stopped it before it was done. Repeat the run
        // with the usual patience.
        if run.facts.ending == Ending::Unobserved {
            run = self.run(&plan, outcome).await?;
        }

        // If the program has committed nothing in time, its pace is known only now, so tell the
        // user here if the input is too much for it. Do not if a single pause took a quarter of the
        // time: that is a timer, which less input would not shorten. Neither would it end a result
        // that never stops changing.
        let Profile { work_time, result_pause, .. } = &run.profile;
        let lines = run.facts.last.fed;
        let has_long_pause = *result_pause * 4 >= *work_time;
        if self.setup.args.rate.is_none()
            && !has_long_pause
            && run.facts.ending != Ending::Unsettled
            && let Some(slow) = SlowInput::detect(lines, lines, *work_time)
        {
            self.progress.notify(Notice::SlowInput, &slow.to_string());
        }
        Ok(run)
    }

    /// Learns the steps at the dependencies, if a fault needs them.
    async fn count_steps(&mut self, outcome: &mut RunOutcome) -> anyhow::Result<()> {
        let selection = self.setup.selection();
        let is_selected = selection.faults().any(|fault| {
            matches!(fault, Fault::Dependency(_)) && selection.option_against(fault).is_none()
        });

        if self.setup.args.dependencies.is_empty() || !is_selected || !self.setting().can_compare {
            return Ok(());
        }

        self.profile.steps = self.run(&self.plan(RunKind::Steps), outcome).await?.profile.steps;
        for (dependency, steps) in
            self.setup.args.dependencies.iter().zip(&self.profile.steps.steps)
        {
            outcome.judgement.facts.push(Fact::StepsFollowInput(dependency.name.clone(), *steps));
        }
        Ok(())
    }

    /// Adds the result of a run without faults, and returns the new reference. The verdict is
    /// undecided if that result disagrees with the others, or if they agree only in a form that
    /// does not notice missing input.
    async fn add_reference(
        &self,
        result: RunResult,
        judgement: &mut Judgement,
    ) -> anyhow::Result<Option<Arc<Reference>>> {
        let mut results = self.reference_runs.lock().results.clone();
        results.push(result);
        let mut derived = Reference::derive(&results.iter().collect::<Vec<_>>(), &self.compare);

        // A plain producer has no input that could be withheld.
        if let Ok(reference) = &derived
            && reference.needs_control()
            && !self.setup.args.feeds.is_empty()
            && let Err(blind) =
                reference.test_with(self.control.get_or_try_init(|| self.run_control()).await?)
        {
            derived = Err(blind);
        }

        match derived.map(Arc::new) {
            Ok(reference) => {
                *self.reference_runs.lock() =
                    ReferenceRuns { results, reference: Some(Arc::clone(&reference)) };
                Ok(Some(reference))
            }
            Err(undecided) => {
                judgement.overrule(undecided);
                Ok(None)
            }
        }
    }

    async fn run_control(&self) -> anyhow::Result<RunResult> {
        let plan = RunPlan { patience: Patience::UntilDone, ..self.plan(RunKind::Control) };
        let run = Box::pin(self.run(&plan, &mut RunOutcome::default())).await?;
        // The control run must be complete. Otherwise the comparison could differ because of the
        // work that the program has left undone, and we would wrongly conclude that it notices the
        // withheld input.
        ensure!(
            judge(&run.facts, &Difference::default(), &self.guarantee).verdict == Passed,
            "the program did not finish the control run, which has nine tenths of the input and \
             no fault"
        );
        Ok(run.result)
    }

    pub(super) async fn check_fault(&self, fault: Fault) -> anyhow::Result<RunOutcome> {
        let mut outcome = Self::new_outcome(Some(fault));
        let has_database = self.setup.args.observe.is_some() || self.setup.args.reset.is_some();
        let mut schedule = RoundSchedule::new(fault, &self.profile, has_database);

        for _ in 0..self.setup.args.attempts {
            let mut next_round = Some(0);
            while let Some(number) = next_round
                && outcome.judgement.verdict != Failed
            {
                schedule.skip_topics(number, &self.silent_topics.lock());
                let Some(first_round) = schedule.next_round(number) else { break };

                let mut latest = Self::new_outcome(Some(fault));
                let checked = self.run_fault(fault, &mut schedule, first_round, &mut latest).await;
                next_round = self.undecided_on_error(checked, &mut latest.judgement)?.flatten();
                outcome.merge(latest);
            }
        }

        if outcome.judgement.verdict == Passed {
            for (index, dependency) in self.setup.args.dependencies.iter().enumerate() {
                let rounds = outcome.rounds.iter().filter(|round| round.input != RoundInput::Burst);
                let steps =
                    rounds.filter(|round| round.dependency.0 == index).map(|round| round.step);
                if let Some(last) = steps.max() {
                    outcome.judgement.facts.push(Fact::StepsPlayed(dependency.name.clone(), last));
                }
            }
        }

        outcome.judgement.facts.extend(schedule.skipped().map(Fact::SkippedRounds));
        self.has_failed.fetch_or(outcome.judgement.verdict == Failed, Ordering::Relaxed);
        Ok(outcome)
    }

    /// Makes the run of a fault, and judges it. If its first round meets no request, it tries once
    /// more, or skips the rounds of an ignored topic in the `schedule`.
    async fn play_rounds(
        &self,
        plan: &mut RunPlan,
        schedule: &mut RoundSchedule,
        outcome: &mut RunOutcome,
    ) -> anyhow::Result<FinishedRun> {
        let round = schedule.rounds.get(plan.first_round).cloned().unwrap_or_default();
        let ignored = self.guarantee.ignored_topics.iter().cloned().collect();
        let may_be_housekeeping = round.topics.is_disjoint(&self.retry_topics);
        let may_skip = may_be_housekeeping && round.waits_only_for(&ignored);
        // A scenario gets only metered input, and waits for a write to one broker. So its miss says
        // little about the topic.
        let is_scenario = matches!(plan.kind, RunKind::Fault(Fault::Cluster(_)));

        let mut run = self.run(plan, outcome).await?;
        self.judge(&run, outcome);

        let is_missed = run.facts.not_played.is_some() && outcome.judgement.verdict != Failed;
        if is_missed && (is_scenario || !may_skip) {
            // The fault has met nothing, perhaps because it aimed at a broker that the program
            // rarely needs. Try once more, with other choices and a longer wait.
            plan.seed = plan.seed.wrapping_add(1);
            plan.request_timeout *= 3;
            run = self.run(plan, outcome).await?;
            self.judge(&run, outcome);
        }
        if run.facts.not_played.is_none() {
            return Ok(run);
        }

        if may_skip {
            schedule.skip_topics(plan.first_round, &round.topics);
            let had_whole_input = !is_scenario && !round.is_at_tail;
            if had_whole_input {
                self.silent_topics.lock().extend(round.topics);
            }

            run.facts.not_played = None;
            run.next_round = Some(plan.first_round + 1);
            self.judge(&run, outcome);
        } else if may_be_housekeeping
            && round.topics.len() == 1
            && outcome.judgement.verdict == Undecided
        {
            outcome.judgement.advise(Advice::IgnoreHousekeeping(round.topics));
        }
        Ok(run)
    }

    /// Returns the round with which the fault must continue in a new run.
    async fn run_fault(
        &self,
        fault: Fault,
        schedule: &mut RoundSchedule,
        first_round: usize,
        outcome: &mut RunOutcome,
    ) -> anyhow::Result<Option<usize>> {
        let mut plan =
            RunPlan { schedule: schedule.clone(), first_round, ..self.plan(RunKind::Fault(fault)) };
        let run = self.play_rounds(&mut plan, schedule, outcome).await?;

        let next_round = run.next_round;
        let is_proven_by_brokers =
            run.report.findings.iter().any(|finding| self.guarantee.is_broken_by(finding));
        if outcome.judgement.verdict == Failed && !is_proven_by_brokers {
            self.confirm_failure(&plan, run, outcome).await?;
        }

        // Search for the round that does the damage. `--fail-fast` skips that, because the search
        // would only delay the verdict.
        if outcome.judgement.verdict == Failed
            && !outcome.rounds.is_empty()
            && !self.setup.args.fail_fast
        {
            self.progress.say(&format!(
                "{} has FAILED: {}. Further runs now look for the step that causes this",
                fault.name(),
                describe_damage(&outcome.judgement)
            ));

            // The failure is already proven. So ignore errors of the search, which would otherwise
            // turn the verdict into "undecided".
            let round = self.find_harmful_round(&plan, &outcome.rounds).await.unwrap_or(None);
            outcome.judgement.facts.push(match round {
                Some(round) => {
                    let dependency = &self.setup.args.dependencies[round.dependency.0];
                    Fact::HarmfulRound(round, dependency.name.clone())
                }
                None => Fact::NoSingleHarmfulRound,
            });
        }

        Ok(next_round)
    }

    /// Plays parts of the `rounds` that have failed the run of `failed`, until one of them fails
    /// alone.
    async fn find_harmful_round(
        &self,
        failed: &RunPlan,
        rounds: &[StepRound],
    ) -> anyhow::Result<Option<StepRound>> {
        let mut bisection = Bisection::new(failed.first_round..failed.first_round + rounds.len());

        while let Some(trial) = bisection.next_trial() {
            let plan = RunPlan {
                first_round: trial.start,
                end_round: trial.end,
                patience: Patience::UntilDone,
                seed: failed.seed,
                ..self.plan(failed.kind)
            };

            let mut outcome = RunOutcome::default();
            let run = self.run(&plan, &mut outcome).await?;
            self.judge(&run, &mut outcome);
            bisection.record(trial, outcome.judgement.verdict == Failed && !run.rounds.is_empty());
        }

        Ok(bisection.culprit().map(|number| rounds[number - failed.first_round]))
    }

    /// Makes a further run if the failure could have another cause than the fault, and corrects the
    /// outcome.
    async fn confirm_failure(
        &self,
        plan: &RunPlan,
        mut run: FinishedRun,
        outcome: &mut RunOutcome,
    ) -> anyhow::Result<()> {
        // Would the run have avoided its failure, if the program had not needed a restart to
        // finish?
        let without_hang = RunFacts { before_restart: None, ..run.facts.clone() };
        let is_cured_hang = run.facts.before_restart.is_some()
            && judge(&without_hang, &run.difference, &self.guarantee).verdict != Failed;
        // Confirm a lasting hang only until the first fault has failed, which is while the patience
        // is full. After that the exit code is decided, and confirming would double the time of
        // each further fault for a program that cannot start.
        let is_lasting_hang = !run.facts.last.is_fetched && plan.patience == Patience::Full;
        if is_cured_hang || is_lasting_hang {
            self.announce_suspicion(outcome);
            return self.confirm_hang(plan, outcome).await;
        }

        let old_reference = self.reference_runs.lock().reference.clone();
        let differs = old_reference.is_some()
            && run.difference.sources.iter().any(|source| !source.is_empty());
        if !differs || plan.patience != Patience::Full {
            return Ok(());
        }

        self.announce_suspicion(outcome);

        // Two runs can agree by chance: both may fall into the same minute, or be too short for a
        // cache to emit intermediate values. So the fault is blamed only if a later run with the
        // same pace, but without the fault, still has the reference's result.
        let plan = RunPlan {
            patience: Patience::UntilDone,
            ..self.plan(RunKind::Confirmation(run.fault_time))
        };

        let confirmation = self.run(&plan, &mut RunOutcome::default()).await?;
        if let Some(reference) =
            self.add_reference(confirmation.result, &mut outcome.judgement).await?
        {
            run.difference = reference.compare(&run.result);
            self.judge(&run, outcome);
            if old_reference.is_some_and(|old| old.parts() != reference.parts()) {
                outcome.judgement.add(Passed, Fact::RevisedReference(reference.parts()));
            }
        }
        Ok(())
    }

    /// The confirmation of a failure can take minutes, in which the user can already look for its
    /// cause.
    fn announce_suspicion(&self, outcome: &RunOutcome) {
        self.progress.say(&format!(
            "{} seems to have failed (unconfirmed): {}. Its verdict follows after a further run",
            outcome.scenario,
            describe_damage(&outcome.judgement)
        ));
    }

    /// A program that makes no progress leaves no wrong result to look at, and may only have been
    /// starved of CPU time. On an overloaded machine, a JVM can need minutes to start. So the only
    /// proof of a hang is that the same fault causes it again.
    async fn confirm_hang(&self, plan: &RunPlan, outcome: &mut RunOutcome) -> anyhow::Result<()> {
        let mut second = RunOutcome::default();
        let run = self.run(plan, &mut second).await?;
        self.judge(&run, &mut second);

        if second.judgement.verdict == Failed {
            // The second run may have failed in another way, and a wrong result says more than a
            // hang.
            self.judge(&run, outcome);
            outcome.output_tail = second.output_tail;
            outcome.judgement.facts.push(Fact::HungInFirstRun);
        } else {
            outcome.judgement.verdict = Undecided;
            outcome.judgement.facts.push(Fact::HangNotConfirmed);
            outcome.judgement.advice.push(Advice::OverloadedOrRace);
        }
        Ok(())
    }

    fn plan(&self, kind: RunKind) -> RunPlan {
        RunPlan {
            kind,
            seed: self.setup.seed,
            profile: self.profile.clone(),
            patience: if self.has_failed.load(Ordering::Relaxed) {
                Patience::UntilDone
            } else {
                Patience::Full
            },
            request_timeout: self.profile.request_timeout(),
            schedule: RoundSchedule::default(),
            first_round: 0,
            end_round: usize::MAX,
        }
    }

    async fn run(&self, plan: &RunPlan, outcome: &mut RunOutcome) -> anyhow::Result<FinishedRun> {
        let name = plan.kind.name();
        self.progress.show_run(name, "starting");
        let output = Output::tail_only(self.setup.create_log(name)?);

        // The control run lacks a tenth of the input. With a reference, it would wait in vain for
        // the results of those lines.
        let reference = if plan.kind == RunKind::Control {
            None
        } else {
            self.reference_runs.lock().reference.clone()
        };
        let criteria = Criteria { guarantee: &self.guarantee, reference };
        let finished =
            Box::pin(execute(&self.setup, plan, criteria, &output, &self.progress)).await;
        outcome.output_tail = output.tail();
        finished
    }

    pub(super) fn new_outcome(fault: Option<Fault>) -> RunOutcome {
        RunOutcome {
            scenario: fault.map_or(REFERENCE, Fault::name),
            description: fault.map_or("", Fault::description),
            ..RunOutcome::default()
        }
    }

    fn judge(&self, run: &FinishedRun, outcome: &mut RunOutcome) {
        let mut judgement = judge(&run.facts, &run.difference, &self.guarantee);

        // A member that does not leave its group at SIGTERM is reported with the reference, and not
        // again with each fault.
        let mut findings = run.report.findings.clone();
        findings.retain(|finding| {
            let is_already_reported = run.facts.fault.is_some()
                && finding.kind == FindingKind::LeftOpen
                && finding.evidence.is_empty();
            !is_already_reported
        });
        judge_findings(&findings, &self.guarantee, &mut judgement);

        for gap in &run.report.gaps {
            judgement.add(Undecided, Fact::MissingEvidence(gap.clone()));
        }

        let delay = run.profile.startup_time.saturating_sub(self.profile.startup_time);
        if run.facts.fault == Some(Fault::Cluster(Scenario::DeadBootstrapHost))
            && delay >= MIN_START_DELAY
        {
            let exceeds_max_stall = self.guarantee.max_stall.is_some_and(|limit| delay > limit);
            let verdict = if exceeds_max_stall { Failed } else { Passed };
            judgement.add(verdict, Fact::SlowStart(delay));
        }
        judgement.facts.extend(run.notes.iter().cloned());

        outcome.rounds.clone_from(&run.rounds);
        let sources = || run.difference.sources.iter();
        outcome.missing = run.difference.missing();
        outcome.unexpected = sources().map(|source| source.unexpected.total()).sum();
        outcome.duplicates = sources().map(|source| source.duplicates.total()).sum();
        outcome.judgement = judgement;
        outcome.stops = run.stops.clone();
        outcome.report = run.report.clone();
    }

    /// A run that could not be completed proves nothing about the program. Only a mistake in the
    /// command line ends the check.
    fn undecided_on_error<T>(
        &self,
        result: anyhow::Result<T>,
        judgement: &mut Judgement,
    ) -> anyhow::Result<Option<T>> {
        match result {
            Err(error) if !error.is::<CheckUsageError>() => {
                judgement.facts.push(Fact::NoVerdict(self.setup.printer.describe(&error)));
                judgement.verdict = Undecided;
                judgement.shows_output = true;
                Ok(None)
            }
            other => other.map(Some),
        }
    }
}
