//! Compares decimal numbers exactly. As `f64`, two ids of 19 digits can be equal.

use std::cmp::Ordering;

/// The number `sign × 0.digits × 10^exponent`.
pub(super) struct Decimal<'a> {
    sign: i8,
    /// The significant digits, without leading or trailing zeros. This is a slice of the input, so
    /// it may contain a decimal point to skip.
    digits: &'a str,
    exponent: i64,
}

impl<'a> Decimal<'a> {
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = || whole.bytes().chain(fraction.bytes());
        if all().next().is_none() || !all().all(|byte| byte.is_ascii_digit()) {
            return None;
        }

        let zeros = all().take_while(|byte| *byte == b'0').count();
        let exponent = i64::from(exponent.parse::<i32>().ok()?) + whole.len() as i64 - zeros as i64;
        let digits = mantissa.trim_matches(['0', '.']);
        Some(if digits.is_empty() {
            Self { sign: 0, digits, exponent: 0 }
        } else {
            Self { sign, digits, exponent }
        })
    }

    pub(super) fn compare(&self, other: &Decimal<'_>) -> Ordering {
        let [own, others] =
            [self.digits, other.digits].map(|digits| digits.bytes().filter(u8::is_ascii_digit));
        let size = self.exponent.cmp(&other.exponent).then_with(|| own.cmp(others));
        self.sign.cmp(&other.sign).then(if self.sign < 0 { size.reverse() } else { size })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ui_01_numbers_are_compared_exactly() {
        let ascending = "-1e400,-10 -1e1,-9.5,0 -0.0 0e9,0.05 5e-2 .050,4.5 45E-1,100 \
            1e+2,9223372036854775806,9223372036854775807";
        let ranked = ascending
            .split(',')
            .enumerate()
            .flat_map(|(rank, equal)| equal.split(' ').map(move |text| (rank, text)));
        for (a_rank, a) in ranked.clone() {
            for (b_rank, b) in ranked.clone() {
                let order = Decimal::parse(a).unwrap().compare(&Decimal::parse(b).unwrap());
                assert_eq!(order, a_rank.cmp(&b_rank), "{a} {b}");
            }
        }
        assert!(
            ["", "-", ".", "e5", "1e", "1.2.3", "x"]
                .iter()
                .all(|text| Decimal::parse(text).is_none())
        );
    }
}
