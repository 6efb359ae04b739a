//! Three nodes with a preloaded library that changes what the system answers to one of them.

use crate::cluster::{free_ports, within};
use crate::node::{Node, SOON, must};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The begin of each library. `is_chosen` says whether the file of this process exists, see [`Preloaded::choose`].
const BEGIN: &str = r#"
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int is_chosen(void) {
    char path[4096];
    snprintf(path, sizeof path, "%s/%d", getenv("CHOSEN"), getpid());
    return access(path, F_OK) == 0;
}
"#;

pub struct Preloaded {
    pub nodes: Vec<Node>,
    dir: PathBuf,
}

pub fn json_of(node: &Node, args: &[&str]) -> Value {
    serde_json::from_slice(&must(&[args, &["--output", "json", "--addr", &node.rpc]].concat(), b"")).unwrap()
}

/// The only partition of the topic `default`, as `topic describe` shows it.
pub fn partition_of(node: &Node) -> Value {
    json_of(node, &["topic", "describe", "default"])["partitions"][0].take()
}

/// Compiles a library for `LD_PRELOAD`.
pub fn compile(dir: &Path, library: &str) -> PathBuf {
    let (source, object) = (dir.join("preloaded.c"), dir.join("preloaded.so"));
    std::fs::write(&source, [BEGIN, library].concat()).unwrap();
    // The linker of Rust programs, so it is there.
    let mut compiler = Command::new("cc");
    compiler.args(["-D_GNU_SOURCE", "-shared", "-fPIC", "-o"]).args([&object, &source]);
    assert!(compiler.status().unwrap().success());
    object
}

impl Preloaded {
    /// Starts three nodes with the library, and waits until all of them vote.
    pub fn start(dir: &Path, library: &str, args: &[&str]) -> Preloaded {
        let object = compile(dir, library);
        let (port, _) = free_ports();
        let gossip = |number: u16| format!("127.0.0.1:{}", port + 10 * number + 1);
        let start = |number: u16| {
            let (data, rpc) = (dir.join(format!("node-{number}")), (port + 10 * number).to_string());
            let (bind, first) = (gossip(number), gossip(0));
            let founds = if number == 0 { &["--bootstrap"][..] } else { &["--start-join-addrs", &first] };
            let name = format!("node-{number}");
            let own = ["--node-name", &name, "--data-dir", data.to_str().unwrap(), "--rpc-port", &rpc];
            let environment = [
                ("SEEDLOG_BIND_ADDR", bind.as_str()),
                ("LD_PRELOAD", object.to_str().unwrap()),
                ("CHOSEN", dir.to_str().unwrap()),
            ];
            Node::agent(&[&own[..], founds, args].concat(), &environment)
        };
        let nodes: Vec<Node> = (0..3).map(start).collect();
        let votes = |server: &Value| server["role"] == "voter" || server["role"] == "leader";
        within(SOON, || {
            let servers = json_of(&nodes[0], &["cluster", "nodes"]);
            (servers.as_array().unwrap().iter().filter(|server| votes(server)).count() == 3).then_some(())
        });
        Preloaded { nodes, dir: dir.to_owned() }
    }

    /// The leader, as `asked` knows it.
    pub fn leader(&self, asked: &Node) -> Option<&Node> {
        let servers = json_of(asked, &["cluster", "nodes"]);
        let leader = servers.as_array().unwrap().iter().find(|server| server["is_leader"] == true)?.clone();
        self.nodes.iter().find(|node| leader["rpc_addr"] == node.rpc.as_str())
    }

    /// Begins or ends the library's effect on the node.
    pub fn choose(&self, node: &Node, is_chosen: bool) {
        let path = self.dir.join(node.pid().to_string());
        match is_chosen {
            true => std::fs::write(path, "").unwrap(),
            false => std::fs::remove_file(path).unwrap(),
        }
    }
}
