//! The lines of a policy file.

/// A `p` line or a `g` line.
pub struct PolicyLine {
    pub number: usize,
    pub text: String,
    /// The values after the `p` or `g`.
    pub values: Vec<String>,
}

/// A spreadsheet saves an empty row as commas, and quotes a comment that has a comma.
pub fn has_content(line: &str) -> bool {
    let start = line.trim_start_matches(|character: char| character == ',' || character.is_whitespace());
    !start.is_empty() && !line.trim_start().trim_start_matches('"').starts_with('#')
}

/// The values of a line, separated by commas. A value in quotes may contain commas.
pub fn split_values(line: &str) -> Vec<String> {
    let mut values = Vec::new();
    let mut rest = line.trim();
    loop {
        let in_quotes = rest.trim_start().strip_prefix('"').and_then(|text| text.split_once('"'));
        let (quoted, after) = in_quotes.unwrap_or(("", rest));
        let Some((unquoted, next)) = after.split_once(',') else {
            values.push(quoted.to_owned() + after.trim());
            return values;
        };
        values.push(quoted.to_owned() + unquoted.trim());
        rest = next;
    }
}
