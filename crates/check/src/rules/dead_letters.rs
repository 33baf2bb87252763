//! [`cover`]: decides whether dead letters account for the results that are missing.
//!
//! One dead letter excuses the results of one input, in every output, and its duplicates excuse
//! nothing more. A key does not identify an input. Suppose that ten orders of a customer fail, and
//! that the program keeps only the last failure of each key. The one dead letter then has the key
//! of all ten missing invoices, but nine orders are lost. So both sides are traced to the lines of
//! the input. Where that is not possible, keys and numbers can still prove a loss, but they excuse
//! a result only if its key belongs to a single input.

use std::collections::BTreeSet;

use super::story::LineIndex;

/// A record that a run has written in addition to those of the reference.
#[derive(Debug, Clone)]
pub(crate) struct DeadLetter {
    pub(crate) key: Option<String>,
    /// The only input that it names, or all inputs of which it holds a whole copy.
    pub(crate) lines: BTreeSet<LineIndex>,
    /// The further inputs that it names. They may be a batch that it stands for, or merely occur in
    /// the text of its error.
    pub(crate) mentioned: BTreeSet<LineIndex>,
}

/// What one output lacks.
#[derive(Debug, Clone, Default)]
pub(crate) struct MissingResults {
    pub(crate) results: Vec<MissingResult>,
    /// Whether the reference has as many results in this output as the input has lines.
    pub(crate) is_one_for_each_input: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct MissingResult {
    pub(crate) key: Option<String>,
    /// Whether all results with this key come from the same input.
    pub(crate) has_key_of_one_input: bool,
    /// Its input, if it can be traced.
    pub(crate) line: Option<LineIndex>,
    /// Whether a different result has taken its place.
    pub(crate) is_altered: bool,
}

/// From the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LetterCoverage {
    /// The input of each missing result has a dead letter.
    Complete,
    /// The dead letters may account for all that is missing, but they cannot be attributed.
    Unknown,
    /// A missing result has no dead letter.
    Incomplete,
}

/// Returns how well these dead letters, of which there is at least one, account for what one output
/// lacks.
///
/// `are_letters_missing` says that this output is itself a topic of dead letters. It can have some
/// even without faults.
pub(super) fn cover(
    missing: &MissingResults,
    letters: &[&DeadLetter],
    are_letters_missing: bool,
) -> LetterCoverage {
    if missing.results.is_empty() {
        return LetterCoverage::Complete;
    }

    let lines: BTreeSet<LineIndex> =
        letters.iter().flat_map(|letter| letter.lines.iter().copied()).collect();
    let mentioned: BTreeSet<LineIndex> =
        letters.iter().flat_map(|letter| &letter.mentioned - &lines).collect();
    let is_untraced = |letter: &&DeadLetter| letter.lines.is_empty() && letter.mentioned.is_empty();
    let untraced: Vec<_> = letters.iter().copied().filter(is_untraced).collect();
    let all_keys = keys_of(letters);
    let untraced_keys = keys_of(&untraced);

    // If each dead letter has the key of a missing result, the program evidently keeps its keys,
    // and a result needs a letter with its own. That does not hold if an input has several results,
    // such as a debit and a credit with the keys of two accounts.
    let missing_keys: BTreeSet<_> =
        missing.results.iter().filter_map(|result| result.key.as_ref()).collect();
    let keeps_keys = missing.is_one_for_each_input
        && letters
            .iter()
            .all(|letter| letter.key.as_ref().is_some_and(|key| missing_keys.contains(key)));

    let mut coverage = LetterCoverage::Complete;
    for result in &missing.results {
        // Do not trust the input that an altered result names. A running total may name its last
        // input, but be wrong because an earlier input has become a dead letter. The exception is
        // an altered dead letter, which still stands for the same input and only reports another
        // error.
        let line = if result.is_altered && !are_letters_missing { None } else { result.line };

        // If we know the input of this result, a matching key counts only on letters that cannot be
        // traced. The other letters are matched by their inputs, whatever their keys are.
        let keys = if line.is_some() { &untraced_keys } else { &all_keys };
        let has_letter_with_key = result.key.as_ref().is_some_and(|key| keys.contains(key));
        let has_letter_with_input = line.is_some_and(|line| lines.contains(&line));
        if has_letter_with_input || (has_letter_with_key && result.has_key_of_one_input) {
            continue;
        }

        let may_be_mentioned = match line {
            Some(line) => mentioned.contains(&line),
            None => !mentioned.is_empty(),
        };
        let is_all_traced = line.is_some() && untraced.is_empty();
        if !may_be_mentioned && (is_all_traced || (keeps_keys && !has_letter_with_key)) {
            return LetterCoverage::Incomplete;
        }
        coverage = LetterCoverage::Unknown;
    }

    // Equal letters that cannot be traced may stand for different inputs, so each of them counts
    // here.
    let most_inputs = lines.len() + mentioned.len() + untraced.len();
    let has_too_few = missing.is_one_for_each_input && missing.results.len() > most_inputs;
    if coverage == LetterCoverage::Unknown && has_too_few {
        LetterCoverage::Incomplete
    } else {
        coverage
    }
}

fn keys_of<'a>(letters: &[&'a DeadLetter]) -> BTreeSet<&'a String> {
    letters.iter().filter_map(|letter| letter.key.as_ref()).collect()
}
