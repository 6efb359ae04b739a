//! The file of connection profiles: the addresses, the user and the files with which commands reach a cluster.

// Only the log's files must be accessed through the runtime's disk.
#![allow(clippy::disallowed_methods)]

use crate::failure::Failure;
use seedlog_runtime::text;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::PathBuf;

/// The value of `--profile` and of `seedlog profile use` that means no profile.
pub const NO_PROFILE: &str = "none";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ProfileFile {
    /// The profile that applies without `--profile`.
    pub current: Option<String>,
    pub profiles: BTreeMap<String, Profile>,
}

/// The fields have the names of their flags.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Profile {
    pub addr: Vec<String>,
    pub tls_ca: Option<PathBuf>,
    pub tls_cert: Option<PathBuf>,
    pub tls_key: Option<PathBuf>,
    pub user: Option<String>,
    pub password_file: Option<PathBuf>,
    pub token_file: Option<PathBuf>,
}

impl ProfileFile {
    /// `None` if the user has no home directory.
    fn path() -> Option<PathBuf> {
        let chosen = std::env::var_os("XDG_CONFIG_HOME").filter(|dir| !dir.is_empty()).map(PathBuf::from);
        Some(chosen.or_else(|| Some(std::env::home_dir()?.join(".config")))?.join("seedlog/profiles.toml"))
    }

    pub fn read() -> Result<ProfileFile, Failure> {
        // After `sudo -u seedlog`, the home directory can be that of another user.
        let Some(path) = ProfileFile::path().filter(|path| path.exists()) else { return Ok(ProfileFile::default()) };
        let unreadable = |why: String| Failure::usage(format!("cannot read {}: {}", path.display(), why.trim_end()));
        let content = text::read_file(&path).map_err(|error| unreadable(error.to_string()))?;
        text::check_decoded(&content).map_err(|error| unreadable(error.to_string()))?;
        toml::from_str(&content).map_err(|error| unreadable(error.to_string()))
    }

    pub fn save(&self) -> Result<(), Failure> {
        let path = ProfileFile::path().ok_or_else(|| Failure::new("neither XDG_CONFIG_HOME nor HOME is set"))?;
        let replace = || {
            let dir = path.with_file_name("");
            std::fs::create_dir_all(&dir)?;
            let mut file = tempfile::NamedTempFile::new_in(dir)?;
            file.write_all(toml::to_string(self).map_err(io::Error::other)?.as_bytes())?;
            file.as_file().sync_all()?;
            file.persist(&path).map(drop).map_err(|failed| failed.error)
        };
        replace().map_err(|error| Failure::new(format!("cannot write {}: {error}", path.display())))
    }

    pub fn get(&self, name: &str) -> Result<&Profile, Failure> {
        let unknown = || Failure::usage(format!("there is no profile {name:?}; see `seedlog profile list`"));
        self.profiles.get(name).ok_or_else(unknown)
    }
}
