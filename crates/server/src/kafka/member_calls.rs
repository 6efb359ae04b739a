//! [`MemberCalls`]: limits the joins and syncs that one member of a group has open at this node.
//!
//! Their responses can be as large as the group, and the leader does not count the memory of its responses to other
//! nodes. With this limit, those responses take a few times the size of all groups at most.

use seedlog_api::ApiError;
use seedlog_groups::Request;
use seedlog_runtime::Mutex;
use std::collections::BTreeMap;

/// A member has one such call. Further ones are from connections whose end the node has not noticed yet.
const CALLS_MAX: usize = 4;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Member {
    group: String,
    /// The member id, or the instance id.
    id: String,
}

#[derive(Default)]
pub(crate) struct MemberCalls(Mutex<BTreeMap<Member, usize>>);

/// The call counts until this value is dropped.
pub(crate) struct MemberCall<'a> {
    all: &'a MemberCalls,
    member: Member,
}

impl MemberCalls {
    /// `None` for a request with a small response, and for the join of a new member.
    ///
    /// # Errors
    /// If the member has too many calls. The member may try again.
    pub fn begin(&self, request: &Request) -> Result<Option<MemberCall<'_>>, ApiError> {
        let id = match request {
            Request::Join(join, _) if join.member_id.is_empty() => join.instance_id.as_ref(),
            Request::Join(join, _) => Some(&join.member_id),
            Request::Sync(sync) => Some(&sync.member_id),
            Request::Heartbeat(_) | Request::Leave(_) => None,
        };
        let Some(id) = id else { return Ok(None) };
        let member = Member { group: request.group().to_owned(), id: id.clone() };

        let mut all = self.0.lock();
        let calls = all.entry(member.clone()).or_default();
        if *calls == CALLS_MAX {
            let what = format!("the member already has {CALLS_MAX} pending joins or syncs, which is the limit");
            return Err(ApiError::NotReady { what });
        }
        *calls += 1;
        Ok(Some(MemberCall { all: self, member }))
    }
}

impl Drop for MemberCall<'_> {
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
