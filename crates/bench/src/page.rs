//! Writes the tables of a benchmark into a page.

use crate::error::{BenchError, io};
use std::path::Path;

const END: &str = "<!-- end -->";

/// Replaces the text between the line `<!-- ci/bench NAME -->` and the next line `<!-- end -->`.
pub fn put(path: &Path, name: &str, text: &str) -> Result<(), BenchError> {
    let whole = std::fs::read_to_string(path).map_err(io(path.display()))?;
    let new = between(&whole, name, text).map_err(|line| BenchError::NoMarker { path: path.to_owned(), line })?;
    std::fs::write(path, new).map_err(io(path.display()))
}

/// # Errors
/// The marker line that is missing.
fn between(whole: &str, name: &str, text: &str) -> Result<String, String> {
    let begin = format!("<!-- ci/bench {name} -->");
    let (before, rest) = whole.split_once(&begin).ok_or(&begin)?;
    let (_, after) = rest.split_once(END).ok_or(END)?;
    Ok(format!("{before}{begin}\n\n{text}\n{END}{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_text_between_the_markers_is_replaced() {
        let page = "<!-- ci/bench kafka -->\na\n<!-- end -->\n<!-- ci/bench peers -->\nold\n<!-- end -->\nb\n";
        let new = between(page, "peers", "new\n").unwrap();
        assert_eq!(new, page.replace("old", "\nnew\n"));
        assert_eq!(between(&new, "peers", "new\n").unwrap(), new);
        assert_eq!(between(page, "topics", "new").unwrap_err(), "<!-- ci/bench topics -->");
        assert_eq!(between("<!-- ci/bench peers -->", "peers", "new").unwrap_err(), END);
    }
}
