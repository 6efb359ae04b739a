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

/// Returns `text` with only the first range of each `extensions` statement that has options. No reader needs the ranges.
///
/// # Errors
/// If the name in an `extend` block is too long.
pub fn without_copies(text: &str) -> Result<String, DecodeError> {
    let code = COMMENT_OR_STRING.replace_all(text.as_bytes(), |found: &Captures<'_>| vec![b' '; found[0].len()]);
    let mut kept = text.as_bytes().to_vec();

    let mut start = 0;
    for head in code.split_inclusive(|byte| b";{}[]".contains(byte)) {
        let after = |word: &[u8]| head.windows(word.len()).position(|it| it == word);
        if head.ends_with(b"[")
            && let Some(keyword) = after(b"extensions")
            && let Some(comma) = head[keyword..].iter().position(|byte| *byte == b',')
        {
            kept[start + keyword + comma..start + head.len() - 1].fill(b' ');
        }

        let name_bytes = head.iter().filter(|byte| !byte.is_ascii_whitespace()).count();
        if head.ends_with(b"{") && after(b"extend").is_some() && name_bytes > FULL_NAME_BYTES_MAX {
            return Err(DecodeError::new(format!("a name has {name_bytes} bytes, the limit is {FULL_NAME_BYTES_MAX}")));
        }
        start += head.len();
    }
    Ok(String::from_utf8(kept).expect("only whole characters between two ASCII ones are replaced"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_stay_with_one_range_whatever_hides_the_others() {
        for between in ["", "/* ; [ \" */", "// ; ' \u{e4}\n", "\u{b}"] {
            let text = format!(
                "option (a) = {{ b: '[ \\' /*' }}; message M {{ map<int32, M> extensions = 1 [deprecated = true];
                 {between} extensions 10 {between}, 20 to 30, {between} 40 [(o) = 1, (o) = 2]; extensions 50, 60; }}"
            );
            let file = protox::file::File::from_source("a", &without_copies(&text).unwrap()).unwrap();
            let message = &file.file_descriptor_proto().message_type[0];
            assert_eq!(message.extension_range.iter().map(|it| it.start()).collect::<Vec<_>>(), [10, 50, 60], "{text}");
            assert_eq!(message.field[0].name(), "extensions");
        }
    }
}
