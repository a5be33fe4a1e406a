#!/usr/bin/env bash
# Collects the files of the container image around a binary. deploy/Dockerfile and the tests run it.
#   deploy/image.sh BINARY FOLDER
# FOLDER/files becomes the image. FOLDER/volume is empty, and becomes the folder of the volume.
set -euo pipefail
if [ $# -ne 2 ]; then
  echo "usage: $0 BINARY FOLDER" >&2
  exit 2
fi
files=$2/files
umask 022
mkdir -p "$2/volume" "$files/etc"
install -d -m 1777 "$files/tmp"
install -D -m 755 "$1" "$files/usr/bin/tern"
install -D -m 644 -t "$files/usr/share/doc/tern" "$(dirname "$0")"/../LICENSE-*

# The C library and its loader. From version 2.34 on, it resolves names without further modules.
for library in $(ldd "$1" | grep -o '/[^ ]*'); do
  install -D -m 755 "$library" "$files$library"
done
# For servers with a certificate of a public authority.
authorities=/etc/ssl/certs/ca-certificates.crt
if [ -f "$authorities" ]; then install -D -m 644 "$authorities" "$files$authorities"; fi

echo 'hosts: files dns' >"$files/etc/nsswitch.conf"
echo 'tern:x:10001:10001::/var/lib/tern:/sbin/nologin' >"$files/etc/passwd"
echo 'tern:x:10001:' >"$files/etc/group"
