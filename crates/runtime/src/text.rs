//! Text that people write or copy: the files with settings, policies, passwords, keys and certificates, and the commands
//! that we print.

use std::fmt::Display;
use std::io::{self, Read};
use std::path::Path;

/// The size limit of a text file.
pub const FILE_BYTES_MAX: u64 = 1 << 20;

/// Reads a text file in UTF-8, or in UTF-16 with a byte order mark. What cannot be decoded is left for
/// [`check_decoded`], because it does no harm in a comment.
///
/// # Errors
/// If the input cannot be read, or exceeds [`FILE_BYTES_MAX`].
pub fn read(input: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    if input.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("it has more than {FILE_BYTES_MAX} bytes, which is the limit")));
    }
    let (text, _, _) = encoding_rs::UTF_8.decode(&bytes);
    // Files that were concatenated have a mark each.
    Ok(text.replace('\u{feff}', ""))
}

/// [`read`] for a file of the real file system.
///
/// # Errors
/// As [`read`].
pub fn read_file(path: &Path) -> io::Result<String> {
    read(std::fs::File::open(path)?)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("it is neither UTF-8 nor UTF-16 with a byte order mark; save the file as UTF-8")]
pub struct UnknownEncoding;

/// Checks a part of the result of [`read`].
///
/// # Errors
/// If the file has had another encoding there.
pub fn check_decoded(text: &str) -> Result<(), UnknownEncoding> {
    if text.contains([char::REPLACEMENT_CHARACTER, '\0']) { Err(UnknownEncoding) } else { Ok(()) }
}

/// A record or a request body without the byte order mark with which programs on Windows begin UTF-8.
pub fn without_bom(text: &[u8]) -> &[u8] {
    text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text)
}

/// `word` as one argument of a shell command.
pub fn shell_word(word: impl Display) -> String {
    let word = word.to_string();
    shlex::Quoter::new().allow_nul(true).quote(&word).expect("only a NUL can be refused").into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_and_utf_16_give_the_same_text() {
        let utf_16 = |to_bytes: fn(u16) -> [u8; 2]| "\u{feff}a\nü".encode_utf16().flat_map(to_bytes).collect();
        for file in [utf_16(u16::to_le_bytes), utf_16(u16::to_be_bytes), Vec::from("\u{feff}a\n\u{feff}ü")] {
            assert_eq!(read(&file[..]).unwrap(), "a\nü");
        }
    }

    #[test]
    fn other_encodings_and_endless_input_are_refused() {
        for file in [&b"M\xfcller"[..], b"a\0b\0"] {
            assert_eq!(check_decoded(&read(file).unwrap()), Err(UnknownEncoding));
        }
        assert!(read(io::repeat(b'a')).unwrap_err().to_string().contains("more than 1048576 bytes"));
    }
}
