#!/usr/bin/env bash
# The steps of `make test`. Most process tests wait, so the simulator is built and run beside them
# at the lowest priority. Its output follows theirs.
set -euo pipefail
cd "$(dirname "$0")/.."
log=target/background.log
: >"$log"
# Job control gives the background job a process group, which ends with this script.
set -m
trap 'for job in $(jobs -p); do kill -- "-$job" 2>/dev/null || true; done' EXIT
trap 'exit 130' INT TERM

cargo fmt --check
nice -n 19 cargo sim-build --locked >/dev/null 2>&1 </dev/null &
deploy/lint.sh test --all-targets --no-run
deploy/web.sh lint
nice -n 19 make --no-print-directory sim-test doc >"$log" 2>&1 </dev/null &
background=$!
set +m
make --no-print-directory unit
tail -n +1 --pid "$background" -f "$log"
wait "$background"
