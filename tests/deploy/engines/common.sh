# shellcheck shell=bash
# What docker.sh and kubernetes.sh have in common. Sourcing this file builds the image, and runs the
# calling script again in namespaces of its own. There, an engine has no network beyond the test,
# and its processes, files and mounts end with the test.
set -Eeuo pipefail
shopt -s inherit_errexit
. "$(dirname "${BASH_SOURCE[0]}")/../../../deploy/dist/common.sh"
engines=$tree/target/engines
archive=target/dist/tern-$release.oci.tar
# Less than the time after which nextest ends a test, so that the logs are shown.
limit_s=420

soon() { # command..
  local end=$((SECONDS + 90))
  until "$@" >/dev/null 2>&1; do
    if [ "$SECONDS" -ge "$end" ]; then "$@"; return; fi
    sleep 0.5
  done
}

start() { # server, its arguments..
  "$@" >>"$work/logs/$1" 2>&1 &
}

# Types the one `sh` block of a page that has this beginning. Its output is also in $work/printed.
follow() { # page, beginning
  local commands
  commands=$(awk -v beginning="$2" '
    /^```$/ && inside { inside = 0; if (index(text, beginning) == 1) { printf "%s", text; count++ } }
    inside { text = text $0 "\n" }
    /^```sh$/ { inside = 1; text = "" }
    END { exit count != 1 }' "$tree/docs/operate/$1")
  echo "after $SECONDS s, following $1: $2"
  bash -eo pipefail -c "$commands" | tee "$work/printed"
}

# Sends a PULL_DATA, as a packet forwarder does, and expects the PULL_ACK.
answers_gateways() { # address, port
  local answer
  answer=$({
    printf '\2\1\1\2\0\0\0\0\0\0\0\1' >&0
    timeout 2 od -An -tx1 -N4
  } <>"/dev/udp/$1/$2")
  [ "$answer" = ' 02 01 01 04' ]
}

# Sends a CONNECT without an account, and expects a CONNACK.
answers_mqtt() { # address, port
  local answer
  answer=$({
    printf '\x10\x0d\0\4MQTT\4\2\0\0\0\1t' >&0
    timeout 2 od -An -tx1 -N2
  } <>"/dev/tcp/$1/$2")
  [ "$answer" = ' 20 02' ]
}

logs_in_with_printed_password() { # address
  sed -n 's/^new password of admin: //p' "$work/printed" | jq -R '{email: "admin", password: .}' |
    curl --fail --silent --show-error --json @- "http://$1:8080/api/internal/login" >/dev/null
}

clean_up() {
  local status=$?
  if [ -n "$child" ] && kill "$child" 2>/dev/null; then wait "$child" || true; fi
  if [ "$status" -ne 0 ]; then find "$work/logs" -type f -exec tail -v -n 15 {} + >&2; fi
  # A cgroup is busy until its last process has ended.
  if [ -d "$cgroup" ]; then soon find "$cgroup" -type d -delete; fi
  rm -rf "$work"
}

run_in_namespaces() { # binary
  local hierarchy
  [ $# -eq 1 ] || usage
  [ "$(id -u)" -eq 0 ] || fail "This test needs root."
  [[ -d $engines/debian && -d $engines/conda ]] || fail "Run: scripts/setup.sh full"
  hierarchy=$(findmnt --first-only --noheadings --types cgroup2 --output TARGET) ||
    fail "This test needs a mounted cgroup2 file system."
  work=$(mktemp -d) child=
  # Containers get their cgroups below this one, so the limits of the caller apply to them, too.
  cgroup=$hierarchy$(sed -n 's/^0:://p' /proc/self/cgroup)/tern-test-$$
  trap clean_up EXIT
  mkdir -p "$cgroup" "$work"/{bin,logs,clone/target/dist}
  ln -s "$(realpath -e "$1")" "$work/bin/tern"
  cp -r "$tree/deploy" "$work/clone"
  rm -f "$work/clone/deploy/compose/.env"
  "$tree/deploy/dist/oci.sh" "$work/clone/$archive" "$1"
  (
    echo "$BASHPID" >"$cgroup/cgroup.procs"
    # Variables like DOCKER_HOST and KUBECONFIG must not lead a command to another server.
    exec env -i ENGINE_WORK="$work" HOME="$work" \
      PATH="$work/bin:$(printf %s: "$engines"/{conda/bin,debian/usr/{,s}bin} /usr/{,s}bin)/bin" \
      timeout --verbose --kill-after=5 "$limit_s" \
      unshare --cgroup --ipc --mount --net --pid --uts --kill-child --mount-proc tini -- "$0"
  ) &
  child=$!
  wait "$child"
}

prepare_namespaces() {
  local folder layer
  mount -t tmpfs tmpfs /run
  for folder in /etc /opt /var/lib /var/log; do
    layer=/run/layers$folder
    mkdir -p "$layer"/{upper,work}
    mount -t overlay -o "lowerdir=$folder,upperdir=$layer/upper,workdir=$layer/work" overlay "$folder"
  done
  # Docker and the kubelet would tune the kernel. Only the network's settings are the test's own.
  mount --bind /proc/sys/net /proc/sys/net
  mount --rbind /proc/sys /proc/sys
  mount -o remount,bind,ro /proc/sys
  mount -t sysfs -o ro sysfs /sys
  mount -t cgroup2 cgroup2 /sys/fs/cgroup

  hostname machine
  cp --remove-destination <(echo '127.0.0.1 localhost machine') /etc/hosts
  cp --remove-destination <(echo "nameserver $machine") /etc/resolv.conf
  ip link set lo up
  ip link add lan up type veth peer name switch
  ip link set switch up
  ip address add "$machine/24" dev lan
}

if [ -z "${ENGINE_WORK:-}" ]; then
  run_in_namespaces "$@"
  exit
fi
[ "$PPID" -eq 1 ] || fail "Do not set ENGINE_WORK."
trap 'echo "${BASH_SOURCE[0]}, line $LINENO fails: $BASH_COMMAND" >&2' ERR
work=$ENGINE_WORK machine=192.168.0.11
prepare_namespaces
cd "$work/clone"
