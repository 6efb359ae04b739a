//! Local checks for a node that runs, or is about to run, on this machine.

use super::files::SmallFiles;
use super::space::{self, History};
use super::{certificates, machine};
use crate::commands::agent::security::{Certificates, Security};
use crate::failure::Failure;
use crate::logs::Logs;
use crate::size::Size;
use seedlog_agent::{Config, FILE_DAMAGED, Program, check_small_files, finding};
use seedlog_auth::Acl;
use seedlog_client::{Certainty, Finding, Setting};
use seedlog_runtime::disk::{RealDisk, file_bytes_max};
use seedlog_runtime::watched_files;
use std::path::PathBuf;
use std::sync::Arc;

/// The parts of a node's configuration that can be wrong on this machine.
#[derive(Debug)]
pub struct Node {
    data_dir: PathBuf,
    certificates: Option<Certificates>,
    /// The policy, if the node's settings name other nodes. A single node needs no rule for nodes.
    cluster_acl: Option<Acl>,
    /// Where other nodes reach this one.
    host: String,
    /// Whether other nodes can run on other machines.
    is_open: bool,
}

impl Node {
    /// # Errors
    /// If a TLS setting is missing, or if this process may not write a whole segment.
    pub fn new(config: &Config, security: Option<&Security>) -> Result<Node, Failure> {
        let segment = config.log.segment_bytes_max;
        if let Some(max) = file_bytes_max().ok().filter(|max| *max < segment) {
            return Err(Failure::new(format!(
                "this process may write files of at most {} (`ulimit -f`; in systemd: LimitFSIZE), and a segment has \
                 up to {} (`seedlog agent --segment-bytes-max`)",
                Size(max),
                Size(segment)
            )));
        }

        Ok(Node {
            data_dir: config.data_dir.clone(),
            certificates: security.map(Security::certificates).transpose()?.flatten(),
            cluster_acl: config.acl.clone().filter(|_| !config.join.is_empty() || config.bootstrap_expect.len() > 1),
            host: config.rpc_host(),
            is_open: !config.rpc_addr.ip().to_canonical().is_loopback(),
        })
    }

    /// What is wrong with a changed file of the configuration, if the running node still uses its old version. Blocks.
    fn unusable_file(&self) -> Option<String> {
        if let Some(rejected) = watched_files::rejected().pop() {
            return Some(rejected);
        }
        let files = self.certificates.as_ref().filter(|_| self.cluster_acl.is_some())?;
        let refused =
            certificates::of_node(files, &self.host).into_iter().find(|it| it.reason == certificates::REFUSED);
        refused.map(|finding| finding.what)
    }

    /// Blocks. `history` is there if the node runs.
    pub fn findings(&self, reserve_bytes: u64, history: Option<&History>) -> Vec<Finding> {
        let certificates = self.certificates.iter().flat_map(|files| certificates::of_node(files, &self.host));
        let policy = self.certificates.iter().zip(&self.cluster_acl);
        let policy = policy.filter_map(|(files, acl)| certificates::without_peer_rule(&files.to_peers.cert, acl));
        let space = space::findings(&self.data_dir, reserve_bytes, history);
        let readable = crate::permissions::open_to_others(&self.data_dir);
        machine::findings(self.is_open)
            .into_iter()
            .chain(space)
            .chain(readable)
            .chain(certificates)
            .chain(policy)
            .collect()
    }
}

/// What this program adds to the diagnosis of the node that it runs.
#[derive(Debug)]
pub struct Running {
    node: Arc<Node>,
    settings: Vec<Setting>,
    logs: Logs,
    history: Arc<History>,
    small_files: Arc<SmallFiles>,
}

impl Running {
    pub fn start(node: Node, settings: Vec<Setting>, logs: Logs) -> Arc<Running> {
        let history = History::start(&node.data_dir);
        Arc::new(Running { node: Arc::new(node), settings, logs, history, small_files: Arc::default() })
    }

    /// Call this when the node has started: the files of a new node do not exist before.
    pub fn watch_files(&self) {
        let node = self.node.clone();
        self.small_files.watch(&self.node.data_dir, Arc::new(move || node.unusable_file()));
    }
}

impl Program for Running {
    fn set_log_levels(&self, levels: &[String]) -> Result<String, String> {
        self.logs.set_levels(levels)
    }

    fn log_lines(&self) -> Vec<String> {
        self.logs.recent()
    }

    fn settings(&self) -> Vec<Setting> {
        self.settings.clone()
    }

    fn findings(&self, reserve_bytes: u64) -> Vec<Finding> {
        let rejected = watched_files::rejected().into_iter().map(|why| {
            let what = format!("the node rejected a changed file, and still uses the previous version: {why}");
            finding("FILE_REJECTED", Certainty::Certain, what, "correct the file before the node starts again")
        });
        let damaged = check_small_files(Arc::new(RealDisk), &self.node.data_dir).err().map(|error| {
            let advice = "the node cannot start again: take a backup now; in a cluster, stop the node, delete its data \
                          directory and start it again";
            finding(FILE_DAMAGED, Certainty::Certain, error.to_string(), advice)
        });
        self.node.findings(reserve_bytes, Some(&self.history)).into_iter().chain(rejected).chain(damaged).collect()
    }

    fn damaged_file(&self) -> Option<String> {
        self.small_files.damage()
    }
}
