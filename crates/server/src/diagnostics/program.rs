//! The interface to the program that runs the node. Logging, settings and checks of the machine belong to that program
//! (the `cli` crate), but the API exposes them for diagnosis.

use seedlog_api::v1::{Certainty, Finding, Setting};

pub trait HostProgram: std::fmt::Debug + Send + Sync {
    /// Changes the logging levels, as `SetLogLevels` describes, and returns the resulting filter.
    ///
    /// # Errors
    /// A message that names the first invalid level and the valid choices. Nothing is changed in that case.
    fn set_log_levels(&self, levels: &[String]) -> Result<String, String>;

    /// Returns the most recent log messages. They never contain a record's key or value.
    fn log_lines(&self) -> Vec<String>;

    /// Returns the settings that have a value. Files appear only by their paths, never with their content.
    fn settings(&self) -> Vec<Setting>;

    /// Checks the node's files and its machine, using blocking I/O. `reserve_bytes` is the current disk reserve.
    fn findings(&self, reserve_bytes: u64) -> Vec<Finding>;

    /// Describes a damaged file that would prevent a restart. Does not block, so the result may be some seconds old.
    fn damaged_file(&self) -> Option<String>;

    /// Whether `seedlog dev` has yet to create the topics and users of its command line. `/readyz` waits for them.
    fn is_creating_fixtures(&self) -> bool;
}

/// The reason code of a finding about a damaged file that is needed at startup. Scrubs report these findings too.
pub const FILE_DAMAGED: &str = "FILE_DAMAGED";

/// Creates a finding. `reason` is a code such as `SLOW_DISK`, `what` describes the problem, and `advice` the remedy.
pub fn finding(reason: &str, certainty: Certainty, what: impl Into<String>, advice: impl Into<String>) -> Finding {
    Finding { reason: reason.to_owned(), certainty: certainty.into(), what: what.into(), advice: advice.into() }
}
