//! A process that uses the classic protocol, with an eager or a cooperative strategy.

use super::process::{Ending, Process};
use super::*;
use seedlog_client::kafka::consumer::{self, Assignment, Subscription};
use seedlog_client::kafka::messages::{
    GroupProtocol, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeavingMember,
    MemberAssignment, SyncGroupRequest,
};
use std::collections::BTreeSet;

/// A slower join may have been forwarded twice, and its second copy can arrive at any time.
pub const JOIN_TAKES_MAX: Duration = Duration::from_millis(400);

impl Process<'_> {
    pub async fn run_classic(&mut self) -> Result<!, Ending> {
        loop {
            if !self.slot.settings.is_cooperative {
                self.hold(&BTreeSet::new());
            }
            let feed = topic_now(self.world(), FEED);
            let Some(assigned) = self.join().await? else {
                self.pause().await?;
                continue;
            };

            // A cooperative member needs some time to give up its partitions, and then rejoins.
            let gives_up = self.positions.keys().any(|place| !assigned.contains(place));
            if gives_up {
                clock::sleep(draw_pause(300, &mut self.slot.context.rng)).await;
            }
            self.hold(&assigned);
            while !gives_up && topic_now(self.world(), FEED) == feed && !self.must_rejoin().await? {
                self.work().await?;
                self.pause().await?;
            }
        }
    }

    /// Returns whether the group has confirmed it.
    pub async fn leave_classic(&mut self) -> bool {
        let member_id = self.member_id.clone();
        let members = vec![LeavingMember { member_id: member_id.clone(), ..Default::default() }];
        let left = self.slot.session.call(LeaveGroupRequest { group: GROUP.to_owned(), member_id, members }).await;
        left.is_some_and(|left| left.error == ErrorCode::NONE)
    }

    /// Returns the new partitions. `None` if the member must join again.
    async fn join(&mut self) -> Result<Option<BTreeSet<TopicPartition>>, Ending> {
        let called_ns = now_ns();
        let joined = self.slot.session.call(self.join_request()).await;
        // In a healthy cluster, a slow join has only waited for the other members.
        let is_slow =
            now_ns() - called_ns > JOIN_TAKES_MAX.as_nanos() as u64 && !self.world().is_healthy_since(called_ns);
        let is_unknown = joined.as_ref().is_none_or(|joined| joined.error.is_retriable());
        self.slot.has_lost_join |= is_unknown || is_slow;
        self.publish();
        let joined = match joined {
            Some(offer) if offer.error == ErrorCode::MEMBER_ID_REQUIRED => {
                self.member_id = offer.member_id;
                return Ok(None);
            }
            Some(joined) if joined.error == ErrorCode::NONE => joined,
            failed => return self.check_error("JoinGroup", failed.map(|it| it.error)).map(|_| None),
        };
        self.member_id.clone_from(&joined.member_id);
        if joined.leader_id.is_empty() {
            self.world().count("classic_member_translated");
        }

        let request = SyncGroupRequest {
            group: GROUP.to_owned(),
            generation: joined.generation,
            member_id: joined.member_id.clone(),
            instance_id: self.slot.instance_id.clone(),
            assignments: assign(&joined, topic_now(self.world(), FEED).map_or(0, |(_, count)| count)),
            protocol_type: joined.protocol_type,
            protocol: Some(joined.protocol),
        };
        let synced = match self.slot.session.call(request).await {
            Some(synced) if synced.error == ErrorCode::NONE => synced,
            failed => return self.check_error("SyncGroup", failed.map(|it| it.error)).map(|_| None),
        };
        self.epoch = joined.generation;
        self.renewed_ns = called_ns;
        self.publish();

        let (topic_id, _) = topic_now(self.world(), FEED).expect("the topic stays");
        let topics = consumer::decode::<Assignment>(&synced.assignment).unwrap_or_default().topics;
        let numbers = topics.into_iter().filter(|topic| topic.name == FEED).flat_map(|topic| topic.partitions);
        Ok(Some(numbers.map(|it| TopicPartition { topic: FEED, topic_id, partition: it.cast_unsigned() }).collect()))
    }

    fn join_request(&self) -> JoinGroupRequest {
        let is_cooperative = self.slot.settings.is_cooperative;
        let partitions = self.positions.keys().map(|place| place.partition.cast_signed()).collect();
        let subscription = Subscription {
            topics: vec![FEED.to_owned()],
            owned: vec![ByTopic { name: FEED.to_owned(), partitions }],
            generation: self.epoch,
            ..Subscription::default()
        };
        let name = if is_cooperative { "cooperative-sticky" } else { "roundrobin" }.to_owned();
        JoinGroupRequest {
            group: GROUP.to_owned(),
            session_timeout_ms: SESSION_TIMEOUT.as_millis() as i32,
            rebalance_timeout_ms: REBALANCE_TIMEOUT.as_millis() as i32,
            member_id: self.member_id.clone(),
            instance_id: self.slot.instance_id.clone(),
            protocol_type: consumer::PROTOCOL_TYPE.to_owned(),
            protocols: vec![GroupProtocol { name, subscription: subscription.to_bytes(is_cooperative) }],
            reason: None,
        }
    }

    /// Sends a heartbeat.
    async fn must_rejoin(&mut self) -> Result<bool, Ending> {
        let request = HeartbeatRequest {
            group: GROUP.to_owned(),
            generation: self.epoch,
            member_id: self.member_id.clone(),
            instance_id: self.slot.instance_id.clone(),
        };
        let called_ns = now_ns();
        let error = self.slot.session.call(request).await.map(|response| response.error);
        if matches!(error, Some(ErrorCode::NONE | ErrorCode::REBALANCE_IN_PROGRESS)) {
            self.renewed_ns = called_ns;
        }
        self.check_error("Heartbeat", error)
    }

    /// Returns whether the member must rejoin.
    fn check_error(&mut self, request: &str, error: Option<ErrorCode>) -> Result<bool, Ending> {
        match error {
            Some(ErrorCode::NONE) => {}
            Some(ErrorCode::REBALANCE_IN_PROGRESS) => return Ok(true),
            Some(
                error @ (ErrorCode::ILLEGAL_GENERATION | ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_INSTANCE_ID),
            ) => {
                return Err(self.fenced(request, error));
            }
            error => self.retry_after(request, error),
        }
        Ok(false)
    }
}

/// Deals the partitions out in the order of the members. One that another member still claims goes to nobody. Only the
/// group's leader knows the members.
fn assign(joined: &JoinGroupResponse, partition_count: u32) -> Vec<MemberAssignment> {
    let claims =
        |nth: usize| consumer::decode::<Subscription>(&joined.members[nth].subscription).unwrap_or_default().owned;
    let count = joined.members.len();
    let assignments = joined.members.iter().enumerate().map(|(nth, member)| {
        let claimed: Vec<i32> =
            (0..count).filter(|other| *other != nth).flat_map(claims).flat_map(|it| it.partitions).collect();
        let dealt = (0..partition_count.cast_signed()).skip(nth).step_by(count);
        let topics =
            vec![ByTopic { name: FEED.to_owned(), partitions: dealt.filter(|it| !claimed.contains(it)).collect() }];
        MemberAssignment {
            member_id: member.member_id.clone(),
            assignment: Assignment { topics, ..Default::default() }.to_bytes(),
        }
    });
    assignments.collect()
}
