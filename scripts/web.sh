#!/usr/bin/env bash
# The tools of the web page. `test`, `screenshots` and `bench` need a built target/debug/tern, or
# another binary in WEB_TEST_BINARY.
#   scripts/web.sh types            writes the types of the API and of the command line
#   scripts/web.sh format
#   scripts/web.sh lint             the types, tsc and biome
#   scripts/web.sh test [ARGS..]    the browser tests; see web/test/support/run.mjs
#   scripts/web.sh screenshots      every view into target/screenshots, and a few into docs/images
#   scripts/web.sh bench            measures the page on a large network
#   scripts/web.sh dev [NODE_URL]   the page from its sources, in front of a running node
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
types() {
  node commands.mjs &&
    openapi-typescript ../docs/openapi.json --output src/api/schema.d.ts >/dev/null
}
case ${1:-} in
  types) types ;;
  format) biome check --write . ;;
  # The package `typescript` has the older version whose API openapi-typescript needs.
  lint) types && node_modules/typescript-7/bin/tsc && biome ci --error-on-warnings . ;;
  test) run "${@:2}" ;;
  screenshots) WEB_TEST_PICTURES=../docs/images run tutorial demo support/screenshots.ts ;;
  bench) run bench/main.ts "${@:2}" ;;
  dev) exec node dev.mjs "${@:2}" ;;
  *) sed -n 's/^#   //p' "../scripts/${0##*/}" >&2 && exit 2 ;;
esac
