//! What the cluster stores about a password: the keys of SCRAM (RFC 5802, section 3).

use serde::{Deserialize, Serialize};
use std::fmt;

/// A SCRAM mechanism. The discriminants are the codes in Kafka's protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Mechanism {
    Sha256 = 1,
    Sha512 = 2,
}

impl Mechanism {
    pub const ALL: [Mechanism; 2] = [Mechanism::Sha256, Mechanism::Sha512];

    /// The name in SASL.
    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Sha256 => "SCRAM-SHA-256",
            Mechanism::Sha512 => "SCRAM-SHA-512",
        }
    }
}

/// Key material, which `Debug` does not show.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Secret(pub Vec<u8>);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

/// Enough to verify a password or a SCRAM proof, but not to produce one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    pub mechanism: Mechanism,
    pub iterations: u32,
    pub salt: Vec<u8>,
    pub stored_key: Secret,
    pub server_key: Secret,
    /// Whether this credential and the one for the other mechanism were derived from the same password. Such
    /// credentials are revoked together.
    pub is_paired: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredCredential {
    /// No other credential of the cluster ever has this number. A login is valid while its credential exists.
    pub serial: u64,
    pub credential: Credential,
}

/// The credentials of one user: at most one for each mechanism, the newest last.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Credentials(Vec<StoredCredential>);

impl Credentials {
    pub fn get(&self, mechanism: Mechanism) -> Option<&StoredCredential> {
        self.0.iter().find(|stored| stored.credential.mechanism == mechanism)
    }

    /// Returns the credentials, sorted by mechanism.
    pub fn iter(&self) -> impl Iterator<Item = &Credential> {
        Mechanism::ALL.into_iter().filter_map(|mechanism| self.get(mechanism)).map(|stored| &stored.credential)
    }

    /// Returns the most recently set credential. The order matters because Kafka's tools can set a different password
    /// for each mechanism.
    pub fn newest(&self) -> Option<&StoredCredential> {
        self.0.last()
    }

    pub fn has_serial(&self, serial: u64) -> bool {
        self.0.iter().any(|stored| stored.serial == serial)
    }

    pub(super) fn set(&mut self, stored: StoredCredential) {
        self.remove(stored.credential.mechanism);
        self.0.push(stored);
    }

    pub(super) fn remove(&mut self, mechanism: Mechanism) {
        self.0.retain(|stored| stored.credential.mechanism != mechanism);
    }
}
