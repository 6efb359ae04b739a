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

/// How long a login waits for its turn.
const WAIT_MAX: Duration = Duration::from_secs(3);
/// After a wrong password, the node pauses for a multiple of the time that the check took. So wrong passwords get about
/// a tenth of one core.
const PAUSE_FACTOR: u32 = 9;
const PAUSE_MAX: Duration = Duration::from_millis(100);

pub struct PasswordChecks {
    key: [u8; 32],
    /// By user.
    remembered: RwLock<BTreeMap<String, Verified>>,
    /// Only the first login of each lane waits for the turn. So a flood from one host hardly delays other hosts.
    lanes: [Mutex<()>; 256],
    turn: Mutex<()>,
}

#[derive(PartialEq, Eq)]
struct Verified {
    serial: u64,
    fingerprint: Vec<u8>,
}

fn lane_of(address: SocketAddr) -> u8 {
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
            lanes: std::array::from_fn(|_| Mutex::default()),
            turn: Mutex::default(),
        }
    }
}

impl PasswordChecks {
    /// Whether this password has matched this very credential before.
    pub fn is_remembered(&self, password: &Password, stored: &StoredCredential) -> bool {
        let wanted = self.verified(password, stored);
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
            let _lane = self.lanes[usize::from(from.map_or(0, lane_of))].lock().await;
            self.turn.lock().await
        };
        let _turn = clock::timeout(WAIT_MAX, queued).await.map_err(busy)?;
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
        // At least half of these users were deleted.
        if remembered.len() >= 2 * USERS_MAX {
            remembered.clear();
        }
        remembered.insert(password.user.clone(), self.verified(password, stored));
    }

    fn verified(&self, password: &Password, stored: &StoredCredential) -> Verified {
        Verified { serial: stored.serial, fingerprint: password.fingerprint(&self.key) }
    }
}
