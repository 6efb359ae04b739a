//! The links between the hosts, and which of them are cut.

use super::network::{Cut, Host, SWITCH};
use std::collections::BTreeMap;

/// A directed link, as (sender, receiver). 0 stands for the clients, and 1 and up for the nodes.
pub type Link = (u32, u32);

/// Several faults may cut the same link; it works again when the last of them has ended.
#[derive(Default)]
pub struct Links(BTreeMap<Link, u32>);

impl Links {
    pub fn cut(&mut self, links: &[Link], hosts: &[&Host]) {
        for link in links {
            *self.0.entry(*link).or_default() += 1;
        }
        self.apply(hosts);
    }

    pub fn restore(&mut self, links: &[Link], hosts: &[&Host]) {
        for link in links {
            if let Some(cuts) = self.0.get_mut(link) {
                *cuts = cuts.saturating_sub(1);
            }
        }
        self.0.retain(|_, cuts| *cuts > 0);
        self.apply(hosts);
    }

    pub fn restore_all(&mut self, hosts: &[&Host]) {
        self.0.clear();
        self.apply(hosts);
    }

    fn apply(&self, hosts: &[&Host]) {
        let host = |number: u32| hosts[number as usize - 1];
        for host in hosts {
            host.reconnect();
        }

        for (from, to) in self.0.keys() {
            match (from, to) {
                (0, to) => host(*to).cut_off(&[SWITCH], Cut::In),
                (from, 0) => host(*from).cut_off(&[SWITCH], Cut::Out),
                (from, to) => host(*to).cut_off(&[host(*from).ip], Cut::In),
            }
        }
    }
}

/// All links between the two sides, in both directions. A host that is on both sides keeps its link to itself.
pub fn between(some: &[u32], others: &[u32]) -> Vec<Link> {
    let pairs = some.iter().flat_map(|one| others.iter().map(move |other| (*one, *other)));
    pairs.filter(|(one, other)| one != other).flat_map(|(one, other)| [(one, other), (other, one)]).collect()
}
