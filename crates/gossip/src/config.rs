//! [`Config`]: the gossip settings, and their valid ranges.

use crate::keys::Keys;
use crate::member::{BadMember, Member};
use crate::tuning;
use seedlog_runtime::host_port::HostPort;
use seedlog_runtime::watch;
use std::time::Duration;

#[derive(Debug, Clone)]
pub struct Config {
    /// This node. `gossip_addr` is the address to which other nodes send, which may differ from that of the socket.
    pub me: Member,
    /// The join addresses, `host:port`. This node asks them until they respond. Its own address may be among them.
    pub join: Vec<String>,
    /// The secrets of the cluster. Without keys, gossip is not encrypted. To rotate a key without losing a datagram,
    /// first add the new key on all nodes, then make it their first one, and then remove the old one.
    pub keys: watch::Receiver<Keys>,
    /// How often a node probes another one. All other times follow from it, so all nodes must use the same. A death is
    /// noticed after 5 to 10 intervals.
    pub probe_interval: Duration,
}

impl Config {
    pub fn new(me: Member) -> Config {
        Config { me, join: Vec::new(), keys: watch::channel(Keys::default()).1, probe_interval: tuning::PROBE_INTERVAL }
    }

    pub(crate) fn check(&self) -> Result<(), StartError> {
        self.me.check()?;
        for address in &self.join {
            check_join_address(address)?;
        }

        let min = tuning::PROBE_INTERVAL_MIN;
        let max = tuning::PROBE_INTERVAL_MAX;
        if !(min..=max).contains(&self.probe_interval) {
            return Err(StartError::ProbeInterval { asked: self.probe_interval, min, max });
        }
        Ok(())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    #[error("gossip: {0}")]
    Member(#[from] BadMember),
    #[error("gossip: {0}")]
    Join(#[from] BadJoinAddress),
    #[error("gossip: a probe interval of {asked:?} is not between {min:?} and {max:?}")]
    ProbeInterval { asked: Duration, min: Duration, max: Duration },
}

/// An address that can never be valid, as opposed to a name that does not resolve at the moment.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{address:?} is not a valid join address: {why}; valid forms are 10.0.0.1:8401, [fd00::1]:8401 and node-1.example:8401"
)]
pub struct BadJoinAddress {
    pub address: String,
    pub why: &'static str,
}

fn check_join_address(address: &str) -> Result<(), BadJoinAddress> {
    let bad = |why| BadJoinAddress { address: address.to_owned(), why };
    match address.parse::<HostPort>() {
        Err(_) => Err(bad("it must be HOST:PORT, with a number up to 65535 as its port, and IPv6 in brackets")),
        Ok(parsed) if parsed.port == 0 => Err(bad("port 0 is not a valid port")),
        Ok(parsed) if parsed.is_unspecified() => Err(bad("it means all addresses of a machine")),
        Ok(parsed) if !parsed.has_valid_host() => Err(bad("its host is neither an IP nor a name")),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::tests::member;

    #[test]
    fn addresses_that_can_never_be_right_are_refused_at_start_with_the_reason() {
        for (address, why) in [
            ("10.0.0.1", "HOST:PORT"),
            (":8401", "HOST:PORT"),
            ("10.0.0.1:0", "port 0"),
            ("node-1:0", "port 0"),
            ("node-1:gossip", "number"),
            ("node-1:65536", "number"),
            ("::1:8401", "brackets"),
            ("0.0.0.0:8401", "all addresses"),
            ("http://node-1:8401", "brackets"),
            ("node!:8401", "neither"),
        ] {
            let mut config = Config::new(member(1));
            config.join = vec!["10.0.0.2:8401".into(), address.into()];
            let error = config.check().unwrap_err().to_string();
            assert!(error.contains(why) && error.contains(address), "{address}: {error}");
        }
    }

    #[test]
    fn addresses_that_may_be_right_some_day_are_taken() {
        let mut config = Config::new(member(1));
        for address in ["10.0.0.1:8401", "[fd00::1]:8401", "node-1:8401", "seedlog-0.seedlog.default.svc:8401", "a_b:1"]
        {
            config.join.push(address.into());
        }
        assert_eq!(config.check(), Ok(()));
        config.probe_interval = Duration::ZERO;
        assert!(matches!(config.check(), Err(StartError::ProbeInterval { .. })));
    }
}
