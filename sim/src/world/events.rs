//! Records what happens in a run: events for the trace, counts of faults and rare states, and violations of checks.
//! Events and counts also advance the list of what a scenario expects.

use super::{World, WorldState, now_ns};
use crate::history::Violation;
use crate::model::{Mismatch, Model};
use crate::plan::is_counted;

impl WorldState {
    /// Adds a line to the trace, and compares it with the next event that a scenario expects.
    pub fn event(&mut self, line: String) {
        // A line that only mentions a word such as "trim" does not show that the state of that name occurred.
        self.advance_scenario(|expected| line.contains(expected) && !is_counted(expected));
        self.trace.event(now_ns(), line);
    }

    /// Counts one occurrence of a fault or rare state.
    pub fn count(&mut self, what: &str) {
        *self.fired.entry(what.to_owned()).or_default() += 1;
        self.advance_scenario(|expected| expected == what);
    }

    /// Adds counts that another part of the simulation kept during the run.
    pub fn add_count(&mut self, what: &str, times: u64) {
        *self.fired.entry(what.to_owned()).or_default() += times;
        self.advance_scenario(|expected| expected == what);
    }

    /// As [`WorldState::count`], for an event on this node.
    pub fn count_on(&mut self, what: &str, number: Option<u32>) {
        self.advance_scenario(|expected| number.is_some_and(|number| expected == format!("{what} on node {number}")));
        self.count(what);
    }

    fn advance_scenario(&mut self, has_happened: impl Fn(&str) -> bool) {
        if self.expected.front().is_some_and(|expected| has_happened(expected)) {
            self.expected.pop_front();
        }
    }
}

impl World {
    pub fn event(&self, line: impl Into<String>) {
        self.lock().event(line.into());
    }

    pub fn count(&self, what: &str) {
        self.lock().count(what);
    }

    /// Fails the run with a violation of the named check. The caller continues.
    pub fn fail(&self, check: &'static str, what: impl Into<String>) {
        let what = what.into();
        let at_ns = now_ns();
        self.event(format!("complaint for {check}: {what}"));
        self.lock().history.violations.push(Violation { check, what, at_ns: Some(at_ns) });
    }

    /// Fails the run if `result` is a mismatch. Does nothing after an earlier violation, which may have caused it.
    pub fn check(&self, result: Result<(), Mismatch>) {
        if let Err(Mismatch { check, what }) = result
            && !self.has_failed()
        {
            self.fail(check, what);
        }
    }

    /// Compares a response with the model. `request` describes what a client has asked. Real processes have no model.
    pub fn verify(
        &self,
        check: &'static str,
        request: std::fmt::Arguments<'_>,
        compare: impl FnOnce(&mut Model) -> Result<(), String>,
    ) {
        if cfg!(madsim) {
            let compared = compare(&mut self.lock().model);
            self.check(compared.map_err(|wrong| Mismatch { check, what: format!("{request}: {wrong}") }));
        }
    }

    /// Whether a check has already failed. The run may then end early.
    pub fn has_failed(&self) -> bool {
        !self.lock().history.violations.is_empty()
    }
}
