//! Checks that a node syncs the truncation (cut) of a `.store` file before it writes past the new end. Otherwise a
//! power loss can mix old entries with new ones. Few power losses expose this, so the check looks at the order of the
//! disk operations.

use seedlog_runtime::disk::sim::DiskEvent;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// By store: the length to which it was cut since its last sync.
#[derive(Debug, Default)]
pub struct UnsyncedTruncations(BTreeMap<PathBuf, u64>);

impl UnsyncedTruncations {
    /// Checks the next operation of the disk.
    ///
    /// # Errors
    /// A description of the write that came too early.
    pub fn observe(&mut self, event: &DiskEvent) -> Result<(), String> {
        let DiskEvent { operation, path, position, .. } = event;
        match *operation {
            "set length of" if path.extension().is_some_and(|it| it == "store") => {
                self.0.insert(path.clone(), *position);
            }
            "sync" => _ = self.0.remove(path),
            // A new store replaces the old one.
            "rename" => _ = self.0.remove(&path.with_extension("")),
            "write" if self.0.get(path).is_some_and(|length| position >= length) => {
                return Err(format!("wrote to {} at {position} before it synced the cut of this file", path.display()));
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_a_cut(events: &[(&'static str, &str, u64)]) -> Result<(), String> {
        let mut cuts = UnsyncedTruncations::default();
        [("set length of", "0.store", 100)].iter().chain(events).try_for_each(|&(operation, path, position)| {
            cuts.observe(&DiskEvent { operation, path: path.into(), position, length: 0, content: 0, result: Ok(0) })
        })
    }

    #[test]
    fn a_write_may_follow_a_synced_cut_or_go_elsewhere() {
        assert_eq!(after_a_cut(&[("sync", "0.store", 0), ("write", "0.store", 100)]), Ok(()));
        assert_eq!(after_a_cut(&[("rename", "0.store.tmp", 0), ("write", "0.store", 100)]), Ok(()));
        assert_eq!(after_a_cut(&[("write", "0.store", 64), ("write", "9.store", 100)]), Ok(()));
    }

    #[test]
    fn canary_a_write_behind_a_cut_that_is_not_synced() {
        assert!(after_a_cut(&[("sync", "9.store", 0), ("write", "0.store", 100)]).is_err());
    }
}
