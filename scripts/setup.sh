#!/usr/bin/env bash
# Installs what a tier of the tests or `make dist` needs, unless it is there: packages of Debian,
# programs of cargo into target/tools, a Python package into target/python, and Docker and
# Kubernetes into target/engines.
#   scripts/setup.sh first|full|dist [--announce]    --announce only says what it will install
set -euo pipefail
cd "$(dirname "$0")/.."
tier=$1
packages=() crates=() python=() unpacked=() conda=()
debian() { # package, then a command that succeeds if it is installed
  "${@:2}" >/dev/null 2>&1 || packages+=("$1")
}

debian procps command -v ps
debian curl command -v curl
debian jq command -v jq
if [ "$tier" != dist ]; then
  debian oathtool command -v oathtool
  debian openssl command -v openssl
  debian mosquitto-clients command -v mosquitto_sub
  debian python3-cryptography /usr/bin/python3 -c 'import cryptography'
  debian python3-paho-mqtt /usr/bin/python3 -c 'import paho.mqtt.client'
  [ -n "${CHROMIUM:-}" ] || debian chromium-headless-shell command -v chromium-headless-shell
  # This fails also if the installed version is older than .config/nextest.toml asks for.
  cargo nextest show-config version >/dev/null 2>&1 ||
    crates+=("cargo-nextest@$(sed -n 's/^nextest-version = "\(.*\)"/\1/p' .config/nextest.toml)")
fi

if [ "$tier" != first ]; then
  debian debian-archive-keyring test -e /usr/share/keyrings/debian-archive-keyring.gpg
  debian dpkg-dev command -v dpkg-gencontrol
  debian iproute2 command -v ip
  debian mmdebstrap command -v mmdebstrap
  debian python3-pip /usr/bin/python3 -c 'import pip'
  debian bubblewrap command -v bwrap
  debian qemu-user-static command -v qemu-aarch64-static
  debian skopeo command -v skopeo
  debian umoci command -v umoci
fi

if [ "$tier" = full ]; then
  if [ "$(id -u)" -ne 0 ]; then
    echo "The second tier needs root, for network namespaces and small file systems." >&2
    exit 1
  fi
  if [ "$(git -c safe.directory='*' rev-parse --is-shallow-repository)" = true ]; then
    echo "The second tier builds old releases. Run: git fetch --unshallow" >&2
    exit 1
  fi
  debian chromium command -v chromium
  debian dnsmasq-base test -x /usr/sbin/dnsmasq
  debian etcd-client command -v etcdctl
  debian etcd-server command -v etcd
  debian influxdb command -v influxd
  debian iptables test -x /usr/sbin/iptables
  debian kcat command -v kcat
  debian keepalived test -x /usr/sbin/keepalived
  debian libnginx-mod-stream test -f /usr/lib/nginx/modules/ngx_stream_module.so
  debian mosquitto test -x /usr/sbin/mosquitto
  debian nftables test -x /usr/sbin/nft
  debian nginx-light test -x /usr/sbin/nginx
  debian postgresql compgen -G '/usr/lib/postgresql/*/bin/initdb'
  debian python3-pika /usr/bin/python3 -c 'import pika'
  debian rabbitmq-server test -x /usr/lib/rabbitmq/bin/rabbitmq-server
  debian systemd command -v systemd-analyze
  debian systemd-container command -v systemd-nspawn
  cargo deny --version >/dev/null 2>&1 || crates+=(cargo-deny@0.22.3)
  [ -d target/python/chirpstack_api ] || python+=(chirpstack-api==4.20.0)
  # Installing these would start a service, and could replace the machine's own Docker.
  [ -d target/engines/debian ] ||
    unpacked=(busybox-static conntrack containerd containernetworking-plugins docker.io runc tini)
  # Debian 12 lacks these. Kubernetes has the oldest version that the manifests support.
  [ -x target/engines/conda/bin/kubelet ] ||
    conda=(coredns=1.8.4 docker-compose=2.29.7 kubernetes-client=1.30.3 kubernetes-server=1.30.3)
  if ((${#conda[@]})) && ! command -v micromamba >/dev/null; then
    echo "The second tier needs micromamba, to install from conda-forge: ${conda[*]}" >&2
    exit 1
  fi
fi

as_root=()
if ((${#packages[@]})); then
  if [ "$(id -u)" -ne 0 ] && [ -t 0 ] && command -v sudo >/dev/null; then as_root=(sudo); fi
  if ! command -v apt-get >/dev/null || { [ "$(id -u)" -ne 0 ] && ((${#as_root[@]} == 0)); }; then
    echo "These Debian packages, or their like, are needed: ${packages[*]}" >&2
    echo "Install them (apt-get install ${packages[*]}) and run again." >&2
    exit 1
  fi
fi
if [ "${2:-}" = --announce ]; then
  if ((${#packages[@]})); then echo "apt-get will install: ${packages[*]}"; fi
  if ((${#crates[@]})); then echo "cargo will install into target/tools: ${crates[*]}"; fi
  if ((${#python[@]})); then echo "pip will install into target/python: ${python[*]}"; fi
  if ((${#unpacked[@]})); then echo "dpkg will unpack into target/engines: ${unpacked[*]}"; fi
  if ((${#conda[@]})); then echo "micromamba will install into target/engines: ${conda[*]}"; fi
  exit
fi

# The tests start their own servers. Debian would start these now, and at every boot.
keep_services_off() {
  local -A services=(
    [etcd-server]=etcd [influxdb]=influxdb [mosquitto]=mosquitto [nginx-light]=nginx
    [postgresql]=postgresql [rabbitmq-server]=rabbitmq-server
  )
  units=()
  for package in "${packages[@]}"; do
    if [ -n "${services[$package]:-}" ]; then units+=("${services[$package]}.service"); fi
  done
  if ((${#units[@]})) && [ -d /run/systemd/system ]; then
    systemctl mask --runtime --quiet "${units[@]}"
    trap 'systemctl unmask --runtime --quiet "${units[@]}"; systemctl disable --quiet "${units[@]}"' EXIT
  fi
}

if ((${#packages[@]})); then
  "${as_root[@]}" apt-get update -qq
  keep_services_off
  "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive \
    apt-get install -y -qq --no-install-recommends "${packages[@]}" >/dev/null
fi
# Without optimisation they build in a fraction of the time, and are fast enough.
if ((${#crates[@]})); then
  CARGO_PROFILE_DEV_DEBUG=0 cargo install --locked --quiet --debug --root target/tools "${crates[@]}"
fi
if ((${#python[@]})); then
  /usr/bin/python3 -m pip install --quiet --root-user-action ignore --target target/python "${python[@]}"
fi
if ((${#unpacked[@]})); then
  new=target/engines/new
  rm -rf $new
  mkdir -p $new
  apt-get update -qq
  # From Debian 13 on, the client is a package of its own.
  if apt-cache show docker-cli 2>/dev/null | grep ^Package >/dev/null; then unpacked+=(docker-cli); fi
  (cd $new && apt-get download -qq "${unpacked[@]}")
  for package in "$new"/*.deb; do dpkg --extract "$package" $new/files; done
  mv $new/files target/engines/debian
  rm -r $new
fi
if ((${#conda[@]})); then
  micromamba create --yes --quiet --prefix "$PWD/target/engines/conda" \
    --override-channels --channel conda-forge "${conda[@]}"
fi
