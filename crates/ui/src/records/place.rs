//! [`Place`]: where a list of records starts. It is the parameter `from`.

use std::collections::{BTreeMap, VecDeque};

use milena::StartAt;
use parking_lot::Mutex;

use super::merge::ReadDirection;
use crate::http::{ApiError, ApiResult};

/// A longer place does not fit a URL. It stays in the server, and the URL has its name.
const MAX_PLACE_BYTES: usize = 2000;
const MAX_SAVED_BYTES: usize = 4 << 20;

pub(super) enum Place {
    /// The same start in all partitions.
    Common(StartAt),
    /// An offset for each partition that has more records.
    Offsets(BTreeMap<i32, i64>),
}

/// The latest long places by name.
#[derive(Default)]
pub(super) struct SavedPlaces(Mutex<VecDeque<(String, String)>>);

impl SavedPlaces {
    pub(super) fn parse(&self, text: &str) -> ApiResult<(ReadDirection, Place)> {
        if text.contains(":saved-") {
            let saved = self.0.lock().iter().find(|(name, _)| name == text).map(|(_, place)| place.clone());
            return saved
                .as_deref()
                .and_then(parse)
                .ok_or_else(|| ApiError::invalid("this place has expired: start at the newest records"));
        }
        parse(text).ok_or_else(|| ApiError::invalid("invalid `from`: use newest, oldest, follow, time:MILLISECONDS, offset:N, or `next` of a response"))
    }

    /// Returns the text that [`parse`](Self::parse) takes. `None` without offsets.
    pub(super) fn format(
        &self,
        direction: ReadDirection,
        offsets: impl Iterator<Item = (i32, i64)>,
    ) -> Option<String> {
        let kind = if direction == ReadDirection::Backward { "before" } else { "since" };
        let offsets: Vec<String> =
            offsets.map(|(partition, offset)| format!("{partition}.{offset}")).collect();
        let place = format!("{kind}:{}", offsets.join(","));
        if place.len() <= MAX_PLACE_BYTES {
            return (!offsets.is_empty()).then_some(place);
        }
        let name = format!("{kind}:saved-{:x}", rand::random::<u64>());
        let mut saved = self.0.lock();
        while saved.iter().map(|(_, place)| place.len()).sum::<usize>() > MAX_SAVED_BYTES {
            saved.pop_front();
        }
        saved.push_back((name.clone(), place));
        Some(name)
    }
}

fn parse(text: &str) -> Option<(ReadDirection, Place)> {
    let pair = |pair: &str| {
        let (partition, offset) = pair.split_once('.')?;
        Some((partition.parse::<i32>().ok()?, offset.parse::<i64>().ok()?))
    };
    let offsets = |list: &str| list.split(',').map(pair).collect::<Option<_>>().map(Place::Offsets);
    let number = |text: &str| text.parse::<i64>().ok().filter(|number| *number >= 0);
    Some(match text.split_once(':').unwrap_or((text, "")) {
        ("" | "newest", "") => (ReadDirection::Backward, Place::Common(StartAt::End)),
        ("oldest", "") => (ReadDirection::Forward, Place::Common(StartAt::Beginning)),
        ("time", millis) => (ReadDirection::Forward, Place::Common(StartAt::Timestamp(number(millis)?))),
        ("offset", offset) => (ReadDirection::Forward, Place::Common(StartAt::Offset(number(offset)?))),
        ("before", list) => (ReadDirection::Backward, offsets(list)?),
        ("since", list) => (ReadDirection::Forward, offsets(list)?),
        _ => return None,
    })
}
