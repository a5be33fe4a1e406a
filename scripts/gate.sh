#!/usr/bin/env bash
# The steps of `make test` and `make test-full`, cheapest first, with a table of their times.
#   scripts/gate.sh first    the first tier
#   scripts/gate.sh full     both tiers
#   scripts/gate.sh lint     only the steps that run no test of the server
# A step that has passed on the same tree is not run again. Remove target/gate to run all of them.
set -euo pipefail
cd "$(dirname "$0")/.."
tier=${1:-}
case $tier in first | full | lint) ;; *) sed -n 's/^#   //p' "scripts/${0##*/}" >&2 && exit 2 ;; esac
for program in cargo cargo-clippy cargo-fmt cc; do
  if ! command -v "$program" >/dev/null; then
    echo "$program is missing. The gate needs Rust with clippy and rustfmt, and a C compiler." >&2
    exit 1
  fi
done
if [ "$tier" != lint ]; then scripts/setup.sh "$tier" --announce; fi
# These would change what the tests run or expect, and a step would be remembered as passed.
unset "${!TERN_@}" WEB_TEST_BINARY
. scripts/steps.sh
target=${CARGO_TARGET_DIR:-target}
dist=$(realpath -m "$target/gate/dist")
# The benchmarks are linted, and built only by `make bench`.
tested=(--locked --workspace --exclude benches)
# A terminal shows the progress of a build, and a log only its errors.
quiet=(--quiet)
if [ -t 2 ]; then quiet=(); fi

sim() { "$target/sim/sim" "$@"; }

tests() { # nextest's profile, then its arguments
  cargo nextest run "${tested[@]}" --cargo-quiet --profile "$@"
  scripts/slowest.sh "$1"
}

unit_tests() {
  tests unit
  # The only example in the documentation that is code.
  cargo test --locked --quiet -p mqtt --doc
}

planted_bugs() {
  sim canary
  sim sabotage --until-caught 2>&1 | grep -v ': caught after '
}

determinism() {
  sim meta scenarios/first_light.toml --seed 1
  sim meta scenarios/swarm.toml --seed 1
}

# The second tier tests the program that users get. A release in target/dist stays as it is.
native_release() { # target of make
  DEB_COMPRESSION=gzip make --no-print-directory "$1" DIST="$dist" \
    ARCHITECTURES="$(dpkg --print-architecture)"
}

documentation() {
  RUSTDOCFLAGS='--cfg=madsim -D warnings' cargo doc "${tested[@]}" --no-deps --keep-going --quiet
}

# The process tests mostly wait, so the simulator gets the CPU time that they leave.
simulator() {
  renice -n 19 "$BASHPID" >/dev/null
  measure 'build of the simulator' cargo build --locked --quiet -p sim --profile sim
  has_passed 'build of the simulator' || return 0
  step_aside 'planted bugs' planted_bugs
  step_aside determinism determinism
  step_aside scenarios sim pinned scenarios/*.toml --seeds "${SEEDS:-0..1}" --tier first --floors
  step_aside swarm sim scenarios/swarm.toml --seeds 0..60 --keep-going \
    --baseline scenarios/baseline.json
  if [ "$tier" = full ]; then
    step_aside 'long scenarios' sim pinned scenarios/*.toml --seeds "${SEEDS:-0..1}" --tier second
  fi
}

# Job control gives the job a process group, which ends with this script.
in_background() { # command..
  set -m
  "$@" </dev/null &
  background=$!
  set +m
}

finish() {
  local status=$?
  for job in $(jobs -p) ${background:-}; do kill -- "-$job" 2>/dev/null || true; done
  if has_failures; then status=1; fi
  end_with_figures
  if ! tree_is_unchanged; then
    echo "A file has changed during the run, so the table does not hold for this tree." >&2
    if ((status == 0)); then status=1; fi
  fi
  exit "$status"
}
stop_at_failures() { if has_failures; then exit 1; fi; }

trap finish EXIT
# A reader of the output may be ended by the same signal, and the simulator's job must still end.
trap 'exit 130' INT TERM PIPE

measure download cargo fetch --locked --quiet
stop_at_failures
in_background step_aside 'types and lints of the page' scripts/web.sh lint
step format cargo fmt --all --check
step 'tidiness and links' cargo test --locked --quiet -p tidy
wait "$background"
stop_at_failures

if [ "$tier" != lint ]; then
  measure packages scripts/setup.sh "$tier"
  stop_at_failures
  in_background simulator
fi
step clippy cargo clippy --locked "${quiet[@]}" --workspace --all-targets -- -D warnings
stop_at_failures
if [ "$tier" = lint ]; then exit; fi

# Builds are never skipped: the target folder may hold the build of another tree.
measure 'build of the tests' cargo test "${tested[@]}" "${quiet[@]}" --no-run
stop_at_failures
step 'unit tests' unit_tests
step 'process tests' tests process
step 'browser tests' scripts/web.sh test --tier first

if [ "$tier" = full ]; then
  # Three nodes of a debug build use two cores for less than 100 uplinks a second.
  measure 'build of the release' native_release dist
  if has_passed 'build of the release'; then
    step 'package and image' native_release dist-test
    tar -xf "$dist"/tern-*.tar.gz -C "$dist" --strip-components 1 --wildcards '*/tern'
    TERN_RELEASE=$dist/tern step 'process tests, second tier' tests second --run-ignored only
    TERN_RELEASE=$dist/tern step 'upgrades from releases' scripts/upgrade.sh
  fi
  step 'known faults' scripts/known-faults.sh
  step 'browser tests, second tier' scripts/web.sh test --tier second
  step 'licences and doubled crates' cargo deny --locked --offline check licenses bans sources
  step 'links of the code' documentation
fi
wait "$background"
scripts/skipped.sh "$tier"
