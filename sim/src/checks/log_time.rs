//! One wrong clock does not put the log's time ahead: append times follow the clocks of a majority.

use crate::history::{History, Violation};

/// How far an append time may be ahead of the true time: the guaranteed minute, plus a margin because the clocks of the
/// other nodes may have run 25% too fast for a while.
const AHEAD_MS_MAX: i64 = 60_000 + 15_000;

pub fn check(history: &History) -> Result<(), Violation> {
    if history.clocks_mislead {
        return Ok(());
    }

    // Append times never decrease, so the last one is the highest.
    let Some(last) = history.final_records.last() else { return Ok(()) };
    check_time(last.append_time_ms, history.began_ms, last.at_ns).map_err(|what| Violation {
        check: "log time",
        what: format!("at offset {}, {what}", last.offset),
        at_ns: None,
    })
}

/// Checks an append time that exists `at_ns` after the start of the run, which was at `began_ms`.
pub fn check_time(append_time_ms: i64, began_ms: i64, at_ns: u64) -> Result<(), String> {
    match append_time_ms - began_ms - (at_ns / 1_000_000) as i64 {
        ..=AHEAD_MS_MAX => Ok(()),
        ahead_ms => Err(format!("the append time is {ahead_ms} ms ahead, although most clocks are right")),
    }
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::checks::sample::history;

    fn ahead(ms: i64, clocks_mislead: bool) -> bool {
        let mut history = history(&[(0, &["a"])], &[], &["a"]);
        history.began_ms = 1_000_000;
        history.final_records[0].append_time_ms = 1_000_000 + ms;
        history.clocks_mislead = clocks_mislead;
        check(&history).is_ok()
    }

    #[test]
    fn a_minute_is_allowed_and_with_several_wrong_clocks_anything() {
        assert!(ahead(60_000, false) && ahead(3_600_000, true));
    }

    #[test]
    fn canary_a_log_that_follows_one_wrong_clock() {
        assert!(!ahead(3_600_000, false));
    }
}
