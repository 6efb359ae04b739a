//! After a restart, a node serves at least the acknowledged records and at most the records that clients tried to
//! produce. The supervisor checks during the run that a start is refused only if synced bytes were damaged.

use crate::history::{History, Violation};

pub fn check(history: &History) -> Result<(), Violation> {
    for restart in &history.restarts {
        let what = if restart.next_offset < restart.acked_next_offset {
            format!("serves up to offset {}, but {} was acked", restart.next_offset, restart.acked_next_offset)
        } else if restart.next_offset > restart.tried_records {
            format!(
                "serves up to offset {}, but only {} records were tried",
                restart.next_offset, restart.tried_records
            )
        } else if restart.first_offset > history.trimmed_to(restart.at_ns) {
            format!(
                "serves from offset {} on, but only {} was trimmed",
                restart.first_offset,
                history.trimmed_to(restart.at_ns)
            )
        } else if restart.first_offset < restart.trims_done {
            format!("serves from offset {} on, but {} was trimmed", restart.first_offset, restart.trims_done)
        } else {
            continue;
        };
        return Err(Violation {
            check: "recovery",
            what: format!("a restart of node {} {what}", restart.node),
            at_ns: Some(restart.at_ns),
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::history::{History, RestartOffsets};

    fn restart(first_offset: u64, next_offset: u64) -> History {
        let acked_next_offset = 5;
        let tried_records = 7;
        let trims_done = 0;
        let restarted = RestartOffsets {
            node: 1,
            at_ns: 1,
            first_offset,
            next_offset,
            acked_next_offset,
            tried_records,
            trims_done,
        };
        History { restarts: vec![restarted], ..History::default() }
    }

    #[test]
    fn a_restart_between_acked_and_tried_passes() {
        assert!((5..=7).all(|next| check(&restart(0, next)).is_ok()));
    }

    #[test]
    fn canaries_less_than_acked_more_than_tried_and_a_start_that_moved() {
        assert!(check(&restart(0, 4)).is_err());
        assert!(check(&restart(0, 8)).is_err());
        assert!(check(&restart(1, 6)).is_err());
    }

    #[test]
    fn canary_a_trim_that_was_forgotten() {
        let mut history = restart(0, 6);
        history.restarts[0].trims_done = 1;
        history.trims_done = 1;
        assert!(check(&history).is_err());
    }
}
