# The calls of cargo that several steps share. Cargo compiles a crate again for each other profile, flag or set of
# packages, so the steps use as few of them as possible.

# The settings of .ci/run and ci/nightly, which compile each crate once and do not debug the programs.
build_for_one_run() {
    export CARGO_INCREMENTAL=0 CARGO_PROFILE_SIMDEV_CODEGEN_UNITS=2
    # A panic names its line without debug information and symbols, too.
    export CARGO_PROFILE_DEV_DEBUG=0 CARGO_PROFILE_DEV_STRIP=symbols
    # The optimisation of a real release (ci/release) takes more than five minutes.
    export CARGO_PROFILE_DIST_LTO=off CARGO_PROFILE_DIST_CODEGEN_UNITS=16
}

lints() {
    cargo clippy --quiet --workspace --all-targets -- -D warnings
    # --all-targets leaves out the end-to-end tests, as `cargo test` does.
    cargo clippy --quiet --workspace --test e2e -- -D warnings
}

# The end-to-end tests. PACKAGES selects the packages that the run has built already (default: those of `cargo test`).
e2e() { cargo test ${PACKAGES:+"$PACKAGES"} --test e2e "$@"; }

# Prints the path of the program under test: $SEEDLOG, or the debug build that the end-to-end tests use.
program() {
    [[ -n "${SEEDLOG:-}" ]] || e2e --quiet --no-run >&2 || return
    realpath --canonicalize-existing "${SEEDLOG:-${CARGO_TARGET_DIR:-target}/debug/seedlog}"
}

# ignored_tests FILTER..: runs the end-to-end tests that `cargo test` ignores and that match. They run one at a time,
# because they measure how soon writes continue. A filter that matches no test is an error.
ignored_tests() {
    local names name
    names=$(e2e --quiet -- --ignored --list "$@" | sed -n 's/: test$//p')
    [[ -n "$names" ]] || { echo "no ignored test matches: $*" >&2; return 1; }
    # Not --test-threads 1: Rust's harness would not report a test that hangs.
    for name in $names; do e2e -- --ignored --show-output --exact "$name"; done
}

# in_simulation SUBCOMMAND ARGUMENT..: cargo with the flags and the target directory of `cargo sim`. SIM_CONFIG names a
# file with further settings for cargo.
in_simulation() {
    RUSTFLAGS="--cfg madsim" cargo "$1" --profile simdev --target-dir target/sim ${SIM_CONFIG:+--config "$SIM_CONFIG"} \
        "${@:2}"
}

# sim ARGUMENT..: like `cargo sim`
sim() { in_simulation run --package seedlog-sim -- "$@"; }

# scenarios [OPTION..]: runs the plans of sim/scenarios, and a few fixed seeds that have every workload
scenarios() { in_simulation test --package seedlog-sim --test seeds "$@"; }

# sweep COUNT [OPTION..]: sweeps COUNT seeds from the seed of the run on
sweep() {
    echo "cargo sim sweep --seeds $SEED..$((SEED + $1))" "${@:2}"
    sim sweep --seeds "$SEED..$((SEED + $1))" "${@:2}"
}
