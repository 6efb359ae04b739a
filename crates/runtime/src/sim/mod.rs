//! The controls of the simulation, which the product's code never sees: the seed, the clocks of each node, the duration
//! of blocking work, crashes, faults of datagrams and calls, and the versions of the nodes.
//!
//! A simulated world runs on one thread, and this state belongs to the thread. [`set_seed`] begins a new world.

mod blocking;
mod buggify;
mod calls;
mod identities;
mod messages;
mod probes;
mod skew;
mod sleep;
mod udp;
mod versions;
mod world;

pub use blocking::{BlockingTimes, CrashTiming, blocking_steps, crash_at_step, set_blocking, set_stalled_disk};
pub use buggify::{buggify_fired, set_buggify};
pub use calls::{
    AnyMessage, break_connections, calls_fired, crash_at_answer, forget_crash_at_answer, oversized, set_doubled_calls,
    set_flipped_bits, set_late_calls, set_node_message_bytes_max, set_slow_link, set_transfer_time,
};
pub use identities::{caller, set_identities};
pub use madsim::task::NodeId;
pub use messages::{Message, observe_messages};
pub use probes::observe_probes;
pub use skew::{Skew, set_skew};
pub use udp::{Datagram, observe_datagrams, set_udp_duplication, set_udp_muted};
pub use versions::{Call, Versions, set_versions};
pub use world::{halt, keyed_rng, rng_here, set_seed, unhalt};

pub(crate) use blocking::{blocking_step, wait_for_disk};
pub(crate) use buggify::{point_fires, point_shrinks};
pub(crate) use calls::{
    BreakableConnection, count_large_message, count_served_late, delay_on_slow_link, is_served_late, may_serve_late,
    maybe_duplicate, maybe_flip_bit, node_message_bytes_max, note_oversized, response_crash_point, transfer_time,
};
pub(crate) use messages::report_message;
pub(crate) use probes::probe_observer;
pub(crate) use skew::current_node_clock;
pub(crate) use sleep::sleep_world;
pub(crate) use udp::{draw_datagram_copy_count, report_datagram};
pub(crate) use versions::{both_support_method, keep_common_fields};
