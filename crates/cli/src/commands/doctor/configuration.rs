//! Checks a configuration and this machine without a running node.

use super::machine;
use super::node::LocalChecks;
use crate::commands::agent::Settings;
use crate::failure::Failure;
use clap::ArgMatches;
use seedlog_agent::{Config, StartError, SyncLatency, check_data_dir, finding};
use seedlog_client::{Certainty, Finding};
use seedlog_log::OpenError;
use seedlog_runtime::blocking;
use seedlog_runtime::disk::{Disk, OpenMode, RealDisk};
use std::io;
use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Checks the settings, the data directory, the ports and the disk's latency. Like `seedlog agent`, this reports only
/// the first invalid setting.
pub async fn findings(given: &ArgMatches) -> Vec<Finding> {
    let wrong = |why| [vec![wrong_setting(why)], machine::findings(false)].concat();
    let settings = match Settings::read(given) {
        Ok(settings) => settings,
        Err(error) => return wrong(error.into()),
    };

    let mut config = match settings.config().await {
        Ok(config) => config,
        Err(error) => return wrong(error.into()),
    };

    let mut found = check_join_addrs(&config).await;
    let opened = check_data_dir(&config, Arc::new(RealDisk::new())).await;
    let heartbeat = config.heartbeat;
    let has_peers = !config.join.is_empty();
    let (checked, dir) = blocking(move || {
        let (mut checked, dir) = check_files_and_ports(&config, opened);
        if let Some(debug_dir) = settings.telemetry().debug_dir {
            let (_, finding) = check_writable(&RealDisk::new(), &debug_dir.value);
            checked.extend(finding);
        }
        config.data_dir = dir.clone();
        match LocalChecks::new(&config, Some(&settings.security())) {
            Ok(node) => checked.extend(node.findings(config.reserve_bytes, None)),
            Err(why) => checked.push(wrong_setting(why)),
        }
        (checked, dir)
    })
    .await;
    found.extend(checked);
    if found.iter().any(|finding| finding.reason == "DIRECTORY_UNUSABLE") {
        return found;
    }

    let latency = SyncLatency::measure(Arc::new(RealDisk::new()), &dir, heartbeat).await;
    if has_peers
        && let Some(least) = latency.recommended_heartbeat()
        && let Some(sync) = latency.sync
    {
        found.push(finding(
            "SLOW_DISK",
            Certainty::Likely,
            format!("a disk sync takes {sync:?}, which is too long for a heartbeat of {heartbeat:?}"),
            format!("set heartbeat-ms to at least {} on every node, or use a faster disk", least.as_millis()),
        ));
    }
    found
}

fn wrong_setting(why: Failure) -> Finding {
    let advice = "correct the setting; `seedlog agent --print-config` shows where each value comes from";
    finding("WRONG_SETTING", Certainty::Certain, why.to_string(), advice)
}

async fn check_join_addrs(config: &Config) -> Vec<Finding> {
    let mut found = Vec::new();
    for address in &config.join {
        if let Err(error) = seedlog_runtime::resolve(address).await {
            let what = format!("the address {address} in start-join-addrs does not resolve: {error}");
            let advice = "correct the name, or this machine's DNS configuration";
            found.push(finding("UNKNOWN_ADDRESS", Certainty::Likely, what, advice));
        }
    }
    found
}

/// Checks that the data directory and the ports are usable. Also returns the data directory or, if it does not exist
/// yet, its nearest existing ancestor.
fn check_files_and_ports(config: &Config, opened: Result<(), StartError>) -> (Vec<Finding>, PathBuf) {
    let (dir, unwritable) = check_writable(&RealDisk::new(), &config.data_dir);
    let of_files = match (unwritable, opened) {
        (Some(unwritable), _) => Some(unwritable),
        (None, Ok(())) => None,
        (None, Err(StartError::DataDir(OpenError::Locked { .. }))) => {
            eprintln!("seedlog: this data directory is in use by a node, so its files and the ports were not checked");
            return (Vec::new(), dir);
        }
        (None, Err(error @ StartError::NothingToJoin { .. })) => {
            Some(finding("NOTHING_TO_JOIN", Certainty::Certain, error.to_string(), "set one of these settings"))
        }
        (None, Err(error)) => Some(unusable_dir_finding(error.to_string())),
    };
    (of_files.into_iter().chain(check_ports(config)).collect(), dir)
}

fn unusable_dir_finding(why: String) -> Finding {
    let advice = "give the node a directory that its user can write to; if it is damaged, use an empty directory in \
                  a cluster, and restore a backup on a single node";
    finding("DIRECTORY_UNUSABLE", Certainty::Certain, why, advice)
}

/// Returns `dir` or its nearest existing ancestor, and a finding if that directory is not writable.
fn check_writable(disk: &RealDisk, dir: &Path) -> (PathBuf, Option<Finding>) {
    let exists = |dir: &&Path| disk.exists(dir).unwrap_or(false);
    let dir = dir.ancestors().find(exists).unwrap_or(Path::new("/")).to_owned();
    let error = write_test_file(disk, &dir).err();
    let found = error.map(|error| unusable_dir_finding(format!("cannot write to {}: {error}", dir.display())));
    (dir, found)
}

fn write_test_file(disk: &RealDisk, dir: &Path) -> io::Result<()> {
    let path = dir.join(format!("doctor-{}.tmp", std::process::id()));
    let written = disk.open(&path, OpenMode::CreateNew).and_then(|file| file.write_all_at(b"doctor", 0));
    disk.remove_if_exists(&path)?;
    written
}

fn check_ports(config: &Config) -> Vec<Finding> {
    // Keep the listeners open until the end, in order to detect two settings that use the same port.
    let mut open = Vec::new();
    let mut listen = |addr| TcpListener::bind(addr).map(|listener| open.push(listener));
    let mut errors = Vec::new();
    if let Err(error) = listen(config.rpc_addr) {
        errors.push(StartError::Listen { what: "gRPC", addr: config.rpc_addr, error });
    }
    if let Some(addr) = config.external_addr()
        && let Err(error) = listen(addr)
    {
        errors.push(StartError::Listen { what: "external clients", addr, error });
    }
    if let Some(addr) = config.http_addr
        && let Err(error) = listen(addr)
    {
        errors.push(StartError::Listen { what: "HTTP", addr, error });
    }
    if let Some(addr) = config.gossip_addr
        && let Err(error) = UdpSocket::bind(addr)
    {
        errors.push(StartError::Listen { what: "gossip", addr, error });
    }
    let advice = "choose another port; `ss -lntup` shows which program uses this one, if no other setting does";
    errors.iter().map(|error| finding("PORT_UNUSABLE", Certainty::Certain, error.to_string(), advice)).collect()
}
