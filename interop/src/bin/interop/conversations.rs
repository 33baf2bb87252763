//! `cargo run -p milena-interop -- conversations`: sends generated conversations to a real Kafka
//! and to the embedded cluster, and reports where their responses differ. See
//! docs/dev/conversations.md.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, Result, ensure};
use clap::Parser;
use milena_interop::conversations::{
    Conversation, Difference, KnownDifferences, PAUSES, Stories, Target, Transcript, in_parallel,
    play,
};

/// A few conversations that cannot be played fail the run only after its report. More mean that a
/// cluster is down.
const MAX_FAILURES: usize = 10;

#[derive(Parser)]
#[command(name = "conversations", no_binary_name = true)]
struct Options {
    /// Each seed has other conversations.
    #[arg(long, default_value_t = 0)]
    seed: u32,
    /// The number of conversations.
    #[arg(long, default_value_t = 2_000)]
    count: u32,
    /// The most boundary values, invalid values and wrong orders in one conversation. More of them
    /// find rare differences sooner.
    #[arg(long, default_value_t = 3)]
    twists: u32,
    /// 1 or 3.
    #[arg(long, default_value_t = 1)]
    brokers: usize,
    /// Only the families whose names contain this text.
    #[arg(long, default_value = "")]
    family: String,
    /// Take the conversations from this file of transcripts, and generate none.
    #[arg(long)]
    from: Option<PathBuf>,
    /// Take Kafka's responses from that file too, and start no Kafka.
    #[arg(long, requires = "from")]
    offline: bool,
    /// Write all conversations with Kafka's responses to this file.
    #[arg(long)]
    save: Option<PathBuf>,
    /// The number of examples for each kind of difference.
    #[arg(long, default_value_t = 1)]
    examples: usize,
    /// Print the examples as they were generated.
    #[arg(long)]
    no_shrinking: bool,
}

/// What one conversation has shown.
#[derive(Clone)]
struct Outcome {
    kafka: Transcript,
    differences: Vec<Difference>,
    /// Kafka's error codes have differed between two attempts.
    is_noise: bool,
}

struct Comparison {
    kafka: Option<Target>,
    /// Kafka's responses, if there is no Kafka.
    recorded: Vec<Transcript>,
    milena: Target,
    known: KnownDifferences,
}

pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let options = Options::parse_from(arguments);
    let mut recorded = Vec::new();
    let conversations = if let Some(path) = &options.from {
        recorded = Transcript::parse_all(
            &std::fs::read_to_string(path)
                .with_context(|| format!("cannot read {}", path.display()))?,
        )?;
        let all = recorded.iter().map(|transcript| transcript.conversation.clone());
        all.filter(|one| one.brokers == options.brokers && one.family.contains(&options.family))
            .collect()
    } else {
        generate(&options)?
    };
    let comparison = Comparison {
        known: KnownDifferences::read()?,
        milena: Target::milena(options.brokers)?,
        kafka: if options.offline { None } else { Some(Target::kafka(options.brokers)?) },
        recorded,
    };
    let failures = AtomicUsize::new(0);
    let outcomes =
        in_parallel(&comparison.milena, &conversations, |conversation| {
            match comparison.judge(conversation) {
                Err(error) if failures.fetch_add(1, Ordering::Relaxed) < MAX_FAILURES => {
                    eprintln!("{error:?}\n");
                    Ok(None)
                }
                outcome => outcome.map(Some),
            }
        })?;
    let outcomes = Vec::from_iter(outcomes.into_iter().flatten());
    let judged = Vec::from_iter(outcomes.iter().filter(|outcome| !outcome.is_noise));
    if let Some(path) = &options.save {
        std::fs::write(
            path,
            Vec::from_iter(judged.iter().map(|outcome| outcome.kafka.to_string())).join("\n"),
        )?;
    }
    comparison.print_examples(
        &judged,
        options.examples,
        !options.no_shrinking && !options.offline,
    )?;
    print_figures(&outcomes);
    ensure!(
        outcomes.len() == conversations.len(),
        "{} conversations could not be played",
        failures.into_inner()
    );
    let unlisted = judged.iter().filter(|outcome| outcome.has_unlisted_error_code()).count();
    ensure!(
        unlisted == 0,
        "{unlisted} conversations have a difference in error codes that differences.txt does not \
         list"
    );
    Ok(())
}

fn generate(options: &Options) -> Result<Vec<Conversation>> {
    let stories = Stories::read(options.brokers, &options.family)?;
    let mut conversations = Vec::new();
    let mut twisted = 0;
    for index in 0..options.count {
        let (conversation, is_twisted) =
            stories.generate(u64::from(options.seed) << 32 | u64::from(index), options.twists)?;
        conversations.push(conversation);
        twisted += u32::from(is_twisted);
    }
    let requests: usize = conversations.iter().map(|conversation| conversation.steps.len()).sum();
    println!(
        "# {} conversations with {requests} requests; {twisted} have a boundary value, an invalid \
         value or a wrong order\n",
        options.count
    );
    Ok(conversations)
}

impl Outcome {
    fn unlisted(&self) -> impl Iterator<Item = &Difference> {
        self.differences.iter().filter(|difference| difference.listed_as.is_none())
    }

    fn has_equal_error_codes(&self) -> bool {
        !self.differences.iter().any(|difference| difference.is_in_error_codes)
    }

