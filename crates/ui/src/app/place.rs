//! [`Place`]: where a list of records starts. It is the parameter `from`.

use std::collections::{BTreeMap, VecDeque};

use milena::consumer::StartAt;
use parking_lot::Mutex;

use crate::http::{ApiError, ApiResult};

/// A longer position does not fit into a URL. It is stored on the server, and the URL refers to it
/// by name.
const MAX_PLACE_BYTES: usize = 2000;
const MAX_SAVED_BYTES: usize = 4 << 20;

pub(crate) enum Place {
    /// The same start in all partitions.
    Common(StartAt),
    /// An offset or a time for each partition that has more records.
    Starts(BTreeMap<i32, StartAt>),
}

impl Place {
    pub(crate) fn start_of(&self, partition: i32) -> Option<StartAt> {
        match self {
            Self::Common(start) => Some(*start),
            Self::Starts(starts) => starts.get(&partition).copied(),
        }
    }
}

/// The latest long places by name.
#[derive(Default)]
pub(crate) struct SavedPlaces(Mutex<VecDeque<SavedPlace>>);

struct SavedPlace {
    name: String,
    text: String,
}

impl SavedPlaces {
    pub(crate) fn parse(&self, text: &str) -> ApiResult<(ReadDirection, Place)> {
        if text.contains(":saved-") {
            let saved = self
                .0
                .lock()
                .iter()
                .find(|place| place.name == text)
                .map(|place| place.text.clone());
            return saved.as_deref().and_then(parse).ok_or_else(|| {
                ApiError::invalid("this place has expired: start at the newest records")
            });
        }

        parse(text).ok_or_else(|| {
            ApiError::invalid(
                "invalid `from`: use newest, oldest, follow, time:MILLISECONDS, offset:N, or \
                 `next` of a response",
            )
        })
    }

    /// Returns the text that [`parse`](Self::parse) takes, or `None` if `starts` is empty. For
    /// example, `since:0.42,1.t1700000000000` starts partition 0 at an offset, and partition 1 at a
    /// timestamp.
    pub(crate) fn format(
        &self,
        direction: ReadDirection,
        starts: impl Iterator<Item = (i32, StartAt)>,
    ) -> Option<String> {
        let kind = if direction == ReadDirection::Backward { "before" } else { "since" };
        let pair = |(partition, start)| match start {
            StartAt::Offset(offset) => format!("{partition}.{offset}"),
            StartAt::Timestamp(millis) => format!("{partition}.t{millis}"),
            // These extreme values are safe, because a scan clamps each offset to its log.
            StartAt::Beginning => format!("{partition}.0"),
            _ => format!("{partition}.{}", i64::MAX),
        };

        let offsets: Vec<String> = starts.map(pair).collect();
        let place = format!("{kind}:{}", offsets.join(","));
        if place.len() <= MAX_PLACE_BYTES {
            return (!offsets.is_empty()).then_some(place);
        }

        let name = format!("{kind}:saved-{:x}", rand::random::<u64>());
        let mut saved = self.0.lock();
        while saved.iter().map(|place| place.text.len()).sum::<usize>() > MAX_SAVED_BYTES {
            saved.pop_front();
        }
        saved.push_back(SavedPlace { name: name.clone(), text: place });
        Some(name)
    }
}

fn parse(text: &str) -> Option<(ReadDirection, Place)> {
    let number = |text: &str| text.parse::<i64>().ok().filter(|number| *number >= 0);
    let pair = |pair: &str| {
        let (partition, start) = pair.split_once('.')?;
        let start = match start.strip_prefix('t') {
            Some(millis) => StartAt::Timestamp(number(millis)?),
            None => StartAt::Offset(number(start)?),
        };
        Some((partition.parse::<i32>().ok()?, start))
    };
    let offsets = |list: &str| list.split(',').map(pair).collect::<Option<_>>().map(Place::Starts);

    Some(match text.split_once(':').unwrap_or((text, "")) {
        ("" | "newest", "") => (ReadDirection::Backward, Place::Common(StartAt::End)),
        ("oldest", "") => (ReadDirection::Forward, Place::Common(StartAt::Beginning)),
        ("time", millis) => {
            (ReadDirection::Forward, Place::Common(StartAt::Timestamp(number(millis)?)))
        }
        ("offset", offset) => {
            (ReadDirection::Forward, Place::Common(StartAt::Offset(number(offset)?)))
        }
        ("before", list) => (ReadDirection::Backward, offsets(list)?),
        ("since", list) => (ReadDirection::Forward, offsets(list)?),
        _ => return None,
    })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadDirection {
    Backward,
    Forward,
}
