//! Nodes with TLS, access control and encrypted gossip, and clients with certificates.

mod expiry;
mod floods;
mod intruder;
mod memory;
mod noise;
mod one_topic;
pub mod raw;
mod refusals;
mod rejected;
mod requests;
mod rotation;
mod scenarios;
mod table;

use crate::node::{Node, must};
use seedlog_client::Dialer;
use seedlog_client::tls::{ClientFiles, ClientTls, TlsFiles};
use std::path::{Path, PathBuf};

/// A directory as `seedlog certs init` makes it.
#[derive(Clone)]
pub struct Certs {
    pub dir: PathBuf,
}

impl Certs {
    pub fn init(dir: PathBuf) -> Certs {
        must(&["certs", "init", dir.to_str().unwrap()], b"");
        Certs { dir }
    }

    /// Creates or replaces `NAME.pem` and `NAME-key.pem`.
    pub fn issue(&self, name: &str, more: &[&str]) {
        must(&[&["certs", "issue", self.dir.to_str().unwrap(), name, "--force"], more].concat(), b"");
    }

    /// Lets each subject do one action.
    pub fn allow(&self, rules: &[(&str, &str)]) {
        let lines = rules.iter().map(|(subject, action)| format!("p, {subject}, *, {action}\n"));
        std::fs::write(self.dir.join("policy.csv"), lines.collect::<String>()).unwrap();
    }

    fn file(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    fn own(&self, client: &str) -> TlsFiles {
        TlsFiles { cert: self.file(&format!("{client}.pem")), key: self.file(&format!("{client}-key.pem")) }
    }

    /// Connects with the certificate `CLIENT.pem`.
    pub fn dialer(&self, client: &str) -> Dialer {
        let files = ClientFiles { ca: self.file("ca.pem"), own: Some(self.own(client)) };
        Dialer::with_tls(ClientTls::load(files).unwrap())
    }

    /// The flags of a command that trusts this CA.
    pub fn trust(&self) -> Vec<String> {
        vec!["--tls-ca".to_owned(), shown(&self.file("ca.pem"))]
    }

    /// The flags of a command that shows the certificate `CLIENT.pem`.
    pub fn show(&self, client: &str) -> Vec<String> {
        let TlsFiles { cert, key } = self.own(client);
        vec!["--tls-cert".to_owned(), shown(&cert), "--tls-key".to_owned(), shown(&key)]
    }
}

fn shown(path: &Path) -> String {
    path.display().to_string()
}

/// A single node with TLS.
pub struct Secured {
    pub node: Node,
    pub certs: Certs,
    _dir: tempfile::TempDir,
}

impl Secured {
    /// `prepare` may change the certificates and the policy before the node starts.
    pub fn start(prepare: impl FnOnce(&Certs)) -> Secured {
        let dir = tempfile::tempdir().unwrap();
        let certs = Certs::init(dir.path().join("certs"));
        prepare(&certs);
        let node = Node::start_with(&["--tls", "--data-dir", dir.path().to_str().unwrap()]);
        Secured { node, certs, _dir: dir }
    }
}
