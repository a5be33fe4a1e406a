#!/usr/bin/env bash
# Formats, lints, and runs the tests of what differs from a commit: the unit tests of changed crates,
# changed process tests and scenarios, and the rules of the tree.
#   deploy/quick.sh [COMMIT]   by default where this branch left its upstream, or else HEAD
set -euo pipefail
cd "$(dirname "$0")/.."
since=${1:-$(git merge-base HEAD '@{upstream}' 2>/dev/null || echo HEAD)}
cargo fmt --all
changed=$(git diff --name-only --no-renames "$since" --; git ls-files --others --exclude-standard)

declare -A filters=(['test(/^tidy::/)']=1)
scenarios=() simulator=''
package() { # folder
  if [ -f "$1/Cargo.toml" ]; then
    filters["package(=$(sed -n '0,/^name = /s/^name = "\(.*\)"/\1/p' "$1/Cargo.toml"))"]=1
  fi
}
while read -r file; do
  case $file in
    src/*/*) package "$(cut -d/ -f1,2 <<<"$file")" ;;
    sim/scenario/*) package sim/scenario && simulator=yes ;;
    sim/*) simulator=yes ;;
    scenarios/*.toml) if [ -f "$file" ]; then scenarios+=("$file"); fi ;;
    fuzz/*) filters['test(/^fuzz_replay::/)']=1 ;;
    README.md | docs/*) filters['test(/manual::/)']=1 ;;
    tests/support/*) filters['binary_id(=tests)']=1 ;;
    tests/*.rs)
      module=$(sed -E 's#^tests/|(/mod)?\.rs$##g; s#/#::#g' <<<"$file")
      filters["binary_id(=tests::main) & test(/^$module::/)"]=1 ;;
  esac
done <<<"$changed"

deploy/lint.sh test --all-targets --no-run
arguments=()
for filter in "${!filters[@]}"; do arguments+=(-E "$filter"); done
cargo nextest run --locked "${arguments[@]}"
if [ -n "$simulator" ]; then
  deploy/lint.sh sim-build
  cargo sim-test --locked --quiet
fi
if [ ${#scenarios[@]} -gt 0 ]; then cargo sim pinned "${scenarios[@]}" --seeds 0..1; fi
