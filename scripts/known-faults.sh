#!/usr/bin/env bash
# Runs and lists the tests with `#[ignore = "known fault: .."]`. Succeeds if each of them has run
# and failed. Tidy sees to it that their names begin with `known_fault_`, and differ.
set -euo pipefail
cd "$(dirname "$0")/.."

# Prints the name of each marked test, a tab, and its sentence, which may have several lines.
marked() {
  { git -c safe.directory='*' grep --untracked -h -A 12 '^ *#\[ignore = "known fault: ' -- '*.rs' ||
    (($? == 1)); } |
    awk '
      sub(/^ *#\[ignore = "known fault: /, "") { sentence = ""; in_sentence = 1; waits = 1 }
      in_sentence {
        sub(/^ +/, "")
        in_sentence = sub(/\\$/, "")
        sub(/"\]$/, "")
        sentence = sentence $0
        next
      }
      waits && match($0, /fn [A-Za-z0-9_]+/) {
        print substr($0, RSTART + 3, RLENGTH - 3) "\t" sentence
        waits = 0
      }
      END { if (waits) print "(no function)\t" sentence }'
}

# Prints what nextest's report says of a test. A test that was cut off has shown nothing.
result() { # name of the function
  awk -v test="<testcase name=\"([^\"]*::)?$1\"" '
    /<testcase / { is_meant = $0 ~ test; if (is_meant) result = "passed" }
    is_meant && /<failure / { result = /type="test timeout"/ ? "unfinished" : "failed" }
    is_meant && /<(error|skipped)/ { result = "unfinished" }
    END { print result }' "$report"
}

faults=$(marked)
if [ -z "$faults" ]; then
  echo "No fault is known."
  exit
fi

report=target/nextest/known-faults/junit.xml
rm -f "$report"
cargo build --locked --quiet -p sim --profile sim
TERN_SIM=$(realpath "${CARGO_TARGET_DIR:-target}/sim/sim")
export TERN_SIM
# 100 means that tests have failed. Any other error, such as one of the build, ends this script.
cargo nextest run --locked --workspace --exclude benches --profile known-faults \
  --run-ignored only --no-tests pass || (($? == 100))

status=0
printf '\nThe known faults, whose tests must fail:\n'
while IFS=$'\t' read -r name sentence; do
  printf '%s\n    %s\n' "$name" "$sentence"
  case $(result "$name") in
    failed) continue ;;
    passed) echo "    PASSES NOW: remove its #[ignore], and known_fault_ from its name" ;;
    *) echo "    NO RESULT: it was not built, did not start, or did not end in time" ;;
  esac
  status=1
done <<<"$faults"
exit "$status"
