//! Reads and prints points in time (`2026-11-24T10:00:00Z`, `@1764000000`, `-1h`) and durations (`7d`, `1h30m`).

use jiff::civil::DateTime;
use jiff::fmt::{rfc2822, strtime};
use jiff::{Span, SpanRelativeTo, Timestamp};
use std::str::FromStr;

pub use seedlog_runtime::clock::format_timestamp;

/// A point in time, absolute or relative to now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// Milliseconds since 1970.
    At(i64),
    /// Milliseconds before now.
    Ago(i64),
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadMoment {
    #[error(
        "expected a timestamp with a time zone such as 2026-11-24T10:00:00Z or 2026-11-24T10:00:00+01:00, @SECONDS \
         since 1970, or a time before now such as -1h"
    )]
    Syntax,
    #[error("the time zone is missing; write {0}Z for UTC, or an offset as in {0}+01:00")]
    NoZone(DateTime),
}

impl FromStr for Moment {
    type Err = BadMoment;

    fn from_str(given: &str) -> Result<Moment, BadMoment> {
        let given = given.trim();
        if let Some(seconds) = given.strip_prefix('@') {
            let since: i64 = seconds.parse().map_err(|_| BadMoment::Syntax)?;
            // Read a number this large as milliseconds, because in seconds it would be after the year 5000.
            let is_in_ms = since.unsigned_abs() >= 100_000_000_000;
            return since.checked_mul(if is_in_ms { 1 } else { 1000 }).map(Moment::At).ok_or(BadMoment::Syntax);
        }
        if let Some(ago) = given.strip_prefix('-') {
            let Age(ms) = ago.parse().map_err(|_| BadMoment::Syntax)?;
            return i64::try_from(ms).map(Moment::Ago).map_err(|_| BadMoment::Syntax);
        }
        match parse_timestamp(given) {
            Some(at) => Ok(Moment::At(at.as_millisecond())),
            None => Err(given.parse().map_or(BadMoment::Syntax, BadMoment::NoZone)),
        }
    }
}

/// Reads RFC 3339, also with a space before the zone, and the forms of `date`, `date -R` and `git log`.
fn parse_timestamp(given: &str) -> Option<Timestamp> {
    let text = given.replace(" UTC", " +0000").replace(" GMT", " +0000");
    let in_format = |format| strtime::parse(format, &text).and_then(|parsed| parsed.to_timestamp()).ok();
    let rfc_3339 = text.replace(" +", "+").replace(" -", "-").parse().ok();
    rfc_3339
        .or_else(|| rfc2822::parse(&text).ok().map(|zoned| zoned.timestamp()))
        .or_else(|| ["%a %b %e %T %z %Y", "%a %b %e %T %Y %z"].into_iter().find_map(in_format))
}

/// The error for a position that is neither a time nor one of the `others`.
pub fn explain_refusal(given: &str, others: &str) -> String {
    match given.parse::<Moment>() {
        Err(no_zone @ BadMoment::NoZone(_)) => no_zone.to_string(),
        _ => format!("expected {others}, or a time (2026-11-24T10:00:00Z, @1764000000, -1h)"),
    }
}

impl Moment {
    /// Milliseconds since 1970.
    pub fn unix_ms(self, now_ms: u64) -> i64 {
        match self {
            Moment::At(ms) => ms,
            Moment::Ago(ms) => i64::try_from(now_ms).unwrap_or(i64::MAX).saturating_sub(ms),
        }
    }
}

/// A duration in milliseconds. A day has 24 hours.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Age(pub u64);

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadAge {
    #[error("expected {}", Age::EXPECTED)]
    Syntax,
    #[error("months and years differ in length; use days, such as 30d or 365d, or a small `m` for minutes")]
    CalendarUnit,
}

impl Age {
    pub const EXPECTED: &str = "a number of weeks, days, hours, minutes or seconds, such as 7d, 12h or 1h30m";

    pub fn duration(self) -> std::time::Duration {
        std::time::Duration::from_millis(self.0)
    }
}

impl FromStr for Age {
    type Err = BadAge;

