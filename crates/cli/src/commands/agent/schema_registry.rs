//! Creates the client of the schema registry from its settings. The files are read once, when the node starts.

use super::error::SettingError;
use super::layers::Setting;
use super::settings::Settings;
use crate::args::password;
use seedlog_runtime::{text, tls};
use seedlog_schemas::{BadRegistrySettings, HttpRegistry, RegistrySettings, SchemaRegistry};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// An optional setting that names a file.
struct FileSetting<'a> {
    name: &'static str,
    given: Option<&'a Setting<PathBuf>>,
}

impl Settings {
    /// # Errors
    /// If a setting is invalid, or if a file is named without a registry.
    pub fn open_schema_registry(&self) -> Result<Option<Arc<dyn SchemaRegistry>>, SettingError> {
        let given = self.schema_registry_credentials_file.as_ref();
        let credentials = FileSetting { name: "schema-registry-credentials-file", given };
        let ca = FileSetting { name: "schema-registry-ca-file", given: self.schema_registry_ca_file.as_ref() };

        let Some(url) = &self.schema_registry else {
            let error = [credentials, ca].iter().find_map(|file| file.error("it needs schema-registry"));
            return error.map_or(Ok(None), Err);
        };
        let settings = RegistrySettings {
            url: url.value.0.clone(),
            credentials: credentials.read(read_credentials)?,
            ca_pem: ca.read(|path| tls::read_pem(path).map_err(|error| error.to_string()))?.map(String::into_bytes),
        };

        let registry = HttpRegistry::new(&settings).map_err(|bad| {
            let why = bad.to_string();
            let of_file = match bad {
                BadRegistrySettings::Credentials => credentials.error(&why),
                BadRegistrySettings::Ca => ca.error(&why),
                _ => None,
            };
            of_file.unwrap_or(SettingError::Invalid { name: "schema-registry", from: url.from.clone(), why })
        })?;
        Ok(Some(Arc::new(registry)))
    }
}

impl FileSetting<'_> {
    fn read(&self, read: fn(&Path) -> Result<String, String>) -> Result<Option<String>, SettingError> {
        let Some(Setting { value: path, from }) = self.given else { return Ok(None) };
        read(path).map(Some).map_err(|why| SettingError::Invalid { name: self.name, from: from.clone(), why })
    }

    /// An error about this setting, if it is given.
    fn error(&self, why: &str) -> Option<SettingError> {
        Some(SettingError::Invalid { name: self.name, from: self.given?.from.clone(), why: why.to_owned() })
    }
}

fn read_credentials(path: &Path) -> Result<String, String> {
    password::single_line(text::read_file(path)).map_err(|why| format!("cannot read {}: {why}", path.display()))
}
