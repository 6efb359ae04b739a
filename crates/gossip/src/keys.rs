//! [`Keys`]: the secrets that all nodes of a cluster share, and the format of their file.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use std::fmt;

pub const KEY_BYTES: usize = 32;
/// The number of keys is limited because a node tries all of them on each datagram that it cannot decrypt.
const KEYS_MAX: usize = 8;

/// The gossip keys: a node encrypts with the first and decrypts with all of them. Without keys, gossip is not
/// encrypted.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Keys(Vec<[u8; KEY_BYTES]>);

/// An error in a key file. It contains no part of a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadKeys {
    #[error("no key found: each line must contain one, as `openssl rand -base64 32` prints it")]
    Empty,
    #[error("line {line} is not a key: a key has {KEY_BYTES} bytes in base64, as `openssl rand -base64 32` prints it")]
    NoKey { line: usize },
    #[error("the key on line {line} is a duplicate")]
    Twice { line: usize },
    #[error("there are {count} keys, and at most {KEYS_MAX} are allowed")]
    TooMany { count: usize },
}

impl Keys {
    pub fn new(keys: Vec<[u8; KEY_BYTES]>) -> Keys {
        Keys(keys)
    }

    /// Reads a key file: one key per line, in base64. Empty lines and lines that begin with `#` do not count.
    ///
    /// # Errors
    /// If there is no key, or a line is not a valid key.
    pub fn parse(text: &str) -> Result<Keys, BadKeys> {
        let mut keys = Vec::new();
        for (index, text) in text.lines().enumerate() {
            let line = index + 1;
            let text = text.trim();
            if text.is_empty() || text.starts_with('#') {
                continue;
            }

            let key = BASE64_STANDARD.decode(text).ok().and_then(|bytes| bytes.try_into().ok());
            let key = key.ok_or(BadKeys::NoKey { line })?;
            if keys.contains(&key) {
                return Err(BadKeys::Twice { line });
            }
            keys.push(key);
        }

        match keys.len() {
            0 => Err(BadKeys::Empty),
            count if count > KEYS_MAX => Err(BadKeys::TooMany { count }),
            _ => Ok(Keys(keys)),
        }
    }

    /// Formats a key as a line of a key file.
    pub fn line(key: [u8; KEY_BYTES]) -> String {
        BASE64_STANDARD.encode(key)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &[u8; KEY_BYTES]> {
        self.0.iter()
    }
}

/// Shows no key.
impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} keys", self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_one_key_per_line() {
        let [one, two] = [[1; KEY_BYTES], [2; KEY_BYTES]];
        let text = format!("# new\r\n{}\r\n\n  {}  \n", Keys::line(one), Keys::line(two));
        let keys = Keys::parse(&text).unwrap();
        assert_eq!(keys, Keys::new(vec![one, two]));
        assert_eq!(format!("{keys:?}"), "2 keys");
    }

    #[test]
    fn a_mistake_is_named_with_its_line_and_without_the_key() {
        let key = Keys::line([7; KEY_BYTES]);
        let many: String = (0..9).map(|key| Keys::line([key; KEY_BYTES]) + "\n").collect();
        for (text, error) in [
            ("", BadKeys::Empty),
            ("# none\n", BadKeys::Empty),
            ("secret", BadKeys::NoKey { line: 1 }),
            (&format!("{key}\n{}", &key[..40]), BadKeys::NoKey { line: 2 }),
            (&format!("{key}\n\n{key}"), BadKeys::Twice { line: 3 }),
            (&many, BadKeys::TooMany { count: 9 }),
        ] {
            assert_eq!(Keys::parse(text), Err(error));
        }
    }
}
