#!/usr/bin/env bash
# Prints the twenty slowest tests of the last run of nextest.
set -euo pipefail
echo "The slowest tests:"
sed -nE 's/.*<testcase name="([^"]*)" classname="([^"]*)".* time="([0-9.]+)".*/\3 \2 \1/p' \
  "${CARGO_TARGET_DIR:-target}/nextest/default/junit.xml" |
  LC_ALL=C sort -rn | LC_ALL=C awk 'NR <= 20 { printf "%7.1f s  %s %s\n", $1, $2, $3 }'
