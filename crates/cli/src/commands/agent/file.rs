//! Reads the configuration file into names and values. `layers.rs` checks them.

// These lints are for the log's files. The configuration file is the user's.
#![allow(clippy::disallowed_methods)]

use super::error::BadSetting;
use super::source::Source;
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

#[derive(Debug)]
pub struct File {
    pub path: PathBuf,
    pub values: BTreeMap<String, Json>,
}

impl File {
    /// # Errors
    /// If the file cannot be read, or does not have the format of its extension.
    pub fn read(path: &Path, from: Source) -> Result<File, BadSetting> {
        let unparseable = |format, message: String| BadSetting::Unparseable {
            path: path.to_owned(),
            format,
            // The parser adds a hint for programmers.
            message: message.trim_end().replace(", set DuplicateKeyPolicy in Options if acceptable", ""),
        };
        let read = || {
            let unreadable = |error| BadSetting::Unreadable { path: path.to_owned(), from, error };
            std::fs::read_to_string(path).map_err(unreadable)
        };
        let whole: Json = match path.extension().and_then(|extension| extension.to_str()) {
            Some("yaml" | "yml") => {
                serde_saphyr::from_str(&read()?).map_err(|it| unparseable("YAML", it.to_string()))?
            }
            Some("toml") => toml::from_str(&read()?).map_err(|it| unparseable("TOML", it.to_string()))?,
            _ => return Err(BadSetting::Extension { path: path.to_owned() }),
        };

        let found = match whole {
            Json::Object(values) => {
                return Ok(File { path: path.to_owned(), values: values.into_iter().collect() });
            }
            // The file has only comments.
            Json::Null => return Ok(File { path: path.to_owned(), values: BTreeMap::new() }),
            Json::Array(_) => "a list",
            Json::String(_) => "text",
            Json::Number(_) => "a number",
            Json::Bool(_) => "true or false",
        };
        Err(BadSetting::NoSettings { path: path.to_owned(), found })
    }
}