    fn from_str(given: &str) -> Result<Age, BadAge> {
        // jiff also reads signs, `ago` and ISO 8601. These are refused to keep the format simple. It takes a
        // comma for a decimal point, so `1,000h` would be one hour.
        let text = given.trim().to_ascii_lowercase();
        if !text.starts_with(|c: char| c.is_ascii_digit()) || text.ends_with("ago") || text.contains(',') {
            return Err(BadAge::Syntax);
        }
        // jiff takes fractions only of hours and smaller units.
        let (amount, unit) = text.split_at(text.trim_end_matches(char::is_alphabetic).len());
        let (text, factor) = match unit {
            "d" | "day" | "days" if amount.trim().parse::<f64>().is_ok() => (format!("{amount}h"), 24),
            "w" | "week" | "weeks" if amount.trim().parse::<f64>().is_ok() => (format!("{amount}h"), 7 * 24),
            _ => (text, 1),
        };

        let span: Span = text.parse().map_err(|_| BadAge::Syntax)?;
        // A lone `6M` means months in many programs.
        let may_mean_months = given.ends_with('M') && given.matches(char::is_alphabetic).count() == 1;
        if span.get_years() > 0 || span.get_months() > 0 || may_mean_months {
            return Err(BadAge::CalendarUnit);
        }
        let duration = span.to_duration(SpanRelativeTo::days_are_24_hours()).map_err(|_| BadAge::Syntax)?;
        u64::try_from((duration * factor).as_millis()).map(Age).map_err(|_| BadAge::Syntax)
    }
}

/// Uses the largest unit that divides the duration evenly.
impl std::fmt::Display for Age {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        const UNITS: [(&str, u64); 4] = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000)];
        match UNITS.iter().find(|(_, ms)| self.0 > 0 && self.0.is_multiple_of(*ms)) {
            Some((unit, ms)) => write!(f, "{}{unit}", self.0 / ms),
            None => write!(f, "{}ms", self.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_is_a_date_or_seconds_or_relative_to_now() {
        let cases = [
            ("1970-01-01T00:00:01Z", 1000),
            ("1970-01-01T02:00:00.5+02:00", 500),
            ("@2", 2000),
            ("1970-01-01 00:01 UTC", 60_000),
            ("1970-01-01 01:00:01 +0100", 1000),
            ("Thu Jan  1 00:00:01 UTC 1970", 1000),
            ("Thu Jan 1 01:00:01 1970 +0100", 1000),
            ("Thu, 01 Jan 1970 00:00:01 GMT", 1000),
            ("@-1", -1000),
            ("@1798059530459", 1_798_059_530_459),
            ("-1h", 10_000_000 - 3_600_000),
            ("-0s", 10_000_000),
        ];
        for (given, wanted) in cases {
            assert_eq!(given.parse().map(|moment: Moment| moment.unix_ms(10_000_000)), Ok(wanted), "{given}");
        }
        for given in ["", "yesterday", "1h", "-1", "--1h", "@", "@1.5", "-1x"] {
            assert_eq!(given.parse::<Moment>(), Err(BadMoment::Syntax), "{given}");
        }
        for given in ["2026-11-24", "2026-11-24 00:00"] {
            assert!(explain_refusal(given, "").contains("zone is missing; write 2026-11-24T00:00:00Z"), "{given}");
        }
        assert_eq!(format_timestamp(1500), "1970-01-01T00:00:01.5Z");
    }

    #[test]
    fn an_age_is_exact_and_reads_back() {
        for (given, ms, back) in [
            ("7d", 604_800_000, "7d"),
            ("1w", 604_800_000, "7d"),
            ("7D", 604_800_000, "7d"),
            ("1.5 days", 129_600_000, "36h"),
            ("1h30m", 5_400_000, "90m"),
            ("1500ms", 1500, "1500ms"),
        ] {
            assert_eq!(given.parse(), Ok(Age(ms)), "{given}");
            assert_eq!(Age(ms).to_string(), back);
            assert_eq!(back.parse(), Ok(Age(ms)));
        }
        for given in ["", "7", "-7d", "7d ago", "d", "P7D", "one day", "1,000h"] {
            assert_eq!(given.parse::<Age>(), Err(BadAge::Syntax), "{given}");
        }
        for given in ["1y", "6 months", "6M"] {
            assert_eq!(given.parse::<Age>(), Err(BadAge::CalendarUnit), "{given}");
        }
    }
}
