//! CA, certificates, gossip key and policy change under load, in the steps of an operator, and no request fails.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::SOON;
use crate::fixtures::requests::{consume, produce};
use crate::fixtures::tls::{Certs, Secured};
use crate::fixtures::wait::within;
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{ConsumeRequest, GetServersRequest};
use seedlog_client::Dialer;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tonic::Status;
use tonic::transport::Channel;

/// The directory with the files in use is a symbolic link to a version, which Kubernetes replaces in the same way.
struct Versions {
    all: PathBuf,
    in_use: PathBuf,
}

impl Versions {
    /// Puts a new version into use: the last one with these files changed.
    fn change(&self, files: &[(&str, Vec<u8>)]) {
        let next = self.all.join(format!("version-{}", std::fs::read_dir(&self.all).unwrap().count()));
        std::fs::create_dir(&next).unwrap();
        for file in std::fs::read_dir(&self.in_use).unwrap().map(Result::unwrap) {
            std::fs::copy(file.path(), next.join(file.file_name())).unwrap();
        }
        for (name, bytes) in files {
            std::fs::write(next.join(name), bytes).unwrap();
        }
        self.put_in_use(&next);
    }

    fn put_in_use(&self, version: &Path) {
        let link = self.in_use.with_extension("next");
        std::os::unix::fs::symlink(version, &link).unwrap();
        std::fs::rename(link, &self.in_use).unwrap();
    }
}

/// Clients that send one request after the other until `stop` is set.
#[derive(Clone, Default)]
struct Load {
    stop: Arc<AtomicBool>,
    produced: Arc<AtomicU64>,
    failures: Arc<Mutex<Vec<String>>>,
}

impl Load {
    async fn produce(&self, client: &mut LogClient<Channel>) -> Result<u64, Status> {
        let produced = client.produce(produce("hello")).await?;
        self.produced.fetch_add(1, Ordering::Relaxed);
        Ok(produced.into_inner().offset)
    }

    /// Uses one connection.
    async fn stay(self, dialer: Dialer, addr: String) {
        let mut client = LogClient::new(dialer.channel(&addr).unwrap());
        while !self.stop.load(Ordering::Relaxed) {
            let done = self.produce(&mut client).await.map(drop);
            self.note(done, "on an old connection to", &addr);
        }
    }

    /// Reads the files and connects again for each pair of requests.
    async fn come_and_go(self, certs: Certs, addr: String) {
        while !self.stop.load(Ordering::Relaxed) {
            let mut client = LogClient::new(certs.dialer("root-client").channel(&addr).unwrap());
            let done = async {
                let offset = self.produce(&mut client).await?;
                client.consume(consume(offset)).await.map(drop)
            };
            self.note(done.await, "on a new connection to", &addr);
        }
    }

    fn note(&self, done: Result<(), Status>, on: &str, addr: &str) {
        if let Err(failure) = done {
            self.failures.lock().unwrap().push(format!("{on} {addr}: {failure:?}"));
        }
    }
}