    fn has_unlisted_error_code(&self) -> bool {
        self.unlisted().any(|difference| difference.is_in_error_codes)
    }
}

impl Comparison {
    /// Plays a conversation on both clusters. A difference counts only if it remains with longer
    /// pauses, and Kafka repeats its answers.
    fn judge(&self, conversation: &Conversation) -> Result<Outcome> {
        let first = self.attempt(conversation, 0)?;
        if first.unlisted().next().is_none() && first.has_equal_error_codes() {
            return Ok(first);
        }
        let mut second = self.attempt(conversation, 1)?;
        if !second.has_equal_error_codes() && second.kafka != first.kafka {
            let third = self.attempt(conversation, 2)?;
            let of_kafka = self.known.compare(&second.kafka, &third.kafka);
            second = Outcome {
                is_noise: of_kafka.iter().any(|difference| difference.is_in_error_codes),
                ..third
            };
        }
        Ok(second)
    }

    fn attempt(&self, conversation: &Conversation, number: usize) -> Result<Outcome> {
        let kafka = match &self.kafka {
            Some(kafka) => play(kafka, conversation, PAUSES[number]).context("on Kafka")?,
            None => self
                .recorded
                .iter()
                .find(|known| known.conversation == *conversation)
                .context("not recorded")?
                .clone(),
        };
        let milena =
            play(&self.milena, conversation, PAUSES[number]).context("on the embedded cluster")?;
        Ok(Outcome { differences: self.known.compare(&kafka, &milena), kafka, is_noise: false })
    }

    /// Removes each request without which the difference remains.
    fn shrink(&self, outcome: &Outcome, difference: &Difference) -> Result<Outcome> {
        let remains = |outcome: &Outcome| {
            !outcome.is_noise && outcome.unlisted().any(|found| found.kind == difference.kind)
        };
        let mut smallest = outcome.kafka.conversation.clone();
        let mut try_without = |steps| {
            let mut smaller = smallest.clone();
            smaller.steps.drain(steps);
            if remains(&self.attempt(&smaller, 0)?) {
                smallest = smaller;
            }
            anyhow::Ok(())
        };
        try_without(difference.step + 1..outcome.kafka.conversation.steps.len())?;
        (0..difference.step).rev().try_for_each(|index| try_without(index..index + 1))?;
        let shrunk = self.judge(&smallest)?;
        Ok(if remains(&shrunk) { shrunk } else { outcome.clone() })
    }

    /// Prints up to `limit` conversations for each kind of unlisted difference, in the form of
    /// `recorded.txt`.
    fn print_examples(&self, outcomes: &[&Outcome], limit: usize, must_shrink: bool) -> Result<()> {
        let mut by_kind = BTreeMap::<_, Vec<_>>::new();
        for outcome in outcomes {
            for difference in outcome.unlisted() {
                by_kind
                    .entry((difference.is_in_error_codes, &difference.kind))
                    .or_default()
                    .push((*outcome, difference));
            }
        }
        let mut shortest = Vec::new();
        for mut cases in by_kind.into_values() {
            cases.sort_by_key(|(_, difference)| difference.step);
            shortest.extend(cases.iter().take(limit).map(|case| (*case, cases.len())));
        }
        let examples = in_parallel(&self.milena, &shortest, |&((outcome, difference), count)| {
            let example =
                if must_shrink { self.shrink(outcome, difference)? } else { outcome.clone() };
            let Difference { kind, step, response, .. } = example
                .unlisted()
                .find(|found| found.kind == difference.kind)
                .unwrap_or(difference);
            Ok(format!(
                "# {kind} ({count} times)\n{}# Milena's response {}: {response}\n",
                example.kafka,
                step + 1
            ))
        })?;
        println!("{}", examples.join("\n"));
        Ok(())
    }
}

fn print_figures(outcomes: &[Outcome]) {
    let mut listed = BTreeMap::<_, usize>::new();
    for outcome in outcomes.iter().filter(|outcome| !outcome.is_noise) {
        for name in BTreeSet::from_iter(
            outcome.differences.iter().flat_map(|difference| &difference.listed_as),
        ) {
            *listed.entry(name).or_default() += 1;
        }
    }
    listed.iter().for_each(|(name, count)| println!("# listed in {count} conversations: {name}"));
    println!(
        "\n| family | conversations | Kafka differs from itself | equal error codes | unlisted \
         error codes | all fields equal |"
    );
    println!("|---|---|---|---|---|---|");
    let families =
        BTreeSet::from_iter(outcomes.iter().map(|outcome| &*outcome.kafka.conversation.family));
    for family in families.into_iter().chain(["all"]) {
        let of_family = outcomes
            .iter()
            .filter(|outcome| family == "all" || outcome.kafka.conversation.family == family);
        let (noise, judged): (Vec<_>, Vec<_>) = of_family.partition(|outcome| outcome.is_noise);
        let count =
            |counts: fn(&Outcome) -> bool| judged.iter().filter(|outcome| counts(outcome)).count();
        let percent = |counts| 100.0 * count(counts) as f64 / judged.len() as f64;
        println!(
            "| {family} | {} | {} | {:.1} % | {} | {:.1} % |",
            judged.len() + noise.len(),
            noise.len(),
            percent(Outcome::has_equal_error_codes),
            count(Outcome::has_unlisted_error_code),
            percent(|outcome| outcome.differences.is_empty())
        );
    }
}
