//! Helpers for reading text files that other programs have written.

/// The text without the byte order mark with which programs on Windows begin a file in UTF-8.
pub fn without_bom(text: &[u8]) -> &[u8] {
    text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text)
}
