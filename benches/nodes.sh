# shellcheck shell=bash
# Runs the nodes n1 to n3 of the program $1 in a temporary folder, until the script ends.
program=$(realpath -e "$1")
unset "${!TERN_@}"
work=$(mktemp -d)
pids=()
trap 'kill -KILL "${pids[@]}" 2>/dev/null || true; wait 2>/dev/null; rm -rf "$work"' EXIT
cd "$work"
cookie=$(od -An -N32 -tx1 /dev/urandom | tr -d ' \n')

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

find_leader() {
  "$program" --data n2 cluster status | awk '$4 == "leader" { print substr($1, 2, 1) }'
}
