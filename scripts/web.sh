#!/usr/bin/env bash
# The tools of the web page. All but `format` and `dev` need a built target/debug/tern, or another
# binary in WEB_TEST_BINARY.
#   deploy/web.sh types            writes the types of the API from the binary's /openapi.json
#   deploy/web.sh format
#   deploy/web.sh lint             the types, tsc and biome
#   deploy/web.sh test [ARGS..]    the browser tests; see web/test/support/run.mjs
#   deploy/web.sh screenshots      every view into target/screenshots, and a few into docs/images
#   deploy/web.sh bench            measures the page on a large network; see docs/performance.md
#   deploy/web.sh dev [NODE_URL]   the page from its sources, in front of a running node
set -euo pipefail
cd "$(dirname "$0")/.."
WEB_TEST_BINARY=$(realpath -m "${WEB_TEST_BINARY:-${CARGO_TARGET_DIR:-target}/debug/tern}")
export WEB_TEST_BINARY
cd web
PATH=$PWD/node_modules/.bin:$PATH
if [ ! node_modules/.package-lock.json -nt package-lock.json ]; then
  npm ci --ignore-scripts --no-audit --no-fund --no-update-notifier
fi

run() { node test/support/run.mjs "$@"; }
case ${1:-} in
  types) run support/types.ts ;;
  format) biome check --write . ;;
  lint) run support/types.ts && tsc && biome ci --error-on-warnings . ;;
  test) run "${@:2}" ;;
  screenshots) run support/screenshots.ts ;;
  bench) run bench/main.ts "${@:2}" ;;
  dev) exec node dev.mjs "${@:2}" ;;
  *) sed -n 's/^#   //p' "../deploy/${0##*/}" >&2 && exit 2 ;;
esac
