//! [`Logical`]: Avro's logical types as readable text.

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::temporal::Pieces;
use num_bigint::BigInt;
use uuid::Uuid;

use super::binary::{Input, write_bytes, write_long};

/// The largest decimal that is converted. The conversion takes quadratic time.
const DECIMAL_BYTES_MAX: usize = 512;
pub(super) const SCALE_MAX: usize = 1_000;
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
const DAY_NANOS: i64 = 86_400_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Logical {
    Date,
    Time {
        unit_nanos: i64,
    },
    Timestamp {
        unit_nanos: i64,
        is_local: bool,
    },
    Decimal {
        precision: usize,
        scale: usize,
    },
    BigDecimal,
    /// A UUID that is stored in 16 bytes. A UUID in a string needs no conversion.
    Uuid,
    Duration,
}

impl Logical {
    pub(super) fn has_meaning_of(self, other: Self) -> bool {
        match (self, other) {
            (Self::Decimal { scale, .. }, Self::Decimal { scale: other, .. }) => scale == other,
            _ => self == other,
        }
    }

    /// Returns a valid text. It is also the hint in errors.
    pub(super) fn example(self) -> &'static str {
        match self {
            Self::Date => "2030-01-31",
            Self::Time { .. } => "12:30:00",
            Self::Timestamp { is_local: false, .. } => "2030-01-31T12:30:00Z",
            Self::Timestamp { is_local: true, .. } => "2030-01-31T12:30:00",
            Self::Decimal { .. } | Self::BigDecimal => "0",
            Self::Uuid => "00000000-0000-0000-0000-000000000000",
            Self::Duration => "P0M0DT0.000S",
        }
    }

    fn unit_nanos(self) -> i128 {
        match self {
            Self::Time { unit_nanos } | Self::Timestamp { unit_nanos, .. } => unit_nanos.into(),
            _ => DAY_NANOS.into(),
        }
    }

    /// Returns `None` for a number outside the calendar.
    pub(super) fn print_number(self, number: i64) -> Option<String> {
        let nanos = i128::from(number) * self.unit_nanos();

        // The library's `Timestamp` ends a day before 9999-12-31, which databases use for "no end".
        // Its civil types reach that day.
        let seconds = i64::try_from(nanos / 1_000_000_000).ok()?;
        let civil =
            EPOCH.checked_add(SignedDuration::new(seconds, (nanos % 1_000_000_000) as i32)).ok()?;

        match self {
            Self::Date => Some(civil.date().to_string()),
            Self::Time { .. } if (0..DAY_NANOS.into()).contains(&nanos) => {
                Some(civil.time().to_string())
            }
            Self::Timestamp { is_local: false, .. } => Some(format!("{civil}Z")),
            Self::Timestamp { is_local: true, .. } => Some(civil.to_string()),
            _ => None,
        }
    }

    /// Returns `None` if the text is invalid, or more precise than the type.
    pub(super) fn parse_number(self, text: &str) -> Option<i64> {
        let since_epoch = |civil: DateTime| civil.duration_since(EPOCH);
        // The library's parsers would drop the parts that their type lacks: an offset, a date or a
        // time.
        let is_clock = |text: &str| {
            text.contains(':')
                && text.bytes().all(|byte| byte.is_ascii_digit() || b":.".contains(&byte))
        };

        let duration: SignedDuration = match self {
            Self::Date => {
                let date = text.parse::<Date>().ok()?;
                if date.to_string() != text {
                    return None;
                }
                since_epoch(date.into())
            }
            Self::Time { .. } if is_clock(text) => {
                text.parse::<Time>().ok()?.duration_since(Time::midnight())
            }
            Self::Timestamp { is_local: false, .. } => {
                let pieces = Pieces::parse(text).ok()?;
                let offset =
                    SignedDuration::from_secs(pieces.to_numeric_offset()?.seconds().into());
                since_epoch(pieces.date().to_datetime(pieces.time()?)) - offset
            }
            Self::Timestamp { is_local: true, .. } if is_clock(text.split_once(['T', ' '])?.1) => {
                since_epoch(text.parse().ok()?)
            }
            _ => return None,
        };

        let nanos = duration.as_nanos();
        let unit = self.unit_nanos();
        if nanos % unit != 0 {
            return None;
        }
        i64::try_from(nanos / unit).ok()
    }

    /// Returns `None` for bytes that are not a value of this type.
    pub(super) fn print_bytes(self, bytes: &[u8]) -> Option<String> {
        match self {
            Self::Decimal { scale, .. } => print_decimal(bytes, scale),
            Self::BigDecimal => {
                let mut input = Input::new(bytes, false);
                let unscaled = input.bytes().ok()?;
                let scale = input.int().ok()?;
                match usize::try_from(scale) {
                    Ok(scale @ ..=SCALE_MAX) => print_decimal(unscaled, scale),
                    _ => Some(format!("{}E{:+}", print_decimal(unscaled, 0)?, -i64::from(scale))),
                }
            }
            Self::Uuid => Uuid::from_slice(bytes).ok().map(|uuid| uuid.to_string()),
            Self::Duration => {
                let [months, days, millis] =
                    <[[u8; 4]; 3]>::try_from(bytes.as_chunks().0).ok()?.map(u32::from_le_bytes);
                Some(format!("P{months}M{days}DT{}.{:03}S", millis / 1_000, millis % 1_000))
            }
            _ => None,
        }
    }

    /// Converts text to bytes. `size` is the length if the type is a `fixed`. Returns `None` if the
    /// text is invalid or digits would be lost.
    pub(super) fn parse_bytes(self, text: &str, size: Option<usize>) -> Option<Vec<u8>> {
        match self {
            Self::Decimal { precision, scale } => {
                let number = parse_decimal(text, scale)?;
                let is_zero = number.sign() == num_bigint::Sign::NoSign;
                if !is_zero && number.magnitude().to_string().len() > precision {
                    return None;
                }

                // A `fixed` is filled up at the front with the sign of the two's complement.
                let bytes = number.to_signed_bytes_be();
                let padding = match size {
                    Some(size) => size.min(DECIMAL_BYTES_MAX).checked_sub(bytes.len())?,
                    None => 0,
                };
                let sign = if number.sign() == num_bigint::Sign::Minus { 0xff } else { 0 };
                Some([vec![sign; padding], bytes].concat())
            }
            Self::BigDecimal => {
                let (text, exponent) = text.split_once('E').unwrap_or((text, "0"));
                let scale = text.split_once('.').map_or(0, |(_, fraction)| fraction.len());

                let mut out = Vec::new();
                write_bytes(&parse_decimal(text, scale)?.to_signed_bytes_be(), &mut out);
                let scale = i32::try_from(scale).ok()?.checked_sub(exponent.parse().ok()?)?;
                write_long(scale.into(), &mut out);
                Some(out)
            }
            Self::Uuid => Uuid::try_parse(text).ok().map(|uuid| uuid.as_bytes().to_vec()),
            Self::Duration => {
                let (months, rest) = text.strip_prefix('P')?.strip_suffix('S')?.split_once('M')?;
                let (days, seconds) = rest.split_once("DT")?;
                let millis = u32::try_from(parse_decimal(seconds, 3)?).ok()?;
                let parts = [months.parse().ok()?, days.parse().ok()?, millis];
                Some(parts.map(u32::to_le_bytes).concat())
            }
            _ => None,
        }
    }
}

fn print_decimal(bytes: &[u8], scale: usize) -> Option<String> {
    if bytes.len() > DECIMAL_BYTES_MAX {
        return None;
    }

    let number = BigInt::from_signed_bytes_be(bytes);
    let sign = if number.sign() == num_bigint::Sign::Minus { "-" } else { "" };
    let digits = format!("{:0>1$}", number.magnitude().to_string(), scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    Some([sign, whole, if scale > 0 { "." } else { "" }, fraction].concat())
}

/// Returns the number times 10 to the power of `scale`.
fn parse_decimal(text: &str, scale: usize) -> Option<BigInt> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let fraction = fraction.trim_end_matches('0');
    let digits = whole.strip_prefix('-').unwrap_or(whole);

    let is_valid = text.len() <= 3 * DECIMAL_BYTES_MAX
        && fraction.len() <= scale
        && !digits.is_empty()
        && digits.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit());
    if !is_valid {
        return None;
    }

    format!("{whole}{fraction:0<scale$}").parse().ok()
}
