//! [`RunOutcome`]: the verdict on one fault with its evidence, while the runs for it are made.

use milena_broker::report::Report;

use super::rules::judgement::{CheckVerdict, Judgement};
use super::rules::steps::StepRound;
use super::secrets::Secrets;

/// The name of the runs without faults in a report.
pub(super) const REFERENCE: &str = "reference";
/// A seed does not repeat the program's timing. With ten attempts, a mistake that shows in one run
/// of five is found nine times in ten.
const REPEAT_ATTEMPTS: u8 = 10;

#[derive(Debug, Default)]
pub(super) struct RunOutcome {
    pub(super) scenario: &'static str,
    pub(super) description: &'static str,
    pub(super) judgement: Judgement,
    /// One sentence for each time that the fault has stopped the program.
    pub(super) stops: Vec<String>,
    /// The rounds behind `stops`, if the fault is one at the dependencies.
    pub(super) rounds: Vec<StepRound>,
    pub(super) missing: u64,
    pub(super) unexpected: u64,
    pub(super) duplicates: u64,
    /// The end of the program's standard output and standard error.
    pub(super) output_tail: String,
    /// What the brokers saw.
    pub(super) report: Report,
}

impl RunOutcome {
    /// Keeps the worse of two runs with the same fault. A pass counts the stops of all runs, but
    /// any other verdict lists only those of its own run, because they explain it.
    pub(super) fn merge(&mut self, mut later: Self) {
        if later.judgement.verdict < self.judgement.verdict {
            return;
        }

        if later.judgement.verdict == CheckVerdict::Passed {
            later.stops.splice(..0, self.stops.drain(..));
            later.rounds.splice(..0, self.rounds.drain(..));
        }
        *self = later;
    }
}

/// The command line of a check, from which the command that repeats one of its faults is made.
#[derive(Debug, Clone, Default)]
pub(super) struct CommandLine {
    pub(super) words: Vec<String>,
    /// The service in milena.toml, unless the words name it.
    pub(super) unnamed_service: Option<String>,
}

impl CommandLine {
    /// Returns the line for a shell, with this seed, only this fault, and without the options that
    /// would overwrite its evidence. It has no `--fail-fast` either, so that it also looks for the
    /// step at which a dependency does the damage.
    pub(super) fn repeat(&self, fault: Option<&str>, seed: u64, secrets: &Secrets) -> String {
        const REPLACED: [&str; 7] =
            ["--attempts", "--scenario", "--seed", "--json", "--html", "--junit", "--logs"];

        let words = &self.words;
        let (options, program) =
            words.split_at(words.iter().position(|word| word == "--").unwrap_or(words.len()));

        let mut options = options.iter();
        let mut kept = Vec::new();
        while let Some(word) = options.next() {
            match word.split_once('=') {
                Some((name, _)) if REPLACED.contains(&name) => {}
                None if REPLACED.contains(&word.as_str()) => _ = options.next(),
                None if word == "--fail-fast" => {}
                _ => kept.push(word.clone()),
            }
        }

        if let Some(name) = fault {
            kept.extend(
                ["--attempts", &REPEAT_ATTEMPTS.to_string(), "--scenario", name].map(str::to_owned),
            );
        }
        kept.extend(["--seed".to_owned(), seed.to_string()]);
        kept.extend(self.unnamed_service.clone());
        kept.extend_from_slice(program);

        kept.iter().map(|word| quote(&secrets.hide(word))).collect::<Vec<_>>().join(" ")
    }
}

fn quote(word: &str) -> String {
    let is_plain = !word.is_empty()
        && word.chars().all(|letter| letter.is_alphanumeric() || "-_=+:,./@".contains(letter));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_16_repeat_command_replaces_only_options_of_the_check() {
        let words = "milena|check|--seed=1|--fail-fast|--scenario|outage|--observe|echo \
            'a'|--|run|--seed|2";
        let line = CommandLine {
            words: words.split('|').map(str::to_owned).collect(),
            unnamed_service: None,
        };
        assert_eq!(
            line.repeat(Some("deploy"), 7, &Secrets::default()),
            concat!(
                r"milena check --observe 'echo '\''a'\''' ",
                "--attempts 10 --scenario deploy --seed 7 -- run --seed 2"
            )
        );
    }
}
