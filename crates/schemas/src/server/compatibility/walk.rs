//! [`Walk`]: what the checks of all formats have in common: the path, the reasons, recursion and
//! limits.

use std::collections::HashMap;
use std::fmt;
use std::hash::Hash;
use std::time::{Duration, Instant};

/// Deeper comparisons could overflow the stack.
const MAX_DEPTH: usize = 200;
/// The limit for the work of one comparison, which unions can make exponential.
const MAX_STEPS: usize = 2_000_000;
/// A time limit, for the rare schemas whose individual steps are slow.
const TIMEOUT: Duration = Duration::from_secs(15);
const MAX_REASONS: usize = 20;

/// Why a reader may not be able to read a writer's data.
#[derive(Debug, Clone)]
pub(in crate::server) struct Reason {
    path: String,
    text: String,
    is_undecidable: bool,
}

impl Reason {
    pub(super) fn at_root(text: String) -> Self {
        Self { path: String::new(), text, is_undecidable: false }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { path, text, is_undecidable } = self;
        write!(f, "at /{path}: {}{text}", if *is_undecidable { "undecidable: " } else { "" })
    }
}

/// One comparison of two schemas. `Pair` identifies a part of the reader with a part of the writer.
pub(super) struct Walk<Pair> {
    path: Vec<String>,
    reasons: Vec<Reason>,
    /// The pairs that are compatible, or taken to be while their comparison runs, each with its
    /// number.
    assumed: HashMap<Pair, usize>,
    depth: usize,
    steps: usize,
    started_at: Instant,
    /// The first limit that was reached. It decides the result, whatever the comparison returns.
    exceeded: Option<&'static str>,
}

impl<Pair> Default for Walk<Pair> {
    fn default() -> Self {
        let assumed = HashMap::new();
        let started_at = Instant::now();
        Self {
            path: Vec::new(),
            reasons: Vec::new(),
            assumed,
            depth: 0,
            steps: 0,
            started_at,
            exceeded: None,
        }
    }
}

/// A check of one format. Its comparisons return whether they have passed; each one that fails adds
/// a reason.
pub(super) trait Check: Sized {
    type Pair: Eq + Hash;

    fn walk(&mut self) -> &mut Walk<Self::Pair>;

    /// Adds a reason at the current path, and returns false.
    fn refuse(&mut self, text: impl Into<String>) -> bool {
        self.refuse_as(false, text)
    }

    /// Like `refuse`, for a change that may be compatible, although the check cannot prove it.
    fn refuse_undecidable(&mut self, text: impl Into<String>) -> bool {
        self.refuse_as(true, text)
    }

    fn refuse_as(&mut self, is_undecidable: bool, text: impl Into<String>) -> bool {
        let walk = self.walk();
        if walk.reasons.len() < MAX_REASONS {
            walk.reasons.push(Reason {
                path: walk.path.join("/"),
                text: text.into(),
                is_undecidable,
            });
        }
        false
    }

    /// Counts work. Returns false if the comparison must end.
    fn spend(&mut self, steps: usize) -> bool {
        let walk = self.walk();
        walk.steps = walk.steps.saturating_add(steps);
        if walk.steps > MAX_STEPS || walk.started_at.elapsed() > TIMEOUT {
            walk.exceeded.get_or_insert("the schemas are too complex to compare");
        }
        walk.exceeded.is_none()
    }

    /// Runs one level of a recursive comparison.
    fn descend(&mut self, compare: impl FnOnce(&mut Self) -> bool) -> bool {
        if self.walk().depth == MAX_DEPTH {
            self.walk().exceeded.get_or_insert("the schemas are too deep to compare");
        }

        self.walk().depth += 1;
        let has_passed = self.spend(1) && compare(self);
        self.walk().depth -= 1;
        has_passed
    }

    fn at(&mut self, segment: &str, compare: impl FnOnce(&mut Self) -> bool) -> bool {
        self.walk().path.push(segment.chars().take(100).collect());
        let has_passed = compare(self);
        self.walk().path.pop();
        has_passed
    }

    /// Compares one of several alternatives, and drops its reasons.
    fn attempt(&mut self, compare: impl FnOnce(&mut Self) -> bool) -> bool {
        let before = self.walk().reasons.len();
        let has_passed = compare(self);
        self.walk().reasons.truncate(before);
        has_passed
    }

    /// Compares a pair that may contain itself. The inner one counts as compatible.
    fn assume(&mut self, pair: Self::Pair, compare: impl FnOnce(&mut Self) -> bool) -> bool {
        let assumed = &mut self.walk().assumed;
        let number = assumed.len();
        if assumed.contains_key(&pair) {
            return true;
        }

        assumed.insert(pair, number);
        let has_passed = self.descend(compare);
        if !has_passed && self.spend(number / 16) {
            // All later results may depend on the wrong assumption.
            self.walk().assumed.retain(|_, other| *other < number);
        }
        has_passed
    }

    /// Runs the whole comparison, and returns its reasons. There are none only if it has passed.
    fn run(mut self, compare: impl FnOnce(&mut Self) -> bool) -> Vec<Reason> {
        let has_passed = compare(&mut self);
        if let Some(limit) = self.walk().exceeded {
            self.walk().reasons.clear();
            self.refuse_undecidable(limit);
        } else if !has_passed && self.walk().reasons.is_empty() {
            self.refuse_undecidable("the schemas differ");
        }

        std::mem::take(&mut self.walk().reasons)
    }
}

/// Like `Iterator::all`, but goes on after a failure, to find more reasons.
pub(super) fn each<T>(items: impl IntoIterator<Item = T>, compare: impl FnMut(T) -> bool) -> bool {
    items.into_iter().map(compare).filter(|has_passed| !has_passed).count() == 0
}
