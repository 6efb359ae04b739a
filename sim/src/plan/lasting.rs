//! Faults that do not heal, as in TigerBeetle's liveness mode. After the trouble, only a majority of the nodes becomes
//! healthy, and it must serve the workloads alone.

use super::draw::RESERVE_BYTES;
use super::expand::rng_stream;
use super::{Fault, LinkDirection, Plan};
use crate::workload::Workload as _;
use crate::workload::consumer_protocol::ConsumerProtocol;
use crate::workload::kafka_groups::KafkaGroups;
use crate::workload::native::Native;
use crate::workload::transactions::Transactions;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use serde::{Deserialize, Serialize};

/// Longer than any run.
const FOREVER_MS: u64 = 86_400_000;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultyMinority {
    /// One for each node of the minority. Those that would leave no majority are ignored.
    pub faults: Vec<LastingFault>,
    /// Whether the first fault hits the leader.
    pub has_leader: bool,
    /// Only progress after this time counts.
    pub settle_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LastingFault {
    Crashed,
    Paused,
    SlowDisk,
    StalledDisk,
    FullDisk,
    /// The node hears no other node.
    Deaf,
    /// No other node hears the node.
    Mute,
    Isolated,
    /// The node lacks the link to one node of the majority.
    HalfConnected,
}

impl LastingFault {
    const ALL: [LastingFault; 9] = {
        use LastingFault::*;
        [Crashed, Paused, SlowDisk, StalledDisk, FullDisk, Deaf, Mute, Isolated, HalfConnected]
    };

    /// `healthy_node` is the number of a node of the majority.
    pub fn to_fault(self, healthy_node: u32) -> Fault {
        let for_ms = FOREVER_MS;
        let isolate = |way| Fault::Isolate { way, clients: false, for_ms };
        match self {
            LastingFault::Crashed => Fault::ProcessCrash { down_ms: for_ms },
            LastingFault::Paused => Fault::Pause { for_ms },
            LastingFault::SlowDisk => Fault::SlowDisk { for_ms, step_ms_max: 100, power_seed: None },
            LastingFault::StalledDisk => Fault::StalledDisk { for_ms },
            LastingFault::FullDisk => Fault::DiskFull { for_ms, free_bytes: RESERVE_BYTES / 2 },
            LastingFault::Deaf => isolate(LinkDirection::In),
            LastingFault::Mute => isolate(LinkDirection::Out),
            LastingFault::Isolated => isolate(LinkDirection::Both),
            LastingFault::HalfConnected => Fault::CutLink { other: healthy_node, way: LinkDirection::Both, for_ms },
        }
    }
}

/// What a plan with a faulty minority tests besides its drawn workloads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum MajorityDuty {
    Workload(&'static str),
    /// Retention, relocation and purges must keep the disks small. No drawn workload adds live records.
    FreeSpace,
}

impl MajorityDuty {
    pub(super) fn in_turn(turn: u64) -> MajorityDuty {
        use MajorityDuty::*;
        let all =
            [Workload(Transactions::NAME), Workload(ConsumerProtocol::NAME), FreeSpace, Workload(KafkaGroups::NAME)];
        all[(turn % all.len() as u64) as usize]
    }
}

impl Plan {
    pub(super) fn add_faulty_minority(&mut self, duty: MajorityDuty) {
        let mut rng = rng_stream(self.seed, &["faulty minority"]);
        let faults = (0..self.nodes / 2).filter_map(|_| LastingFault::ALL.choose(&mut rng).copied()).collect();
        let settle_ms = if duty == MajorityDuty::FreeSpace { 10_000 } else { 1_000 };
        self.faulty_minority = Some(FaultyMinority { faults, has_leader: rng.random_bool(0.5), settle_ms });

        Native::ensure_producer(self);
        self.workloads.update(|native: &mut Native| native.consumers = native.consumers.max(1));
        if duty == MajorityDuty::FreeSpace {
            self.trim_beside_an_old_topic(1);
            self.traffic.record_bytes_max = 2 << 10;
            self.traffic.batch_records_max = 4;
        }
        // A limit that is reached would excuse a standstill.
        self.limits.extents = 0;
        self.limits.ranges = 0;
    }
}
