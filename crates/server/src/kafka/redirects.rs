//! Decides which node serves a consumer, by naming a preferred read replica in the response to a fetch (KIP-392).
//!
//! The leader sends a consumer with a `client.rack` to a follower in that rack. It sends a consumer without one to the
//! followers while it is far behind, so that it does not saturate the network link that the leader needs for
//! replication.
//!
//! A follower sends a consumer back to the leader once it has caught up, unless they share a rack, and sends all
//! consumers back when it has fallen behind itself. It names the leader instead of returning an error, after which
//! franz-go would stay.

use super::KafkaState;
use super::brokers::{Brokers, single_address};
use super::handler::Handler;
use super::versions::ClientSoftware;
use crate::service::Service;
use seedlog_raft::{NotReadyReason, broker_id};
use seedlog_runtime::buggify;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::memory::Charge;
use seedlog_state::topics::{PartitionId, PartitionState};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The first version of Fetch with a preferred read replica.
const REDIRECT_FROM_VERSION: i16 = 11;
/// A consumer is redirected if the partitions of its fetch have at least this many unread bytes in total.
const BACKLOG_BYTES_MIN: u64 = 8 << 20;
/// The minimum time between two redirects of the same partition to a follower, on one connection.
const REDIRECT_INTERVAL_MIN: Duration = Duration::from_secs(60);
/// How long the redirects of backlogs are suspended after a client comes back at the same offset, which suggests that
/// it cannot reach the followers.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(900);
/// How long a follower serves a partition after its consumer has reached the end, or has ignored a redirect. librdkafka
/// pauses for half a second when it returns, which a consumer that stops at the end should not have to wait for.
const RETURN_DELAY: Duration = Duration::from_secs(1);
/// A consumer that ignores its return to the leader fetches again at once. After this long, it has come for a new
/// replay.
const NEW_VISIT_AFTER: Duration = Duration::from_secs(5);
/// The memory of a partition in [`Redirects`].
const REDIRECT_BYTES: usize = 64;

/// The redirects of one connection.
#[derive(Default)]
pub struct Redirects {
    /// On the leader: the last redirect of each partition.
    sent: BTreeMap<PartitionId, SentRedirect>,
    failed_at: Option<Instant>,
    /// On a follower: the partitions that go back to the leader.
    returns: BTreeMap<PartitionId, Return>,
    charge: Charge,
}

#[derive(Clone, Copy)]
enum Return {
    CaughtUpAt(Instant),
    SentAt(Instant),
}

struct SentRedirect {
    at: Instant,
    offset: u64,
}

/// What a fetch asks of one partition.
#[derive(Clone, Copy)]
pub struct RequestedRead {
    pub id: PartitionId,
    pub number: u32,
    pub declared_factor: Option<u16>,
    pub offset: u64,
    pub backlog_bytes: u64,
}

/// Where the partitions of one fetch go.
pub enum ReadRoute {
    Stay,
    /// To followers in the consumer's rack.
    ToRack(Followers),
    /// To followers, if they have a backlog.
    ToFollowers(Followers),
    /// To the leader, if they have caught up. A consumer that is far behind in total has rewound, or is still
    /// replaying.
    ToLeader {
        is_far_behind: bool,
    },
    /// To the leader, because this node has fallen behind.
    AllToLeader,
}

pub struct Followers {
    ids: Vec<i32>,
    brokers: Brokers,
}

/// Estimates the size of the partition's records from `offset` on, using their average size.
pub fn bytes_behind(partition: &PartitionState, offset: u64) -> u64 {
    let records = partition.next_offset.saturating_sub(offset).min(partition.kept_records());
    (u128::from(partition.total_bytes()) * u128::from(records) / u128::from(partition.kept_records().max(1))) as u64
}

fn can_redirect(service: &Service, version: i16) -> bool {
    version >= REDIRECT_FROM_VERSION && single_address(service).is_none()
}

/// # Errors
/// If this node has fallen behind, and can get rid of a consumer only by closing its connection.
pub fn check_may_stay(service: &Service, version: i16) -> io::Result<()> {
    if service.monitor().has_fallen_behind() && !can_redirect(service, version) {
        return Err(io::Error::other(NotReadyReason::CatchingUp));
    }
    Ok(())
}

