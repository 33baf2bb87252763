//! The forms that the values of settings have. Kafka: `ConfigDef.Type` and `ConfigDef.Validator`.

use std::ops::{Bound, RangeBounds};
use std::time::Duration;

/// The type of a setting, as in DescribeConfigs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigType {
    /// true or false.
    Boolean,
    /// Text.
    String,
    /// A 32-bit integer.
    Int,
    /// A 64-bit integer.
    Long,
    /// A floating-point number.
    Double,
    /// Comma-separated values.
    List,
}

/// Parses, prints and describes the values of a field of type `T`.
pub trait ValueForm<T> {
    /// Returns the type for DescribeConfigs.
    fn config_type(&self) -> ConfigType;
    /// Returns `None` for an invalid value.
    fn parse(&self, text: &str) -> Option<T>;
    /// Returns the value in Kafka's format.
    fn format(&self, value: &T) -> String;
    /// Returns the allowed values, to follow the word "expected" in an error.
    fn expected(&self) -> String;
}

/// The largest value of `int` in Java.
pub const INT_MAX: i64 = i32::MAX as i64;

/// A whole number in a range. Without an upper limit, the type of the field sets it.
#[derive(Debug, Clone, Copy)]
pub struct Number {
    config_type: ConfigType,
    min: i128,
    max: i128,
    can_be_unlimited: bool,
}

/// A number that Kafka describes as `int`.
pub fn int(range: impl RangeBounds<i64>) -> Number {
    Number::new(ConfigType::Int, range.start_bound(), range.end_bound())
}

/// A number that Kafka describes as `long`.
pub fn long(range: impl RangeBounds<i64>) -> Number {
    Number::new(ConfigType::Long, range.start_bound(), range.end_bound())
}

impl Number {
    fn new(config_type: ConfigType, start: Bound<&i64>, end: Bound<&i64>) -> Self {
        let limit = |bound: Bound<&i64>, step, open| match bound {
            Bound::Included(limit) => i128::from(*limit),
            Bound::Excluded(limit) => i128::from(*limit) + step,
            Bound::Unbounded => open,
        };
        let min = limit(start, 1, i64::MIN.into());
        let max = limit(end, -1, u64::MAX.into());
        Self { config_type, min, max, can_be_unlimited: false }
    }

    /// Also allows -1, which means no limit.
    #[must_use]
    pub fn or_unlimited(self) -> Self {
        Self { can_be_unlimited: true, ..self }
    }

    /// The number counts milliseconds, and its field is a [`Duration`].
    pub fn millis(self) -> Time {
        Time { number: self, unit: " of milliseconds", unit_millis: 1 }
    }

    /// The number counts seconds.
    pub fn seconds(self) -> Time {
        Time { number: self, unit: " of seconds", unit_millis: 1_000 }
    }

    /// The number counts minutes.
    pub fn minutes(self) -> Time {
        Time { number: self, unit: " of minutes", unit_millis: 60_000 }
    }

    fn parse_number(&self, text: &str) -> Option<i128> {
        let number = text.parse().ok()?;
        let is_in_range = (self.min..=self.max).contains(&number);
        let is_unlimited = self.can_be_unlimited && number == -1;
        if is_in_range || is_unlimited { Some(number) } else { None }
    }

    fn describe_range(&self, unit: &str, max_of_type: i128) -> String {
        let min = self.min;
        let max = self.max.min(max_of_type);
        let unlimited = if self.can_be_unlimited { ", or -1 for no limit" } else { "" };

        if max >= i64::MAX.into() {
            format!("a whole number{unit}, {min} or more{unlimited}")
        } else {
            format!("a whole number{unit} from {min} to {max}{unlimited}")
        }
    }
}

macro_rules! integers {
    ($($type:ty),*) => {$(
        impl ValueForm<$type> for Number {
            fn config_type(&self) -> ConfigType {
                self.config_type
            }

            fn parse(&self, text: &str) -> Option<$type> {
                self.parse_number(text)?.try_into().ok()
            }

            fn format(&self, value: &$type) -> String {
                value.to_string()
            }

            fn expected(&self) -> String {
                self.describe_range("", <$type>::MAX as i128)
            }
        }
    )*};
}
integers!(i16, i32, i64, u8, u32, usize);

/// A [`Duration`], as a [`Number`] with a unit.
#[derive(Debug, Clone, Copy)]
pub struct Time {
    number: Number,
    unit: &'static str,
    unit_millis: u32,
}

/// Milliseconds that Kafka describes as `long`.
pub fn millis(range: impl RangeBounds<i64>) -> Time {
    long(range).millis()
}

impl ValueForm<Duration> for Time {
    fn config_type(&self) -> ConfigType {
        self.number.config_type
    }

    fn parse(&self, text: &str) -> Option<Duration> {
        Duration::from_millis(self.number.parse_number(text)?.try_into().ok()?)
            .checked_mul(self.unit_millis)
    }

    fn format(&self, value: &Duration) -> String {
        (value.as_millis() / u128::from(self.unit_millis)).to_string()
    }

    fn expected(&self) -> String {
        self.number.describe_range(self.unit, i128::MAX)
    }
}

/// One of several names, each with its value.
#[derive(Debug)]
pub struct Choice<T: 'static> {
    config_type: ConfigType,
    options: &'static [(&'static str, T)],
    ignores_case: bool,
    expected: Option<&'static str>,
}

/// `true` or `false`, in any case, as in Kafka.
pub const BOOLEAN: Choice<bool> =
    Choice { config_type: ConfigType::Boolean, ..one_of(&[("true", true), ("false", false)]) }
        .in_any_case();

