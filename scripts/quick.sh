#!/usr/bin/env bash
# Formats, lints, and runs the tests of what differs from a commit: the unit tests of changed crates,
# changed process tests and scenarios, browser tests of changed views, and the rules of the tree.
#   deploy/quick.sh [COMMIT]   by default where this branch left its upstream, or else HEAD
set -euo pipefail
cd "$(dirname "$0")/.."
since=${1:-$(git merge-base HEAD '@{upstream}' 2>/dev/null || echo HEAD)}
cargo fmt --all
changed=$(git diff --name-only --no-renames "$since" --; git ls-files --others --exclude-standard)

declare -A filters=(['test(/^tidy::/)']=1)
declare -A views=()
scenarios=() simulator='' page=''
package() { # folder
  if [ -f "$1/Cargo.toml" ]; then
    filters["package(=$(sed -n '0,/^name = /s/^name = "\(.*\)"/\1/p' "$1/Cargo.toml"))"]=1
  fi
}
view() { # name of a folder in web/src, or of a test; what has no test of its own concerns all
  if [ -f "web/test/$1.test.ts" ]; then views[$1]=1; else filters['package(=tern)']=1; fi
}
while read -r file; do
  case $file in web/* | src/api/* | src/rest/*) page=yes ;; esac
  case $file in
    web/*.md) ;;
    web/src/*/* | web/test/*) view "$(cut -d/ -f3 <<<"${file%.test.ts}")" ;;
    web/*) view '' ;;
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

if [ -n "$page" ]; then deploy/web.sh format; fi
deploy/lint.sh test --all-targets --no-run
if [ -n "$page" ]; then deploy/web.sh lint; fi
arguments=()
for filter in "${!filters[@]}"; do arguments+=(-E "$filter"); done
cargo nextest run --locked "${arguments[@]}"
if [ ${#views[@]} -gt 0 ] && [ -z "${filters['package(=tern)']:-}" ]; then
  deploy/web.sh test "${!views[@]}"
fi
if [ -n "$simulator" ]; then
  deploy/lint.sh sim-build
  cargo sim-test --locked --quiet
fi
if [ ${#scenarios[@]} -gt 0 ]; then cargo sim pinned "${scenarios[@]}" --seeds 0..1; fi
