# Runs steps with time limits. .ci/run, ci/nightly and ci/check source this file, declare their steps, and call
# `run_steps "$@"`.
#
# Each step has its own process group and its own TMPDIR. Tests write the logs of their nodes there, to files whose
# names end in `.log`. When a step fails or reaches a limit, the run shows these files.
#
#   SEED=N               the seed of the run, instead of the one that the script chooses
#   TEST_SECONDS_MAX=N   the limit of each test of `cargo test` (default 180, at least 60)

test_seconds_max=${TEST_SECONDS_MAX:-180}
step_names=()
job_names=()
declare -A step_minutes_max step_commands job_steps job_prerequisite
# Has a file for each step that has ended, with its row of the closing table: NAME.passed or NAME.failed.
results_dir=
# The process group and the directory of the running step, and the process groups of `in_background`.
step_group='' step_dir='' background_groups=()
# The shells of the jobs that run side by side.
job_shells=()

# step NAME MINUTES_MAX COMMAND..: declares a step. The command may be a function. The limit includes the builds that
# the step needs when it runs alone.
step() {
    [[ "${2:-}" =~ ^[0-9]+$ && $# -gt 2 ]] || usage_error "the line of the step $1 must be: step NAME MINUTES COMMAND"
    step_names+=("$1")
    step_minutes_max[$1]=$2
    step_commands[$1]=$(printf '%q ' "${@:3}")
    ((${#job_names[@]} == 0)) || job_steps[${job_names[-1]}]+=" $1"
}

# job NAME [after STEP]: the steps that follow form a group, which NAME selects. With `side_by_side` set, a whole run
# starts all jobs at once, and one with `after` as soon as that step has passed.
job() {
    job_names+=("$1")
    job_prerequisite[$1]=${3:-}
}

# in_background COMMAND..: prepares a later step with the lowest priority. That step repeats the command, and so reports
# its errors.
in_background() {
    set -m
    (renice -n 19 "$BASHPID" || true; "$@") < /dev/null > /dev/null 2>&1 &
    set +m
    background_groups+=("$!")
    disown
}

# Prints a number that depends only on the names and the contents of the files that git tracks, committed or not.
seed_of_tree() {
    local hash
    # git also lists a deleted file, until the deletion is staged.
    hash=$(git ls-files -z | { xargs -0 sha256sum 2> /dev/null || true; } | sha256sum) || return
    echo $((16#${hash:0:8}))
}

# use_seed DEFAULT: gives the seed of the run to sweeps, property tests and the tests under cfg(madsim)
use_seed() {
    SEED=${SEED:-$1}
    [[ "$SEED" =~ ^(0|[1-9][0-9]{0,17})$ ]] || usage_error "SEED is ${SEED@Q}; it must be a number of at most 18 digits"
    export SEED PROPTEST_RNG_SEED=$SEED MADSIM_TEST_SEED=$SEED
}

usage_error() {
    echo "$0: $*" >&2
    exit 2
}

# slow_tests OUTPUT: prints the tests that have run for more than 60 s and have not ended, according to Rust's harness
slow_tests() {
    awk '
        sub(/ has been running for over 60 seconds$/, "") { sub(/^(.* )?test /, ""); slow[$0]; next }
        /^test result: / { split("", slow) }
        { for (name in slow) if (index($0, "test " name " ")) delete slow[name] }
        END { for (name in slow) print name }' "$1"
}

# has_ended PID: whether the process ends within two seconds
has_ended() { timeout 2 tail --pid "$1" --sleep-interval 0.1 --follow /dev/null; }

# wait_for_step NAME: waits until the step ends. If it reaches a limit first, prints which one.
wait_for_step() {
    local deadline=$((SECONDS + step_minutes_max[$1] * 60)) test
    local -A test_started
    until has_ended "$step_group"; do
        while read -r test; do
            test_started[$test]=${test_started[$test]:-$((SECONDS - 60))}
            if ((SECONDS - ${test_started[$test]} >= test_seconds_max)); then
                echo "the test $test did not end within $test_seconds_max s"
                return
            fi
        done < <(slow_tests "$step_dir/output")
        if ((SECONDS >= deadline)); then
            echo "the step did not end within ${step_minutes_max[$1]} min"
            return
        fi
    done
}

show_processes_and_logs() {
    pgrep --list-full --pgroup "$step_group" | cut -c 1-200 | sed '1i\\n--- the processes of the step' || true
    find "$step_dir" -name '*.log' -type f -printf '--- the end of %P\n' -exec tail --lines 50 {} \; || true
}

# Ends the processes that the step has left, and removes its files. Scripts get 30 s to remove their containers.
clean_up_step() {
    [[ -n "$step_group" ]] || return 0
    local deadline=$((SECONDS + 30))
    kill -TERM -- "-$step_group" 2> /dev/null || true
    kill -CONT -- "-$step_group" 2> /dev/null || true
    while kill -0 -- "-$step_group" 2> /dev/null && ((SECONDS < deadline)); do sleep 0.1; done
    kill -KILL -- "-$step_group" 2> /dev/null || true
    awk -v dir="$step_dir/" 'index($2, dir) == 1 { print $2 }' /proc/mounts | xargs -r umount --lazy || true
    rm -rf --one-file-system "$step_dir" || true
    step_group=
}

# run_step NAME: records the result in `results_dir`. The function returns no error, because bash would ignore `set -e`
# in the step if the caller tested the result.
run_step() {
    local started=$SECONDS failure printer result=passed report=
    printf '\n=== %s (after %s s)\n' "$1" "$SECONDS"
    step_dir=$(mktemp -d)
    # Containers and apt run as other users.
    chmod 755 "$step_dir"
    : > "$step_dir/output"
    set -m
    (
        set +m
        # With a trap, this shell waits for its command, which may print the logs of containers before it ends.
        trap 'exit 143' TERM
        export TMPDIR=$step_dir
        eval "${step_commands[$1]}"
    ) < /dev/null >> "$step_dir/output" 2>&1 &
    set +m
    step_group=$!
    tail --lines +1 --pid "$step_group" --sleep-interval 0.1 --follow "$step_dir/output" &
    printer=$!
    wait_for_step "$1" > "$step_dir/limit"
    failure=$(< "$step_dir/limit")
    if [[ -n "$failure" ]]; then
        disown "$step_group" 2> /dev/null || true
    else
        wait "$step_group" || failure="exit code $?"
    fi
    [[ -z "$failure" ]] || report=$(show_processes_and_logs)
    clean_up_step
    # A process that waits for a disk may outlive SIGKILL.
    has_ended "$printer" || kill "$printer" || true
    if [[ -n "$failure" ]]; then
        result=failed
        printf '%s\n%s failed: %s\n' "$report" "$1" "$failure"
    fi
    printf '%-16s %7d %7d  %s%s\n' "$1" "$started" $((SECONDS - started)) "${failure:+FAILED: }" "${failure:-passed}" \
        > "$results_dir/$1.$result"
}

abandon_step() {
    [[ -z "$step_group" ]] || show_processes_and_logs || true
    clean_up_step
}

has_failed() { compgen -G "$results_dir/*.failed" > /dev/null; }
must_stop() { [[ -z "${keep_going:-}" ]] && has_failed; }

# run_job NAME: runs its steps in a subshell, and prints the output of each in one piece when it has ended
run_job() {
    local name prerequisite=${job_prerequisite[$1]}
    # Not local, because the trap needs it.
    job_output=$results_dir/$1.output
    set +m
    trap '(($? == 0)) || touch "$job_output.failed"; abandon_step >> "$job_output"' EXIT
    trap 'exit 143' TERM
    until [[ -z "$prerequisite" || -e "$results_dir/$prerequisite.passed" ]] || has_failed; do sleep 0.2; done
    for name in ${job_steps[$1]}; do
        ! must_stop || break
        run_step "$name" >> "$job_output" 2>&1
        flock "$results_dir" cat "$job_output"
        : > "$job_output"
    done
}

# After a failure, the other jobs finish their running steps.
run_jobs_side_by_side() {
    local name
    # Without job control, the steps would ignore SIGINT, which tests send to their processes.
    set -m
    for name in "${job_names[@]}"; do
        run_job "$name" < /dev/null &
        job_shells+=("$!")
    done
    set +m
    wait_for_jobs
}

# Also prints the output of the steps whose jobs were stopped.
wait_for_jobs() {
    wait "${job_shells[@]}" || true
    job_shells=()
    cat "$results_dir"/*.output
}

end_run() {
    local group
    abandon_step
    if ((${#job_shells[@]})); then
        kill "${job_shells[@]}" 2> /dev/null || true
        wait_for_jobs || true
    fi
    for group in "${background_groups[@]}"; do kill -- "-$group" 2> /dev/null || true; done
    [[ -z "$results_dir" ]] || rm -rf "$results_dir"
}
trap end_run EXIT
# Bash goes on after Ctrl-C if its current command has not got the signal.
trap 'exit 130' INT

# print_results NAME..: prints the table, and fails unless all these steps have passed
print_results() {
    local name passed=0 failed=()
    printf '\n%-16s %7s %7s\n' step start seconds
    for name in "$@"; do
        if cat "$results_dir/$name.passed" 2> /dev/null; then
            passed=$((passed + 1))
        elif cat "$results_dir/$name.failed" 2> /dev/null; then
            failed+=("$name")
        fi
    done
    printf '%-16s %15d  %s of %s steps passed, SEED=%s\n' total "$SECONDS" "$passed" $# "$SEED"
    ((${#failed[@]} == 0)) || printf '\nTo repeat the failure: SEED=%s %s %s\n' "$SEED" "${script:?}" "${failed[*]}"
    ((passed == $#))
}

# run_steps [NAME..]: runs these steps or jobs, or all, and prints a table. The first failure ends the run, unless
# `keep_going` is set.
run_steps() {
    local name selected=() of_job
    for name in "$@"; do
        [[ -n "$name" && -n "${step_commands[$name]:-}${job_steps[$name]:-}" ]] ||
            usage_error "there is no step ${name@Q}; choose from:" "${job_names[@]}" "${step_names[@]}"
        read -r -a of_job <<< "${job_steps[$name]:-$name}"
        selected+=("${of_job[@]}")
    done
    (($#)) || selected=("${step_names[@]}")
    [[ "$test_seconds_max" =~ ^[1-9][0-9]*$ && "$test_seconds_max" -ge 60 ]] ||
        usage_error "TEST_SECONDS_MAX is ${test_seconds_max@Q}; it must be a number of at least 60"
    # With one thread, Rust's harness does not report slow tests.
    [[ "${RUST_TEST_THREADS:-}" != 1 ]] || export RUST_TEST_THREADS=2
    echo "SEED=$SEED (the first seed of sweeps; also PROPTEST_RNG_SEED and MADSIM_TEST_SEED)"
    results_dir=$(mktemp -d)
    if (($# == 0)) && [[ -n "${side_by_side:-}" ]]; then
        run_jobs_side_by_side
    else
        for name in "${selected[@]}"; do
            ! must_stop || break
            run_step "$name"
        done
    fi
    print_results "${selected[@]}"
}
