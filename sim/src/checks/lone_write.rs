//! After heal, a single record is acknowledged promptly, and ends a wait at the end of the log.
//!
//! After a damaged message, the deadline counts from the end of the sender's backoff.

use crate::history::{Outcome, Produce};

/// # Errors
/// A description of what is wrong.
pub fn check(call: &Produce, has_woken_reader: bool, backoff_end_ns: u64, latency_ns_max: u64) -> Result<(), String> {
    let began_ns = call.called_ns.max(backoff_end_ns);
    match call.outcome {
        Outcome::Acked { at_ns, .. } if at_ns > began_ns + latency_ns_max => {
            Err(format!("after heal, a single record was acknowledged only after {} ns", at_ns - call.called_ns))
        }
        // A forwarded call and a wait can time out during the backoff.
        _ if backoff_end_ns > call.called_ns => Ok(()),
        Outcome::Acked { .. } if has_woken_reader => Ok(()),
        Outcome::Acked { .. } => Err("the next record did not end a wait at the end of the log".to_owned()),
        ref outcome => Err(format!("after heal, a single record was not acknowledged: {outcome:?}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(acked_ns: Option<u64>) -> Produce {
        let outcome = acked_ns.map_or(Outcome::Unknown, |at_ns| Outcome::Acked { first_offset: 0, at_ns });
        Produce { called_ns: 100, outcome, ..Produce::default() }
    }

    #[test]
    fn canary_a_late_or_missing_acknowledgement_and_a_reader_that_sleeps_on() {
        assert_eq!(check(&call(Some(110)), true, 0, 10), Ok(()));
        assert!(check(&call(Some(111)), true, 0, 10).is_err());
        assert!(check(&call(None), true, 0, 10).is_err());
        assert!(check(&call(Some(110)), false, 0, 10).is_err());
    }

    /// Seed 7301424: after two damaged appends, the leader backed off for 4.5 s.
    #[test]
    fn a_backoff_extends_the_deadline() {
        assert_eq!(check(&call(Some(510)), false, 500, 10), Ok(()));
        assert_eq!(check(&call(None), false, 500, 10), Ok(()));
        assert!(check(&call(Some(511)), true, 500, 10).is_err());
    }
}
