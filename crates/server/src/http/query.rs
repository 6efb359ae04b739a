//! Query parameters: each name must be known and given once, and each value must be in its range.

use seedlog_api::v1::{ConsumeRequest, Start};
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadQuery {
    #[error("there is no query parameter {name:?}{}", known_parameters_hint(known))]
    Unknown { name: String, known: &'static [&'static str] },
    #[error("the query parameter {name} is given more than once")]
    Repeated { name: &'static str },
    #[error("{name} is {given:?}, it must be {expected}")]
    Value { name: &'static str, given: String, expected: String },
    #[error("{what}")]
    Combination { name: &'static str, what: &'static str },
}

fn known_parameters_hint(known: &[&str]) -> String {
    if known.is_empty() {
        ": this path takes none".to_owned()
    } else {
        format!(": this path takes {}", known.join(", "))
    }
}

/// The parameters of a request, by name.
#[derive(Debug, Default)]
pub struct Query {
    given: Vec<(&'static str, String)>,
}

impl Query {
    pub fn parse(raw: Option<&str>, known: &'static [&'static str]) -> Result<Query, BadQuery> {
        let mut query = Query::default();
        for (name, value) in form_urlencoded::parse(raw.unwrap_or_default().as_bytes()) {
            let Some(name) = known.iter().find(|known| **known == name) else {
                return Err(BadQuery::Unknown { name: name.into_owned(), known });
            };
            if query.text(name).is_some() {
                return Err(BadQuery::Repeated { name });
            }
            query.given.push((name, value.into_owned()));
        }
        Ok(query)
    }

    pub fn text(&self, name: &str) -> Option<&str> {
        self.given.iter().find(|(given, _)| *given == name).map(|(_, value)| value.as_str())
    }

    pub fn number<N>(&self, name: &'static str, range: RangeInclusive<N>) -> Result<Option<N>, BadQuery>
    where
        N: FromStr + PartialOrd + Display,
    {
        let Some(given) = self.text(name) else { return Ok(None) };
        match number(given) {
            Some(number) if range.contains(&number) => Ok(Some(number)),
            _ => {
                let expected = format!("an integer from {} to {}", range.start(), range.end());
                Err(BadQuery::Value { name, given: given.to_owned(), expected })
            }
        }
    }

    /// The value, which must be one of the `choices`.
    pub fn choice(&self, name: &'static str, choices: &[&str]) -> Result<Option<&str>, BadQuery> {
        match self.text(name) {
            Some(given) if !choices.contains(&given) => {
                Err(BadQuery::Value { name, given: given.to_owned(), expected: choices.join(" or ") })
            }
            choice => Ok(choice),
        }
    }

    /// The id that the topic in the path must have.
    pub fn topic_id(&self) -> Result<Option<u32>, BadQuery> {
        self.number("topic_id", 0..=u32::MAX)
    }

    /// Builds a consume request from the parameters that select the partition and the start position. By default, it
    /// starts at the earliest record.
    pub fn start(&self) -> Result<ConsumeRequest, BadQuery> {
        let wrong = |name, what| Err(BadQuery::Combination { name, what });
        let offset = self.number("offset", 0..=u64::MAX)?;
        let time = self.number("start_time_ms", i64::MIN..=i64::MAX)?;
        let start = match self.choice("start", &["offset", "earliest", "latest", "time"])? {
            Some("offset") => Start::Offset,
            Some("latest") => Start::Latest,
            Some("time") => Start::Time,
            None if offset.is_some() => Start::Offset,
            _ => Start::Earliest,
        };

        if start == Start::Time && time.is_none() {
            return wrong("start_time_ms", "start=time is given without start_time_ms");
        }
        if start != Start::Time && time.is_some() {
            return wrong("start_time_ms", "start_time_ms is given without start=time");
        }
        if start == Start::Offset && offset.is_none() {
            return wrong("offset", "start=offset is given without offset");
        }
        if start != Start::Offset && offset.is_some() {
            return wrong("offset", "offset is given with another start: leave one of them out");
        }

        Ok(ConsumeRequest {
            topic_id: self.topic_id()?,
            partition: self.number("partition", 0..=u32::MAX)?,
            start: start.into(),
            offset: offset.unwrap_or_default(),
            start_time_ms: time.unwrap_or_default(),
            ..ConsumeRequest::default()
        })
    }

    /// A parameter that is `true` or `false`. False if it is absent.
    pub fn flag(&self, name: &'static str) -> Result<bool, BadQuery> {
        Ok(self.choice(name, &["true", "false"])? == Some("true"))
    }

    /// Whether the client wants UTF-8 values as text instead of base64.
    pub fn values_as_text(&self) -> Result<bool, BadQuery> {
        Ok(self.choice("values", &["base64", "text"])? == Some("text"))
    }
}

/// Parses a number. As in JSON, a leading plus sign is rejected.
pub fn number<N: FromStr>(given: &str) -> Option<N> {
    if given.starts_with('+') {
        return None;
    }
    given.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const KNOWN: &[&str] = &["offset", "start", "start_time_ms", "max_records", "values"];

    fn start(raw: &str) -> Result<(Start, u64, i64), BadQuery> {
        let request = Query::parse(Some(raw), KNOWN)?.start()?;
        Ok((request.start(), request.offset, request.start_time_ms))
    }

    #[test]
    fn a_start_is_an_offset_or_a_word() {
        assert_eq!(start(""), Ok((Start::Earliest, 0, 0)));
        assert_eq!(start("offset=7"), Ok((Start::Offset, 7, 0)));
        assert_eq!(start("start=offset&offset=18446744073709551615"), Ok((Start::Offset, u64::MAX, 0)));
        assert_eq!(start("start=latest"), Ok((Start::Latest, 0, 0)));
        assert_eq!(start("start=time&start_time_ms=-1"), Ok((Start::Time, 0, -1)));
    }

    #[test]
    fn an_invalid_value_is_named_with_the_valid_ones() {
        let cases = [
            ("ofset=1", "there is no query parameter \"ofset\": this path takes offset, start,"),
            ("offset=1&offset=2", "the query parameter offset is given more than once"),
            ("offset=-1", "offset is \"-1\", it must be an integer from 0 to 18446744073709551615"),
            ("offset=18446744073709551616", "offset is \"18446744073709551616\", it must be"),
            ("offset=%2B1", "offset is \"+1\""),
            ("offset=", "offset is \"\""),
            ("offset=1%FF", "offset is \"1\u{fffd}\""),
            ("start=first", "start is \"first\", it must be offset or earliest or latest or time"),
            ("start=time", "start=time is given without start_time_ms"),
            ("start_time_ms=1", "start_time_ms is given without start=time"),
            ("start=offset", "start=offset is given without offset"),
            ("start=latest&offset=1", "offset is given with another start"),
        ];
        for (raw, wanted) in cases {
            let message = start(raw).unwrap_err().to_string();
            assert!(message.starts_with(wanted), "{raw}: {message}");
        }
        let none = Query::parse(Some("verbose"), &[]).unwrap_err().to_string();
        assert_eq!(none, "there is no query parameter \"verbose\": this path takes none");
    }

    proptest! {
        #[test]
        fn any_query_is_understood_or_refused_by_name(
            raw in r"((offset|start|start_time_ms|values|x|%6Fffset)=?[a-z0-9%+\-=;\x{80}-\x{ff}]{0,12}&?){0,4}"
        ) {
            if let Err(error) = Query::parse(Some(&raw), KNOWN).and_then(|query| query.start()) {
                let message = error.to_string();
                prop_assert!(KNOWN.iter().any(|name| message.contains(name)), "{raw}: {message}");
            }
        }
    }
}