/// Exactly one of these names.
pub const fn one_of<T>(options: &'static [(&'static str, T)]) -> Choice<T> {
    Choice { config_type: ConfigType::String, options, ignores_case: false, expected: None }
}

impl<T> Choice<T> {
    /// Accepts the names in upper and lower case.
    #[must_use]
    pub const fn in_any_case(self) -> Self {
        Self { ignores_case: true, ..self }
    }

    /// Sets the text that errors show instead of the list of all names.
    #[must_use]
    pub const fn expecting(self, expected: &'static str) -> Self {
        Self { expected: Some(expected), ..self }
    }
}

impl<T: Copy + PartialEq> ValueForm<T> for Choice<T> {
    fn config_type(&self) -> ConfigType {
        self.config_type
    }

    fn parse(&self, text: &str) -> Option<T> {
        for (name, value) in self.options {
            if *name == text || (self.ignores_case && name.eq_ignore_ascii_case(text)) {
                return Some(*value);
            }
        }
        None
    }

    fn format(&self, value: &T) -> String {
        for (name, known) in self.options {
            if known == value {
                return (*name).to_owned();
            }
        }
        String::new()
    }

    fn expected(&self) -> String {
        let mut names = Vec::new();
        for (name, _) in self.options {
            names.push(*name);
        }
        self.expected.map_or(alternatives(&names), str::to_owned)
    }
}

fn alternatives(names: &[&str]) -> String {
    match names {
        [first @ .., last] if !first.is_empty() => format!("`{}` or `{last}`", first.join("`, `")),
        _ => format!("`{}`", names.concat()),
    }
}

/// A form that is made of two functions.
#[derive(Debug)]
pub struct Custom<T> {
    /// See [`ValueForm::config_type`].
    pub config_type: ConfigType,
    /// See [`ValueForm::parse`].
    pub parse: fn(&str) -> Option<T>,
    /// See [`ValueForm::format`].
    pub format: fn(&T) -> String,
    /// See [`ValueForm::expected`].
    pub expected: &'static str,
}

impl<T> ValueForm<T> for Custom<T> {
    fn config_type(&self) -> ConfigType {
        self.config_type
    }

    fn parse(&self, text: &str) -> Option<T> {
        (self.parse)(text)
    }

    fn format(&self, value: &T) -> String {
        (self.format)(value)
    }

    fn expected(&self) -> String {
        self.expected.to_owned()
    }
}

/// Any text.
pub const TEXT: Custom<String> = Custom {
    config_type: ConfigType::String,
    parse: |text| Some(text.to_owned()),
    format: String::clone,
    expected: "text",
};

/// A field that is `None` until it is set. It has a form for the value, and the texts that mean
/// `None`.
#[derive(Debug)]
pub struct Optional<F>(pub F, pub &'static [&'static str]);

/// Text, where an empty one means `None`.
pub const OPTIONAL_TEXT: Optional<Custom<String>> = Optional(TEXT, &[""]);

impl<T, F: ValueForm<T>> ValueForm<Option<T>> for Optional<F> {
    fn config_type(&self) -> ConfigType {
        self.0.config_type()
    }

    fn parse(&self, text: &str) -> Option<Option<T>> {
        let Self(form, none_texts) = self;
        if none_texts.contains(&text) { Some(None) } else { Some(Some(form.parse(text)?)) }
    }

    fn format(&self, value: &Option<T>) -> String {
        let Self(form, none_texts) = self;
        match value {
            Some(value) => form.format(value),
            None => none_texts.first().copied().unwrap_or_default().to_owned(),
        }
    }

    fn expected(&self) -> String {
        self.0.expected()
    }
}

/// Returns the items of a comma-separated list. Skips empty ones.
pub fn list_items(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Parses the durations of ISO 8601 that Java's `Duration` accepts, except negative ones.
pub fn iso_duration(text: &str) -> Option<Duration> {
    let text = text.to_ascii_uppercase();
    let units = text.strip_prefix('P')?;
    if units.is_empty() || units.ends_with('T') {
        return None;
    }
    let (date, time) = units.split_once('T').unwrap_or((units, ""));

    let mut seconds = 0.0;
    for (mut rest, units) in
        [(date, &[('D', 86_400.0)][..]), (time, &[('H', 3_600.0), ('M', 60.0), ('S', 1.0)])]
    {
        for (unit, length) in units {
            let Some((number, after)) = rest.split_once(*unit) else { continue };
            // Only seconds can have a fraction.
            let is_plain = number.chars().all(|c| c.is_ascii_digit() || (c == '.' && *unit == 'S'));
            if !is_plain {
                return None;
            }
            seconds += number.parse::<f64>().ok()? * length;
            rest = after;
        }
        if !rest.is_empty() {
            return None;
        }
    }

    Duration::try_from_secs_f64(seconds).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn type_of_the_field_limits_an_open_range() {
        let form: &dyn ValueForm<i16> = &int(1..);
        assert_eq!(
            ["0", "1", "32767", "32768"].map(|text| form.parse(text)),
            [None, Some(1), Some(32_767), None]
        );
        assert_eq!(form.expected(), "a whole number from 1 to 32767");
    }

    #[test]
    fn time_is_read_and_printed_in_its_unit() {
        let form = int(1..).minutes();
        assert_eq!(form.parse("2"), Some(Duration::from_secs(120)));
        assert_eq!(form.format(&Duration::from_secs(179)), "2");
        assert_eq!(form.parse(&u64::MAX.to_string()), None);
    }
}
