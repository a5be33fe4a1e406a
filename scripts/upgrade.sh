#!/usr/bin/env bash
# Builds the previous release from the history of this repository, and runs the tests that take a
# node and a cluster from it to today's build and back. TERN_RELEASE may name today's program.
set -euo pipefail
cd "$(dirname "$0")/.."
# Version 0.4.0.
release=b7de4ad3
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
folder=$target/released
# Two runs would build in the same folder.
mkdir -p "$folder"
exec 9>"$folder/lock"
flock 9

build() { # commit
  if ! git -c safe.directory='*' cat-file -e "$1^{commit}"; then
    echo "The commit $1 is missing. In a shallow clone, run: git fetch --unshallow" >&2
    exit 1
  fi
  echo "building the release $1"
  rm -rf "$folder/source"
  mkdir -p "$folder/source"
  git -c safe.directory='*' archive "$1" | tar -x -C "$folder/source"
  # The dev profile of the release is optimised enough for the load of the tests.
  env -u REQUIRE_WEB_PAGE RUSTFLAGS='' CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=0 \
    cargo build --locked --quiet --bin tern \
    --manifest-path "$folder/source/Cargo.toml" --target-dir "$folder/target"
  mv "$folder/target/debug/tern" "$folder/tern-$1"
  rm -rf "$folder/source" "$folder/target"
}

if [ -z "${TERN_RELEASE:-}" ]; then
  cargo build --locked --quiet --release -p tern
  export TERN_RELEASE=$target/release/tern
fi
[ -x "$folder/tern-$release" ] || build "$release"
echo "upgrades from $("$folder/tern-$release" --version)"
TERN_OLD=$folder/tern-$release cargo nextest run --locked --cargo-quiet -p tern \
  --profile upgrade --run-ignored only 9>&-
