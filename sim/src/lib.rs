//! The simulation: a seed or a TOML file gives a plan, and the plan runs in one process with simulated time, network
//! and disks. Real agents run on simulated machines, clients record their calls and responses, and the checks judge
//! them.
//!
//! ```text
//! seed -> plan/ -> run.rs -> supervisor/ (faults, restarts) -> machine.rs (one agent)
//!                         -> workload/   (clients)          -> histories.rs (a history.rs for each partition) -> checks/
//!                         -> probes.rs   (committed entries) -> model/ (what each response must be)
//!                         -> event.rs, trace.rs (events and their hash) -> story/ (report), timeline/ (HTML, Perfetto)
//!                         -> rollback/   (another cluster, which goes back to an earlier copy of its data)
//!                         -> incident/   (another cluster, which recovers from a pause, a full disk or a slow node)
//! a failing plan -> shrink/ -> a smaller one
//! command/: the command line `cargo sim`
//! chaos/: the same plans, clients and checks with real processes, without cfg(madsim)
//! ```
//!
//! To test your own service against a simulated cluster, implement [`workload::Workload`] and call [`main`].

#![allow(clippy::disallowed_methods)]

pub mod checks;
pub mod event;
pub mod health;
pub mod histories;
pub mod history;
pub mod model;
pub mod plan;
pub mod released;
pub mod shrink;
pub mod story;
pub mod timeline;
pub mod trace;

#[cfg(madsim)]
mod access;
#[cfg_attr(not(madsim), allow(dead_code, reason = "chaos/ uses a part of it"))]
mod client;
#[cfg(madsim)]
mod incident;
#[cfg(madsim)]
mod levels;
#[cfg(madsim)]
mod links;
#[cfg(madsim)]
mod machine;
#[cfg(madsim)]
mod messages;
#[cfg(madsim)]
mod mirror;
#[cfg_attr(not(madsim), allow(dead_code, reason = "chaos/ uses a part of it"))]
mod policy;
#[cfg(madsim)]
mod probes;
#[cfg(madsim)]
mod rollback;
#[cfg(madsim)]
pub mod run;
#[cfg(madsim)]
mod segments;
#[cfg(madsim)]
mod side_cluster;
#[cfg(madsim)]
mod spawn;
#[cfg(madsim)]
mod supervisor;
#[cfg(madsim)]
mod versions;
#[cfg_attr(not(madsim), allow(dead_code, reason = "chaos/ uses a part of it"))]
pub mod workload;
#[cfg_attr(not(madsim), allow(dead_code, reason = "chaos/ uses a part of it"))]
mod world;

#[cfg(not(madsim))]
#[allow(clippy::disallowed_types, reason = "the files belong to the test and not to a node")]
pub mod chaos;

#[cfg(madsim)]
pub mod command;
#[cfg(madsim)]
pub mod each;
pub mod watchdog;

// The crates whose types a workload uses.
pub use {rand, rand_chacha, seedlog_client, seedlog_runtime};

/// The command line of the simulation, for a program with its own workloads. Every seed runs all of them.
///
/// Returns the exit codes that `--help` lists. The program must be built with `--cfg madsim`.
pub fn main(workloads: &[workload::Registration]) -> std::process::ExitCode {
    match workload::register(workloads) {
        #[cfg(madsim)]
        Ok(()) => return command::main(),
        #[cfg(not(madsim))]
        Ok(()) => eprintln!("the simulation must be built with RUSTFLAGS=\"--cfg madsim\""),
        Err(error) => eprintln!("{error}"),
    }
    std::process::ExitCode::from(2)
}
