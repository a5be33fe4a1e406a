#!/usr/bin/env bash
# Types the commands of docs/operate/containers.md, with a Docker engine of its own, and checks what
# the page promises. Needs root and `scripts/setup.sh full`.
#   tests/deploy/engines/docker.sh BINARY
. "$(dirname "$0")/common.sh"

start_docker() {
  start dockerd --config-file "$work/daemon.json"
  dockerd=$!
  soon docker info
}

serves() { # what is added to the usual ports
  soon curl --fail --silent --show-error "http://localhost:$((8080 + $1))/health/ready"
  soon answers_gateways "$machine" $((1700 + $1))
  soon answers_mqtt "$machine" $((1883 + $1))
  : <"/dev/tcp/$machine/$((3001 + $1))"
}

one() { docker compose -f deploy/compose/one-node.yaml "$@"; }
three() { docker compose -f deploy/compose/three-nodes.yaml "$@"; }
has_three_voters() { [ "$(three exec tern-1 tern cluster status | grep -cE ' (leader|voter) ')" = 3 ]; }

mkdir -p ~/.docker/cli-plugins
ln -s "$(command -v docker-compose)" ~/.docker/cli-plugins
jq -n --arg data "$work/docker" '{"data-root": $data}' >"$work/daemon.json"
start_docker

follow containers.md 'docker load'
follow containers.md 'docker run'
serves 0
logs_in_with_printed_password localhost
docker exec tern tern application add office
# For a container, a restart of the engine is the same as a reboot.
kill "$dockerd"
wait "$dockerd"
start_docker
serves 0
docker exec tern tern application list | grep office
docker stop tern
[ "$(docker wait tern)" = 0 ]

follow containers.md 'echo TERN_REGION'
serves 0
one exec tern tern application add workshop
one up --detach --force-recreate
serves 0
one exec tern tern application list | grep workshop
one stop

follow containers.md 'cd deploy/compose'
grep -q '^quorum: yes' "$work/printed"
for offset in 0 100 200; do serves $offset; done
soon has_three_voters
three exec tern-1 tern application add office
three kill tern-1
soon three exec tern-2 tern user reset-password admin
three exec tern-3 tern application list | grep office
echo "all is well after $SECONDS s"
