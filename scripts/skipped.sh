#!/usr/bin/env bash
# Lists the Rust tests that a tier does not run, by the reason in their `#[ignore]`.
#   scripts/skipped.sh first|full
set -euo pipefail
cd "$(dirname "$0")/.."
case $1 in
  first) reasons='second tier|known fault|measurement' ;;
  full) reasons=measurement ;;
esac
echo
echo "Skipped tests (\`make test-full\` runs the second tier and the known faults):"
git -c safe.directory='*' grep --untracked -hE "^ *#\[ignore = \"($reasons): " -- '*.rs' |
  cut -d '"' -f 2 | LC_ALL=C sort | uniq -c
