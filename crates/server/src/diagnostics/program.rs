//! [`Program`]: what a node cannot know about itself, but the program that runs it can: the log lines, the settings and
//! the machine.

use seedlog_api::v1::{Certainty, Finding, Setting};

pub trait Program: std::fmt::Debug + Send + Sync {
    /// Changes the levels of the log, as `SetLogLevels` describes, and returns the levels in force.
    ///
    /// # Errors
    /// The first wrong level, and what is valid. Then nothing has changed.
    fn set_log_levels(&self, levels: &[String]) -> Result<String, String>;

    /// The newest lines of the log. No line has a record's key or value.
    fn log_lines(&self) -> Vec<String>;

    /// The settings that have a value. A setting names files and does not show their content.
    fn settings(&self) -> Vec<Setting>;

    /// What is wrong with the node's files and its machine. `reserve_bytes` is its current disk reserve. Blocks.
    fn findings(&self, reserve_bytes: u64) -> Vec<Finding>;

    /// Why the node could not start again, as it was some seconds ago. Does not block.
    fn damaged_file(&self) -> Option<String>;
}

/// The reason of a finding about a file that the next start needs. A scrub reports it, too.
pub const FILE_DAMAGED: &str = "FILE_DAMAGED";

/// `what` is wrong, and `advice` says what to do.
pub fn finding(reason: &str, certainty: Certainty, what: impl Into<String>, advice: impl Into<String>) -> Finding {
    Finding { reason: reason.to_owned(), certainty: certainty.into(), what: what.into(), advice: advice.into() }
}
