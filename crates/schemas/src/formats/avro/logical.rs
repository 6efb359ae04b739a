//! Avro's logical types. As the specification requires, an unknown or invalid one is read as its underlying type. So is
//! a value outside the range of the calendar.

use crate::formats::json_writer::JsonWriter;
use crate::formats::utc_time;
use crate::schema::DecodeError;
use num_bigint::{BigInt, Sign};
use serde_json::{Value, json};

const MICROSECOND: i64 = 1000;
const MILLISECOND: i64 = 1000 * MICROSECOND;
const DAY: i64 = 86_400_000 * MILLISECOND;

/// Converting a number to decimal digits takes quadratic time.
const DECIMAL_BYTES_MAX: usize = 128;
const DECIMAL_SCALE_MAX: u64 = 1000;

/// How an `int` or a `long` is shown. All times are in the format of RFC 3339.
#[derive(Clone, Copy)]
pub enum IntegerFormat {
    Number,
    Date,
    TimeOfDay { unit_nanos: i64 },
    Timestamp { unit_nanos: i64 },
    LocalTimestamp { unit_nanos: i64 },
}

impl IntegerFormat {
    pub fn of(schema: &Value) -> IntegerFormat {
        match schema["logicalType"].as_str() {
            Some("date") => IntegerFormat::Date,
            Some("time-millis") => IntegerFormat::TimeOfDay { unit_nanos: MILLISECOND },
            Some("time-micros") => IntegerFormat::TimeOfDay { unit_nanos: MICROSECOND },
            Some("timestamp-millis") => IntegerFormat::Timestamp { unit_nanos: MILLISECOND },
            Some("timestamp-micros") => IntegerFormat::Timestamp { unit_nanos: MICROSECOND },
            Some("timestamp-nanos") => IntegerFormat::Timestamp { unit_nanos: 1 },
            Some("local-timestamp-millis") => IntegerFormat::LocalTimestamp { unit_nanos: MILLISECOND },
            Some("local-timestamp-micros") => IntegerFormat::LocalTimestamp { unit_nanos: MICROSECOND },
            Some("local-timestamp-nanos") => IntegerFormat::LocalTimestamp { unit_nanos: 1 },
            _ => IntegerFormat::Number,
        }
    }

    pub fn write(self, value: i64, out: &mut JsonWriter<'_>) -> Result<(), DecodeError> {
        match self.time_text(value) {
            Some(text) => out.value(text),
            None => out.value(value),
        }
    }

    fn time_text(self, value: i64) -> Option<String> {
        let civil = |unit_nanos| utc_time(i128::from(value) * i128::from(unit_nanos));
        Some(match self {
            IntegerFormat::Number => return None,
            IntegerFormat::Date => civil(DAY)?.date().to_string(),
            IntegerFormat::TimeOfDay { unit_nanos } if !(0..DAY / unit_nanos).contains(&value) => return None,
            IntegerFormat::TimeOfDay { unit_nanos } => civil(unit_nanos)?.time().to_string(),
            IntegerFormat::Timestamp { unit_nanos } => format!("{}Z", civil(unit_nanos)?),
            IntegerFormat::LocalTimestamp { unit_nanos } => civil(unit_nanos)?.to_string(),
        })
    }
}

/// How `bytes` or a `fixed` is shown.
#[derive(Clone, Copy)]
pub enum BytesFormat {
    Base64,
    /// A JSON number with all its digits.
    Decimal {
        scale: usize,
    },
    Uuid,
    Duration,
}

impl BytesFormat {
    pub fn of(schema: &Value) -> BytesFormat {
        let scale = schema["scale"].as_u64().unwrap_or(0);
        match schema["logicalType"].as_str() {
            Some("decimal") if scale <= DECIMAL_SCALE_MAX => BytesFormat::Decimal { scale: scale as usize },
            Some("uuid") => BytesFormat::Uuid,
            Some("duration") => BytesFormat::Duration,
            _ => BytesFormat::Base64,
        }
    }

    pub fn write(self, bytes: &[u8], out: &mut JsonWriter<'_>) -> Result<(), DecodeError> {
        match (self, bytes.len()) {
            (BytesFormat::Decimal { scale }, ..=DECIMAL_BYTES_MAX) => out.raw(&decimal(bytes, scale)),
            (BytesFormat::Uuid, 16) => {
                let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
                out.value([&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-"))
            }
            (BytesFormat::Duration, 12) => {
                let part = |index: usize| u32::from_le_bytes(bytes.as_chunks().0[index]);
                out.value(json!({ "months": part(0), "days": part(1), "milliseconds": part(2) }))
            }
            _ => out.base64(bytes),
        }
    }
}

/// Formats a big-endian integer in two's complement, divided by ten to the power of `scale`.
fn decimal(unscaled: &[u8], scale: usize) -> String {
    let unscaled = BigInt::from_signed_bytes_be(unscaled);
    let sign = if unscaled.sign() == Sign::Minus { "-" } else { "" };
    let digits = format!("{:0>width$}", unscaled.magnitude().to_string(), width = scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    let point = if scale > 0 { "." } else { "" };
    format!("{sign}{whole}{point}{fraction}")
}
