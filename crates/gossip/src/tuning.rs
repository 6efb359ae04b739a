//! The parameters of foca, the SWIM library. They follow from the interval at which each node probes another one.
//!
//! If a member does not respond to a probe, three other members probe it within the same interval. If they get no
//! response either, it is *suspected*. All nodes hear of this, and the member has [`SUSPICION_PROBES`] intervals to
//! refute it. So a single lost datagram or probe has no consequence. A dead node is declared dead after the time until
//! the next probe of it, that probe, and the suspicion: with five nodes mostly after 5 to 7 intervals, and rarely after
//! 10.

use crate::wire::FOCA_BYTES_MAX;
use std::num::{NonZeroU8, NonZeroUsize};
use std::time::Duration;

pub const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// With a shorter interval, a slow round trip or a busy processor would look like a death.
pub const PROBE_INTERVAL_MIN: Duration = Duration::from_millis(50);
pub const PROBE_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// The number of probe intervals in which a suspected node may refute the suspicion.
const SUSPICION_PROBES: u32 = 4;
const INDIRECT_PROBES: usize = 3;
/// How many datagrams of each node carry the same membership update.
const UPDATE_TRANSMISSIONS_MAX: u8 = 12;
/// How long foca refuses a dead identity. A node that returns has a newer one, so this does not affect it.
const DEAD_IDENTITY_RETENTION: Duration = Duration::from_secs(3600);

/// How long to wait for the direct response to a probe. The rest of the interval is for the indirect probes.
pub fn probe_timeout(probe_interval: Duration) -> Duration {
    probe_interval * 2 / 5
}

/// If this node was stopped for longer than this, it postpones all deadlines of other nodes.
pub fn stall_threshold(probe_interval: Duration) -> Duration {
    probe_interval / 2
}

/// The first pause before a silent address is asked again. It doubles up to [`contact_backoff_max`].
pub fn contact_backoff_min(probe_interval: Duration) -> Duration {
    probe_interval / 2
}

pub fn contact_backoff_max(probe_interval: Duration) -> Duration {
    probe_interval * 5
}

/// How often responsive addresses are asked again while some nodes are dead.
pub fn recontact_interval(probe_interval: Duration) -> Duration {
    probe_interval * 15
}

/// How often some of the dead nodes are asked whether they are back.
pub fn dead_node_probe_interval(probe_interval: Duration) -> Duration {
    probe_interval * 5
}

/// How long a node waits for another process with its id to stop, before it stops itself.
pub fn copy_grace_period(probe_interval: Duration) -> Duration {
    probe_interval * 10
}

pub fn foca_config(probe_interval: Duration) -> foca::Config {
    let non_zero = |number| NonZeroUsize::new(number).expect("not zero");
    foca::Config {
        probe_period: probe_interval,
        probe_rtt: probe_timeout(probe_interval),
        num_indirect_probes: non_zero(INDIRECT_PROBES),
        max_transmissions: NonZeroU8::new(UPDATE_TRANSMISSIONS_MAX).expect("not zero"),
        suspect_to_down_after: probe_interval * SUSPICION_PROBES,
        remove_down_after: Some(DEAD_IDENTITY_RETENTION),
        max_packet_size: non_zero(FOCA_BYTES_MAX),
        // A node that was wrongly declared dead must learn of it to return.
        notify_down_members: true,
        // Spreads news that got lost on the way to some nodes.
        periodic_announce: Some(foca::PeriodicParams { frequency: probe_interval * 10, num_members: non_zero(1) }),
        // `GossipTask::probe_dead_nodes` does this by node, and also when no other node is alive.
        periodic_announce_to_down_members: None,
        periodic_gossip: Some(foca::PeriodicParams { frequency: probe_interval / 5, num_members: non_zero(3) }),
    }
}
