//! `seedlog dev -- COMMAND`: runs the user's command against a new broker, once or with many seeds.
//!
//! `run.rs` has one run, and `process.rs` the command's processes. `sweep.rs` tries seeds until one fails, and
//! `shrink.rs` then finds the faults that matter. `report.rs` prints the result.

mod process;
mod report;
mod run;
mod shrink;
mod sweep;

use super::broker::DevBroker;
use super::chaos::Chaos;
use crate::failure::{Exit, Failure};
use crate::logs::print_message;
use crate::process::signals::Signals;
use process::Streams;
use run::{Ending, Runner};
use std::io::IsTerminal as _;
use std::process::ExitCode;
use std::sync::Arc;
pub use sweep::sweep;

pub async fn run_once(broker: &DevBroker<'_>, signals: Signals) -> Exit {
    let args = broker.args;
    let chaos = args.chaos.then(|| Arc::new(Chaos::new(args.chaos_options())));
    let streams = if std::io::stdin().is_terminal() { Streams::Terminal } else { Streams::Inherited };

    let mut runner = Runner::new(broker, signals)?;
    let run = runner.run(chaos.clone(), &streams, args.timeout.map(|limit| limit.duration())).await?;
    if let Ending::TimedOut { .. } = run.ending {
        print_message("ERROR", format_args!("seedlog: the command {}", run.ending));
    }

    // A success without the fault would look like the proof of a fix.
    let happened = chaos.map(|chaos| chaos.history().scheduled).unwrap_or_default();
    let missed = args.only_faults.iter().find(|wanted| happened.iter().all(|fault| fault.placed != **wanted));
    if let (Ending::SUCCESS, Some(missed)) = (run.ending, missed) {
        return Err(Failure::new(format!("the command passed, but {missed} never happened; sweep again")));
    }
    Ok(ExitCode::from(run.ending.exit_code()))
}
