//! Reads and prints a number of bytes: `67108864`, `64MiB`, `10GB`.

use std::fmt;
use std::str::FromStr;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Size(pub u64);

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected {}", Size::EXPECTED)]
pub struct BadSize;

impl Size {
    pub const EXPECTED: &str = "a number of bytes, or one with a unit such as 64MiB (KiB, MiB, GiB; kB, MB, GB)";
}

const UNITS: [&str; 8] = ["TiB", "TB", "GiB", "GB", "MiB", "MB", "KiB", "kB"];

impl FromStr for Size {
    type Err = BadSize;

    fn from_str(given: &str) -> Result<Size, BadSize> {
        // Reject a fraction without a unit, which `parse_size` would silently round to whole bytes.
        let is_fraction = given.contains('.') && given.parse::<f64>().is_ok();
        parse_size::parse_size(given).ok().filter(|_| !is_fraction).map(Size).ok_or(BadSize)
    }
}

/// Uses the largest unit that divides the size evenly.
impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut units = UNITS.iter().map(|unit| (unit, parse_size::parse_size(format!("1{unit}")).unwrap_or(1)));
        match units.find(|(_, factor)| self.0 > 0 && self.0.is_multiple_of(*factor)) {
            Some((unit, factor)) => write!(f, "{}{unit}", self.0 / factor),
            None => write!(f, "{}", self.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_a_number_and_perhaps_a_unit() {
        let cases = [
            ("0", 0),
            ("1", 1),
            ("12B", 12),
            ("1KiB", 1024),
            ("64MiB", 64 << 20),
            ("64 mib", 64 << 20),
            ("2kB", 2000),
            ("1TB", 1_000_000_000_000),
            ("10G", 10_000_000_000),
            ("10GB", 10_000_000_000),
            ("1 M", 1_000_000),
            ("1K", 1_000),
            ("1.5MiB", 3 << 19),
        ];
        for (given, wanted) in cases {
            assert_eq!(given.parse(), Ok(Size(wanted)), "{given}");
        }
        for given in ["", "MiB", "-1", "+1", "1X", "0x10", "99999999TiB", "1MiB1", "\u{663}"] {
            assert_eq!(given.parse::<Size>(), Err(BadSize), "{given}");
        }
    }

    #[test]
    fn a_printed_size_is_exact_and_reads_back() {
        for (bytes, wanted) in [
            (0, "0"),
            (1, "1"),
            (1500, "1500"),
            (10_000_000_000, "10GB"),
            (1 << 20, "1MiB"),
            (3 << 29, "1536MiB"),
            ((1 << 20) + 1, "1048577"),
        ] {
            assert_eq!(Size(bytes).to_string(), wanted);
            assert_eq!(wanted.parse(), Ok(Size(bytes)));
        }
    }
}
