//! [`KeyFetcher`]: reads the issuer's keys from a URL or a file.

use super::{KeySet, KeySource};
use futures_util::future::BoxFuture;
use seedlog_runtime::http_client::{self, Client, Url};
use seedlog_runtime::{blocking, text};
use serde::Deserialize;
use std::net::IpAddr;
use std::path::PathBuf;

const DOCUMENT_BYTES_MAX: usize = 256 << 10;

#[derive(Debug)]
pub enum KeyLocation {
    /// The issuer's discovery document (OpenID Connect) has the URL of the keys.
    Discovery {
        issuer: String,
    },
    Url(String),
    File(PathBuf),
}

#[derive(Debug)]
pub struct KeyFetcher {
    location: KeyLocation,
    client: Client,
    /// Whether the configured URL lacks TLS. Otherwise the discovery document must not lead to one that does.
    allows_http: bool,
    /// Has a bearer token for the requests. It is read each time, because Kubernetes rotates it.
    token_file: Option<PathBuf>,
}

#[derive(Deserialize)]
struct DiscoveryDocument {
    issuer: String,
    jwks_uri: String,
}

impl KeyFetcher {
    /// `ca_pem` replaces the CAs of the system. Fetches nothing yet.
    ///
    /// # Errors
    /// If a URL or the CA cannot be used. The message does not quote the URL, which could have a password.
    pub fn new(location: KeyLocation, ca_pem: Option<&[u8]>) -> Result<KeyFetcher, String> {
        let uses_tls = match &location {
            KeyLocation::Discovery { issuer: url } | KeyLocation::Url(url) => parse_url(url, true)?.scheme() == "https",
            KeyLocation::File(_) => false,
        };
        let builder = http_client::builder(uses_tls, ca_pem)
            .map_err(|_| "oidc-ca-file needs certificates in PEM format, and a URL with https://")?;
        // A proxy cannot change what TLS protects.
        let builder = if uses_tls { builder } else { builder.no_proxy() };
        let client = builder.build().map_err(|error| {
            format!("cannot set up TLS: {}; name the issuer's CA with oidc-ca-file", http_client::root_cause(error))
        })?;
        Ok(KeyFetcher { location, client, allows_http: !uses_tls, token_file: None })
    }

    pub fn with_token_file(self, token_file: Option<PathBuf>) -> KeyFetcher {
        KeyFetcher { token_file, ..self }
    }

    async fn read_document(&self) -> Result<Vec<u8>, String> {
        match &self.location {
            KeyLocation::Discovery { issuer } => self.get(&self.discover(issuer).await?).await,
            KeyLocation::Url(url) => self.get(url).await,
            KeyLocation::File(path) => read_file(path.clone()).await.map(String::into_bytes),
        }
    }

    /// Returns the URL of the keys.
    async fn discover(&self, issuer: &str) -> Result<String, String> {
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let document: DiscoveryDocument =
            serde_json::from_slice(&self.get(&url).await?).map_err(|_| format!("{url} is not a discovery document"))?;
        if document.issuer != issuer {
            return Err(format!(
                "{url} names the issuer {:?}, expected {issuer:?}",
                format!("{:.255}", document.issuer)
            ));
        }
        Ok(document.jwks_uri)
    }

    async fn get(&self, url: &str) -> Result<Vec<u8>, String> {
        let url =
            parse_url(url, self.allows_http).map_err(|why| format!("the URL of the keys is not allowed: {why}"))?;
        let failed = |error| format!("{url}: {}", http_client::root_cause(error));
        let mut request = self.client.get(url.clone());
        if let Some(path) = &self.token_file {
            request = request.bearer_auth(read_file(path.clone()).await?.trim());
        }
        let response = request.send().await.map_err(failed)?;
        let status = response.status().as_u16();
        if status != 200 {
            let advice = if matches!(status, 401 | 403) { "; see oidc-keys-token-file" } else { "" };
            return Err(format!("{url} responds with HTTP status {status}, expected 200{advice}"));
        }
        let body = http_client::read_body(response, DOCUMENT_BYTES_MAX).await.map_err(failed)?;
        body.ok_or_else(|| format!("{url} has more than {DOCUMENT_BYTES_MAX} bytes"))
    }
}

impl KeySource for KeyFetcher {
    fn fetch(&self) -> BoxFuture<'_, Result<KeySet, String>> {
        Box::pin(async { KeySet::parse(&self.read_document().await?) })
    }
}

async fn read_file(path: PathBuf) -> Result<String, String> {
    blocking(move || text::read_file(&path).map_err(|error| format!("{}: {error}", path.display()))).await
}

/// Whoever can change the keys on their way can log in as anyone. So only loopback may lack TLS.
fn parse_url(text: &str, allows_http: bool) -> Result<Url, String> {
    let is_loopback = |host: &str| {
        host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    };
    let is_safe = |url: &Url| match url.scheme() {
        _ if !url.username().is_empty() || url.password().is_some() => false,
        "http" => allows_http && url.host_str().is_some_and(is_loopback),
        scheme => scheme == "https",
    };
    let expected = "expected a URL with https://, or with http:// on loopback, and without credentials";
    Url::parse(text).ok().filter(is_safe).ok_or_else(|| expected.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_may_lack_tls() {
        for (url, is_allowed) in [
            ("https://login.example/realms/shop", true),
            ("http://localhost:8180/realms/shop", true),
            ("http://[::1]:8180", true),
            ("http://login.example", false),
            ("http://localhost.example", false),
            ("http://127.0.0.1@login.example", false),
            ("https://ann:secret@login.example", false),
            ("login.example", false),
        ] {
            assert_eq!(parse_url(url, true).is_ok(), is_allowed, "{url}");
        }
        assert!(parse_url("http://127.0.0.1", false).is_err());
    }
}
