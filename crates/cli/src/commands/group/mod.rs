//! `seedlog group`: lists, describes and deletes consumer groups, and resets their offsets.

pub mod delete;
mod plan;
mod position;
pub mod seek;
pub mod show;

/// Reads the name of a group from the command line.
pub fn parse_name(given: &str) -> Result<String, String> {
    seedlog_client::check_group_name(given).map(|()| given.to_owned()).map_err(|error| error.to_string())
}
