#!/usr/bin/env bash
# Unpacks Debian's C library and CA certificates for an architecture, and prints the folder. The
# container image takes its files from there, and qemu its libraries.
#   deploy/dist/sysroot.sh amd64|arm64|armhf
# The files are fetched once a month. Remove target/sysroot to get newer ones.
set -euo pipefail
. "$(dirname "$0")/common.sh"
[ $# -eq 1 ] || usage
suite=$(sed -n 's/^FROM rust:[0-9.]*-\([a-z]*\) .*/\1/p' "$tree/deploy/Dockerfile")
folder=$tree/target/sysroot/$(date +%Y%m)-$suite-$1

# Tests that run at the same time ask for the same folder.
mkdir -p "${folder%/*}"
exec 9<"${folder%/*}"
flock 9
if [ ! -d "$folder" ]; then
  need mmdebstrap mmdebstrap
  new=$folder.new
  rm -rf "$new"
  mkdir -p "$new"
  mode=chrootless
  if [ "$(id -u)" -eq 0 ]; then mode=root; fi
  # It passes the number of a pipe to sh, which takes only one digit. So it inherits no open files.
  mmdebstrap --quiet --mode=$mode --variant=extract --architectures="$1" \
    --include=libc6,ca-certificates "$suite" "$new" >&2 3>&- 4>&- 5>&- 6>&- 7>&- 8>&- 9>&- ||
    fail "Debian's C library for $1 could not be fetched."
  # The installation of ca-certificates would write this file.
  LC_ALL=C
  awk 1 "$new"/usr/share/ca-certificates/mozilla/*.crt >"$new/etc/ssl/certs/ca-certificates.crt"
  mv "$new" "$folder"
fi
echo "$folder"
