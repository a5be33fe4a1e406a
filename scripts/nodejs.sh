#!/usr/bin/env bash
# Checks for Node.js and npm, which bundle the web page. Those of Debian are too old.
set -euo pipefail
needed=$(sed -n 's/.*"node": ">=\([0-9]*\)".*/\1/p' "$(dirname "$0")/../web/package.json")
found=$(node -p 'parseInt(process.versions.node)' 2>/dev/null || echo 0)
if ((found < needed)) || ! command -v npm >/dev/null; then
  echo "The web page needs Node.js $needed or newer, and npm: https://nodejs.org/en/download" >&2
  exit 1
fi
