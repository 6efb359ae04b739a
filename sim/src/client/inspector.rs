//! At the end of a run, an operator inspects a healthy node as `status`, `doctor`, `node scrub`, `topic list` and
//! `group describe` do. What the node reports must be true.

use super::kafka::{ByTopic, KafkaSession};
use super::*;
use seedlog_api::v1::{Certainty as Likelihood, Group, Role, Server};
use seedlog_client::kafka::messages::{DescribeQuorumRequest, EARLIEST, QuorumQuery};
use seedlog_raft::{NotReadyReason, broker_id};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

/// The findings that earlier faults and tiny limits can leave behind.
const TOLERATED_FINDINGS: [&str; 6] =
    ["COMPACTION_BLOCKED", "COMPACTION_SLOW", "DISK_LOSES_DATA", "ENTRIES_LOST", "NEAR_LIMIT", "SPACE_HELD_BACK"];

/// The timeout of a follower's ping, the pause after it, and the timeout of the next one.
const FAILED_PING_HEARTBEATS_MAX: u64 = 24;

struct Inspector {
    world: World,
    client: Client,
    node: u32,
    began_ns: u64,
}

pub async fn inspect(plan: Plan, world: World, node: u32) {
    let inspector =
        Inspector { client: Caller::pinned_to(&plan, node).fresh_client(), world, node, began_ns: now_ns() };
    let inspected = async {
        inspector.check_topics().await?;
        inspector.check_groups().await?;
        inspector.check_status(&plan).await?;
        inspector.check_quorum(&plan).await;
        inspector.check_diagnosis(&plan).await
    };
    match inspected.await {
        Ok(()) => inspector.world.count("node_inspected"),
        Err(Error::Server(error)) => inspector.expect("the error", Some(error.to_string()), None),
        // The network may lose a connection.
        Err(_) => {}
    }
}

impl Inspector {
    fn expect<T: PartialEq + Debug>(&self, what: &str, reported: T, expected: T) {
        let may_lag = self.world.lock().backoff_end_ns > self.began_ns;
        if reported != expected && !may_lag && self.world.is_healthy_since(self.began_ns) {
            self.world.fail("status", format!("node {} reports {what} {reported:?}, expected {expected:?}", self.node));
        }
    }

    async fn check_topics(&self) -> Result<(), Error> {
        let listed = self.client.list_topics().await?;
        for place in self.world.existing_partitions() {
            let topic = listed.topics.iter().find(|topic| topic.id == place.topic_id);
            let reported =
                topic.and_then(|topic| topic.partitions.get(place.partition as usize)).copied().unwrap_or_default();
            let range = PartitionFact::Range { first: reported.first_offset, next: reported.next_offset };
            record_response(&self.world, READER, place, self.began_ns, range);

            let last_time_ms = {
                let model = &self.world.lock().model;
                let last =
                    model.partition(place).ok().and_then(|it| it.records.range(..reported.next_offset).next_back());
                last.map_or(0, |(_, last)| last.record.append_time_ms)
            };
            self.expect(&format!("for {place} the last append time"), reported.last_time_ms, last_time_ms);
            self.expect(
                &format!("that {place} has bytes:"),
                reported.bytes > 0,
                reported.first_offset < reported.next_offset,
            );
        }
        Ok(())
    }

    async fn check_groups(&self) -> Result<(), Error> {
        let listed = self.client.list_groups().await?;
        let names = self.world.lock().model.group_names();
        for name in names {
            self.check_group(&name, listed.iter().find(|group| group.name == name));
        }

        let Some(last) = listed.last() else { return Ok(()) };
        match self.client.describe_group(&last.name).await {
            Err(Error::Server(ApiError::UnknownGroup { .. })) => self.check_group(&last.name, None),
            described => self.check_group(&last.name, Some(&described?)),
        }
        Ok(())
    }

    fn check_group(&self, name: &str, reported: Option<&Group>) {
        let mut offsets = BTreeMap::new();
        let mut starts = BTreeMap::new();
        for topic in reported.iter().flat_map(|group| &group.topics) {
            for partition in &topic.partitions {
                let Some(offset) = partition.offset else { continue };
                let place = format!("{}#{}/{}", topic.name, topic.id, partition.partition);
                starts.insert(place.clone(), partition.first_offset.cast_signed());
                offsets.insert(place, offset.cast_signed());
                let lag = partition.next_offset.saturating_sub(offset.max(partition.first_offset));
                // A share group does not count the records that it has finished after its start offset.
                let finished = lag.saturating_sub(partition.lag.unwrap_or(0));
                let lag = lag - if reported.is_some_and(|group| group.share.is_some()) { finished } else { 0 };
                self.expect(&format!("for group {name} the lag"), partition.lag, Some(lag));
            }
        }

        let reported = reported.map(|group| (group.generation, group.members.len(), offsets));
        self.world.verify("status", format_args!("node {} describes group {name}", self.node), |model| {
            model.group(name).check_linearizable(self.began_ns, reported, |group| {
                let mut group = group.clone()?;
                for (place, offset) in group.offsets.iter_mut().filter(|(_, offset)| **offset == EARLIEST) {
                    *offset = starts.get(place).copied().unwrap_or(EARLIEST);
                }
                Some((group.generation, group.members.len(), group.offsets))
            })
        });
    }

