#!/usr/bin/env bash
# Installs cargo-nextest and the packages of Debian and PyPI that the tests use, unless they are there.
set -euo pipefail
cd "$(dirname "$0")/.."
# This fails also if the installed version is older than .config/nextest.toml asks for.
if ! cargo nextest show-config version >/dev/null 2>&1; then
  version=$(sed -n 's/^nextest-version = "\(.*\)"/\1/p' .config/nextest.toml)
  cargo install --locked --version "$version" cargo-nextest
fi
declare -A needed=(
  [ps]=procps
  [curl]=curl
  [jq]=jq
  [openssl]=openssl
  [mosquitto_sub]=mosquitto-clients
  [/usr/sbin/mosquitto]=mosquitto
  [ip]=iproute2
  [/usr/sbin/dnsmasq]=dnsmasq-base
  [etcd]=etcd-server
  [etcdctl]=etcd-client
  [/usr/sbin/nft]=nftables
  [/usr/sbin/keepalived]=keepalived
  [/usr/sbin/nginx]=nginx-light
  [dpkg-shlibdeps]=dpkg-dev
  [influxd]=influxdb
  [kcat]=kcat
  [/usr/lib/rabbitmq/bin/rabbitmq-server]=rabbitmq-server
  [chromium]=chromium
  [chromium-headless-shell]=chromium-headless-shell
)
missing=()
for command in "${!needed[@]}"; do
  command -v "$command" >/dev/null || missing+=("${needed[$command]}")
done
/usr/bin/python3 -c 'import paho.mqtt.client' 2>/dev/null || missing+=(python3-paho-mqtt)
/usr/bin/python3 -c 'import pika' 2>/dev/null || missing+=(python3-pika)
/usr/bin/python3 -c 'import pip' 2>/dev/null || missing+=(python3-pip)
compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || missing+=(postgresql)
[ -f /usr/lib/nginx/modules/ngx_stream_module.so ] || missing+=(libnginx-mod-stream)
python_packages() {
  [ -d target/python/chirpstack_api ] || /usr/bin/python3 -m pip install --quiet \
    --root-user-action ignore --target target/python chirpstack-api==4.20.0
}
if [ ${#missing[@]} -eq 0 ]; then
  python_packages
  exit 0
fi
if ! command -v apt-get >/dev/null || [ "$(id -u)" -ne 0 ]; then
  echo "The tests need these Debian packages: ${missing[*]}" >&2
  echo "Install them (apt-get install ${missing[*]}) and run again." >&2
  exit 1
fi
echo "installing: ${missing[*]}"
apt-get update -qq
# The tests start their own servers. Debian would start these now, and at every boot.
declare -A services=(
  [nginx-light]=nginx [influxdb]=influxdb [postgresql]=postgresql [rabbitmq-server]=rabbitmq-server
)
new=()
for package in "${missing[@]}"; do
  if [ -n "${services[$package]:-}" ]; then new+=("${services[$package]}.service"); fi
done
if [ ${#new[@]} -gt 0 ] && [ -d /run/systemd/system ]; then
  systemctl mask --runtime --quiet "${new[@]}"
  trap 'systemctl unmask --runtime --quiet "${new[@]}"; systemctl disable --quiet "${new[@]}"' EXIT
fi
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq "${missing[@]}" >/dev/null
python_packages
