//! Prints a failed run: the check, the time, the events that explain it, the faults, and the command that repeats the
//! run.

use super::{commit, say};
use crate::each::CrashedRun;
use crate::plan::{MirrorPlan, Plan};
use crate::run::Report;
use crate::story::Section;

/// Prints the report of a failed run. Prints nothing if all checks passed.
pub fn print(report: &Report, plan: &Plan, repeat_command: &str) {
    let Some(first) = report.violations.first() else { return };
    say!("seed {} failed: {}: {}", report.seed, first.check, first.what);
    for more in &report.violations[1..] {
        say!("  also {}: {}", more.check, more.what);
    }
    say!("\n  commit  {}", commit());
    say!("  repeat  {repeat_command}");
    if let Some(at) = first.at_s {
        say!("  at      {at:.6} simulated seconds");
    }

    for Section { title, lines } in &report.story {
        say!("\n  {title}:");
        for line in lines {
            say!("    {line}");
        }
    }
    print_faults(plan);
    say!();
}

/// Prints the failure of a run whose process gave no report.
pub fn print_broken(broken: &CrashedRun, plan: &Plan, repeat_command: &str) {
    say!("seed {} failed: {}", plan.seed, broken.cause());
    say!("\n  commit  {}", commit());
    say!("  repeat  {repeat_command}");
    print_faults(plan);
    say!("\n  on stderr:");
    for line in broken.error_lines() {
        say!("    {line}");
    }
    say!();
}

fn print_faults(plan: &Plan) {
    say!("\n  workloads: {}", plan.workloads.names().collect::<Vec<_>>().join(", "));
    say!("\n  faults, in a cluster of {}:", plan.nodes);
    for planned in &plan.faults {
        say!("    {planned}");
    }
    if plan.faults.is_empty() {
        say!("    none");
    }
    if !plan.buggify.is_empty() {
        let points = plan.buggify.iter().map(|it| format!("{} {} of 1,000", it.point, it.per_mille));
        say!("\n  buggify points: {}", points.collect::<Vec<_>>().join(", "));
    }
    if let Some(incident) = &plan.incident {
        say!("\n  afterwards, in another cluster: {incident:?}");
    }
    if let Some(rollback) = &plan.rollback {
        say!("\n  afterwards, in another cluster: {rollback:?}");
    }

    let Some(MirrorPlan { destination, crashes, .. }) = &plan.mirror else { return };
    say!("\n  faults of the destination, a cluster of {}:", destination.nodes);
    for planned in &destination.faults {
        say!("    {planned}");
    }
    say!("\n  the mirror is killed:");
    for crash in crashes {
        say!("    at {} ms, for {} ms", crash.at_ms, crash.down_ms);
    }
}
