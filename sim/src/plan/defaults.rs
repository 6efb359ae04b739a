//! The defaults of a plan's TOML. Scenarios rely on them: they name only what differs. So these values are fixed here,
//! apart from the product's defaults and from what a seed draws.

use super::{Config, Network, Traffic};
use serde::ser::{Error as _, Serialize, Serializer};

impl Default for Config {
    fn default() -> Config {
        Config {
            segment_bytes_max: 8 << 10,
            index_rows_max: 256,
            prewrite_bytes: 0,
            start_check_bytes_max: 1 << 30,
            heartbeat_ms: 150,
            dead_server_grace_ms: 86_400_000,
            in_flight_bytes_max: 128 << 10,
            reserve_bytes: 512 << 10,
            disk_step_us_max: 400,
            scrub_bytes_per_s: 0,
            scrub_pause_ms: 0,
            gossip_encrypted: false,
            all_are_founders: false,
            group_retention_ms: 7 * 86_400_000,
        }
    }
}

impl Default for Network {
    fn default() -> Network {
        Network {
            latency_ms_min: 1,
            latency_ms_max: 5,
            loss_per_mille: 0,
            doubled_per_mille: 0,
            calls_late_per_mille: 0,
            calls_doubled_per_mille: 0,
            bits_flipped_per_mille: 0,
            message_bytes_max: 8 << 20,
        }
    }
}

impl Default for Traffic {
    fn default() -> Traffic {
        Traffic {
            record_bytes_max: 512,
            batch_records_max: 4,
            varied_records: false,
            burst_calls: 1,
            pause_ms_mean: 30,
        }
    }
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Serializes only the fields that differ from the default.
pub(super) fn differences<T: Default + Serialize, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    let table = |value: &T| toml::Table::try_from(value).map_err(S::Error::custom);
    let default = table(&T::default())?;
    serializer.collect_map(table(value)?.into_iter().filter(|(name, value)| default.get(name) != Some(value)))
}

#[cfg(test)]
mod tests {
    use super::super::Plan;

    /// If this test fails, the scenarios no longer run as they did: set the old value in each scenario that needs it.
    #[test]
    fn the_defaults_that_scenarios_rely_on_are_these() {
        let least: Plan = toml::from_str("seed = 1\nnodes = 3\ntrouble_ms = 1000").unwrap();
        let all = toml::from_str(
            "
            seed = 1
            nodes = 3
            trouble_ms = 1000

            [config]
            segment_bytes_max = 8192
            index_rows_max = 256
            prewrite_bytes = 0
            start_check_bytes_max = 1073741824
            heartbeat_ms = 150
            dead_server_grace_ms = 86400000
            in_flight_bytes_max = 131072
            reserve_bytes = 524288
            disk_step_us_max = 400
            scrub_bytes_per_s = 0
            scrub_pause_ms = 0
            gossip_encrypted = false

            [network]
            latency_ms_min = 1
            latency_ms_max = 5
            loss_per_mille = 0
            doubled_per_mille = 0
            calls_late_per_mille = 0
            calls_doubled_per_mille = 0
            bits_flipped_per_mille = 0
            message_bytes_max = 8388608

            [traffic]
            record_bytes_max = 512
            batch_records_max = 4
            burst_calls = 1
            pause_ms_mean = 30
            ",
        );
        assert_eq!(least, all.unwrap());
    }

    #[test]
    fn a_plan_is_written_without_its_defaults() {
        let text = "seed = 1\nnodes = 3\ntrouble_ms = 1000\n\n[config]\nheartbeat_ms = 110\n";
        assert_eq!(toml::to_string(&toml::from_str::<Plan>(text).unwrap()).unwrap(), text);
    }
}
