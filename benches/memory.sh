#!/usr/bin/env bash
# Shows whether the memory of one node stays level under a steady load. Each line has the anonymous
# memory, the pages of the program's file, and the size of the data folder.
#   benches/memory.sh BINARY
#   MINUTES=120 RATE=50
set -euo pipefail
if [ $# -ne 1 ]; then sed -n 's/^#   //p' "$0" >&2 && exit 2; fi
. "$(dirname "$0")/nodes.sh"

sample() { # minute
  awk -v minute="$1" -v disk="$(du -sm n1 | cut -f1)" '
    /RssAnon/ { anonymous = $2 / 1024 }
    /RssFile/ { printf "minute %d, in MiB: %.1f + %.1f, disk %d\n", minute, anonymous, $2 / 1024, disk }
  ' "/proc/${pids[1]}/status"
}

minutes=${MINUTES:-120}
start 1
sample 0
"$program" --data n1 bench setup >/dev/null
"$program" bench run --rate "${RATE:-50}" --for "${minutes}m" --confirmed 5 \
  --udp 127.0.0.1:21701 --mqtt 127.0.0.1:21881 &
loading=$!
pids+=("$loading")
for ((minute = 5; minute <= minutes; minute += 5)); do
  sleep 300
  sample "$minute"
done
wait "$loading"
