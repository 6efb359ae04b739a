//! Checks that all responses together are possible for one log whose clients take turns. [`floors`] gives the smallest
//! value that each response may have, and explains a violation. [`search`] looks for a valid order of the calls.

mod floors;
mod search;
#[cfg(all(test, not(madsim)))]
mod second_opinion;

use crate::history::{History, Violation};

pub fn check(history: &History) -> Result<(), Violation> {
    floors::check(history)?;
    search::check(history)
}
