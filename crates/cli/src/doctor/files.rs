//! [`SmallFiles`]: watches the files that a running node never reads, and that its next start needs.

use seedlog_agent::check_small_files;
use seedlog_log::OpenError;
use seedlog_runtime::disk::RealDisk;
use seedlog_runtime::{blocking, clock};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

const EVERY: Duration = Duration::from_secs(3);

/// The damage that the last check has found.
#[derive(Debug, Default)]
pub struct SmallFiles(Mutex<Option<String>>);

impl SmallFiles {
    /// Checks the data directory `dir` until the result is dropped.
    pub fn watch(dir: &Path) -> Arc<SmallFiles> {
        let files = Arc::new(SmallFiles::default());
        drop(seedlog_runtime::spawn(check(Arc::downgrade(&files), dir.to_owned())));
        files
    }

    pub fn damage(&self) -> Option<String> {
        self.0.lock().expect("no holder panics").clone()
    }
}

async fn check(files: Weak<SmallFiles>, dir: PathBuf) {
    // The files of a new node do not exist yet.
    let mut were_sound = false;
    loop {
        let dir = dir.clone();
        let checked = blocking(move || check_small_files(Arc::new(RealDisk), &dir)).await;
        let Some(files) = files.upgrade() else { return };
        were_sound |= checked.is_ok();
        let damage = match checked {
            Err(OpenError::DamagedFile { path, what }) if were_sound => {
                Some(format!("the node cannot start again, because {} is damaged: {what}", path.display()))
            }
            // A lack of file descriptors, for example, is no damage.
            _ => None,
        };
        let before = std::mem::replace(&mut *files.0.lock().expect("no holder panics"), damage.clone());
        if let Some(damage) = damage.filter(|damage| Some(damage) != before.as_ref()) {
            tracing::error!("{damage}; see `seedlog doctor`");
        }
        drop(files);
        clock::sleep(if were_sound { EVERY } else { EVERY / 10 }).await;
    }
}