impl ReadRoute {
    /// `rack` is empty if the consumer has none. `backlog_bytes` covers all partitions of the fetch.
    pub fn of(service: &Service, version: i16, software: &ClientSoftware, rack: &str, backlog_bytes: u64) -> ReadRoute {
        let monitor = service.monitor();
        if !can_redirect(service, version) {
            return ReadRoute::Stay;
        }
        if monitor.has_fallen_behind() {
            return ReadRoute::AllToLeader;
        }
        if monitor.rack() == Some(rack) {
            return ReadRoute::Stay;
        }
        if monitor.leads().is_none() {
            return ReadRoute::ToLeader { is_far_behind: backlog_bytes >= BACKLOG_BYTES_MIN };
        }

        let followers = |ids: Vec<NodeId>| Followers {
            ids: ids.into_iter().map(broker_id).collect(),
            brokers: Brokers::for_caller(service, true),
        };
        if !rack.is_empty() {
            let mut ids = monitor.ready_followers();
            ids.retain(|id| monitor.rack_of(*id).as_deref() == Some(rack));
            return if ids.is_empty() { ReadRoute::Stay } else { ReadRoute::ToRack(followers(ids)) };
        }
        // Without a rack, the client has not asked for redirects, so it must be known to survive a follower's failure.
        if (backlog_bytes >= BACKLOG_BYTES_MIN && software.returns_from_followers()) || buggify!("early_redirect") {
            return ReadRoute::ToFollowers(followers(monitor.ready_followers()));
        }
        ReadRoute::Stay
    }
}

impl Followers {
    /// Picks round-robin. A client sends one fetch at a time to each broker, so it can then process one response while
    /// another follower reads the next. The Java client ignores a broker that is not an online replica of the
    /// partition.
    fn pick(&self, kafka: &KafkaState, read: RequestedRead) -> Option<i32> {
        let mut usable = self.brokers.replicas(read.declared_factor, read.number);
        usable.retain(|id| self.ids.contains(id) && self.brokers.is_listed(*id));
        usable.sort_unstable();
        let turn = kafka.redirect_count.fetch_add(1, Ordering::Relaxed);
        usable.get(turn.checked_rem(usable.len())?).copied()
    }
}

impl Redirects {
    /// The broker that should serve the partition. `None` if this node does.
    pub fn target(&mut self, handler: &Handler, route: &ReadRoute, read: RequestedRead) -> Option<i32> {
        let Handler { service, kafka, .. } = handler;
        let planned = self.returns.get(&read.id).copied();
        // A return that has been sent is due again if the consumer has ignored it.
        let is_due =
            matches!(planned, Some(Return::CaughtUpAt(at) | Return::SentAt(at)) if at.elapsed() >= RETURN_DELAY);
        let is_new_visit = matches!(planned, Some(Return::SentAt(at)) if at.elapsed() >= NEW_VISIT_AFTER);
        match route {
            ReadRoute::ToRack(followers) => self.send_to_follower(kafka, followers, read),
            ReadRoute::ToFollowers(followers) if read.backlog_bytes > 0 && !self.detect_failure(read) => {
                self.send_to_follower(kafka, followers, read)
            }
            ReadRoute::ToLeader { is_far_behind } if (*is_far_behind || is_new_visit) && read.backlog_bytes > 0 => {
                self.returns.remove(&read.id);
                None
            }
            ReadRoute::ToLeader { .. } if is_due => self.send_to_leader(service, read.id),
            ReadRoute::AllToLeader if is_due || planned.is_none() => self.send_to_leader(service, read.id),
            _ => None,
        }
    }

    /// Notes that a response has taken the consumer to the end of these partitions, and updates the memory's charge.
    pub fn note_response(&mut self, service: &Service, route: &ReadRoute, at_end: impl Iterator<Item = PartitionId>) {
        match route {
            ReadRoute::Stay => return,
            ReadRoute::ToLeader { .. } => {
                let caught_up = Return::CaughtUpAt(clock::now());
                for partition in at_end {
                    self.returns.entry(partition).or_insert(caught_up);
                }
            }
            ReadRoute::AllToLeader => {}
            ReadRoute::ToRack(_) | ReadRoute::ToFollowers(_) => {
                self.sent.retain(|_, sent| sent.at.elapsed() < PAUSE_AFTER_FAILURE);
            }
        }
        self.charge = service.caller().account.charge((self.sent.len() + self.returns.len()) * REDIRECT_BYTES);
    }

    /// Notes a client that comes back at the offset of its redirect, and returns whether redirects are suspended.
    fn detect_failure(&mut self, read: RequestedRead) -> bool {
        if self.sent.get(&read.id).is_some_and(|sent| sent.offset == read.offset) {
            self.failed_at = Some(clock::now());
        }
        self.failed_at.is_some_and(|at| at.elapsed() < PAUSE_AFTER_FAILURE)
    }

    fn send_to_follower(&mut self, kafka: &KafkaState, followers: &Followers, read: RequestedRead) -> Option<i32> {
        if self.sent.get(&read.id).is_some_and(|sent| sent.at.elapsed() < REDIRECT_INTERVAL_MIN) {
            return None;
        }
        let follower = followers.pick(kafka, read)?;
        self.sent.insert(read.id, SentRedirect { at: clock::now(), offset: read.offset });
        Some(follower)
    }

    fn send_to_leader(&mut self, service: &Service, partition: PartitionId) -> Option<i32> {
        let leader = service.monitor().other_leader()?;
        self.returns.insert(partition, Return::SentAt(clock::now()));
        Some(broker_id(leader))
    }
}
