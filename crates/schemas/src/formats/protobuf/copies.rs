//! Keeps the memory of `protox` proportional to a schema's text.
//!
//! That parser copies the options of an `extensions` statement for each of its ranges, and the name in an `extend` block
//! for each of its fields. With either, a schema of a few kilobytes could take gigabytes.

use crate::formats::FULL_NAME_BYTES_MAX;
use crate::schema::DecodeError;
use regex::bytes::{Captures, Regex};
use std::sync::LazyLock;

/// Where this disagrees with the parser, as for a nested comment, the parser fails before it copies anything.
static COMMENT_OR_STRING: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(?s-u)(//|#)[^\n]*|/\*.*?(\*/|$)|"(\\.|[^"\\])*"?|'(\\.|[^'\\])*'?"#)
        .expect("the pattern is constant")
});

/// Returns `text` without the options of its `extensions` statements, which no reader needs.
///
/// # Errors
/// If the name in an `extend` block is too long.
pub fn without_copies(text: &str) -> Result<String, DecodeError> {
    let code = COMMENT_OR_STRING.replace_all(text.as_bytes(), |found: &Captures<'_>| vec![b' '; found[0].len()]);
    let mut kept = text.as_bytes().to_vec();

    let mut start = 0;
    // The number of open brackets within such options.
    let mut depth = 0usize;
    for head in code.split_inclusive(|byte| b";{}[]".contains(byte)) {
        let last = |word: &[u8]| head.windows(word.len()).rposition(|it| it == word);
        // A field or an option can have this name, too.
        let is_statement = last(b"extensions").is_some_and(|at| !head[at..].iter().any(|byte| b"=:".contains(byte)));
        let end = start + head.len();
        if depth > 0 {
            kept[start..end].fill(b' ');
            depth = depth + usize::from(head.ends_with(b"[")) - usize::from(head.ends_with(b"]"));
        } else if is_statement && head.ends_with(b"[") {
            // Ends the statement, so that what follows the options cannot become a part of it.
            kept[end - 1] = b';';
            depth = 1;
        }

        let name_bytes = head.iter().filter(|byte| !byte.is_ascii_whitespace()).count();
        if head.ends_with(b"{") && last(b"extend").is_some() && name_bytes > FULL_NAME_BYTES_MAX {
            return Err(DecodeError::new(format!("a name has {name_bytes} bytes, the limit is {FULL_NAME_BYTES_MAX}")));
        }
        start = end;
    }
    Ok(String::from_utf8(kept).expect("only whole characters between two ASCII ones are replaced"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removing_options_does_not_join_their_neighbours() {
        for text in
            ["message M { extensions 10, 11 [] [a = 1]; }", "extend a.extensions [] .b { optional int32 c = 1; }"]
        {
            assert!(protox::file::File::from_source("a", &without_copies(text).unwrap()).is_err(), "{text}");
        }
    }

    #[test]
    fn the_options_of_ranges_are_removed_whatever_hides_them() {
        for between in ["", "/* ; [ \" */", "// ; ' \u{e4}\n", "\u{b}"] {
            let text = format!(
                "option (a) = {{ b: '[ \\' /*' }}; message M {{ map<int32, M> extensions = 1 [deprecated = true];
                 {between} extensions 10 {between}, 20 to 30, {between} 40 [(o) = {{ a: [1] }}, (o) = ']']; extensions 50, 60; }}"
            );
            let file = protox::file::File::from_source("a", &without_copies(&text).unwrap()).unwrap();
            let message = &file.file_descriptor_proto().message_type[0];
            let ranges: Vec<_> = message.extension_range.iter().map(|it| (it.start(), it.options.is_some())).collect();
            assert_eq!(ranges, [10, 20, 40, 50, 60].map(|start| (start, false)), "{text}");
            assert_eq!(message.field[0].name(), "extensions");
        }
    }
}
