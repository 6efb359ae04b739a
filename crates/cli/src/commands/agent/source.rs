//! [`SettingSource`] records where the value of a setting came from, for error messages and `--print-config`.

use serde_json::{Value as Json, json};
use std::fmt;
use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SettingSource {
    Flag(&'static str),
    Environment(String),
    File(PathBuf),
    /// `seedlog dev` has chosen the value.
    Dev,
    Default,
}

impl SettingSource {
    pub fn to_json(&self) -> Json {
        match self {
            SettingSource::Flag(name) => json!({ "kind": "flag", "name": format!("--{name}") }),
            SettingSource::Environment(variable) => json!({ "kind": "environment", "name": variable }),
            SettingSource::File(path) => json!({ "kind": "file", "name": path.display().to_string() }),
            SettingSource::Dev => json!({ "kind": "dev" }),
            SettingSource::Default => json!({ "kind": "default" }),
        }
    }
}

impl fmt::Display for SettingSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SettingSource::Flag(name) => write!(f, "flag --{name}"),
            SettingSource::Environment(variable) => write!(f, "environment variable {variable}"),
            SettingSource::File(path) => write!(f, "file {}", path.display()),
            SettingSource::Dev => f.write_str("chosen by seedlog dev"),
            SettingSource::Default => f.write_str("default"),
        }
    }
}
