//! Where `seedlog consume` starts in each partition.

use super::moment::{self, Moment};
use std::str::FromStr;

/// The value of `--from`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartPosition {
    Earliest,
    Latest,
    Offset(u64),
    /// This many records before the end.
    Last(u64),
    Time(Moment),
}

impl FromStr for StartPosition {
    type Err = String;

    fn from_str(given: &str) -> Result<StartPosition, String> {
        // `beginning` and `end` are kcat's words.
        if matches!(given, "earliest" | "beginning" | "start") {
            Ok(StartPosition::Earliest)
        } else if matches!(given, "latest" | "end") {
            Ok(StartPosition::Latest)
        } else if let Ok(offset) = given.parse() {
            Ok(StartPosition::Offset(offset))
        } else if let Ok(moment) = given.parse() {
            Ok(StartPosition::Time(moment))
        } else if let Some(Ok(count)) = given.strip_prefix('-').map(str::parse) {
            Ok(StartPosition::Last(count))
        } else {
            let others = "`earliest` (or `start`), `latest` (or `end`), an offset (0, 1, 2, ...), a number of last records (-10)";
            Err(moment::explain_refusal(given, others))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_is_a_word_or_an_offset_or_counted_from_the_end() {
        assert_eq!("earliest".parse(), Ok(StartPosition::Earliest));
        assert_eq!("latest".parse(), Ok(StartPosition::Latest));
        assert_eq!(["beginning", "end"].map(str::parse), [Ok(StartPosition::Earliest), Ok(StartPosition::Latest)]);
        assert_eq!("18446744073709551615".parse(), Ok(StartPosition::Offset(u64::MAX)));
        assert_eq!("-10".parse(), Ok(StartPosition::Last(10)));
        for given in ["", "-", "--1", "first", "1.5", "18446744073709551616"] {
            let error = given.parse::<StartPosition>().unwrap_err();
            assert!(error.starts_with("expected `earliest`"), "{error}");
        }
        assert_eq!("@5".parse(), Ok(StartPosition::Time(Moment::At(5000))));
        assert_eq!("-2s".parse(), Ok(StartPosition::Time(Moment::Ago(2000))));
    }
}
