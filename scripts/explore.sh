#!/usr/bin/env bash
# Looks for new failures: every scenario on fresh seeds, and property tests with
# fresh values, on one core at the lowest priority. It halts while `make test` or `make bench` runs
# in this tree.
#   scripts/explore.sh [SECONDS]   how long, 600 by default; builds and pauses do not count
# Findings are printed, and kept in target/explore/found: a failed run as a scenario that names its
# seed, made as small as 60 runs allow.
set -uo pipefail
cd "$(dirname "$0")/.."
budget=${1:-600}
dir=$PWD/target/explore
found=$dir/found
mkdir -p "$found"
shopt -s nullglob
renice -n 19 $$ >/dev/null
if command -v ionice >/dev/null; then ionice -c3 -p $$; fi
export CARGO_BUILD_JOBS=1
child='' paused=0 findings=0
trap 'if [ -n "$child" ]; then kill -KILL -- "-$child"; fi' EXIT
trap 'exit 130' INT TERM

# Whether `make test` or `make bench` runs in this tree. Each leaves the process id of its make in
# target/busy. Ids of ended processes are removed.
busy() {
  local mark pid
  for mark in target/busy/*; do
    pid=${mark##*/}
    if [ "$pid" != "$PPID" ] && [ "$(cat "/proc/$pid/comm" 2>/dev/null)" = make ] &&
      [ "/proc/$pid/cwd" -ef . ]; then return 0; fi
    rm -f "$mark"
  done
  return 1
}

rest() {
  local since=$SECONDS
  while busy; do sleep 1; done
  paused=$((paused + SECONDS - since))
}

# Runs a command, and halts it while the tree is busy. A build is ended instead and begins again,
# because others would wait for its lock.
run() { # log command..
  local status
  rest
  setsid "${@:2}" >"$1" 2>&1 </dev/null &
  child=$!
  while sleep 0.2; kill -0 "$child" 2>/dev/null; do
    if ! busy; then continue; fi
    if [ "$2" = cargo ]; then
      kill -TERM -- "-$child"
      wait "$child"
      run "$@"
      return
    fi
    kill -STOP -- "-$child"
    rest
    kill -CONT -- "-$child"
  done
  wait "$child"
  status=$?
  child=''
  return $status
}

build() { # log command..
  if ! run "$@"; then tail -n 20 "$1"; exit 1; fi
}

simulate() { # scenario seed
  local log=$dir/run.log file
  if run "$log" "$dir/sim" "$1" --seed "$2"; then return; fi
  findings=$((findings + 1))
  file=$found/$(basename "$1" .toml)_$2.toml
  # The scenario as it is, with the seed. A smaller one replaces it if there is one.
  sed "/^seeds = /d; s/^title = /seeds = [$2]\n&/" "$1" >"$file"
  run "$dir/shrink.log" "$dir/sim" shrink "$1" --seed "$2" --runs 60 --out "$file"
  grep -vE '^  (see|read|shrink) it:' "$log"
  echo "  kept:  $file"
  echo "  again: cargo sim $1 --seed $2"
}

check() { # package seed
  local log=$dir/run.log
  # Models visit the same states each time.
  if run "$log" env -C src/*/"$1" PROPTEST_RNG_SEED="$2" "$dir/$1" --test-threads=1 \
    --skip f_cnt_range::model --skip bootstrap::model; then return; fi
  findings=$((findings + 1))
  cp "$log" "$found/$1_$2.log"
  grep -E 'FAILED|panicked|minimal failing' "$log"
  echo "  kept:  $found/$1_$2.log"
  echo "  again: PROPTEST_RNG_SEED=$2 cargo test -p $1 --lib"
}

# Copies are run, because `make test` may build anew meanwhile.
build "$dir/build.log" cargo sim --help
cp target/sim/sim "$dir/sim"
build "$dir/build.log" cargo test --locked --lib --no-run --message-format=json
packages=()
for manifest in $(grep -l '^proptest' src/*/*/Cargo.toml); do
  package=$(basename "$(dirname "$manifest")")
  program=$(sed -n "s|.*/src/[a-z]*/$package/Cargo.toml\".*\"executable\":\"\([^\"]*\)\".*|\1|p" \
    "$dir/build.log")
  cp "$program" "$dir/$package"
  packages+=("$package")
done

echo "exploring for $budget s; findings go to $found"
seed=$(date +%s) runs=0 SECONDS=0 paused=0
while ((SECONDS - paused < budget)); do
  for subject in $(printf '%s\n' scenarios/*.toml "${packages[@]}" | shuf); do
    if ((SECONDS - paused >= budget)); then break; fi
    case $subject in
      *.toml) simulate "$subject" "$seed" ;;
      *) check "$subject" "$seed" ;;
    esac
    # The swarm finds the most, so it gets every second run.
    simulate scenarios/swarm.toml $((seed * 1000 + runs))
    runs=$((runs + 2))
  done
  seed=$((seed + 1))
done
echo "$runs runs in $((SECONDS - paused)) s and $paused s of pauses: $findings findings"
((findings == 0))
