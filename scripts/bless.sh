#!/usr/bin/env bash
# Writes all generated files anew. Each has a test that compares it with the code, and that writes
# it if TERN_BLESS is set. The builds are those of `make test`.
set -euo pipefail
cd "$(dirname "$0")/.."

bless() { # package, the tests' names as a regular expression
  TERN_BLESS=1 cargo nextest run --locked --no-tests fail -p "$1" -E "test(/$2/)"
}

# First, because the other crates are compiled with the descriptors.
bless proto the_descriptors_are_those_of_the_files
bless settings '^manual::'
bless rest '^manual::'
bless cli '^manual::|the_help_is_what_was_agreed'
bless store the_fuzzer_begins_with_every_command
bless scenario the_committed_page_and_schema
bless sim '^invariants::manual::'
# Last, because its build embeds the manual, and reads openapi.json and help.txt.
bless tern the_handwritten_inputs_are_in_the_corpus
