//! The current conditions of the nodes and the network, for the timeline.

use super::{SupervisedNode, Supervisor};
use crate::event::Subject;
use crate::timeline::Condition;
use std::collections::BTreeSet;

impl Supervisor {
    pub(super) fn conditions(&self) -> BTreeSet<Condition> {
        let mut now = BTreeSet::new();
        for node in &self.nodes {
            let subject = Subject::Node(node.machine.number);
            let mut hold = |kind, text| _ = now.insert(Condition { subject, kind, text });
            for (kind, text) in node_conditions(node) {
                hold(kind, text);
            }
            let cut = self.describe_cuts(node);
            if !cut.is_empty() {
                hold("cut", cut);
            }
        }
        if self.storms > 0 {
            now.insert(Condition { subject: Subject::World, kind: "storm", text: String::new() });
        }
        now
    }

    /// `>2`: node 2 does not hear this node. `<2`: this node does not hear node 2. `clients`: a client is cut off from
    /// this node.
    fn describe_cuts(&self, node: &SupervisedNode) -> String {
        let here = node.machine.id;
        let mut cut = Vec::new();
        for other in self.machines().filter(|other| other.number != node.machine.number) {
            match (self.links.is_cut((here, other.id)), self.links.is_cut((other.id, here))) {
                (true, true) => cut.push(format!("<>{}", other.number)),
                (true, false) => cut.push(format!(">{}", other.number)),
                (false, true) => cut.push(format!("<{}", other.number)),
                (false, false) => {}
            }
        }

        let is_cut = |client: &_| self.links.is_cut((*client, here)) || self.links.is_cut((here, *client));
        if self.clients.iter().any(is_cut) {
            cut.push("clients".to_owned());
        }
        cut.join(" ")
    }
}

fn node_conditions(node: &SupervisedNode) -> Vec<(&'static str, String)> {
    let states = [
        ("down", !node.machine.is_up()),
        ("paused", node.paused),
        ("stopping", node.stopping.is_some()),
        ("slow disk", node.slow),
        ("stalled disk", node.stalled),
        ("full disk", node.full),
        ("failing disk", node.failing_operations > 0),
    ];
    let holding = states.into_iter().filter(|(_, holds)| *holds).map(|(kind, _)| (kind, String::new()));
    let skew = node.skew;
    let clock = (skew.rate != 1.0 || skew.wall_offset_ms != 0)
        .then(|| ("clock", format!("x{} {:+} ms", skew.rate, skew.wall_offset_ms)));
    holding.chain(clock).collect()
}
