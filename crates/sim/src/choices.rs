//! [`SeedChoices`]: the features and settings that a seed turns on.
//!
//! Each seed has only some of the features (swarm testing, Groce et al. 2012), because one feature
//! often hides the errors of another one. A choice depends only on the seed and on its name. So a
//! new choice does not change the others, and each one can be turned off alone.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::memory::AccountGuard;
use crate::rng::SimRng;
use crate::worlds::{DAMAGES, WorldKind};

/// The value of a feature that is on.
const ON: &str = "on";

/// The name of the choice that selects a [`WorldKind`].
const WORLD: &str = "world";

/// A theme is a set of features and settings that interact in the same code. They are listed by the
/// suffixes of their names. Three of them would rarely be on together by chance, so half of the
/// seeds have a theme.
const THEMES: [(&str, &[&str]); 8] = [
    (
        "old-brokers",
        &["stale-metadata", "versions", "versions/Produce", "versions/Fetch", "topic-recreated"],
    ),
    (
        "sequences",
        &[
            "producer-expiry",
            "size-limits",
            "timestamp-limits",
            "changed-settings",
            "retriable-errors",
            "lost-responses",
            "link/distant",
            "/idles",
            "/floods",
            "/large-records",
            "/timestamps",
        ],
    ),
    (
        "links",
        &[
            "link/narrow",
            "link/changes",
            "link/lasting",
            "link/size-limit",
            "response-limit",
            "/floods",
        ],
    ),
    (
        "addresses",
        &[
            "stale-metadata",
            "isolation",
            "reassignment",
            "wire/moved",
            "wire/swapped",
            "wire/silent",
            "other-cluster",
        ],
    ),
    (
        "new-topics",
        &[
            "topic-recreated",
            "stale-metadata",
            "-stores",
            "-worker",
            "kept-records",
            "-handlers",
            "side-topic",
        ],
    ),
    (
        "membership",
        &[
            "static-processors",
            "/group.instance.id",
            "same-settings",
            "lost-requests",
            "late-requests",
            "frozen-consumers",
            "cut-off-consumers",
            "large-world",
        ],
    ),
    (
        "disks",
        &["retention", "compaction", "empty-disk", "damaged-disk", "outage", "delete-records"],
    ),
    (
        "pauses",
        &[
            "/idles",
            "/freezes",
            "/connections.max.idle.ms",
            "/retries",
            "/linger.ms",
            "wire/silent",
        ],
    ),
];
/// The least share of a theme's seeds that have each of its features, in percent.
const THEME_PERCENT: u64 = 60;

/// Choices that do not depend on the seed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Forced {
    /// `None` turns a choice off. An empty value turns it on, and leaves the value to the seed.
    values: BTreeMap<String, Option<String>>,
    off_prefixes: Vec<String>,
}

impl Forced {
    /// Turns these choices on. Each one is `NAME` or `NAME=VALUE`.
    #[must_use]
    pub fn with(choices: &[&str]) -> Self {
        let mut forced = Self::default();
        choices.iter().for_each(|choice| forced.turn_on(choice));
        forced
    }

    /// Turns on `NAME` or `NAME=VALUE`.
    pub fn turn_on(&mut self, choice: &str) {
        let (name, value) = choice.split_once('=').unwrap_or((choice, ""));
        self.values.insert(name.to_owned(), Some(value.to_owned()));
    }

    /// Turns off a choice. `PREFIX*` turns off all choices with this prefix, except for those that
    /// are turned on by name.
    pub fn turn_off(&mut self, name: &str) {
        match name.strip_suffix('*') {
            Some(prefix) => self.off_prefixes.push(prefix.to_owned()),
            None => drop(self.values.insert(name.to_owned(), None)),
        }
    }

    fn is_on(&self, name: &str) -> Option<bool> {
        let by_prefix =
            || self.off_prefixes.iter().any(|prefix| name.starts_with(prefix)).then_some(false);
        self.values.get(name).map(Option::is_some).or_else(by_prefix)
    }

    fn value(&self, name: &str) -> Option<&str> {
        self.values.get(name)?.as_deref().filter(|value| !value.is_empty())
    }
}

/// The random decisions that a seed makes, such as which features and faults are on. Clones share
/// the list of the choices that were made.
#[derive(Clone)]
pub struct SeedChoices {
    seed: u64,
    forced: Arc<Forced>,
    world: WorldKind,
    /// The choices that the world turns on. Those of the caller take precedence.
    of_world: Arc<Forced>,
    theme: &'static [&'static str],
    enabled: Arc<Mutex<BTreeMap<String, String>>>,
}

