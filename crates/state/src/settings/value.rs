//! The types of setting values, parsed by the rules of Kafka's `ConfigDef`.

use std::fmt;

/// The valid values of a setting. All bounds are inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueType {
    Boolean,
    /// With its minimum and maximum.
    Int(i32, i32),
    IntOrMinusOne(i32, i32),
    /// With its minimum.
    Long(i64),
    /// From 0 to 1.
    Ratio,
    OneOf(&'static [&'static str]),
    /// Any number of these words, separated by commas.
    ListOf(&'static [&'static str]),
    /// `*`, or a list of `partition:broker`.
    Replicas,
}

impl ValueType {
    pub fn is_list(self) -> bool {
        matches!(self, ValueType::ListOf(_) | ValueType::Replicas)
    }

    /// The value as the log stores it and as clients read it back, such as `5` for ` +05`. `None` if it is invalid.
    pub fn normalize(self, given: &str) -> Option<String> {
        let given = given.trim();
        let integer = |min: i64, max: i64| {
            let number: i64 = given.parse().ok()?;
            (min..=max).contains(&number).then(|| number.to_string())
        };
        match self {
            ValueType::Boolean => Some(given.to_ascii_lowercase()).filter(|word| word.parse::<bool>().is_ok()),
            ValueType::Int(min, max) => integer(min.into(), max.into()),
            ValueType::IntOrMinusOne(min, max) => integer(min.into(), max.into()).or_else(|| integer(-1, -1)),
            ValueType::Long(min) => integer(min, i64::MAX),
            ValueType::Ratio => {
                let ratio: f64 = given.parse().ok()?;
                // Kafka reports 0.0001 as 1.0E-4. A tool that declares either spelling must find it again.
                let keeps_spelling = ratio > 0.0 && ratio < 0.001;
                (0.0..=1.0)
                    .contains(&ratio)
                    .then(|| if keeps_spelling { given.to_owned() } else { format!("{ratio:?}") })
            }
            ValueType::OneOf(words) => words.contains(&given).then(|| given.to_owned()),
            ValueType::ListOf(words) => items(given).all(|item| words.contains(&item)).then(|| list(items(given))),
            ValueType::Replicas => (given == "*" || items(given).all(is_replica)).then(|| list(items(given))),
        }
    }
}

/// Completes the phrase "expected ...".
impl fmt::Display for ValueType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ValueType::Boolean => write!(f, "true or false"),
            ValueType::Int(min, max) => write!(f, "an integer from {min} to {max}"),
            ValueType::IntOrMinusOne(min, max) => write!(f, "-1, or an integer from {min} to {max}"),
            ValueType::Long(min) => write!(f, "an integer from {min} to {}", i64::MAX),
            ValueType::Ratio => write!(f, "a number from 0 to 1"),
            ValueType::OneOf(words) => write!(f, "one of {}", words.join(", ")),
            ValueType::ListOf(words) => write!(f, "a comma-separated list of {}", words.join(" or ")),
            ValueType::Replicas => write!(f, "*, or a comma-separated list of PARTITION:BROKER"),
        }
    }
}

/// The items of a comma-separated list.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|_| !list.is_empty())
}

/// Joins the items with commas, and leaves out repeated ones.
pub(super) fn list<'a>(items: impl Iterator<Item = &'a str>) -> String {
    let mut seen = std::collections::BTreeSet::new();
    items.filter(|item| seen.insert(*item)).collect::<Vec<_>>().join(",")
}

fn is_replica(item: &str) -> bool {
    let is_number = |text: &str| text.parse::<u32>().is_ok();
    item.split_once(':').is_some_and(|(partition, broker)| is_number(partition) && is_number(broker))
}
