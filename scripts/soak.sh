#!/usr/bin/env bash
# Long runs of the simulator, the fuzzers and real nodes, with a table of results at the end. Their
# seeds follow from the commit. Finished steps are skipped, so a run can be resumed.
#   scripts/soak.sh               the swarm on 1,000 seeds, every other scenario on 2
#   SOAK_SWARM=N  SOAK_EACH=N     other numbers of seeds
#   SOAK_KILLS=N  SOAK_RATE=N     kills of a node and of a cluster's leaders; uplinks/s meanwhile
#   SOAK_DIR=folder               where results lie (default target/soak/COMMIT)
set -uo pipefail
cd "$(dirname "$0")/.."
commit=$(git -c safe.directory='*' rev-parse --short=8 HEAD)
first=$((16#${commit:0:8} * 100000))
swarm=${SOAK_SWARM:-1000}
each=${SOAK_EACH:-2}
dir=${SOAK_DIR:-target/soak/$commit}
kills=${SOAK_KILLS:-20}
rate=${SOAK_RATE:-500}
chunk=100
mkdir -p "$dir/tallies"

step() { # name command...
  local name=$1; shift
  if [ -f "$dir/$name.ok" ]; then return; fi
  echo "$(date +%H:%M:%S)  $name"
  local since=$SECONDS
  rm -f "$dir/$name.failed"
  if "$@" >"$dir/$name.log" 2>&1; then
    echo "$((SECONDS - since))" >"$dir/$name.ok"
  else
    echo "$((SECONDS - since))" >"$dir/$name.failed"
    tail -n 3 "$dir/$name.log" | sed 's/^/          /'
  fi
}

seeds() { # scenario count
  local done name
  for ((done = 0; done < $2; done += chunk)); do
    name=$(printf '%s-%05d' "$(basename "$1" .toml)" "$done")
    step "$name" cargo sim "$1" --keep-going --double 50 --tally "$dir/tallies/$name.json" \
      --seeds "$((first + done))..$((first + (done + chunk < $2 ? done + chunk : $2)))"
  done
}

step canary cargo sim canary
seeds scenarios/swarm.toml "$swarm"
seeds scenarios/disaster_swarm.toml $((swarm / 10))
seeds scenarios/radio_swarm.toml $((swarm / 50))
for scenario in scenarios/*.toml; do
  [[ $scenario = *swarm* ]] || seeds "$scenario" "$each"
done
step fuzz make fuzz FUZZ_SECONDS=45
# Release nodes on real sockets. Other work on this machine would change their figures.
cluster() { # name test variables...
  local name=$1 test=$2; shift 2
  step "$name" env TERN_RELEASE="$PWD/target/release/tern" "$@" \
    cargo test --locked -p tern --test main "cluster::$test" -- --exact --nocapture --include-ignored
}
step release cargo build --locked --release --bin tern
step kills env TERN_RELEASE="$PWD/target/release/tern" TERN_KILLS="$kills" TERN_SEED="$first" \
  cargo test --locked -p tern kill_nine -- --nocapture
cluster cluster-kills kills::leaders_die_under_load TERN_KILLS="$kills" TERN_RATE="$rate"
cluster cluster-gone kills::any_one_node_is_gone_for_five_seconds TERN_GONE=all
cluster cluster-join kills::a_node_joins_many_devices_under_load TERN_DEVICES=100000 TERN_RATE=100
cluster cluster-steady-1 kills::steady_load TERN_NODES=1 TERN_RATE="$rate" TERN_SECONDS=30
cluster cluster-steady-3 kills::steady_load TERN_NODES=3 TERN_RATE="$rate" TERN_SECONDS=30
cluster cluster-history retention::frames_retention_at_scale
cluster cluster-targets targets::real_servers_lose_nothing TERN_OUTAGE_SECONDS=60

step broker-limits cargo test --locked -p broker --lib the_default_limits -- --ignored
step installed deploy/installed.sh
step balancers cargo test --locked -p tern --test main deploy::balancers::losses -- --ignored --nocapture
step first-starts env TERN_ROUNDS=10 cargo test --locked -p tern --test main -- --include-ignored \
  first_starts two_seeds_race etcd_v

echo
cargo sim table "$dir/tallies" --each 1
status=$?
echo
# Results of the real nodes: titles and their lines.
grep -hE '^(  [a-z]+ +|[0-9]+ (leaders|nodes)|n[0-9]+.* for |a node joins )' "$dir"/cluster-*.log
shopt -s nullglob
for failed in "$dir"/*.failed; do
  echo "FAILED  $(basename "$failed" .failed): $(tail -n 1 "${failed%.failed}.log" | cut -c1-120)"
  status=1
done
exit $status
