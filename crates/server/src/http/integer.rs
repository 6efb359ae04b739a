//! Deserializes integers from JSON. JSON has only one number type, so `7.0` and `7e0` are accepted too. In these
//! floating-point notations, a number beyond 2^53 is refused because it may have been rounded.

use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::any::type_name;
use std::fmt;
use std::marker::PhantomData;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub struct Integer<N>(pub N);

const EXACT_FLOAT_MAX: f64 = (1_u64 << 53) as f64;

impl<'de, N: TryFrom<i128>> Deserialize<'de> for Integer<N> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_u64(IntegerVisitor(PhantomData)).map(Integer)
    }
}

struct IntegerVisitor<N>(PhantomData<N>);

impl<N: TryFrom<i128>> IntegerVisitor<N> {
    fn convert<E: Error>(self, number: i128, given: Unexpected<'_>) -> Result<N, E> {
        N::try_from(number).map_err(|_| E::invalid_value(given, &self))
    }
}

impl<N: TryFrom<i128>> Visitor<'_> for IntegerVisitor<N> {
    type Value = N;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(type_name::<N>())
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<N, E> {
        self.convert(number.into(), Unexpected::Unsigned(number))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<N, E> {
        self.convert(number.into(), Unexpected::Signed(number))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<N, E> {
        if number.fract() != 0.0 || number.abs() > EXACT_FLOAT_MAX {
            return Err(E::invalid_type(Unexpected::Float(number), &self));
        }
        self.convert(number as i128, Unexpected::Float(number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_integer_is_accepted_in_any_notation() {
        let read = |text: &str| serde_json::from_str::<Integer<u64>>(text).map(|Integer(number)| number);
        for (text, wanted) in [("7", 7), ("7.0", 7), ("7e0", 7), ("-0.0", 0), ("18446744073709551615", u64::MAX)] {
            assert_eq!(read(text).unwrap(), wanted, "{text}");
        }
        assert_eq!(serde_json::from_str::<Integer<i64>>("-3.0").unwrap(), Integer(-3));
        // Each number is exact up to 2^53.
        for number in [(1 << 51) - 1, (1 << 52) - 1, (1 << 53) - 1, 1 << 53, 4_503_599_627_370_497_u64] {
            assert_eq!(read(&format!("{number}.0")).unwrap(), number);
        }
        let cases = [
            ("7.5", "invalid type: floating point `7.5`, expected u64"),
            ("-1", "invalid value: integer `-1`, expected u64"),
            ("-1.0", "invalid value: floating point `-1.0`, expected u64"),
            ("18446744073709551616", "invalid type: floating point `1.8446744073709552e+19`, expected u64"),
            ("9007199254740994.0", "invalid type: floating point `9007199254740994.0`, expected u64"),
            ("\"7\"", "invalid type: string \"7\", expected u64"),
            ("null", "invalid type: null, expected u64"),
        ];
        for (text, wanted) in cases {
            assert!(read(text).unwrap_err().to_string().starts_with(wanted), "{text}: {:?}", read(text));
        }
        let too_large = serde_json::from_str::<Integer<u32>>("4294967296").unwrap_err().to_string();
        assert!(too_large.starts_with("invalid value: integer `4294967296`, expected u32"), "{too_large}");
    }
}
