//! Opens and locks a node's data directory, and maintains its `identity` file. Besides the cluster and node ids, this
//! file records milestones such as "a log was created", so that a node can tell lost data from a first start.

use crate::atomic_file;
use crate::error::OpenError;
use crate::identity::{Identity, RAFT_GROUP};
use seedlog_runtime::disk::{Disk, Lock};
use seedlog_runtime::ids::ClusterId;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const MAGIC: [u8; 8] = *b"SLIDENT1";
/// The number of the data format of 0.1.0; lower ones were never released. Each later version must read this format.
const FORMAT: u32 = 12;

/// A data directory that this process uses. The directory stays locked until this value is dropped.
///
/// ```text
/// lock        locked while a process uses the directory. So is the directory itself, because files can be removed.
/// identity    | format u32 | cluster id u128 | node id u64 | flags u8 |
/// raft/0/     the log of Raft group 0, and its vote
/// ```
/// The cluster id is 0 until the node is in a cluster. The flag bits are 1 (a log was created), 2 (the node joined an
/// existing cluster), 4 (the node has been a member of its cluster) and 8 (the directory is unfinished).
pub struct DataDir {
    disk: Arc<dyn Disk>,
    root: PathBuf,
    identity: Identity,
    flags: DirectoryFlags,
    _locks: [Box<dyn Lock>; 2],
}

impl Identity {
    /// Checks that the file at `path`, which names the node `found`, belongs to this node. The default identity accepts
    /// the files of every node.
    ///
    /// # Errors
    /// [`OpenError::Foreign`] if the file belongs to another node.
    pub fn check_owner(self, path: &Path, found: Identity) -> Result<(), OpenError> {
        if self != Identity::default() && found != self {
            return Err(OpenError::Foreign { path: path.to_owned(), found, owner: self });
        }
        Ok(())
    }
}

impl DataDir {
    /// Opens the data directory `root`. Creates it, with the identity from `fresh`, if it does not exist.
    ///
    /// # Errors
    /// If another process uses the directory, if it has another format or damaged files, or if it cannot be read or
    /// written. Each error names the path. Nothing on the disk was changed.
    pub fn open(disk: &Arc<dyn Disk>, root: &Path, fresh: impl FnOnce() -> Identity) -> Result<DataDir, OpenError> {
        let locks = create_and_lock(&**disk, root)?;
        let (identity, flags) = match read(&**disk, root)? {
            Some(IdentityFile { identity, flags }) => (identity, flags),
            None => (create_identity(disk, root, fresh())?, DirectoryFlags::default()),
        };
        Ok(DataDir { disk: disk.clone(), root: root.to_owned(), identity, flags, _locks: locks })
    }

    /// Creates the data directory `root` for a node whose log the caller then writes or copies to
    /// [`DataDir::raft_dir`]. Until [`DataDir::finish`], every other use of the directory gets
    /// [`OpenError::Unfinished`], also after a crash.
    ///
    /// # Errors
    /// [`OpenError::Taken`] if `root` already has the data of a node; otherwise as [`DataDir::open`].
    pub fn create_unfinished(disk: &Arc<dyn Disk>, root: &Path, identity: Identity) -> Result<DataDir, OpenError> {
        let locks = create_and_lock(&**disk, root)?;
        if DataDir::exists(&**disk, root)? {
            read(&**disk, root)?;
            return Err(OpenError::Taken { path: root.to_owned() });
        }

        let flags = DirectoryFlags { unfinished: true, ..DirectoryFlags::default() };
        write(&**disk, root, identity, flags)?;
        let data_dir = DataDir { disk: disk.clone(), root: root.to_owned(), identity, flags, _locks: locks };
        let dir = data_dir.raft_dir();
        disk.create_dir_all(&dir).map_err(|error| OpenError::Io { what: "create", path: dir, error })?;
        Ok(data_dir)
    }

