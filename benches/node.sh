#!/usr/bin/env bash
# Measures one node on loopback: uplinks at several rates, and then a registry of many devices.
#   benches/node.sh BINARY
#   DEVICES=100000 RATES=100,1000,8000,12000,48000 ROUNDS=3
set -euo pipefail
if [ $# -ne 1 ]; then sed -n 's/^#   //p' "$0" >&2 && exit 2; fi
program=$(realpath -e "$1")
unset "${!TERN_@}"
work=$(mktemp -d)
trap 'kill "${node:-}" 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"

# With the folder named, no command can reach another server.
tern() { "$program" --data data "$@"; }
get() { curl -sf -o /dev/null --unix-socket data/tern.sock "http://tern$1" "${@:2}"; }
memory() { awk -v when="$1" '/VmRSS/ { printf "memory %s: %d MiB\n", when, $2 / 1024 }' "/proc/$node/status"; }
timed() { # what, command..
  local TIMEFORMAT="$1: %1R s"
  time "${@:2}" >/dev/null
}

start() {
  local listener settings=()
  for listener in gateways:21700 mqtt:21883 station:23001 peers:26369 http:28080; do
    settings+=(--set "listen.${listener%:*}=127.0.0.1:${listener#*:}")
  done
  "$program" --data data serve --region EU868 "${settings[@]}" >log 2>&1 &
  node=$!
  until get /health/ready; do
    kill -0 "$node" || { cat log >&2 && exit 1; }
    sleep 0.05
  done
}

crash() { { kill -KILL "$node" && wait "$node"; } 2>/dev/null || true; }

activated_devices() {
  local number key
  for ((number = 0; number < ${DEVICES:-100000}; number++)); do
    printf -v key '00112233445566778899aabb%08x' $number
    printf '{"device": {"devEui": "70b3d57ed1%06x", "name": "device-%d"},' $number $number
    printf ' "deviceKeys": {"nwkKey": "%s"}, "session": {' "$key"
    printf '"%s": "%s", ' nwkSEncKey "$key" sNwkSIntKey "$key" fNwkSIntKey "$key" appSKey "$key"
    printf '"devAddr": "%08x"}}\n' $((0x420000 + number))
  done
}

start
tern bench setup
for _ in $(seq "${ROUNDS:-3}"); do
  tern bench run --rate "${RATES:-100,1000,8000,12000,48000}" --for 5s --pid "$node" \
    --udp 127.0.0.1:21700 --mqtt 127.0.0.1:21883
done
crash
rm -r data

start
memory 'without devices'
tern application add load >/dev/null
tern profile add otaa >/dev/null
activated_devices >devices.json
timed import tern device import devices.json
memory 'after the import'
for query in '' '&search=device-99' '&tags%5Ba%5D=b'; do
  median=$(for _ in {1..15}; do get "/api/devices?limit=100$query" -w '%{time_total}\n'; done |
    sort -n | sed -n 8p)
  echo "list with limit=100$query: $median s"
done
crash
timed 'start after a crash' start
memory 'after the start'
