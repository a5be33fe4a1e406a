#!/usr/bin/env bash
# Prints the ten slowest tests of the last run of nextest.
#   scripts/slowest.sh PROFILE
set -euo pipefail
echo "The slowest tests:"
sed -nE 's/.*<testcase name="([^"]*)" classname="([^"]*)".* time="([0-9.]+)".*/\3 \2 \1/p' \
  "target/nextest/$1/junit.xml" |
  LC_ALL=C sort -rn | LC_ALL=C awk 'NR <= 10 { printf "%7.1f s  %s %s\n", $1, $2, $3 }'
