#!/usr/bin/env bash
# Builds each released version from the history of this repository, and runs the tests that take a
# node and a cluster from it to today's build and back. TERN_RELEASE may name today's program.
set -euo pipefail
cd "$(dirname "$0")/.."
# Versions 0.3.0, 0.2.0 and 0.1.0.
releases=(2a24380b 4138fc7 a84e781)
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
folder=$target/released
# Two runs would build in the same folder, and keep one release under the name of another.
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
  # With -m the files are newer than the build of the release before, which shares the libraries.
  git -c safe.directory='*' archive "$1" | tar -xm -C "$folder/source"
  # The dev profiles of these releases are optimised enough for the load of the tests.
  env -u REQUIRE_WEB_PAGE RUSTFLAGS='' CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=0 \
    cargo build --locked --quiet --bin tern \
    --manifest-path "$folder/source/Cargo.toml" --target-dir "$folder/target"
  mv "$folder/target/debug/tern" "$folder/tern-$1"
}

if [ -z "${TERN_RELEASE:-}" ]; then
  cargo build --locked --quiet --release -p tern
  export TERN_RELEASE=$target/release/tern
fi
status=0
for release in "${releases[@]}"; do
  [ -x "$folder/tern-$release" ] || build "$release"
  echo "upgrades from $("$folder/tern-$release" --version)"
  TERN_OLD=$folder/tern-$release cargo nextest run --locked --cargo-quiet -p tern \
    --profile upgrade --run-ignored only 9>&- || status=1
done
rm -rf "$folder/source" "$folder/target"
exit "$status"
