//! [`Stories`]: generates conversations from `stories.txt`, `requests.txt` and `values.txt`, whose
//! first lines explain their form.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use anyhow::{Context, Result, bail};
use milena_protocol::ApiKey;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::layout::{Field, Layout};
use super::transcript::{Conversation, Step, parse_api, read_entries};

/// The share of conversations that get boundary values, invalid values or a wrong order.
const TWISTED_SHARE: f64 = 0.7;

/// What conversations are made of.
#[derive(Debug, Default)]
pub struct Stories {
    families: Vec<Family>,
    requests: BTreeMap<String, (ApiKey, RangeInclusive<i16>, Value)>,
    /// Boundary and invalid values, by the name or the type of a field.
    values: BTreeMap<String, Vec<Value>>,
}

#[derive(Debug, Default)]
struct Family {
    name: String,
    brokers: usize,
    stories: Vec<String>,
    /// The requests that `*` stands for.
    any: Vec<String>,
}

impl Stories {
    /// Reads the files, and keeps the families for this number of brokers whose names contain
    /// `filter`.
    ///
    /// # Errors
    /// A file has an invalid line.
    pub fn read(brokers: usize, filter: &str) -> Result<Self> {
        let mut stories = Self::default();
        for line in [
            read_entries("stories.txt")?,
            read_entries("requests.txt")?,
            read_entries("values.txt")?,
        ]
        .concat()
        {
            stories.add(&line).with_context(|| format!("invalid line `{line}`"))?;
        }
        stories.families.retain(|family| family.brokers == brokers && family.name.contains(filter));
        Ok(stories)
    }

    fn add(&mut self, line: &str) -> Result<()> {
        match (&Vec::from_iter(line.split(' '))[..], self.families.last_mut()) {
            (&["family", name, brokers], _) => self.families.push(Family {
                name: name.to_owned(),
                brokers: brokers.parse()?,
                ..Default::default()
            }),
            (["story", words @ ..], Some(family)) => family.stories.push(words.join(" ")),
            (["any", words @ ..], Some(family)) => {
                family.any.extend(words.iter().map(ToString::to_string));
            }
            (["values", names, json @ ..], _) => {
                for name in names.split(',') {
                    self.values.insert(name.to_owned(), serde_json::from_str(&json.join(" "))?);
                }
            }
            ([name, "=", api, versions, json @ ..], _) => {
                let (min, max) = versions.split_once('-').unwrap_or((versions, versions));
                let request = (
                    parse_api(api)?,
                    min.parse()?..=max.parse()?,
                    serde_json::from_str(&json.join(" "))?,
                );
                self.requests.insert((*name).to_owned(), request);
            }
            _ => bail!("expected a family, a story, a request or values"),
        }
        Ok(())
    }

    /// Returns the conversation of a seed, and whether it has got a boundary value, an invalid
    /// value or a wrong order.
    ///
    /// # Errors
    /// There is no family, or a story names an unknown request or field.
    pub fn generate(&self, seed: u64, max_twists: u32) -> Result<(Conversation, bool)> {
        let random = &mut StdRng::seed_from_u64(seed);
        let family = self
            .families
            .choose(random)
            .context("no family has this name and number of brokers")?;
        let mut steps = Vec::new();
        let mut setup = 0;
        for word in family.stories.choose(random).context("a family has no story")?.split(' ') {
            match word {
                "|" => setup = steps.len(),
                "*" => steps.push(
                    self.step(family.any.choose(random).context("`any` is missing")?, random)?,
                ),
                _ => steps.push(self.step(word, random)?),
            }
        }
        let ordinary = steps.clone();
        let twists = if random.random_bool(TWISTED_SHARE) {
            random.random_range(1..=max_twists.max(1))
        } else {
            0
        };
        for _ in 0..twists {
            let [one, other] = [(); 2].map(|()| random.random_range(setup..steps.len()));
            match random.random_range(0..10) {
                0 => steps.swap(one, other),
                1 if steps.len() > setup + 1 => _ = steps.remove(one),
                2 => steps.insert(other, steps[one].clone()),
                _ => self.change_value(&mut steps[one], random),
            }
        }
        let is_twisted = steps != ordinary;
        Ok((
            Conversation { family: family.name.clone(), brokers: family.brokers, steps },
            is_twisted,
        ))
    }

    /// Turns `CLIENT:REQUEST@DESTINATION` into a request in a random version. Each part can have
    /// alternatives.
    fn step(&self, word: &str, random: &mut StdRng) -> Result<Step> {
        let (client, rest) = word.split_once(':').unwrap_or(("a", word));
        let (name, destination) = rest.split_once('@').unwrap_or((rest, "1"));
        let [client, name, destination] = [client, name, destination].map(|part| {
            (*Vec::from_iter(part.split('/')).choose(random).unwrap_or(&part)).to_owned()
        });
        let (api, versions, mut request) =
            self.requests.get(&name).with_context(|| format!("unknown request {name}"))?.clone();
        let version = random.random_range(versions);
        choose_alternatives(&mut request, random);
        Layout::new(api, version).prune(&format!("{}Request", api.name()), &mut request)?;
        Ok(Step { client, destination, api, version, request })
    }

    /// Gives one random field of the request a boundary value or an invalid one.
    fn change_value(&self, step: &mut Step, random: &mut StdRng) {
        let layout = Layout::new(step.api, step.version);
        let mut places = Vec::new();
        find_fields(layout, &format!("{}Request", step.api.name()), &step.request, "", &mut places);
        let Some((path, field)) = places.choose(random) else { return };
        let Some(parent) = step.request.pointer_mut(path) else { return };
        let current = parent.get(&field.name).unwrap_or(&field.default);
        let mut values = self
            .values
            .get(&field.name)
            .or(self.values.get(&field.kind))
            .cloned()
            .unwrap_or_default();
        if field.is_array {
            values = values.iter().map(|value| json!([value])).chain([json!([])]).collect();
            values.extend(current.get(0).map(|first| json!([first, first])));
        } else if let Some(variable) = current.as_str()
            && field.kind.starts_with("int")
        {
            values.extend(
                ["+1", "+-1"].repeat(2).iter().map(|addend| json!(format!("{variable}{addend}"))),
            );
        }
        if layout.is_nullable(field) {
            values.push(Value::Null);
        }
        values.retain(|value| value != current);
        if let Some(value) = values.choose(random) {
            parent[&field.name] = value.clone();
        }
    }
}

/// Replaces each `{"?": [...]}` with one of its items.
fn choose_alternatives(value: &mut Value, random: &mut StdRng) {
    while let Some(chosen) = value["?"].as_array().and_then(|items| items.choose(random)) {
        *value = chosen.clone();
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| choose_alternatives(item, random)),
        Value::Object(fields) => {
            fields.values_mut().for_each(|field| choose_alternatives(field, random));
        }
        _ => {}
    }
}

/// Collects all fields of all structs in `value`, also those that it leaves out, each with the JSON
/// pointer of its struct.
fn find_fields(
    layout: Layout,
    kind: &str,
    value: &Value,
    path: &str,
    found: &mut Vec<(String, &'static Field)>,
) {
    if let Value::Array(items) = value {
        for (index, item) in items.iter().enumerate() {
            find_fields(layout, kind, item, &format!("{path}/{index}"), found);
        }
    } else if value.is_object() {
        for field in layout.plain_fields(kind) {
            found.push((path.to_owned(), field));
            find_fields(
                layout,
                &field.kind,
                &value[&field.name],
                &format!("{path}/{}", field.name),
                found,
            );
        }
    }
}
