//! What `seedlog dev` prints when it is ready: text for people, JSON for programs, or variables for a command.

use super::certs_dir::{CertsDir, NodeAddrs, curl_lines};
use super::demo;
use crate::connect::precedence::PROFILE;
use crate::connect::profiles::NO_PROFILE;
use crate::connect::{ADDR, DEFAULT_ADDR};
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

pub const BOOTSTRAP_VARIABLE: &str = "KAFKA_BOOTSTRAP_SERVERS";

/// The names and values of environment variables.
pub type Variables = Vec<(&'static str, String)>;

#[derive(Clone)]
pub struct RunningNode {
    pub name: String,
    pub rpc_addr: SocketAddr,
    pub http_addr: Option<SocketAddr>,
    pub data_dir: PathBuf,
    pub pid: u32,
    pub is_leader: bool,
}

pub struct Banner<'a> {
    /// With the addresses that clients use.
    pub nodes: Vec<RunningNode>,
    pub control_addr: Option<SocketAddr>,
    pub seed: Option<u64>,
    pub certs_dir: Option<&'a CertsDir>,
    pub data_dir: &'a Path,
    pub is_temporary: bool,
    pub accepts_logins_without_tls: bool,
    pub has_demo: bool,
}

impl Banner<'_> {
    fn bootstrap_servers(&self) -> String {
        self.nodes.iter().map(|node| node.rpc_addr.to_string()).collect::<Vec<_>>().join(",")
    }

    fn leader(&self) -> &RunningNode {
        self.nodes.iter().find(|node| node.is_leader).unwrap_or(&self.nodes[0])
    }

    pub fn json(&self) -> Value {
        let of_node = |node: &RunningNode| {
            json!({
                "name": node.name,
                "rpc_addr": node.rpc_addr.to_string(),
                "http_addr": node.http_addr.map(|addr| addr.to_string()),
                "data_dir": node.data_dir.display().to_string(),
                "pid": node.pid,
            })
        };
        let mut ready = match &self.nodes[..] {
            [only] => of_node(only),
            nodes => json!({
                "nodes": nodes.iter().map(of_node).collect::<Vec<_>>(),
                "leader": self.leader().name,
                "data_dir": self.data_dir.display().to_string(),
                "pid": std::process::id(),
            }),
        };
        ready["bootstrap_servers"] = json!(self.bootstrap_servers());
        ready["control_addr"] = json!(self.control_addr.map(|addr| addr.to_string()));
        ready["seed"] = json!(self.seed);
        ready
    }

    pub fn variables(&self) -> Variables {
        let mut variables = vec![
            (BOOTSTRAP_VARIABLE, self.bootstrap_servers()),
            (ADDR, self.bootstrap_servers()),
            // A profile would bring the credentials of another cluster.
            (PROFILE, NO_PROFILE.to_owned()),
        ];
        variables.extend(self.web_ui_url().map(|url| ("SEEDLOG_HTTP_URL", url)));
        variables.extend(self.faults_url().map(|url| ("SEEDLOG_FAULTS_URL", url)));
        variables.extend(self.certs_dir.into_iter().flat_map(CertsDir::variables));
        variables
    }

    fn faults_url(&self) -> Option<String> {
        self.control_addr.filter(|_| self.seed.is_some()).map(|addr| format!("http://{addr}/faults"))
    }

    pub fn text(&self) -> String {
        let mut text = format!("seedlog is ready\n  bootstrap.servers={}\n", self.bootstrap_servers());
        if let Some(url) = self.web_ui_url() {
            let _ = writeln!(text, "  web UI: {url}");
        }
        if let Some(url) = self.faults_url() {
            let _ = writeln!(text, "  faults: {url}");
        }
        if self.accepts_logins_without_tls {
            text += "  logins: optional, with SASL_PLAINTEXT and PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512\n";
        }
        let lifetime = if self.is_temporary { " (removed at exit; keep it with --keep or --data-dir DIR)" } else { "" };
        let _ = writeln!(text, "  data in {}{lifetime}", self.data_dir.display());

        if self.nodes.len() > 1 {
            text += &self.node_list();
        }
        let stopped = if self.nodes.len() > 1 { "all nodes" } else { "it" };
        format!("{text}\ntry:\n{}\nCtrl-C stops {stopped}\n\n", self.suggestions())
    }

    fn web_ui_url(&self) -> Option<String> {
        let first = &self.nodes[0];
        if self.certs_dir.is_some() {
            return Some(format!("https://{}", first.rpc_addr));
        }
        let http = first.http_addr?;
        Some(if http.ip().is_unspecified() {
            format!("http://localhost:{}", http.port())
        } else {
            format!("http://{http}")
        })
    }

    fn node_list(&self) -> String {
        let mut text = format!("\na cluster of {} nodes:\n", self.nodes.len());
        for RunningNode { name, rpc_addr, http_addr, pid, is_leader, .. } in &self.nodes {
            let http = http_addr.map(|addr| format!(", HTTP {addr}")).unwrap_or_default();
            let role = if *is_leader { ", leader" } else { "" };
            let _ = writeln!(text, "  {name}  gRPC and Kafka {rpc_addr}{http}, process {pid}{role}");
        }
        text
    }

    /// Commands to try.
    fn suggestions(&self) -> String {
        let addrs_of = |node: &RunningNode| Some(NodeAddrs { rpc: node.rpc_addr, http: node.http_addr? });
        let first_and_last = addrs_of(&self.nodes[0]).zip(self.nodes.last().and_then(addrs_of));
        let mut text = first_and_last.map(|(first, last)| curl_lines(first, last, self.certs_dir)).unwrap_or_default();

        let addrs = self.bootstrap_servers();
        if addrs != DEFAULT_ADDR {
            let _ = writeln!(text, "  export {ADDR}={addrs}");
        }
        text += "  seq 1 100000 | seedlog produce\n  \
                 seedlog consume --follow\n  \
                 seedlog produce -t orders -k customer-7 -m paid\n  \
                 seedlog topic list\n  \
                 seedlog status\n";
        if self.nodes.len() > 1 {
            let _ = writeln!(text, "  kill -9 {}; sleep 3; seedlog cluster nodes", self.leader().pid);
        }
        if self.has_demo {
            text += &demo::suggestions();
        }
        text
    }
}
