//! Verifies the passwords of PLAIN and Basic logins. Deriving a key takes milliseconds, and Basic sends the password
//! with each call. So the node remembers a keyed hash of each user's last good password, and derives one key at a time.

use rand::RngExt as _;
use seedlog_api::ApiError;
use seedlog_auth::Password;
use seedlog_runtime::{RwLock, blocking, clock, rng};
use seedlog_state::access::{StoredCredential, USERS_MAX};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::sync::Mutex;

/// How long a login may wait for the checks ahead of it.
const WAIT_MAX: Duration = Duration::from_secs(3);
/// After a wrong password, the node pauses for a multiple of the time that the check took. So wrong passwords get about
/// a tenth of one core.
const PAUSE_FACTOR: u32 = 9;
const PAUSE_MAX: Duration = Duration::from_millis(100);

pub struct PasswordChecks {
    /// The random key of the password fingerprints.
    key: [u8; 32],
    /// The last verified password of each user, by user name.
    remembered: RwLock<BTreeMap<String, VerifiedPassword>>,
    /// Logins first queue here, by a hash of their IP address. Only the head of each queue waits for `derivation_lock`,
    /// so a flood from one host hardly delays other hosts.
    host_queues: [Mutex<()>; 256],
    /// Held during a key derivation, and during the pause after a wrong password.
    derivation_lock: Mutex<()>,
}

#[derive(PartialEq, Eq)]
struct VerifiedPassword {
    serial: u64,
    fingerprint: Vec<u8>,
}

fn queue_index(address: SocketAddr) -> u8 {
    let octets = match address.ip() {
        IpAddr::V4(ip) => ip.to_ipv6_mapped().octets(),
        IpAddr::V6(ip) => ip.octets(),
    };
    octets.into_iter().fold(0, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte))
}

impl Default for PasswordChecks {
    fn default() -> PasswordChecks {
        PasswordChecks {
            key: rng("password key").random(),
            remembered: RwLock::default(),
            host_queues: std::array::from_fn(|_| Mutex::default()),
            derivation_lock: Mutex::default(),
        }
    }
}

impl PasswordChecks {
    /// Whether this password has matched this very credential before.
    pub fn is_remembered(&self, password: &Password, stored: &StoredCredential) -> bool {
        let wanted = self.cache_entry(password, stored);
        self.remembered.read().get(&password.user) == Some(&wanted)
    }

    /// Whether the password matches the credential. The call must not be cancelled: that would skip the pause.
    ///
    /// # Errors
    /// If too many logins wait.
    pub async fn check(
        &self,
        password: &Password,
        stored: &StoredCredential,
        from: Option<SocketAddr>,
    ) -> Result<bool, ApiError> {
        let busy = |_| ApiError::NotReady { what: "too many logins wait for the check of their password".to_owned() };
        let queued = async {
            let _queue_head = self.host_queues[usize::from(from.map_or(0, queue_index))].lock().await;
            self.derivation_lock.lock().await
        };
        let _derivation_guard = clock::timeout(WAIT_MAX, queued).await.map_err(busy)?;
        if self.is_remembered(password, stored) {
            return Ok(true);
        }

        let matches = {
            let password = password.clone();
            let credential = stored.credential.clone();
            move || password.matches(&credential)
        };
        let began = clock::now();
        let is_match = blocking(matches).await;
        if is_match {
            self.remember(password, stored);
        } else {
            clock::sleep(PAUSE_MAX.min(began.elapsed() * PAUSE_FACTOR)).await;
        }
        Ok(is_match)
    }

    fn remember(&self, password: &Password, stored: &StoredCredential) {
        let mut remembered = self.remembered.write();
        // Bounds the cache. At this size, at least half of its entries belong to deleted users.
        if remembered.len() >= 2 * USERS_MAX {
            remembered.clear();
        }
        remembered.insert(password.user.clone(), self.cache_entry(password, stored));
    }

    fn cache_entry(&self, password: &Password, stored: &StoredCredential) -> VerifiedPassword {
        VerifiedPassword { serial: stored.serial, fingerprint: password.fingerprint(&self.key) }
    }
}
