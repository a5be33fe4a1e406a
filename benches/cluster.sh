#!/usr/bin/env bash
# Measures three nodes with many devices on loopback: import, catch-up, uplinks, failover, restart.
#   benches/cluster.sh BINARY
#   DEVICES=1000000 RATE=1000 DURATION=20m
set -euo pipefail
if [ $# -ne 1 ]; then sed -n 's/^#   //p' "$0" >&2 && exit 2; fi
program=$(realpath -e "$1")
unset "${!TERN_@}"
work=$(mktemp -d)
pids=()
trap 'kill -KILL "${pids[@]}" 2>/dev/null || true; wait 2>/dev/null; rm -rf "$work"' EXIT
cd "$work"
cookie=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')

get() { curl -sf --unix-socket "n$1/tern.sock" "http://tern$2"; }
timed() { # what, command..
  local TIMEFORMAT="$1: %1R s"
  time "${@:2}" >/dev/null
}

start() { # node
  local listener settings=()
  for listener in gateways:21700 mqtt:21880 station:23000 peers:26360 http:28080; do
    settings+=(--set "listen.${listener%:*}=127.0.0.1:$((${listener#*:} + $1))")
  done
  if (($1 > 1)); then settings+=(--set cluster.join=127.0.0.1:26361); fi
  "$program" --data "n$1" serve --region EU868 --name "n$1@127.0.0.1" --cookie "$cookie" \
    "${settings[@]}" >>"n$1.log" 2>&1 &
  pids[$1]=$!
  until get "$1" /health/ready >/dev/null; do
    kill -0 "${pids[$1]}" || { cat "n$1.log" >&2 && exit 1; }
    sleep 0.2
  done
}

memory() { # when
  local pid
  printf 'memory %s, in MiB:' "$1"
  for pid in "${pids[@]}"; do awk '/VmRSS/ { printf " %d", $2 / 1024 }' "/proc/$pid/status"; done
  echo
}

load() { # duration, the gateways' nodes
  "$program" bench run --rate "${RATE:-1000}" --for "$1" --confirmed 5 --udp "$2" \
    --mqtt 127.0.0.1:21882 --pid "${pids[2]}"
}

start 1
# With fewer gateways, the duty cycle would hold acknowledgements back.
timed import "$program" --data n1 bench setup --devices "${DEVICES:-1000000}" --gateways 499
timed 'second member' start 2
timed 'third member' start 3
memory 'before the uplinks'
load "${DURATION:-20m}" 127.0.0.1:21701,127.0.0.1:21702,127.0.0.1:21703
memory 'after the uplinks'
"$program" --data n2 cluster status

echo 'n1 is killed, and starts again:'
load 60s 127.0.0.1:21702,127.0.0.1:21703 &
loading=$!
sleep 5
{ kill -KILL "${pids[1]}" && wait "${pids[1]}"; } 2>/dev/null || true
sleep 5
timed 'start after a crash' start 1
wait "$loading"
memory 'at the end'
grep -E ' (WARN|ERROR) ' n?.log | head -n 20 || true