impl SeedChoices {
    /// Creates the choices of a seed.
    #[must_use]
    pub fn new(seed: u64, forced: Forced) -> Self {
        let mut choices = Self {
            seed,
            forced: Arc::new(forced),
            world: WorldKind::Random,
            of_world: Arc::default(),
            theme: &[],
            enabled: Arc::default(),
        };
        choices.world = choices.draw_world();
        let mut of_world =
            Forced::with(choices.world.small_world().map_or(&[], |world| world.fixed_choices));
        if choices.world == WorldKind::Destructive {
            // One kind of damage is certain, and the seed draws the others like any feature.
            of_world = Forced::with(choices.rng("damage").pick(&DAMAGES));
            of_world.turn_on("faults");
        }
        choices.of_world = Arc::new(of_world);
        let names: Vec<_> = THEMES.iter().flat_map(|(name, _)| ["none", name]).collect();
        let drawn = choices.pick("theme", &names);
        choices.theme =
            THEMES.iter().find(|(name, _)| *name == drawn).map_or(&[], |(_, theme)| theme);
        choices
    }

    fn draw_world(&self) -> WorldKind {
        if self.forced.value(WORLD).is_some() {
            return self.pick(WORLD, &Vec::from_iter(WorldKind::all()));
        }
        // A small world would turn off most of what the caller's own choices need.
        let has_own_choices = self
            .forced
            .values
            .iter()
            .any(|(name, value)| value.is_some() && name != "no-inventions");
        if has_own_choices
            || [WORLD, "faults"].iter().any(|name| self.forced.is_on(name) == Some(false))
        {
            return WorldKind::Random;
        }
        let world = WorldKind::draw(&mut self.rng(WORLD));
        if world != WorldKind::Random {
            self.note(WORLD, &letters(&format!("{world:?}")));
        }
        world
    }

    /// What the run is about.
    #[must_use]
    pub fn world(&self) -> WorldKind {
        self.world
    }

    /// Whether a choice is on that destroys data. In a world that is not destructive, only the
    /// caller can have turned it on.
    #[must_use]
    pub fn destroys_data(&self) -> bool {
        let enabled = self.enabled.lock();
        DAMAGES.iter().any(|damage| enabled.contains_key(damage[0]))
    }

    /// Whether the run is long, with more brokers, clients and partitions. Most defects also show
    /// in small runs, which cost much less.
    #[must_use]
    pub fn is_large_world(&self) -> bool {
        self.has("large-world", 20)
    }

    /// Whether a consumer group has many members with unequal subscriptions to many partitions.
    /// Only there must a sticky assignor move a partition more than once.
    #[must_use]
    pub fn has_crowded_group(&self) -> bool {
        self.has("crowded-group", 8)
    }

    /// Whether a choice is on, if that does not depend on the seed.
    fn is_fixed(&self, name: &str) -> Option<bool> {
        let is_damage = DAMAGES.iter().any(|damage| damage[0] == name);
        let is_left_out = (is_damage && self.world != WorldKind::Destructive)
            || self.world.small_world().is_some_and(|world| !world.draws(name));
        self.forced.is_on(name).or(self.of_world.is_on(name)).or(is_left_out.then_some(false))
    }

    /// The value of a choice, if that does not depend on the seed.
    fn fixed_value(&self, name: &str) -> Option<&str> {
        self.forced.value(name).or(self.of_world.value(name))
    }

    /// The share of the seeds with this theme in which a choice is on, at least.
    fn least_percent(&self, name: &str) -> u64 {
        if self.theme.iter().any(|end| name.ends_with(end)) { THEME_PERCENT } else { 0 }
    }

    /// Returns a generator that depends only on the seed and on `name`.
    #[must_use]
    pub fn rng(&self, name: &str) -> SimRng {
        self.stream("chance", name)
    }

    /// Each kind of draw has its own stream for a name. Otherwise a rare feature, which is on only
    /// if its first random number is small, would draw the share of its settings from that same
    /// small number, and always get the fewest of them.
    fn stream(&self, kind: &str, name: &str) -> SimRng {
        let hash =
            |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
        let bytes = kind.bytes().chain([0]).chain(name.bytes());
        SimRng::new(bytes.fold(SimRng::new(self.seed).number(), hash))
    }

    /// Whether a feature is on, as it is in `percent` % of the seeds.
    #[must_use]
    pub fn has(&self, name: &str, percent: u64) -> bool {
        let percent = percent.max(self.least_percent(name));
        let is_on =
            self.is_fixed(name).unwrap_or_else(|| self.stream("feature", name).percent(percent));
        if is_on {
            self.note(name, ON);
        }
        is_on
    }

