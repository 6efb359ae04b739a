//! `Fault::LostAnswers`: requests reach the nodes, and no response reaches a client. A producer sends as many batches
//! as may be unanswered, and the log appends them. Then the producer has to send all of them again.

use super::{Action, Supervisor};
use crate::client::window;
use crate::links::{Link, between};
use crate::world::now_ns;
use madsim::task::NodeId;
use tokio::sync::oneshot;

/// How often the supervisor checks whether the producer has its connection.
const POLL_EVERY_MS: u64 = 5;
/// How long the producer may take to connect. The cluster may have no leader at first.
const CONNECT_MAX_MS: u64 = 8_000;

pub(super) struct LostAnswersFault {
    /// From the nodes to the clients.
    links: Vec<Link>,
    connected: oneshot::Receiver<()>,
    cut: oneshot::Sender<()>,
    until_ns: u64,
    for_ms: u64,
}

impl Supervisor {
    pub(super) fn begin_lost_answers(&mut self, for_ms: u64) {
        let Some(client) = self.clients.first() else { return };
        self.world.count("lost_answers");
        let nodes: Vec<NodeId> = self.machines().map(|machine| machine.id).collect();
        let links = between(&nodes, &self.clients);
        let (is_connected, connected) = oneshot::channel();
        let (cut, is_cut) = oneshot::channel();
        window::fill_window(&self.world, &self.plan, *client, is_connected, is_cut);
        let until_ns = now_ns() + CONNECT_MAX_MS * 1_000_000;
        self.advance_lost_answers(LostAnswersFault { links, connected, cut, until_ns, for_ms });
    }

    pub(super) fn advance_lost_answers(&mut self, mut fault: LostAnswersFault) {
        if fault.connected.try_recv().is_ok() {
            self.cut(fault.links, fault.for_ms);
            // The producer's machine may be gone.
            let _ = fault.cut.send(());
        } else if now_ns() < fault.until_ns {
            self.schedule_after_ms(POLL_EVERY_MS, Action::LostAnswersFault(fault));
        }
    }
}
