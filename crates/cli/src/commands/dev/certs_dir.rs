//! `seedlog dev --tls`: the certificates of the nodes, and how clients use them.

use crate::commands::certs;
use crate::connect::credentials::Credentials;
use crate::failure::Failure;
use seedlog_client::Dialer;
use seedlog_client::tls::TlsFiles;
use seedlog_runtime::text::shell_word;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// The CA, and the certificate and the key of a client that may do everything.
const ROOT_CLIENT_FILES: [&str; 3] = ["ca.pem", "root-client.pem", "root-client-key.pem"];

/// A directory as `seedlog certs init` makes it.
pub struct CertsDir {
    pub dir: PathBuf,
}

impl CertsDir {
    /// Uses the certificates in the data directory, and creates them at the first start.
    pub fn open_or_create(data_dir: &Path) -> Result<CertsDir, Failure> {
        let dir = data_dir.join("certs");
        if !dir.join("ca.pem").exists() {
            certs::create(&dir)?;
        }
        Ok(CertsDir { dir })
    }

    /// The flags with which a client may do everything.
    fn credentials(&self) -> Credentials {
        let [ca, cert, key] = ROOT_CLIENT_FILES.map(|name| self.dir.join(name));
        Credentials::of_certificate(ca, TlsFiles { cert, key })
    }

    /// With these variables, all client commands use TLS.
    pub fn variables(&self) -> impl Iterator<Item = (&'static str, String)> {
        let files = ROOT_CLIENT_FILES.map(|name| self.dir.join(name).display().to_string());
        ["SEEDLOG_TLS_CA", "SEEDLOG_TLS_CERT", "SEEDLOG_TLS_KEY"].into_iter().zip(files)
    }

    /// A line to copy into a shell.
    fn exports(&self) -> String {
        self.variables().fold("export".to_owned(), |line, (name, file)| format!("{line} {name}={}", shell_word(file)))
    }
}

/// How `seedlog dev` itself connects to its nodes.
pub fn dialer(certs_dir: Option<&CertsDir>) -> Result<Dialer, Failure> {
    certs_dir.map(CertsDir::credentials).unwrap_or_default().dialer()
}

#[derive(Clone, Copy)]
pub struct NodeAddrs {
    pub rpc: SocketAddr,
    pub http: SocketAddr,
}

/// Commands that append a record on one node and read it from another.
pub fn curl_lines(append: NodeAddrs, read: NodeAddrs, certs_dir: Option<&CertsDir>) -> String {
    let curl = |NodeAddrs { rpc, http }| match certs_dir {
        Some(_) => format!(
            r#"--cacert "$SEEDLOG_TLS_CA" --cert "$SEEDLOG_TLS_CERT" --key "$SEEDLOG_TLS_KEY" {}"#,
            shell_word(format!("https://{rpc}"))
        ),
        None => shell_word(http),
    };
    let exports = certs_dir.map_or_else(String::new, |certs_dir| format!("  {}\n", certs_dir.exports()));
    format!(
        "{exports}  curl -X POST {} -d '{{\"record\":{{\"value\":\"TGV0J3MgR28gIzEK\"}}}}'\n  \
         curl -X GET {} -d '{{\"offset\":0}}'\n",
        curl(append),
        curl(read)
    )
}
