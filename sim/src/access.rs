//! Access control in the simulation: whose certificate each caller would show, and the policy files of the machines.

use crate::workload::{GUEST, INTRUDER, TENANT};

use seedlog_auth::{Acl, Files, MODEL};
use seedlog_runtime::disk::{Disk as _, OpenMode, SimDisk};
use seedlog_runtime::rpc::Identity;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

const POLICY: &str = "p, client, *, produce\np, client, *, consume\np, client, *, admin\np, guest, *, consume\np, server, *, peer\n\
     p, tenant, orders, produce\np, tenant, orders, consume\np, tenant, orders, admin\n";

/// Nodes belong to `server` and clients to `client`. One client belongs to `guest`, which may only read, one to
/// `tenant`, which may use only the topic `orders`, and one to `nobody`, which has no permission.
pub fn identity(address: SocketAddr) -> Option<Identity> {
    let IpAddr::V4(ip) = address.ip() else { return None };
    let [_, second, high, low] = ip.octets();
    // `machine.rs` and the files in `workload` assign the addresses. The mirror has 10.50.0.1.
    let is_node = (1..50).contains(&second);
    let subject = match u32::from(high.saturating_sub(1)) * 200 + u32::from(low.saturating_sub(1)) {
        _ if is_node => "server",
        INTRUDER => "nobody",
        GUEST => "guest",
        TENANT => "tenant",
        _ => "client",
    };
    Some(Identity { subject: subject.to_owned(), is_client: !is_node, is_node })
}

/// The disk with a machine's configuration. It has no faults.
#[derive(Clone)]
pub struct PolicyDisk(SimDisk);

impl PolicyDisk {
    pub fn new(seed: u64) -> PolicyDisk {
        let disk = PolicyDisk(SimDisk::new(seed));
        disk.write("/model.conf", MODEL);
        disk.write("/policy.csv", POLICY);
        disk
    }

    /// Writes another policy that allows the same.
    pub fn replace(&self, number: u32) {
        self.write("/new", &format!("{POLICY}p, client-{number}, *, consume\n"));
        self.0.rename("/new".as_ref(), "/policy.csv".as_ref()).expect("the disk has no faults");
    }

    fn write(&self, path: &str, text: &str) {
        let file = self.0.open(Path::new(path), OpenMode::CreateNew).expect("the disk has no faults");
        file.write_all_at(text.as_bytes(), 0).expect("the disk has no faults");
    }

    pub async fn acl(&self) -> Acl {
        let files = Files { model: "/model.conf".into(), policy: "/policy.csv".into() };
        Acl::open(Arc::new(self.0.clone()), files).await.expect("a valid policy")
    }
}
