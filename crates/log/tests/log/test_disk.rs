//! The real disk for tests: it counts open files and reads, fails reads of some files, and calls the test at a chosen moment.
//! Syncs do nothing, because no test cuts the power.

use seedlog_runtime::disk::{Disk, File, Lock, Map, OpenMode, RealDisk};
use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

type Hook = Box<dyn FnOnce() + Send>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoreCall {
    Prefetch(Range<u64>),
    Read(Range<u64>),
}

#[derive(Default)]
pub struct TestDisk {
    /// Reads of these files fail.
    pub unreadable: Mutex<BTreeSet<PathBuf>>,
    /// All files that were opened, in order.
    pub opened: Mutex<Vec<PathBuf>>,
    /// Called before the next open of this file.
    pub before_open: Mutex<Option<(PathBuf, Hook)>>,
    /// What was done with the stores, in order.
    pub store_calls: Arc<Mutex<Vec<StoreCall>>>,
    stores: Arc<()>,
    maps: Arc<()>,
}

impl TestDisk {
    /// How many stores and maps are open now.
    pub fn open_now(&self) -> (usize, usize) {
        (Arc::strong_count(&self.stores) - 1, Arc::strong_count(&self.maps) - 1)
    }

    fn is_unreadable(&self, path: &Path) -> bool {
        self.unreadable.lock().unwrap().contains(path)
    }
}

impl Disk for TestDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let hook = self.before_open.lock().unwrap().take_if(|(wanted, _)| wanted == path);
        if let Some((_, hook)) = hook {
            hook();
        }
        let file = RealDisk.open(path, mode)?;
        self.opened.lock().unwrap().push(path.to_owned());
        let is_store = path.extension().is_some_and(|extension| extension == "store");
        let counted = is_store.then(|| self.stores.clone());
        let calls = if is_store { self.store_calls.clone() } else { Arc::default() };
        Ok(Arc::new(TestFile { file, calls, is_unreadable: self.is_unreadable(path), _counted: counted }))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove(path)?;
        self.unreadable.lock().unwrap().remove(path);
        Ok(())
    }

    fn map(&self, path: &Path, len: usize) -> io::Result<Arc<dyn Map>> {
        assert!(!self.is_unreadable(path), "SIGBUS in a map of {}", path.display());
        Ok(Arc::new(TestMap { map: RealDisk.map(path, len)?, _counted: self.maps.clone() }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealDisk.rename(from, to)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        RealDisk.list(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        RealDisk.exists(path)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        RealDisk.create_dir_all(dir)
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        RealDisk.lock(path)
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        RealDisk.free_bytes(dir)
    }
}

struct TestFile {
    file: Arc<dyn File>,
    calls: Arc<Mutex<Vec<StoreCall>>>,
    is_unreadable: bool,
    _counted: Option<Arc<()>>,
}

impl File for TestFile {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        if self.is_unreadable {
            return Err(io::Error::other("Input/output error"));
        }
        self.calls.lock().unwrap().push(StoreCall::Read(position..position + buf.len() as u64));
        self.file.read_at(buf, position)
    }

    fn prefetch(&self, range: Range<u64>) {
        self.calls.lock().unwrap().push(StoreCall::Prefetch(range));
    }

    fn write_at(&self, buf: &[u8], position: u64) -> io::Result<usize> {
        self.file.write_at(buf, position)
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.file.allocate(len)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
}

struct TestMap {
    map: Arc<dyn Map>,
    _counted: Arc<()>,
}

impl Map for TestMap {
    fn len(&self) -> usize {
        self.map.len()
    }

    fn read(&self, position: usize, buf: &mut [u8]) {
        self.map.read(position, buf);
    }

    fn write(&self, position: usize, bytes: &[u8]) {
        self.map.write(position, bytes);
    }

    fn flush(&self) -> io::Result<()> {
        Ok(())
    }
}
