//! Escapes the characters with which a client's text could forge a line or control a terminal. The log, tables, results
//! and error messages pass through here, so the code that formats them need not know which text is a client's.

use std::fmt::Display;

/// The text as one line: a newline becomes `\n`, and the escape character `\u{1b}`.
pub fn line(text: impl Display) -> String {
    let mut escaped = String::new();
    for character in text.to_string().chars() {
        // Unicode's separators of lines and paragraphs, and its controls of the writing direction.
        if character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}') {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// As [`line`], for a text whose newlines are the program's own.
pub fn lines(text: impl Display) -> String {
    Vec::from_iter(text.to_string().split('\n').map(line)).join("\n")
}

/// An error message with the middle of each very long line left out. Such a line quotes the user's input.
pub fn shortened(message: impl Display) -> String {
    const END_BYTES: usize = 1500;
    let shorten = |line: &str| {
        let start = line.floor_char_boundary(END_BYTES);
        let end = line.ceil_char_boundary(line.len().saturating_sub(END_BYTES));
        if start < end {
            format!("{}[{} bytes omitted]{}", &line[..start], end - start, &line[end..])
        } else {
            line.to_owned()
        }
    };
    Vec::from_iter(message.to_string().split('\n').map(shorten)).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_characters_that_are_not_text_are_escaped() {
        let text = "\"größe\" \\ 日本\r\n\t\x1b[2J\u{85}\u{2028}\u{202e}";
        assert_eq!(line(text), r#""größe" \ 日本\r\n\t\u{1b}[2J\u{85}\u{2028}\u{202e}"#);
        assert_eq!(line(line(text)), line(text));
        assert_eq!(lines("a\r\nb\n"), "a\\r\nb\n");
    }
}