    /// Selects one of `items`. The first one should be the plainest: it is the result if the choice
    /// is turned off. The name of an item is its `Debug` text, in any case and with or without
    /// hyphens.
    ///
    /// # Panics
    /// `items` is empty, or the forced value is none of them.
    pub fn pick<T: Copy + Debug>(&self, name: &str, items: &[T]) -> T {
        let label = |item: &T| letters(&format!("{item:?}"));
        let item = match (self.is_fixed(name), self.fixed_value(name)) {
            (Some(false), _) => items[0],
            (_, Some(value)) => match items.iter().find(|item| label(item) == letters(value)) {
                Some(item) => *item,
                None => panic!("{name} is one of {items:?}, not {value}"),
            },
            (_, None) => self.stream("pick", name).pick(items),
        };
        if label(&item) != label(&items[0]) {
            self.note(name, &label(&item));
        }
        item
    }

    /// Draws some settings of a table. The name of each choice is `OWNER/SETTING`.
    #[must_use]
    pub fn settings(&self, owner: &str, table: &[Setting]) -> DrawnSettings {
        // Some seeds keep nearly all defaults, as most users do.
        let share = self.stream("share", owner).pick(&[25, 100, 100, 200]);
        let mut drawn = DrawnSettings::default();
        for setting in table {
            let name = format!("{owner}/{}", setting.name);
            let mut rng = self.stream("setting", &name);
            // The tables with boundary values stay rare.
            let least = if setting.percent >= 10 { self.least_percent(&name) * 100 } else { 0 };
            let is_drawn =
                rng.below(10_000) < least.max(setting.percent * share) || setting.percent >= 100;
            if !self.is_fixed(&name).unwrap_or(is_drawn) {
                continue;
            }
            if let Some(value) =
                self.fixed_value(&name).map(str::to_owned).or_else(|| setting.draw(&mut rng))
            {
                self.note(&name, &value);
                drawn.set(setting.name, value);
            }
        }
        drawn
    }

    /// The choices that are on, with their values.
    #[must_use]
    pub fn enabled(&self) -> BTreeMap<String, String> {
        self.enabled.lock().clone()
    }

    fn note(&self, name: &str, value: &str) {
        let _uncharged = AccountGuard::to_nobody();
        self.enabled.lock().insert(name.to_owned(), value.to_owned());
    }
}

impl Debug for SeedChoices {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.enabled.lock().fmt(f)
    }
}

fn letters(text: &str) -> String {
    text.chars()
        .filter(|letter| letter.is_alphanumeric() || *letter == '.')
        .flat_map(char::to_lowercase)
        .collect()
}

/// How a setting is drawn.
#[derive(Debug, Clone, Copy)]
pub struct Setting {
    name: &'static str,
    values: Values,
    percent: u64,
}

#[derive(Debug, Clone, Copy)]
enum Values {
    OneOf(&'static [&'static str]),
    Range(i64, i64),
    NotDrawn(&'static str),
}

impl Setting {
    const PERCENT: u64 = 20;

    /// A setting with one of these values.
    #[must_use]
    pub const fn one_of(name: &'static str, values: &'static [&'static str]) -> Self {
        Self { name, values: Values::OneOf(values), percent: Self::PERCENT }
    }

    /// A number from `low` to `high`. Each end has a share of 10 %, and the other values are spread
    /// evenly over the magnitudes.
    #[must_use]
    pub const fn range(name: &'static str, low: i64, high: i64) -> Self {
        Self { name, values: Values::Range(low, high), percent: Self::PERCENT }
    }

    /// A setting that is never drawn.
    #[must_use]
    pub const fn not_drawn(name: &'static str, reason: &'static str) -> Self {
        Self { name, values: Values::NotDrawn(reason), percent: 0 }
    }

    /// Sets the usual share of the seeds in which the setting is drawn. The default is 20 %.
    #[must_use]
    pub const fn percent(self, percent: u64) -> Self {
        Self { percent, ..self }
    }

    /// Kafka's name of the setting.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        self.name
    }

    fn draw(&self, rng: &mut SimRng) -> Option<String> {
        match self.values {
            Values::OneOf(values) => Some(rng.pick(values).to_owned()),
            Values::Range(low, high) => Some(spread(rng, low, high).to_string()),
            Values::NotDrawn(_) => None,
        }
    }
}

