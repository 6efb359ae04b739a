//! Runs random steps on the log and its state machine, and on a reference model, and compares the two after each step.
//!
//! `steps` defines the steps, `swarm` draws them, and `shrink` shortens a failing list. `requests` turns a step into
//! entries, `driver` writes them, `reference` predicts their effects, and `compare` checks the predictions.
//!
//! `PROPTEST_CASES` sets the number of cases, and `PROPTEST_RNG_SEED` repeats a run.

mod compare;
mod dice;
mod driver;
mod records;
mod reference;
mod requests;
mod shrink;
mod steps;
mod swarm;

use proptest::test_runner::{Config, RngSeed, TestRunner};
use std::cell::Cell;
use std::hash::{BuildHasher, RandomState};

const DEFAULT_CASES: u32 = 48;

#[test]
fn the_log_agrees_with_the_reference_model() {
    let mut config = Config { failure_persistence: None, max_shrink_time: 60_000, ..Config::default() };
    if std::env::var_os("PROPTEST_CASES").is_none() {
        config.cases = DEFAULT_CASES;
    }
    if std::env::var_os("PROPTEST_MAX_SHRINK_ITERS").is_none() {
        config.max_shrink_iters = 4000;
    }
    let seed = match config.rng_seed {
        RngSeed::Fixed(seed) => seed,
        RngSeed::Random => RandomState::new().hash_one(()),
    };
    config.rng_seed = RngSeed::Fixed(seed);

    let applied_entries = Cell::new(0);
    let result = TestRunner::new(config).run(&shrink::AnyCase, |case| {
        let entries = driver::run(&case);
        applied_entries.set(applied_entries.get() + entries);
        Ok(())
    });
    println!("applied {} entries", applied_entries.get());
    if let Err(failure) = result {
        panic!("{failure}\nPROPTEST_RNG_SEED={seed} repeats this run");
    }
}
