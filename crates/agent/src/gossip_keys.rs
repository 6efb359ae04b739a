//! Reads the gossip keys from a file, and reloads them when it changes.

use seedlog_gossip::{BadKeys, Keys};
use seedlog_runtime::disk::Disk;
use seedlog_runtime::watched_files::{UnreadableFile, WatchedFiles};
use seedlog_runtime::{supervisor, watch};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Why the key file cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadKeyFile {
    #[error(transparent)]
    Unreadable(#[from] UnreadableFile),
    #[error("{}: {error}", path.display())]
    Keys { path: PathBuf, error: BadKeys },
}

/// The keys in the file, now and after each change, for [`Config::gossip_keys`](crate::Config::gossip_keys). If the
/// file is broken later, the old keys stay in use, and an error is logged.
///
/// # Errors
/// If the file cannot be read, or a line is not a valid key.
pub async fn watch_gossip_keys(disk: Arc<dyn Disk>, path: PathBuf) -> Result<watch::Receiver<Keys>, BadKeyFile> {
    let (file, contents) = WatchedFiles::open(disk, vec![path.clone()]).await?;
    let (sender, keys) = watch::channel(parse(&path, &contents)?);

    supervisor::spawn_restarting_with("gossip key reload", (file, path, sender), reload_on_change);
    Ok(keys)
}

async fn reload_on_change(mut kept: supervisor::KeptState<(WatchedFiles, PathBuf, watch::Sender<Keys>)>) {
    let (file, path, sender) = &mut *kept;
    loop {
        let contents = file.changed().await.map_err(BadKeyFile::from);
        let keys = contents.and_then(|contents| parse(path, &contents));
        file.note_rejection(keys.as_ref().err());
        match keys {
            Ok(keys) => sender.send(keys),
            Err(error) => tracing::error!(%error, "the new gossip keys are not used; the old ones stay in use"),
        }
    }
}

fn parse(path: &Path, contents: &[String]) -> Result<Keys, BadKeyFile> {
    Keys::parse(&contents.concat()).map_err(|error| BadKeyFile::Keys { path: path.to_owned(), error })
}
