#!/usr/bin/env bash
# Formats, lints, and runs the tests of what differs from a commit: the unit tests of changed crates,
# changed process tests and scenarios, browser tests of changed views, and the rules of the tree.
#   scripts/quick.sh [COMMIT]   by default where this branch left its upstream, or else HEAD
set -euo pipefail
cd "$(dirname "$0")/.."
since=${1:-$(git merge-base HEAD '@{upstream}' 2>/dev/null || echo HEAD)}
cargo fmt --all
changed=$(git -c core.quotePath=false diff --name-only --no-renames "$since" -- &&
  git -c core.quotePath=false ls-files --others --exclude-standard)

# Only the tests of these packages are built.
declare -A packages=([tidy]=1) filters=(['package(=tidy)']=1) views=()
scenarios=() page='' all_views=''
choose() { # package, and a filter for some of its tests
  packages[$1]=1
  filters["package(=$1)${2:+ & $2}"]=1
}
package() { # folder
  if [ -f "$1/Cargo.toml" ]; then
    choose "$(sed -n '0,/^name = /s/^name = "\(.*\)"/\1/p' "$1/Cargo.toml")"
  fi
}
view() { # name of a folder in web/src, or of a test; what has no test of its own concerns all
  if [ -f "web/test/$1.test.ts" ]; then views[$1]=1; else all_views=yes; fi
}
while read -r file; do
  case $file in web/* | docs/openapi.json | src/tools/cli/help.txt) page=yes ;; esac
  # These tests compare the manual and docs/openapi.json with the operations.
  case $file in src/service/api/* | src/core/reports/*) choose rest 'test(/^manual::/)' ;; esac
  case $file in
    web/*.md) ;;
    web/src/*/* | web/test/*) view "$(cut -d/ -f3 <<<"${file%.test.ts}")" ;;
    web/*) view '' ;;
    src/server/*) choose tern 'test(/^(command_line|web)::/)' ;;
    src/*/*/*) package "$(cut -d/ -f1-3 <<<"$file")" ;;
    sim/scenario/* | sim/environment/*) package "$(cut -d/ -f1,2 <<<"$file")" && choose sim ;;
    sim/*) choose sim ;;
    deploy/*) choose tern 'test(/^deploy::/)' ;;
    tests/data/vectors/*) choose lorawan && choose cli ;;
    tests/data/mqtt-passwords.txt) choose tern 'test(/^mqtt::access::/)' ;;
    tests/data/*) choose tern 'test(/^(cli::cases|node::released)::/)' ;;
    Cargo.* | tests/main.rs) echo "$file concerns all tests: run make test" ;;
    scenarios/*.toml) if [ -f "$file" ]; then scenarios+=("$file"); fi ;;
    fuzz/*) choose tern 'test(/^fuzz_replay::/)' ;;
    README.md | docs/*) for name in tern rest settings; do choose "$name" 'test(/^manual::/)'; done ;;
    tests/support/*) choose tests ;;
    tests/tidy/* | tests/workspace-hack/*) ;;
    tests/*.rs)
      module=$(sed -E 's#^tests/|(/mod)?\.rs$##g; s#/#::#g' <<<"$file")
      # A file without tests helps those beside it.
      grep -qs '#\[test\]' "$file" || module=${module%::*}
      if grep -qs 'ignore = "second tier' "$file"; then
        echo "$file has tests of the second tier: cargo test -p tern $module:: -- --ignored"
      fi
      choose tern "test(/^$module::/)" ;;
  esac
done <<<"$changed"

if [ -n "$page" ]; then
  scripts/web.sh format
  scripts/web.sh lint
fi
cargo clippy --locked --quiet --workspace --all-targets -- -D warnings
arguments=()
for name in "${!packages[@]}"; do arguments+=(-p "$name"); done
for filter in "${!filters[@]}"; do arguments+=(-E "$filter"); done
cargo nextest run --locked "${arguments[@]}"
if [ -n "$all_views" ] || [ ${#views[@]} -gt 0 ]; then
  cargo test --locked -p tern --no-run
  if [ -n "$all_views" ]; then scripts/web.sh test --tier first; fi
  if [ ${#views[@]} -gt 0 ]; then scripts/web.sh test "${!views[@]}"; fi
fi
if [ ${#scenarios[@]} -gt 0 ]; then cargo sim pinned "${scenarios[@]}" --seeds 0..1; fi
