//! `cargo sim`: see `cargo sim --help`. Without cfg(madsim), the program runs plans against real processes: `ci/chaos`.

#[cfg(madsim)]
fn main() -> std::process::ExitCode {
    seedlog_sim::command::main()
}

#[cfg(all(target_os = "linux", not(madsim)))]
fn main() -> std::process::ExitCode {
    seedlog_sim::chaos::main()
}

#[cfg(all(not(target_os = "linux"), not(madsim)))]
fn main() -> std::process::ExitCode {
    seedlog_sim::main(&[])
}
