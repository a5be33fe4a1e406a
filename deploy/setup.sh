#!/usr/bin/env bash
# Installs cargo-nextest and the Debian packages that the tests use, unless they are there.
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
  [chromium]=chromium
  [chromium-headless-shell]=chromium-headless-shell
)
missing=()
for command in "${!needed[@]}"; do
  command -v "$command" >/dev/null || missing+=("${needed[$command]}")
done
/usr/bin/python3 -c 'import paho.mqtt.client' 2>/dev/null || missing+=(python3-paho-mqtt)
[ -f /usr/lib/nginx/modules/ngx_stream_module.so ] || missing+=(libnginx-mod-stream)
[ ${#missing[@]} -eq 0 ] && exit 0
if ! command -v apt-get >/dev/null || [ "$(id -u)" -ne 0 ]; then
  echo "The tests need these Debian packages: ${missing[*]}" >&2
  echo "Install them (apt-get install ${missing[*]}) and run again." >&2
  exit 1
fi
echo "installing: ${missing[*]}"
apt-get update -qq
# The tests start their own servers. Debian would start nginx on port 80 now, and at every boot.
if [[ " ${missing[*]} " == *" nginx-light "* ]] && [ -d /run/systemd/system ]; then
  systemctl mask --runtime --quiet nginx.service
  trap 'systemctl unmask --runtime --quiet nginx.service; systemctl disable --quiet nginx.service' EXIT
fi
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq "${missing[@]}" >/dev/null
