//! [`StartupFileWatcher`] periodically checks the files that a node needs in order to start, such as `identity` and its
//! certificates. A running node can work without them, so damage would otherwise go unnoticed until a restart.

use seedlog_agent::check_small_files;
use seedlog_log::OpenError;
use seedlog_runtime::disk::{DiskError, RealDisk};
use seedlog_runtime::{Mutex, blocking, clock};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_secs(3);

type FileCheck = Arc<dyn Fn() -> Option<String> + Send + Sync>;

/// Holds a description of the damage that the latest check found, if any.
#[derive(Debug, Default)]
pub struct StartupFileWatcher(Mutex<Option<String>>);

impl StartupFileWatcher {
    /// Checks the data directory `dir` of a started node until this value is dropped. `unusable_file` checks the files
    /// of its configuration, and may block.
    pub fn watch(self: &Arc<StartupFileWatcher>, dir: &Path, unusable_file: FileCheck) {
        let files = Arc::downgrade(self);
        let dir = dir.to_owned();
        let check = move || check_periodically(files.clone(), dir.clone(), unusable_file.clone());
        seedlog_runtime::supervisor::spawn_restarting("file check", check);
    }

    pub fn damage(&self) -> Option<String> {
        self.0.lock().clone()
    }
}

async fn check_periodically(files: Weak<StartupFileWatcher>, dir: PathBuf, unusable_file: FileCheck) {
    loop {
        let dir = dir.clone();
        let checked = blocking(move || check_small_files(Arc::new(RealDisk), &dir)).await;
        let unusable_file = unusable_file.clone();
        let unusable = blocking(move || unusable_file()).await;
        let Some(files) = files.upgrade() else { return };
        let damage = match checked {
            Err(OpenError::DamagedFile { path, what }) => {
                Some(format!("the node cannot start again, because {} is damaged: {what}", path.display()))
            }
            Err(OpenError::Io { error, .. }) if DiskError::is_device_error(&error) => {
                Some(format!("the node cannot start again, because its disk is failing: {error}"))
            }
            // A lack of file descriptors, for example, is not damage.
            _ => unusable.map(|why| format!("the node would not work after a restart: {why}")),
        };
        let before = std::mem::replace(&mut *files.0.lock(), damage.clone());
        if let Some(damage) = damage.filter(|damage| Some(damage) != before.as_ref()) {
            tracing::error!("{damage}; see `seedlog doctor`");
        }
        drop(files);
        clock::sleep(CHECK_INTERVAL).await;
    }
}
