#!/usr/bin/env bash
# Measures three nodes with many devices on loopback: import, catch-up, uplinks, failover, restart.
#   benches/cluster.sh BINARY
#   DEVICES=1000000 RATE=1000 DURATION=20m
set -euo pipefail
if [ $# -ne 1 ]; then sed -n 's/^#   //p' "$0" >&2 && exit 2; fi
. "$(dirname "$0")/nodes.sh"

load() { # duration, the gateways' nodes; the first has the MQTT client
  local ports
  printf -v ports ',127.0.0.1:2170%d' "${@:2}"
  "$program" bench run --rate "${RATE:-1000}" --for "$1" --confirmed 5 --udp "${ports#,}" \
    --mqtt "127.0.0.1:2188$2" --pid "${pids[$2]}"
}

drops() { # node..
  local node counters='^tern_(dropped_total|udp_receive_drops_total|uplinks_total.*"deferred").* [1-9]'
  for node; do get "$node" /metrics | grep -E "$counters" | sed "s/^/n$node: /" || true; done
}

start 1
# With fewer gateways, the duty cycle would hold acknowledgements back.
timed import "$program" --data n1 bench setup --devices "${DEVICES:-1000000}" --gateways 499
timed 'second member' start 2
timed 'third member' start 3
memory 'before the uplinks'
load "${DURATION:-20m}" 2 3 1
memory 'after the uplinks'
drops 1 2 3
grep -H 'snapshot is stored' n?.log || true
leader=$(find_leader)

echo "the leader n$leader is killed, and starts again:"
load 120s $((leader % 3 + 1)) $(((leader + 1) % 3 + 1)) &
loading=$!
sleep 5
{ kill -KILL "${pids[leader]}" && wait "${pids[leader]}"; } 2>/dev/null || true
timed 'first change after the kill' "$program" --data "n$((leader % 3 + 1))" tenant add later
sleep 5
timed 'start after a crash' start "$leader"
wait "$loading"
memory 'at the end'
drops 1 2 3
grep -E ' (WARN|ERROR) ' n?.log | head -n 20 || true
