//! Finds the records, entries and groups that the text of an event or a violation names.
//!
//! ```text
//! orders#3/1   orders#3   offset 7   offsets 7..9   entry 40   entries 0..64   entries 64..   group workers
//! ```

use serde::Serialize;
use std::ops::Range;

/// The first mention of each kind.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct Mentions {
    /// A partition, or a whole topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offsets: Option<Range<u64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entries: Option<Range<u64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
}

impl Mentions {
    pub fn of(text: &str) -> Mentions {
        let words: Vec<&str> =
            text.split([' ', ',', ':', ';', '"', '(', ')']).filter(|word| !word.is_empty()).collect();
        let after =
            |keys: &'static [&str]| words.windows(2).filter(move |pair| keys.contains(&pair[0])).map(|pair| pair[1]);
        let is_place =
            |word: &&&str| word.split_once('#').is_some_and(|(_, id)| id.starts_with(|c: char| c.is_ascii_digit()));
        Mentions {
            place: words.iter().find(is_place).map(|word| (*word).to_owned()),
            offsets: after(&["offset", "offsets"]).find_map(parse_range),
            entries: after(&["entry", "entries"]).find_map(parse_range),
            group: after(&["group"]).next().map(str::to_owned),
        }
    }

    /// Names the record and the group in the filter syntax of the timeline page. `None` without a partition or a group.
    pub fn title(&self) -> Option<String> {
        let record = self.place.as_ref().map(|place| match &self.offsets {
            Some(offsets) => format!("offset {} of {place}", offsets.start),
            None => place.clone(),
        });
        let group = self.group.as_ref().map(|group| format!("group {group}"));
        record.into_iter().chain(group).reduce(|record, group| format!("{record} and {group}"))
    }
}

fn parse_range(word: &str) -> Option<Range<u64>> {
    match word.split_once("..") {
        Some((start, "")) => Some(start.parse().ok()?..u64::MAX),
        Some((start, end)) => Some(start.parse().ok()?..end.parse().ok()?),
        None => word.parse().ok().map(|number: u64| number..number.saturating_add(1)),
    }
}