    /// Records, durably, that the directory is complete: it has a log, and the node is a member of its cluster. From
    /// now on, the node can start.
    ///
    /// # Errors
    /// [`OpenError::Io`].
    pub fn finish(&mut self) -> Result<(), OpenError> {
        self.update_identity_file(
            self.identity,
            DirectoryFlags { has_log: true, member: true, ..DirectoryFlags::default() },
        )
    }

    /// Whether `root` contains a data directory, or parts of one. Changes nothing.
    ///
    /// # Errors
    /// [`OpenError::Io`] if `root` cannot be read.
    pub fn exists(disk: &dyn Disk, root: &Path) -> Result<bool, OpenError> {
        for name in ["identity", "raft"] {
            let found = disk.exists(&root.join(name));
            if found.map_err(|error| OpenError::Io { what: "use", path: root.to_owned(), error })? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the directory once had a log. If so, and the log is missing now, the log is lost, and the node must not
    /// create a new one.
    pub fn has_log(&self) -> bool {
        self.flags.has_log
    }

    /// Whether the node joined a cluster that already existed. Such a node never founds a cluster.
    pub fn has_joined(&self) -> bool {
        self.flags.joined
    }

    /// Whether the node was a member of its cluster. If so, and it is not a member now, the cluster has removed it.
    pub fn was_member(&self) -> bool {
        self.flags.member
    }

    /// Records, durably, that the directory has a log.
    ///
    /// # Errors
    /// [`OpenError::Io`].
    pub fn note_log(&mut self) -> Result<(), OpenError> {
        self.update_identity_file(self.identity, DirectoryFlags { has_log: true, ..self.flags })
    }

    /// Records, durably, that the node is a member of its cluster.
    ///
    /// # Errors
    /// [`OpenError::Io`].
    pub fn note_member(&mut self) -> Result<(), OpenError> {
        self.update_identity_file(self.identity, DirectoryFlags { member: true, ..self.flags })
    }

    /// Sets the cluster of this node, durably and permanently. `joined` is false if the node founds the cluster.
    ///
    /// # Errors
    /// [`OpenError::Io`].
    ///
    /// # Panics
    /// If the node already belongs to a cluster.
    pub fn set_cluster(&mut self, cluster_id: ClusterId, joined: bool) -> Result<(), OpenError> {
        assert_eq!(self.identity.cluster_id, ClusterId::NONE, "a node stays in its cluster");
        self.update_identity_file(Identity { cluster_id, ..self.identity }, DirectoryFlags { joined, ..self.flags })
    }

    fn update_identity_file(&mut self, identity: Identity, flags: DirectoryFlags) -> Result<(), OpenError> {
        if identity != self.identity || flags != self.flags {
            write(&*self.disk, &self.root, identity, flags)?;
            self.identity = identity;
            self.flags = flags;
        }
        Ok(())
    }

    /// Reads the identity in `root`; `None` if there is none.
    ///
    /// # Errors
    /// [`OpenError::UnsupportedFormat`], or an error about a damaged or unreadable file.
    pub fn read_identity(disk: &dyn Disk, root: &Path) -> Result<Option<Identity>, OpenError> {
        Ok(read(disk, root)?.map(|file| file.identity))
    }

    /// Reads the identity in `root`, and whether the node was a member of its cluster.
    ///
    /// # Errors
    /// The same as for [`DataDir::read_identity`], and if the file is missing.
    pub fn read_member(disk: &dyn Disk, root: &Path) -> Result<(Identity, bool), OpenError> {
        let path = root.join("identity");
        disk.forget_cached(&path);
        let file = read(disk, root)?.ok_or(OpenError::DamagedFile { path, what: "it is missing" })?;
        Ok((file.identity, file.flags.member))
    }

    pub fn identity(&self) -> Identity {
        self.identity
    }

    pub fn raft_dir(&self) -> PathBuf {
        DataDir::raft_dir_of(&self.root)
    }

    /// The directory of the log in the data directory `root`.
    pub fn raft_dir_of(root: &Path) -> PathBuf {
        root.join("raft").join(RAFT_GROUP.to_string())
    }
}

pub(crate) struct IdentityFile {
    pub identity: Identity,
    pub flags: DirectoryFlags,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct DirectoryFlags {
    pub has_log: bool,
    joined: bool,
    member: bool,
    unfinished: bool,
}

impl DirectoryFlags {
    const LOG: u8 = 1;
    const JOINED: u8 = 2;
    const MEMBER: u8 = 4;
    const UNFINISHED: u8 = 8;

    fn encode(self) -> u8 {
        let DirectoryFlags { has_log, joined, member, unfinished } = self;
        u8::from(has_log) * Self::LOG
            + u8::from(joined) * Self::JOINED
            + u8::from(member) * Self::MEMBER
            + u8::from(unfinished) * Self::UNFINISHED
    }

    fn decode(byte: u8) -> Option<DirectoryFlags> {
        let has = |bit| byte & bit != 0;
        let flags = DirectoryFlags {
            has_log: has(Self::LOG),
            joined: has(Self::JOINED),
            member: has(Self::MEMBER),
            unfinished: has(Self::UNFINISHED),
        };
        (flags.encode() == byte).then_some(flags)
    }
}

pub(crate) fn read(disk: &dyn Disk, root: &Path) -> Result<Option<IdentityFile>, OpenError> {
    let path = root.join("identity");
    let Some(body) = atomic_file::read(disk, &path, MAGIC)? else { return Ok(None) };
    let damaged = || OpenError::DamagedFile { path: path.clone(), what: "it does not decode" };
    let (format, rest) = body.split_first_chunk::<4>().ok_or_else(damaged)?;
    let format = u32::from_le_bytes(*format);
    if format != FORMAT {
        return Err(OpenError::UnsupportedFormat { path: root.to_owned(), found: format, supported: FORMAT });
    }

    let (identity, rest) = rest.split_first_chunk::<24>().ok_or_else(damaged)?;
    let identity = Identity::decode(identity).ok_or_else(damaged)?;
    let flags = match rest {
        [flags] => DirectoryFlags::decode(*flags).ok_or_else(damaged)?,
        _ => return Err(damaged()),
    };
    if flags.unfinished {
        return Err(OpenError::Unfinished { path: root.to_owned() });
    }
    Ok(Some(IdentityFile { identity, flags }))
}

fn create_and_lock(disk: &dyn Disk, root: &Path) -> Result<[Box<dyn Lock>; 2], OpenError> {
    let io = |what| move |error| OpenError::Io { what, path: root.to_owned(), error };
    disk.create_dir_all(root).map_err(io("create the data directory"))?;
    let held = |lock: io::Result<Box<dyn Lock>>| match lock {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Err(OpenError::Locked { path: root.to_owned() }),
        lock => lock.map_err(io("lock the data directory")),
    };
    let file_lock = held(disk.lock(&root.join("lock")))?;
    let dir_lock = held(disk.lock_dir(root))?;
    Ok([file_lock, dir_lock])
}

fn create_identity(disk: &Arc<dyn Disk>, root: &Path, identity: Identity) -> Result<Identity, OpenError> {
    let raft = root.join("raft");
    if disk.exists(&raft).map_err(|error| OpenError::Io { what: "look for", path: raft.clone(), error })? {
        // The identity file is lost. With a new identity, the node would break the promises that the old one made: its
        // votes and acknowledgements.
        return Err(OpenError::NoIdentity { path: root.to_owned() });
    }
    write(&**disk, root, identity, DirectoryFlags::default())?;
    Ok(identity)
}

fn write(disk: &dyn Disk, root: &Path, identity: Identity, flags: DirectoryFlags) -> Result<(), OpenError> {
    let path = root.join("identity");
    let mut body = FORMAT.to_le_bytes().to_vec();
    body.extend_from_slice(&identity.encode());
    body.push(flags.encode());
    atomic_file::replace(disk, &path, MAGIC, &body).map_err(|error| OpenError::Io { what: "write", path, error })
}
