//! [`MemberCalls`]: limits the JoinGroup, SyncGroup and ConsumerGroupHeartbeat requests that one group member has
//! pending on this node.
//!
//! Their responses can be as large as the group, and the leader does not count the memory of its responses to other
//! nodes. With this limit, those responses take a few times the size of all groups at most.

use seedlog_api::ApiError;
use seedlog_groups::Request;
use seedlog_runtime::Mutex;
use std::collections::BTreeMap;

/// The limit for each member. A member needs only one pending call, but earlier ones can remain on dead connections
/// that the node has not noticed yet.
const CALLS_MAX: usize = 4;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct MemberKey {
    group: String,
    /// The member id, or the instance id.
    id: String,
}

/// The number of pending calls of each member.
#[derive(Default)]
pub(crate) struct MemberCalls(Mutex<BTreeMap<MemberKey, usize>>);

/// Counts as one pending call until it is dropped.
pub(crate) struct MemberCallPermit<'a> {
    all: &'a MemberCalls,
    member: MemberKey,
}

impl MemberCalls {
    /// Counts `request` as pending. Returns `None` if the limit does not apply: for classic heartbeats and leaves,
    /// whose responses are small, and for the join of a member that has no id yet.
    ///
    /// # Errors
    /// If the member has too many calls. The member may try again.
    pub fn begin(&self, request: &Request) -> Result<Option<MemberCallPermit<'_>>, ApiError> {
        let id = match request {
            Request::Join(join, _) if join.member_id.is_empty() => join.instance_id.as_ref(),
            Request::Join(join, _) => Some(&join.member_id),
            Request::Sync(sync) => Some(&sync.member_id),
            Request::Heartbeat(_) | Request::Leave(_) => None,
            Request::ConsumerHeartbeat(heartbeat) => Some(&heartbeat.request.member_id),
        };
        let Some(id) = id else { return Ok(None) };
        let member = MemberKey { group: request.group().to_owned(), id: id.clone() };

        let mut all = self.0.lock();
        let calls = all.entry(member.clone()).or_default();
        if *calls == CALLS_MAX {
            let what = format!("the member already has {CALLS_MAX} pending requests, which is the limit");
            return Err(ApiError::NotReady { what });
        }
        *calls += 1;
        Ok(Some(MemberCallPermit { all: self, member }))
    }
}

impl Drop for MemberCallPermit<'_> {
    fn drop(&mut self) {
        let mut all = self.all.0.lock();
        match all.get_mut(&self.member) {
            Some(calls) if *calls > 1 => *calls -= 1,
            _ => drop(all.remove(&self.member)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_kafka::messages::SyncGroupRequest;

    #[test]
    fn a_member_has_four_calls_at_most_and_other_members_have_their_own() {
        let all = MemberCalls::default();
        let sync =
            |id: &str| all.begin(&Request::Sync(SyncGroupRequest { member_id: id.into(), ..Default::default() }));
        let mut calls = Vec::from(["a"; 4].map(|id| sync(id).unwrap()));
        assert!(sync("a").is_err() && sync("b").is_ok());
        calls.pop();
        assert!(sync("a").is_ok());
        drop(calls);
        assert!(all.0.lock().is_empty());
    }
}
