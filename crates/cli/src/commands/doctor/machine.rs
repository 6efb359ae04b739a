//! Checks the machine's resource limits and clock synchronisation.

use seedlog_agent::finding;
use seedlog_client::{Certainty, Finding};
use seedlog_runtime::disk::open_files_max;
use seedlog_runtime::machine::{is_clock_unsynchronised, maps_max};

/// The lowest acceptable limit on open files. A node uses a quarter of them for the log and the rest for connections.
const OPEN_FILES_MIN: u64 = 4096;
/// The lowest acceptable limit on memory mappings. A busy node needs a few hundred for indexes, stacks and libraries.
const MAPS_MIN: u64 = 4096;

/// `needs_clock` is true if the nodes of the cluster run on several machines.
pub fn findings(needs_clock: bool) -> Vec<Finding> {
    let files = open_files_max().ok().filter(|max| *max < OPEN_FILES_MIN).map(|max| {
        finding(
            "FEW_OPEN_FILES",
            Certainty::Likely,
            format!("the process may open only {max} files, and three quarters of them are for connections"),
            format!("set `ulimit -n` (in systemd: LimitNOFILE) to at least {OPEN_FILES_MIN}"),
        )
    });

    let maps = maps_max().filter(|max| *max < MAPS_MIN).map(|max| {
        finding(
            "FEW_MAPS",
            Certainty::Likely,
            format!("a process may map only {max} regions of memory, and a node maps its indexes"),
            format!("run `sysctl vm.max_map_count=65530`, or any value of at least {MAPS_MIN}"),
        )
    });

    let clock = (needs_clock && is_clock_unsynchronised()).then(|| {
        finding(
            "CLOCK_NOT_SYNCHRONISED",
            Certainty::Possible,
            "the kernel reports that this machine's clock is not synchronised",
            "run an NTP service such as chrony; on a virtual machine the host may do it instead",
        )
    });
    files.into_iter().chain(maps).chain(clock).collect()
}
