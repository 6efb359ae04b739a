//! Cuts links of the simulated network. Two faults may cut the same link, so each link has a count of its cuts.

use crate::plan::Network;
use madsim::net::{Config, NetSim};
use madsim::task::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// From the first machine to the second one, in this direction only.
pub type Link = (NodeId, NodeId);

#[derive(Default)]
pub struct Links {
    cuts: BTreeMap<Link, u32>,
}

impl Links {
    pub fn cut(&mut self, links: &[Link]) {
        for link in links {
            let cuts = self.cuts.entry(*link).or_default();
            *cuts += 1;
            if *cuts == 1 {
                NetSim::current().clog_link(link.0, link.1);
            }
        }
    }

    /// Removes one cut from each link.
    pub fn restore(&mut self, links: &[Link]) {
        for link in links {
            let cuts = self.cuts.get_mut(link).expect("it was cut");
            *cuts -= 1;
            if *cuts == 0 {
                self.cuts.remove(link);
                NetSim::current().unclog_link(link.0, link.1);
            }
        }
    }

    pub fn are_all_intact(&self) -> bool {
        self.cuts.is_empty()
    }

    pub fn is_cut(&self, link: Link) -> bool {
        self.cuts.contains_key(&link)
    }

    pub fn restore_all(&mut self) {
        for (from, to) in std::mem::take(&mut self.cuts).into_keys() {
            NetSim::current().unclog_link(from, to);
        }
    }
}

/// All links from a machine of `from` to a machine of `to`.
pub fn between(from: &[NodeId], to: &[NodeId]) -> Vec<Link> {
    from.iter().flat_map(|from| to.iter().map(move |to| (*from, *to))).collect()
}

pub fn both_ways(links: Vec<Link>) -> Vec<Link> {
    let back: Vec<Link> = links.iter().map(|(from, to)| (*to, *from)).collect();
    links.into_iter().chain(back).collect()
}

/// Sets the loss and the latency of the plan.
pub fn configure(network: &Network, net: &mut Config) {
    net.packet_loss_rate = f64::from(network.loss_per_mille) / 1_000.0;
    net.send_latency = Duration::from_millis(network.latency_ms_min)..Duration::from_millis(network.latency_ms_max + 1);
}
