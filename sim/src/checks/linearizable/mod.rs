//! Checks linearizability: a single log that executes one call at a time could have given all the responses. [`floors`]
//! checks a lower bound for each response, which gives clear messages. [`search`] looks for a valid order of the calls.

mod floors;
mod search;
#[cfg(all(test, not(madsim)))]
mod second_opinion;

use crate::history::{History, Violation};

pub fn check(history: &History) -> Result<(), Violation> {
    floors::check(history)?;
    search::check(history)
}