/// Waits until each node answers a new connection of this client, or refuses it.
async fn until(cluster: &Cluster, certs: &Certs, client: &str, answers: bool) {
    for number in 0..3 {
        let started = Instant::now();
        loop {
            let channel = certs.dialer(client).channel(cluster.text(number, "rpc_addr")).unwrap();
            let answer = LogClient::new(channel).get_servers(GetServersRequest {}).await;
            if answer.is_ok() == answers {
                break;
            }
            assert!(started.elapsed() < SOON, "node {number} gives {client} the answer {answer:?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Waits until each node has read the key file as often.
fn until_keys_changed(cluster: &Cluster, times: usize) {
    within(SOON, || (cluster.stderr().matches("reloaded the gossip keys").count() == 3 * times).then_some(()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_files_rotate_under_load_without_a_failed_request() {
    let data = tempfile::tempdir().unwrap();
    let scratch = tempfile::tempdir().unwrap();
    let versions = Versions { all: scratch.path().join("versions"), in_use: data.path().join("certs") };
    let old = Certs::init(versions.all.join("version-0"));
    let new = Certs::init(scratch.path().join("new"));
    new.issue("web", &[]);
    versions.put_in_use(&old.dir);
    let cluster = Cluster::start(&["--tls", "--data-dir", data.path().to_str().unwrap()]);
    let current = Certs { dir: versions.in_use.clone() };

    let load = Load::default();
    let mut clients = tokio::task::JoinSet::new();
    for number in 0..3 {
        let addr = cluster.text(number, "rpc_addr").to_owned();
        clients.spawn(load.clone().stay(current.dialer("root-client"), addr.clone()));
        clients.spawn(load.clone().come_and_go(current.clone(), addr));
    }

    let read = |certs: &Certs, name: &str| std::fs::read(certs.file(name)).unwrap();
    let both = |name: &str| [read(&old, name), read(&new, name)].concat();
    let policy = [read(&old, "policy.csv"), b"p, web, *, consume\n".to_vec()].concat();
    // All trust both CAs, and read datagrams with both keys. `web` proves the new CA and the new policy.
    versions.change(&[
        ("ca.pem", both("ca.pem")),
        ("gossip.key", both("gossip.key")),
        ("policy.csv", policy),
        ("web.pem", read(&new, "web.pem")),
        ("web-key.pem", read(&new, "web-key.pem")),
    ]);
    until(&cluster, &current, "web", true).await;
    until_keys_changed(&cluster, 1);

    // All show new certificates, and encrypt with the new key.
    let certificates = ["server.pem", "server-key.pem", "root-client.pem", "root-client-key.pem"];
    let mut changes: Vec<_> = certificates.iter().map(|name| (*name, read(&new, name))).collect();
    changes.push(("gossip.key", [read(&new, "gossip.key"), read(&old, "gossip.key")].concat()));
    versions.change(&changes);
    until(&cluster, &new, "root-client", true).await;
    until_keys_changed(&cluster, 2);

    // The old CA and the old key are worthless.
    let with_old = Certs { dir: versions.all.join("version-1") };
    until(&cluster, &with_old, "root-client", true).await;
    versions.change(&[("ca.pem", read(&new, "ca.pem")), ("gossip.key", read(&new, "gossip.key"))]);
    until(&cluster, &with_old, "root-client", false).await;
    until_keys_changed(&cluster, 3);

    load.stop.store(true, Ordering::Relaxed);
    while let Some(ended) = clients.join_next().await {
        ended.unwrap();
    }
    let failures = std::mem::take(&mut *load.failures.lock().unwrap());
    assert!(failures.is_empty(), "{} requests failed: {:#?}", failures.len(), &failures[..failures.len().min(5)]);
    let mut root = LogClient::new(current.dialer("root-client").channel(cluster.text(0, "rpc_addr")).unwrap());
    let produced = load.produced.load(Ordering::Relaxed);
    assert_eq!(load.produce(&mut root).await.unwrap(), produced, "each record is in the log once");
    for number in 0..3 {
        let metrics = Metrics::of(cluster.text(number, "http_addr")).unwrap();
        assert_eq!(metrics.get("dropped_datagrams_total{reason=\"foreign\"}"), 0.0, "node {number}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_read_gets_no_record_after_its_right_was_withdrawn() {
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let mut root = LogClient::new(certs.dialer("root-client").channel(&node.rpc).unwrap());
    root.produce(produce("first")).await.unwrap();
    let mut reader = root.clone();
    let waiting = tokio::spawn(async move { reader.consume(ConsumeRequest { wait_ms: 30_000, ..consume(1) }).await });

    certs.allow(&[("root", "produce")]);
    let started = Instant::now();
    while root.consume(consume(0)).await.is_ok() {
        assert!(started.elapsed() < SOON, "the node has not read the new policy");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    root.produce(produce("secret")).await.unwrap();
    assert_eq!(waiting.await.unwrap().unwrap_err().code(), tonic::Code::PermissionDenied);
}
