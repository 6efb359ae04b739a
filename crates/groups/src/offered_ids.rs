//! [`OfferedIds`]: the member ids that new classic members have received with MEMBER_ID_REQUIRED.
//!
//! The first JoinGroup only returns a member id (KIP-394), so a lost response does not leave an orphaned member behind.

use crate::join::MEMBERS_MAX;
use crate::message::Response;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::JoinGroupResponse;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a member may join with an offered id.
const OFFER_TIMEOUT: Duration = Duration::from_secs(10);
/// An upper bound for the memory of one offered id.
const OFFER_BYTES: usize = 256;

/// Each id with the time at which it expires.
#[derive(Default)]
pub(crate) struct OfferedIds(BTreeMap<String, Duration>);

impl OfferedIds {
    pub fn insert(&mut self, id: String, now: Duration) {
        if self.0.len() >= MEMBERS_MAX {
            // Withdraw one offer. Its client will have to ask for a new id.
            self.0.pop_first();
        }
        self.0.insert(id, now + OFFER_TIMEOUT);
    }

    /// Inserts the id, and returns the response that offers it.
    pub fn offer(&mut self, member_id: String, now: Duration) -> Response {
        self.insert(member_id.clone(), now);
        Response::Join(JoinGroupResponse { error: ErrorCode::MEMBER_ID_REQUIRED, member_id, ..Default::default() })
    }

    pub fn contains(&self, id: &str) -> bool {
        self.0.contains_key(id)
    }

    /// Returns whether the id was offered.
    pub fn remove(&mut self, id: &str) -> bool {
        self.0.remove(id).is_some()
    }

    /// Removes the expired offers, and returns whether there were any.
    pub fn expire(&mut self, now: Duration) -> bool {
        let count = self.0.len();
        self.0.retain(|_, until| now < *until);
        self.0.len() < count
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn bytes(&self) -> usize {
        self.0.len() * OFFER_BYTES
    }
}
