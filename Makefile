# One verb a line: `make help` lists them. CI runs `make test` and nothing else.
.DEFAULT_GOAL := help
SHELL := /bin/bash
# These would replace the flag for the simulator in .cargo/config.toml.
unexport RUSTFLAGS CARGO_BUILD_RUSTFLAGS CARGO_ENCODED_RUSTFLAGS
# scripts/setup.sh installs missing cargo programs there.
export PATH := $(CURDIR)/target/tools/bin:$(PATH)
# Of each scenario, beside the seeds that it names itself.
export SEEDS ?= 0..1
# Property tests draw the same values each time; `make explore` draws others.
export PROPTEST_RNG_SEED ?= 1
# The scripts look for their programs in CARGO_TARGET_DIR.
ifdef CARGO_BUILD_TARGET_DIR
export CARGO_TARGET_DIR ?= $(CARGO_BUILD_TARGET_DIR)
endif
TARGET := $(or $(CARGO_TARGET_DIR),target)
ARCHITECTURES ?= amd64 arm64 armhf
DIST := target/dist
FUZZ_SECONDS ?= 600
# How long `make explore` runs.
SECONDS ?= 600
FILE ?= tests/data/cases/network_server_cases.json
FUZZ_TARGETS := phy_payload mac_commands semtech_udp gateway_connections mqtt_packet commands device_file scenario \
  peer_frames peer_messages beacon config_file payloads app_layer join_answer roaming_message \
  log_entries

.PHONY: help demo deb test test-full quick bless known-faults lint explore soak bench fuzz cases \
  setup sim-bench busy dist dist-test nodejs web-dev web-test web-bench screenshots

# With this, a page that cannot be bundled fails the build (src/server/build/page.rs).
demo deb test test-full quick bless known-faults lint web-test web-bench screenshots: \
  export REQUIRE_WEB_PAGE := 1

help: ## these lines
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 13

demo: nodejs ## three nodes with simulated gateways and devices; the leader is killed; until Ctrl-C
	@test -x $(TARGET)/debug/tern || echo "The first build takes about ten minutes on two cores."
	cargo run --locked -p tern -- demo --nodes 3

deb: nodejs ## the Debian package, in target/debian
	cargo build --locked --release -p tern
	@deploy/deb.sh $(TARGET)/release/tern target/debian

dist: busy nodejs ## archives, Debian packages and the image for ARCHITECTURES, in target/dist
	@scripts/setup.sh dist --announce
	@scripts/setup.sh dist
	@deploy/dist/all.sh $(DIST) $(ARCHITECTURES)

dist-test: busy ## runs the package and the image of each of ARCHITECTURES; ARM under qemu
	@scripts/setup.sh dist --announce
	@scripts/setup.sh dist
	@deploy/dist/test.sh $(DIST) $(ARCHITECTURES)

test: busy nodejs ## the first tier: all that must pass before a merge (installs what it needs)
	@scripts/gate.sh first

test-full: busy nodejs ## both tiers: also other people's servers, long scenarios, upgrades; needs root
	@scripts/gate.sh full

quick: busy setup ## format, lint, and the tests of what has changed (since SINCE, or the upstream)
	@scripts/quick.sh $(SINCE)

bless: busy setup ## writes all generated files anew: help, reference, OpenAPI, descriptors, schemas
	@scripts/bless.sh

known-faults: busy setup ## runs and lists the tests of faults that wait; fails if one passes
	@scripts/known-faults.sh

# `make explore` halts while the process of this make runs.
busy:
	@mkdir -p target/busy && touch target/busy/$$PPID

nodejs:
	@scripts/nodejs.sh

setup: nodejs ## the Debian packages, programs and crates that the first tier uses
	@scripts/setup.sh first --announce
	@scripts/setup.sh first
	@cargo fetch --locked --quiet

lint: nodejs ## formatting, tidiness, links, clippy; types and linter of the web page
	@scripts/gate.sh lint

web-dev: nodejs ## the web page from its sources, in front of a running node (NODE_URL); no Rust
	@scripts/web.sh dev $(NODE_URL)

web-test: setup ## the browser tests, all or those of PART=login
	cargo test --locked -p tern --no-run
	scripts/web.sh test $(PART)

web-bench: busy setup ## the web page with 100,000 devices: 20 minutes, or PART=views, live or answers
ifndef WEB_TEST_BINARY
	cargo build --locked --release -p tern
endif
	WEB_TEST_BINARY=$(or $(WEB_TEST_BINARY),$(TARGET)/release/tern) scripts/web.sh bench

screenshots: setup ## every view of the web page into target/screenshots, a few into docs/images
	cargo test --locked -p tern --no-run
	scripts/web.sh screenshots

explore: ## fresh seeds for SECONDS=600, on one core at the lowest priority; keeps what fails
	@scripts/explore.sh $(SECONDS)

soak: ## the long runs, on seeds that follow from the commit; resumable; one table at the end
	@scripts/soak.sh

sim-bench: ## simulated seconds per CPU second; how fast Chromium draws pictures (needs Python)
	cargo sim bench
	cargo test --locked -p sim --lib pages_live_in_a_real_browser -- --ignored
	sim/picture/check.py --speed target/pictures/{quiet,rough,crowd,flood,empty}.html

bench: busy ## criterion: parse, MIC, decrypt, apply, ingest, MQTT; ten million routes
	cargo bench -p benches

# The variable lets the stable compiler use its sanitizer.
fuzz: ## every fuzz target for FUZZ_SECONDS (needs cargo-fuzz)
	@for target in $(FUZZ_TARGETS); do \
	  RUSTC_BOOTSTRAP=1 cargo fuzz run --fuzz-dir fuzz $$target -- -max_total_time=$(FUZZ_SECONDS) -rss_limit_mb=4096 || exit 1; \
	done

cases: ## FILE=cases.json: run a file of server cases against a fresh node
	cargo run --locked --bin tern -- demo cases $(FILE)
