//! Loads the casbin model and policy from their files, and reloads them when they change.

use crate::acl::{Acl, WeakAcl};
use crate::policy::BadPolicy;
use seedlog_runtime::disk::Disk;
use seedlog_runtime::supervisor::{KeptState, spawn_restarting_with};
use seedlog_runtime::watched_files::{UnreadableFile, WatchedFiles};
use std::path::PathBuf;
use std::sync::Arc;

/// Where the model and the policy are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyFiles {
    pub model: PathBuf,
    pub policy: PathBuf,
}

/// Why the access control list cannot be loaded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadFile {
    #[error("access control: {0}")]
    Unreadable(#[from] UnreadableFile),
    #[error("{}: {error}", path.display())]
    Policy { path: PathBuf, error: BadPolicy },
}

impl Acl {
    /// Reads the files, and reads them again after each change until the last clone of the result is dropped. If they
    /// are broken then, the old policy stays in effect, and an error is logged and counted.
    ///
    /// # Errors
    /// If a file cannot be read, or has an error.
    pub async fn open(disk: Arc<dyn Disk>, files: PolicyFiles) -> Result<Acl, BadFile> {
        let paths = vec![files.model.clone(), files.policy.clone()];
        let (watched, read) = WatchedFiles::open(disk, paths).await?;
        let [model, policy] = model_and_policy(read);
        let acl = seedlog_runtime::blocking(move || Acl::new(&model, &policy)).await;
        let acl = acl.map_err(|error| files.error_with_path(error))?;
        files.log_slips(&acl);

        spawn_restarting_with("policy reload", (acl.downgrade(), files, watched), reload_on_change);
        Ok(acl)
    }
}

impl PolicyFiles {
    fn log_slips(&self, acl: &Acl) {
        for slip in acl.slips() {
            tracing::warn!("{}: {slip}", self.policy.display());
        }
    }

    fn error_with_path(&self, error: BadPolicy) -> BadFile {
        let path = if matches!(error, BadPolicy::Model(_)) { &self.model } else { &self.policy };
        BadFile::Policy { path: path.clone(), error }
    }
}

async fn reload_on_change(mut kept: KeptState<(WeakAcl, PolicyFiles, WatchedFiles)>) {
    let (acl, files, watched) = &mut *kept;
    loop {
        let read = watched.changed().await;
        let Some(acl) = acl.upgrade() else { return };

        let replaced = match read {
            Ok(read) => {
                let [model, policy] = model_and_policy(read);
                let replaced = seedlog_runtime::blocking(move || acl.replace(&model, &policy).map(|()| acl)).await;
                replaced.map(|acl| files.log_slips(&acl)).map_err(|error| files.error_with_path(error))
            }
            Err(error) => {
                acl.count_rejected();
                Err(error.into())
            }
        };

        watched.note_rejection(replaced.as_ref().err());
        match replaced {
            Ok(()) => tracing::info!("reloaded the access control list"),
            Err(error) => tracing::error!(%error, "cannot reload the access control list; keeping the previous one"),
        }
    }
}

fn model_and_policy(read: Vec<String>) -> [String; 2] {
    read.try_into().expect("two files were read")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::tests::POLICY;
    use crate::{Action, Identity, MODEL};
    use seedlog_runtime::clock;
    use seedlog_runtime::disk::{OpenMode, SimDisk};
    use std::path::Path;
    use std::time::Duration;

    fn write(disk: &SimDisk, path: &str, text: &str) {
        disk.remove_if_exists(Path::new(path)).unwrap();
        disk.open(Path::new(path), OpenMode::CreateNew).unwrap().write_all_at(text.as_bytes(), 0).unwrap();
    }

    #[tokio::test]
    async fn a_changed_policy_comes_into_force_and_a_broken_one_does_not() {
        let disk = SimDisk::new(1);
        let files = PolicyFiles { model: "/model.conf".into(), policy: "/policy.csv".into() };
        let open = || Acl::open(Arc::new(disk.clone()), files.clone());
        let error = open().await.map(drop).unwrap_err().to_string();
        assert!(error.starts_with("access control: cannot read /model.conf: "), "{error}");
        write(&disk, "/model.conf", MODEL);
        write(&disk, "/policy.csv", "p, root\n");
        let error = open().await.map(drop).unwrap_err().to_string();
        assert!(error.starts_with("/policy.csv: line 1 of the policy, \"p, root\", cannot be used"), "{error}");
        write(&disk, "/policy.csv", POLICY);
        let acl = open().await.unwrap();
        let until = async |policy: &str, is_done: &dyn Fn() -> bool| {
            write(&disk, "/policy.csv", policy);
            while !is_done() {
                clock::sleep(Duration::from_millis(20)).await;
            }
        };
        let allows = |who| acl.allows(&Identity::new(who), Action::Produce, "");
        assert!(allows("root") && !allows("web"));
        until("p, web", &|| acl.counters().policies_rejected == 1).await;
        assert!(allows("root") && !allows("web"));
        until("p, web, *, produce", &|| acl.counters().policies_replaced == 1).await;
        assert!(!allows("root") && allows("web"));
    }
}
