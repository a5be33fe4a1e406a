#!/usr/bin/env bash
# Measures the traffic between three idle nodes, and then the failover from a leader that goes
# silent. The nodes have a network namespace, so that its counters are theirs alone.
#   benches/idle.sh BINARY
set -euo pipefail
if [ $# -ne 1 ]; then sed -n 's/^#   //p' "$0" >&2 && exit 2; fi
if [ -z "${IN_NAMESPACE:-}" ]; then IN_NAMESPACE=1 exec unshare --map-root-user --net "$0" "$1"; fi
ip link set lo up
. "$(dirname "$0")/nodes.sh"

# On loopback, Linux counts whole IP packets.
sent() { awk '$1 == "lo:" { print $2 }' /proc/net/dev; }

start 1
memory 'of an empty node'
start 2
start 3
sleep 10
before=$(sent)
sleep 20
echo "a link, both directions, mean of the three: $((($(sent) - before) / 20 / 3)) bytes a second"

leader=$(find_leader)
kill -STOP "${pids[leader]}"
timed 'first change after the silence' "$program" --data "n$((leader % 3 + 1))" tenant add later
