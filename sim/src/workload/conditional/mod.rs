//! Writers that compete for the busy partition with conditions: an expected offset, or a fencing token.

mod appender;

use crate::client::*;

// The numbers of the clients.
const APPENDERS: u32 = 200;
const FENCERS: u32 = 300;
const REFUSED_WRITERS: u32 = 830;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Conditional {
    /// Clients that append only at the offset where they expect the partition to end.
    pub appenders: u32,
    /// Clients that take the topic from each other.
    pub fencers: u32,
    /// Clients that send large batches whose condition never holds.
    pub refused_writers: u32,
}

impl Workload for Conditional {
    const NAME: &str = "conditional";
    const SUMMARY: &str = "writers that compete with expected offsets and fencing tokens";
    const WORK: &[&str] = &["compared_and_appended", "fence"];
    const RARE_STATES: &[&str] = &["compared_and_refused", "fenced"];
    const RUNS_ON_PROCESSES: bool = true;

    fn draw(_: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Conditional> {
        let appenders = rng.random_range(0..=2);
        let has_fencers = appenders == 0 || rng.random_bool(0.4);
        Some(Conditional { appenders, fencers: if has_fencers { 2 } else { 0 }, refused_writers: 0 })
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        for client in APPENDERS..APPENDERS + self.appenders {
            clients.write_to(plan.busy_partition(), client, appender::append);
        }
        for client in FENCERS..FENCERS + self.fencers {
            clients.write_to(plan.busy_partition(), client, fencer::fence);
        }
        for client in REFUSED_WRITERS..REFUSED_WRITERS + self.refused_writers {
            clients.write_to(plan.busy_partition(), client, appender::send_refused_appends);
        }
    }
}