    async fn check_status(&self, plan: &Plan) -> Result<(), Error> {
        let before = self.world.lock().model.record_counts();
        let mut servers = self.client.servers().await?;
        if servers.iter().any(|server| reports_lost_pings(&server.not_ready)) {
            self.wait_for_next_ping(plan).await;
            servers = self.client.servers().await?;
        }
        let leader = self.world.leader().map(|(number, _)| number);
        let find = |number| {
            let id = self.world.id_of(number).unwrap_or_default().to_string();
            servers.iter().find(|server| server.id == id).cloned().unwrap_or_default()
        };
        for number in 1..=plan.nodes {
            let server = find(number);
            let role = if leader == Some(number) { Role::Leader } else { Role::Voter };
            self.expect("the role", (server.role(), server.is_leader), (role, role == Role::Leader));
            self.expect("the name", server.name, crate::machine::name(plan.site, number));
        }

        let Server { term, heartbeat_ms, not_ready, kept_records, appended_records, disk_free_bytes, .. } =
            find(self.node);
        self.expect("the term", term, self.world.term());
        self.expect("the heartbeat", heartbeat_ms, plan.config.heartbeat_ms);
        self.expect("that it is not ready:", &*not_ready, "");
        self.expect("a full disk:", disk_free_bytes.filter(|bytes| *bytes < plan.config.reserve_bytes), None);
        self.expect("the kept records", kept_records, before.kept);
        self.expect("the appended records", appended_records, before.appended);
        Ok(())
    }

    /// The check of gossip has just dropped many messages. The node's next ping must correct its report.
    async fn wait_for_next_ping(&self, plan: &Plan) {
        self.world.event(format!("node {} reports that it cannot call the leader", self.node));
        madsim::time::sleep(Duration::from_millis(FAILED_PING_HEARTBEATS_MAX * plan.config.heartbeat_ms)).await;
    }

    /// As `kafka-metadata-quorum.sh describe`.
    async fn check_quorum(&self, plan: &Plan) -> Option<()> {
        let mut session = KafkaSession::new(&ClientContext::new(READER, TopicPartition::DEFAULT, plan, &self.world));
        session.caller.move_to(self.node);
        let topics = vec![ByTopic { name: "__cluster_metadata".to_owned(), partitions: vec![QuorumQuery::default()] }];
        let quorum = session.call(DescribeQuorumRequest { topics }).await?.topics.pop()?.partitions.pop()?;

        let id_of = |number| self.world.id_of(number).map(broker_id);
        self.expect("the leader", Some(quorum.leader_id), id_of(self.world.leader()?.0));
        let voters: BTreeSet<i32> = quorum.voters.iter().map(|voter| voter.id).collect();
        self.expect("the voters", voters, (1..=plan.nodes).filter_map(id_of).collect());
        self.world.count("quorum_described");
        Some(())
    }

    async fn check_diagnosis(&self, plan: &Plan) -> Result<(), Error> {
        let mut findings = self.client.diagnose(false).await?.findings;
        if findings.iter().any(|finding| reports_lost_pings(&finding.what)) {
            self.wait_for_next_ping(plan).await;
            findings = self.client.diagnose(false).await?.findings;
        }
        let mut certain = findings.into_iter().filter(|it| it.certainty() == Likelihood::Certain);
        let has_few_extents = self.world.lock().limits.extents > 0;
        // The clients of groups commit strange offsets on purpose.
        let is_tolerated = |reason: &str| {
            TOLERATED_FINDINGS.contains(&reason)
                || reason.starts_with("GROUP")
                || (has_few_extents && reason == "ERASURE_OVERDUE")
        };
        self.expect("the finding", certain.find(|it| !is_tolerated(&it.reason)), None);

        let scrubbed = self.client.scrub(|_| {}).await?;
        self.expect("damaged segments:", scrubbed.damaged_segments, 0);
        self.expect("lost entries:", scrubbed.lost, Vec::new());
        self.expect("that the scrub has read the log:", scrubbed.done && scrubbed.bytes > 0, true);
        Ok(())
    }
}

fn reports_lost_pings(text: &str) -> bool {
    text.contains(&NotReadyReason::LeaderUnreachable.to_string())
}
