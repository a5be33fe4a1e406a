#!/usr/bin/env bash
# Installs Node.js and npm, which bundle the web page, unless they are there.
set -euo pipefail
if ! command -v node >/dev/null || ! command -v npm >/dev/null; then
  as_root=()
  if [ "$(id -u)" -ne 0 ] && [ -t 0 ] && command -v sudo >/dev/null; then as_root=(sudo); fi
  if ! command -v apt-get >/dev/null || { [ "$(id -u)" -ne 0 ] && [ ${#as_root[@]} -eq 0 ]; }; then
    echo "The web page needs Node.js 18 or newer, and npm." >&2
    echo "Install them (apt-get install nodejs npm) and run again." >&2
    exit 1
  fi
  echo "installing for the web page: nodejs npm"
  "${as_root[@]}" apt-get update -qq
  "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive \
    apt-get install -y -qq --no-install-recommends nodejs npm >/dev/null
fi
if [ "$(node -p 'parseInt(process.versions.node)')" -lt 18 ]; then
  echo "The web page needs Node.js 18 or newer, and $(command -v node) is $(node --version)." >&2
  exit 1
fi
