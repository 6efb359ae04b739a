//! The types of `google.protobuf` that have their own form in JSON. See
//! <https://protobuf.dev/programming-guides/json/>.

use crate::formats::utc_time;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum WellKnown {
    Timestamp,
    Duration,
    Any,
    /// A message that stands for its only field, such as `Int32Value`, `Struct` and `ListValue`.
    Wrapper,
    /// `Value`, which stands for the field that is set.
    Value,
}

impl WellKnown {
    pub fn named(full_name: &str) -> Option<WellKnown> {
        Some(match full_name.strip_prefix("google.protobuf.")? {
            "Timestamp" => WellKnown::Timestamp,
            "Duration" => WellKnown::Duration,
            "Any" => WellKnown::Any,
            "Value" => WellKnown::Value,
            "Struct" | "ListValue" | "DoubleValue" | "FloatValue" | "Int64Value" | "UInt64Value" | "Int32Value"
            | "UInt32Value" | "BoolValue" | "StringValue" | "BytesValue" => WellKnown::Wrapper,
            _ => return None,
        })
    }
}

/// `None` if the time is outside the range of the calendar.
pub fn timestamp_text(seconds: i64, nanos: i32) -> Option<String> {
    Some(format!("{}Z", utc_time(total_nanos(seconds, nanos))?))
}

/// Seconds with a unit, such as `1.5s`.
pub fn duration_text(seconds: i64, nanos: i32) -> String {
    let total_nanos = total_nanos(seconds, nanos);
    let sign = if total_nanos < 0 { "-" } else { "" };
    let text = format!("{sign}{}.{:09}", total_nanos.abs() / 1_000_000_000, total_nanos.abs() % 1_000_000_000);
    format!("{}s", text.trim_end_matches('0').trim_end_matches('.'))
}

fn total_nanos(seconds: i64, nanos: i32) -> i128 {
    i128::from(seconds) * 1_000_000_000 + i128::from(nanos)
}