/// Draws a number as [`Setting::range`] describes it.
pub fn spread(rng: &mut SimRng, low: i64, high: i64) -> i64 {
    let bits = |number: i64| u64::from(i64::BITS - number.max(0).leading_zeros());
    match rng.below(10) {
        0 => low,
        1 => high,
        _ => {
            let largest = (1_u64 << rng.range(bits(low), bits(high))) - 1;
            let number = rng.range(largest.div_ceil(2), largest);
            i64::try_from(number).unwrap_or(high).clamp(low, high)
        }
    }
}

/// The drawn settings of a client, a broker or a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DrawnSettings(BTreeMap<&'static str, String>);

impl DrawnSettings {
    /// The value of a setting, if it is set.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The value of a setting, if it is set to a number.
    #[must_use]
    pub fn number(&self, name: &str) -> Option<i64> {
        self.get(name)?.parse().ok()
    }

    /// Sets a value.
    pub fn set(&mut self, name: &'static str, value: impl fmt::Display) {
        self.0.insert(name, value.to_string());
    }

    /// Returns a setting to its default.
    pub fn remove(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// Adds the settings of another table.
    pub fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// The names and values.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.0.iter().map(|(name, value)| (*name, value.as_str()))
    }
}

/// Checks that each of a product's settings is drawn or has a reason why not, and that `tables`
/// name no other setting.
///
/// # Panics
/// That is not the case.
pub fn assert_complete<'a>(names: impl IntoIterator<Item = &'a str>, tables: &[&[Setting]]) {
    let names: Vec<&str> = names.into_iter().collect();
    let listed = || {
        tables
            .iter()
            .copied()
            .flatten()
            .filter(|setting| !matches!(setting.values, Values::NotDrawn("")))
    };
    let missing: Vec<_> =
        names.iter().filter(|name| listed().all(|setting| setting.name != **name)).collect();
    assert!(
        missing.is_empty(),
        "the simulation must draw these settings, or say why not: {missing:?}"
    );
    let unknown: Vec<_> =
        listed().map(Setting::name).filter(|name| !names.contains(name)).collect();
    assert!(unknown.is_empty(), "these settings do not exist: {unknown:?}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Plan;

    const TABLE: &[Setting] =
        &[Setting::range("linger.ms", 0, 5_000).percent(100), Setting::one_of("acks", &["0", "1"])];

    #[test]
    fn range_has_its_ends_and_all_magnitudes() {
        let draw = |seed| {
            SeedChoices::new(seed, Forced::with(&["world=random"]))
                .settings("producer-0", TABLE)
                .number("linger.ms")
                .unwrap()
        };
        let values: Vec<i64> = (0..300).map(draw).collect();
        for range in [0..1, 1..10, 10..100, 100..1_000, 1_000..5_000, 5_000..5_001] {
            assert!(values.iter().any(|value| range.contains(value)), "{range:?}");
        }
        assert!(values.iter().all(|value| (0..=5_000).contains(value)));
    }

    #[test]
    fn listed_choices_give_the_same_world() {
        let play = |choices: &SeedChoices| {
            (
                choices.settings("producer", TABLE),
                choices.has("a", 50),
                choices.pick("b", &[1, 2, 3]),
            )
        };
        for seed in 0..50 {
            let choices = SeedChoices::new(seed, Forced::default());
            let mut forced = Forced::default();
            let world = play(&choices);
            forced.turn_off("*");
            choices
                .enabled()
                .iter()
                .for_each(|(name, value)| forced.turn_on(&format!("{name}={value}")));
            assert_eq!(play(&SeedChoices::new(seed + 1, forced)), world);
        }
    }

    #[test]
    fn only_a_destructive_world_destroys_data() {
        for seed in 0..300 {
            let destroys = |choices| {
                Plan::random(SeedChoices::new(seed, Forced::with(choices))).choices.destroys_data()
            };
            assert_eq!(
                (destroys(&[]), destroys(&["world=destructive"])),
                (false, true),
                "seed {seed}"
            );
        }
    }

    #[test]
    fn rare_feature_gets_as_many_settings_as_any_other() {
        let all_choices = (0..4_000).map(|seed| SeedChoices::new(seed, Forced::default()));
        let with_feature: Vec<_> = all_choices.filter(|choices| choices.has("rare", 10)).collect();
        let has_setting =
            |choices: &&SeedChoices| choices.settings("rare", TABLE).get("acks").is_some();
        let percent = with_feature.iter().filter(has_setting).count() * 100 / with_feature.len();
        assert!((15..=28).contains(&percent), "{percent} % instead of about 21 %");
    }

    #[test]
    #[should_panic(expected = "retries")]
    fn setting_without_a_row_is_reported() {
        assert_complete(["acks", "linger.ms", "retries"], &[TABLE]);
    }
}
