//! Checks of a node's machine, disk space and certificates.
//!
//! `seedlog doctor` runs [`LocalChecks`] itself when it examines a configuration. A running node runs them through
//! [`ProcessDiagnostics`] when a client requests its diagnosis.

use super::files::StartupFileWatcher;
use super::space::{self, FreeSpaceHistory};
use super::{certificates, machine};
use crate::args::size::Size;
use crate::commands::agent::security::{CertificateFiles, SecuritySettings};
use crate::failure::Failure;
use crate::logs::Logs;
use crate::node::permissions;
use seedlog_agent::{Config, FILE_DAMAGED, HostProgram, check_small_files, finding};
use seedlog_auth::{Acl, PolicySlip};
use seedlog_client::{Certainty, Finding, Setting};
use seedlog_runtime::disk::{RealDisk, file_bytes_max};
use seedlog_runtime::watched_files;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Checks a node's configuration against this machine, and holds the settings needed for that.
#[derive(Debug)]
pub struct LocalChecks {
    data_dir: PathBuf,
    certificates: Option<CertificateFiles>,
    acl: Option<Acl>,
    /// Whether the settings name other nodes. A single node needs no `peer` rule.
    has_peers: bool,
    /// Where other nodes reach this one.
    host: String,
    /// Whether other nodes can run on other machines.
    is_network_reachable: bool,
}

impl LocalChecks {
    /// # Errors
    /// If a TLS setting is missing, or if this process may not write a whole segment.
    pub fn new(config: &Config, security: Option<&SecuritySettings>) -> Result<LocalChecks, Failure> {
        let segment = config.log.segment_bytes_max;
        if let Some(max) = file_bytes_max().ok().filter(|max| *max < segment) {
            return Err(Failure::new(format!(
                "this process may write files of at most {} (`ulimit -f`; in systemd: LimitFSIZE), and a segment has \
                 up to {} (`seedlog agent --segment-bytes-max`)",
                Size(max),
                Size(segment)
            )));
        }

        Ok(LocalChecks {
            data_dir: config.data_dir.clone(),
            certificates: security.map(SecuritySettings::certificates).transpose()?.flatten(),
            acl: config.acl.clone(),
            has_peers: !config.join.is_empty() || config.bootstrap_expect.len() > 1,
            host: config.rpc_host(),
            is_network_reachable: !config.rpc_addr.ip().to_canonical().is_loopback(),
        })
    }

    /// What is wrong with a changed file of the configuration, if the running node still uses its old version. Blocks.
    fn unusable_file(&self) -> Option<String> {
        if let Some(rejected) = watched_files::rejection_reasons().pop() {
            return Some(rejected);
        }
        let files = self.certificates.as_ref().filter(|_| self.has_peers)?;
        let refused =
            certificates::node_findings(files, &self.host).into_iter().find(|it| it.reason == certificates::REFUSED);
        refused.map(|finding| finding.what)
    }

    /// Runs all checks, with blocking I/O. `history` is available only in a running node.
    pub fn findings(&self, reserve_bytes: u64, history: Option<&FreeSpaceHistory>) -> Vec<Finding> {
        let certificates = self.certificates.iter().flat_map(|files| certificates::node_findings(files, &self.host));
        let policy = self.certificates.iter().zip(&self.acl).filter(|_| self.has_peers);
        let policy =
            policy.filter_map(|(files, acl)| certificates::missing_peer_rule_finding(&files.to_peers.cert, acl));
        let space = space::findings(&self.data_dir, reserve_bytes, history);
        let readable = permissions::open_to_others(&self.data_dir);
        machine::findings(self.is_network_reachable)
            .into_iter()
            .chain(space)
            .chain(space::reserve_finding(&self.data_dir))
            .chain(readable)
            .chain(certificates)
            .chain(policy)
            .chain(self.acl.iter().flat_map(Acl::slips).map(slip_finding))
            .collect()
    }
}

fn slip_finding(slip: PolicySlip) -> Finding {
    let advice = "correct or remove the line in the policy file of each node";
    finding("POLICY_LINE_INEFFECTIVE", Certainty::Likely, slip.to_string(), advice)
}

/// Gives a running node the diagnostics that only the surrounding process has: settings, log lines and local checks.
#[derive(Debug)]
pub struct ProcessDiagnostics {
    node: Arc<LocalChecks>,
    settings: Vec<Setting>,
    logs: Logs,
    history: Arc<FreeSpaceHistory>,
    file_watcher: Arc<StartupFileWatcher>,
    is_creating_fixtures: AtomicBool,
}

impl ProcessDiagnostics {
    pub fn start(node: LocalChecks, settings: Vec<Setting>, logs: Logs) -> Arc<ProcessDiagnostics> {
        let history = FreeSpaceHistory::start(&node.data_dir);
        Arc::new(ProcessDiagnostics {
            node: Arc::new(node),
            settings,
            logs,
            history,
            file_watcher: Arc::default(),
            is_creating_fixtures: AtomicBool::new(false),
        })
    }

    /// See [`HostProgram::is_creating_fixtures`].
    pub fn set_creating_fixtures(&self, is_creating: bool) {
        self.is_creating_fixtures.store(is_creating, Ordering::Relaxed);
    }

    /// Starts the periodic file check. Call this after the node has started, since a new node has no files until then.
    pub fn watch_files(&self) {
        let node = self.node.clone();
        self.file_watcher.watch(&self.node.data_dir, Arc::new(move || node.unusable_file()));
    }
}

impl HostProgram for ProcessDiagnostics {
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
        let rejected = watched_files::rejection_reasons().into_iter().map(|why| {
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
        self.file_watcher.damage()
    }

    fn is_creating_fixtures(&self) -> bool {
        self.is_creating_fixtures.load(Ordering::Relaxed)
    }
}
