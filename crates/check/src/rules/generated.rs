//! Recognises the values that the check may ignore unasked: random ids, and the times of the run.

use std::ops::RangeInclusive;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

const MIN_HEX_DIGITS: usize = 16;
/// A time may have been rounded to whole seconds.
const ROUNDING_MS: i64 = 1_000;
/// The offset of each time zone is a multiple of this.
const QUARTER_HOUR_MS: i64 = 15 * 60 * 1_000;
const MAX_ZONE_QUARTERS: i64 = 14 * 4;
/// The years 2001 to 2096. A zero or a small number, which a program may write in place of a time,
/// is not among them.
const ANY_PERIOD: RangeInclusive<i64> = 1_000_000_000_000..=4_000_000_000_000;

/// Whether a value is a random id or a time of any run.
pub(super) fn looks_generated(text: &str, is_string: bool) -> bool {
    is_generated(text, is_string, &ANY_PERIOD)
}

/// Whether a value is a random id, or a time within `period`, which is in milliseconds since the
/// epoch.
pub(super) fn is_generated(text: &str, is_string: bool, period: &RangeInclusive<i64>) -> bool {
    let period = period.start() - ROUNDING_MS..=period.end() + ROUNDING_MS;
    // A large total also consists of hexadecimal digits.
    (is_string && is_random_id(text)) || is_time_within(text, &period)
}

fn is_random_id(text: &str) -> bool {
    let is_hex = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_uuid = text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) && text.split('-').all(is_hex);

    // A ULID has 26 digits of Crockford's base 32, which leaves out four letters.
    let is_base32 =
        |byte: u8| byte.is_ascii_alphanumeric() && !b"ILOU".contains(&byte.to_ascii_uppercase());
    let is_ulid = text.len() == 26
        && text.starts_with(|first| ('0'..='7').contains(&first))
        && text.bytes().all(is_base32);

    is_uuid || is_ulid || (text.len() >= MIN_HEX_DIGITS && is_hex(text))
}

fn is_time_within(text: &str, period: &RangeInclusive<i64>) -> bool {
    if let Ok(number) = text.parse::<f64>() {
        // Seconds, milliseconds, microseconds or nanoseconds.
        return [1e3, 1.0, 1e-3, 1e-6]
            .iter()
            .any(|unit| period.contains(&((number * unit) as i64)));
    }
    if let Ok(time) = text.parse::<Timestamp>() {
        return period.contains(&time.as_millisecond());
    }
    // A time without an offset, such as that of Python's `datetime.now()`, can be in any zone. A
    // date alone is no time.
    let local = text.parse::<DateTime>().and_then(|time| Offset::UTC.to_timestamp(time));
    let Ok(local) = local else { return false };
    let mut offsets =
        (-MAX_ZONE_QUARTERS..=MAX_ZONE_QUARTERS).map(|quarters| quarters * QUARTER_HOUR_MS);
    text.contains(':') && offsets.any(|offset| period.contains(&(local.as_millisecond() + offset)))
}
