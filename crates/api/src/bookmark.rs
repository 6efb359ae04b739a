//! The text form of a [`Bookmark`], for headers, error details and files: `RUN_ID-TERM-INDEX`.

use crate::ApiError;
use crate::v1::Bookmark;
use std::fmt;
use std::str::FromStr;

/// The metadata key of a consume stream's first bookmark.
pub const BOOKMARK: &str = "seedlog-bookmark";

/// The maximum number of bookmarks in one request.
pub const BOOKMARKS_MAX: usize = 64;

impl fmt::Display for Bookmark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}-{}", self.run_id, self.term, self.index)
    }
}

impl FromStr for Bookmark {
    type Err = ApiError;

    fn from_str(text: &str) -> Result<Bookmark, ApiError> {
        parse(text).ok_or_else(|| ApiError::Malformed {
            what: format!("{text:?} is not a bookmark: expected RUN_ID-TERM-INDEX, such as 00c0ffee00c0ffee-1-42"),
        })
    }
}

fn parse(text: &str) -> Option<Bookmark> {
    let (run_id, rest) = text.split_once('-')?;
    let (term, index) = rest.split_once('-')?;
    let run_id = u64::from_str_radix(run_id, 16).ok()?;
    Some(Bookmark { run_id, term: term.parse().ok()?, index: index.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bookmark_is_parsed_from_its_text() {
        let bookmark = Bookmark { run_id: 0xc0ffee, term: 12, index: u64::MAX };
        assert_eq!(bookmark.to_string(), "0000000000c0ffee-12-18446744073709551615");
        assert_eq!(bookmark.to_string().parse(), Ok(bookmark));
        for bad in ["", "1-2", "1-2-3-4", "x-2-3", "1-a-3"] {
            assert!(bad.parse::<Bookmark>().is_err(), "{bad}");
        }
    }
}
