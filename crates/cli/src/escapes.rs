//! The escapes in `consume --format` and `produce --key-delimiter`, as kcat has them.

/// The byte that a backslash before `letter` stands for.
pub fn escaped(letter: u8) -> Option<u8> {
    Some(match letter {
        b'n' => b'\n',
        b't' => b'\t',
        b'r' => b'\r',
        b'0' => 0,
        b'\\' => b'\\',
        _ => return None,
    })
}

/// Replaces the escapes in `text`. Any other backslash stands for itself.
pub fn unescaped(text: &str) -> Vec<u8> {
    let mut bytes = text.bytes().peekable();
    let next = || match bytes.next()? {
        b'\\' => bytes.next_if(|letter| escaped(*letter).is_some()).map_or(Some(b'\\'), escaped),
        byte => Some(byte),
    };
    std::iter::from_fn(next).collect()
}
