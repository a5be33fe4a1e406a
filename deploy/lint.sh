#!/usr/bin/env bash
# Runs a cargo build, and fails if rustc or clippy warns. `-D warnings` would be another set of
# flags, and so another build. Cargo repeats the warnings of crates that are compiled already.
#   deploy/lint.sh CARGO_ARGUMENTS..
set -euo pipefail
# Without clippy, .cargo/rustc-wrapper falls back to rustc.
cargo clippy --version >/dev/null
log=$(mktemp)
trap 'rm -f "$log"' EXIT
cargo "$@" --locked --color never 2>&1 | tee "$log" | sed -u '/^ *Executable /d'
if grep -E '^warning: `.* generated [0-9]+ warning' "$log"; then exit 1; fi
