#!/usr/bin/env bash
# Prints the section of CHANGELOG.md for a version tag. Fails unless the tree has that version.
#   deploy/dist/notes.sh TAG    like v0.5.0
set -euo pipefail
. "$(dirname "$0")/common.sh"
[ $# -eq 1 ] || usage
[ "$1" = "v$release" ] || fail "The tag is $1, but Cargo.toml has the version $release."
notes=$(awk -v release="$release" '/^## / { inside = $2 == release; next } inside' "$tree/CHANGELOG.md")
[ -n "$notes" ] || fail "CHANGELOG.md has no section \"## $release\"."
echo "$notes"
