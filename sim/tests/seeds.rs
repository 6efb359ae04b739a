//! Runs a few fixed seeds and all scenarios, each in its own process. With an argument such as `0..100`, it runs
//! only these seeds, and with `--no-scenarios` only the fixed ones.

#[cfg(not(madsim))]
fn main() {
    println!("the seeds run only with --cfg madsim; see sim/README.md");
}

#[cfg(madsim)]
fn main() -> std::process::ExitCode {
    use seedlog_sim::each::{run_each, run_plans};
    use std::path::Path;
    use std::time::Duration;

    /// Together these seeds have every workload.
    const SEEDS: &[u64] = &[1002, 1005, 1015, 1018, 1019, 1026, 1070];
    /// Ends a run that hangs. A run takes a few seconds, but minutes without optimisation on a busy machine.
    const RUN_MAX: Duration = Duration::from_secs(720);

    if std::env::args().any(|argument| argument == "--list") {
        // The response for tools that list tests: all seeds are one test.
        println!("seeds: test");
        return std::process::ExitCode::SUCCESS;
    }
    let program = Path::new(env!("CARGO_BIN_EXE_seedlog-sim"));
    let asked = std::env::args().skip(1).find(|argument| argument.contains(".."));
    let is_only_seeds = asked.is_some() || std::env::args().any(|argument| argument == "--no-scenarios");
    let scenarios = if is_only_seeds { Vec::new() } else { scenarios() };
    let seeds: Vec<u64> = match asked.as_deref().map(seedlog_sim::command::seeds) {
        None => SEEDS.to_vec(),
        Some(Ok(range)) => range.collect(),
        Some(Err(error)) => {
            eprintln!("{error}");
            return std::process::ExitCode::from(2);
        }
    };
    let name = |file: &std::path::PathBuf| format!("scenario {}", file.file_stem().unwrap_or_default().display());
    let names: Vec<String> =
        seeds.iter().map(|seed| format!("seed {seed}")).chain(scenarios.iter().map(name)).collect();
    println!("\nrunning {} tests", names.len());

    // The verdicts arrive in the order of the names.
    let (sender, verdicts) = std::sync::mpsc::channel();
    #[allow(clippy::disallowed_methods, reason = "the thread only waits for the processes of the simulation")]
    std::thread::spawn(move || {
        let jobs = std::thread::available_parallelism().map_or(1, usize::from);
        let send = |result| sender.send(verdict(result)).is_ok();
        run_each(program, &[], seeds.into_iter(), jobs, send).expect("the simulation can be started");
        run_plans(program, &scenarios, jobs, send).expect("the simulation can be started");
    });
    let mut passed = 0;
    let mut failed = 0;
    for name in names {
        match verdicts.recv_timeout(RUN_MAX) {
            Ok(Ok(())) => {
                passed += 1;
                println!("test {name} ... ok");
            }
            Ok(Err(what)) => {
                failed += 1;
                println!("test {name} ... FAILED: {what}");
                match name.strip_prefix("scenario ") {
                    Some(file) => println!("  for the report: cargo sim run --plan sim/scenarios/{file}.toml"),
                    None => println!("  for the report: cargo sim run --{name}"),
                }
            }
            Err(error) => panic!("the test {name} gave no result within {RUN_MAX:?}: {error}"),
        }
    }
    let verdict = if failed == 0 { "ok" } else { "FAILED" };
    println!("\ntest result: {verdict}. {passed} passed; {failed} failed; 0 ignored; 0 measured; 0 filtered out\n");
    std::process::ExitCode::from(u8::from(failed > 0))
}

#[cfg(madsim)]
fn verdict(result: Result<seedlog_sim::run::Report, seedlog_sim::each::CrashedRun>) -> Result<(), String> {
    match result {
        Ok(done) => match done.violations.first() {
            None => Ok(()),
            Some(violation) => Err(format!("{}: {}", violation.check, violation.what)),
        },
        Err(broken) => Err(format!("{}\n{}", broken.status, broken.stderr)),
    }
}

/// The scenario files in the order of their names.
#[cfg(madsim)]
fn scenarios() -> Vec<std::path::PathBuf> {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
    // This test reads files directly, not through the product's disk interface.
    #[allow(clippy::disallowed_methods)]
    let files = std::fs::read_dir(directory).expect("the scenarios are there");
    let mut plans: Vec<_> = files.map(|file| file.expect("they can be listed").path()).collect();
    plans.sort();
    plans
}
