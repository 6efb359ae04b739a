//! Backslash escapes, such as `\n`, in `consume --format` and `produce --key-delimiter`. They follow those of kcat.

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
    let mut unescaped = Vec::new();
    while let Some(byte) = bytes.next() {
        if byte == b'\\'
            && let Some(replacement) = bytes.peek().copied().and_then(escaped)
        {
            bytes.next();
            unescaped.push(replacement);
        } else {
            unescaped.push(byte);
        }
    }
    unescaped
}
