//! Reads the configuration file into names and values. `layers.rs` checks them.

use super::error::SettingError;
use super::source::SettingSource;
use seedlog_runtime::text;
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

#[derive(Debug)]
pub struct ConfigFile {
    pub path: PathBuf,
    pub values: BTreeMap<String, Json>,
}

impl ConfigFile {
    /// # Errors
    /// If the file cannot be read, or does not have the format of its extension.
    pub fn read(path: &Path, from: SettingSource) -> Result<ConfigFile, SettingError> {
        let unparseable = |format, message: String| SettingError::Unparseable {
            path: path.to_owned(),
            format,
            // Remove the parser's hint about its own options, which users cannot set.
            message: message.trim_end().replace(", set DuplicateKeyPolicy in Options if acceptable", ""),
        };
        let read = || {
            let unreadable = |error| SettingError::Unreadable { path: path.to_owned(), from, error };
            let content = text::read_file(path).map_err(unreadable)?;
            // Only a comment may have characters of another encoding.
            let checked =
                content.lines().filter(|line| !line.trim_start().starts_with('#')).try_for_each(text::check_decoded);
            checked.map(|()| content).map_err(|error| SettingError::Encoding { path: path.to_owned(), error })
        };
        let whole: Json = match path.extension().map(|it| it.to_string_lossy().to_lowercase()).as_deref() {
            Some("yaml" | "yml") => {
                let mut documents: Vec<Json> =
                    serde_saphyr::from_multiple(&read()?).map_err(|it| unparseable("YAML", it.to_string()))?;
                if documents.len() > 1 {
                    let found = "several YAML documents: remove the line `---` between them";
                    return Err(SettingError::NoSettings { path: path.to_owned(), found });
                }
                documents.pop().unwrap_or_default()
            }
            Some("toml") => toml::from_str(&read()?).map_err(|it| unparseable("TOML", it.to_string()))?,
            _ => return Err(SettingError::Extension { path: path.to_owned() }),
        };

        let found = match whole {
            Json::Object(values) => {
                return Ok(ConfigFile { path: path.to_owned(), values: values.into_iter().collect() });
            }
            // The file has only comments.
            Json::Null => return Ok(ConfigFile { path: path.to_owned(), values: BTreeMap::new() }),
            Json::Array(_) => "a list",
            Json::String(_) => "text",
            Json::Number(_) => "a number",
            Json::Bool(_) => "true or false",
        };
        Err(SettingError::NoSettings { path: path.to_owned(), found })
    }
}
