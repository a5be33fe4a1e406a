# One verb a line: `make help` lists them. CI runs `make test` and nothing else.
.DEFAULT_GOAL := help
SHELL := /bin/bash
# The simulator silently stops simulating when these are exported; it refuses to build, and says so.
unexport RUSTFLAGS CARGO_BUILD_RUSTFLAGS
# Of each scenario, beside the seeds that it names itself.
SEEDS ?= 0..1
# Property tests draw the same values each time; `make explore` draws others.
export PROPTEST_RNG_SEED ?= 1
FUZZ_SECONDS ?= 600
# How long `make explore` runs.
SECONDS ?= 600
FILE ?= tests/data/cases/network_server_cases.json
FUZZ_TARGETS := phy_payload mac_commands semtech_udp gateway_connections mqtt_packet commands device_file scenario \
  peer_frames peer_messages beacon config_file payloads app_layer
# `sim-test` builds this program. `cargo sim` would compile its largest crate once more.
SIM := target/madsim/sim/sim

.PHONY: help demo deb test quick explore soak lint bench fuzz cases setup sim-test sim-bench unit busy doc \
  nodejs web-dev web-test web-bench screenshots

# With this, a page that cannot be bundled fails the build (src/server/build.rs).
demo deb test quick lint doc unit web-test web-bench screenshots: export REQUIRE_WEB_PAGE := 1

help: ## these lines
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 13

# The profile `bench` is optimised like a release, and links in a fraction of the time.
demo: nodejs ## three nodes with simulated gateways and devices; the leader is killed; until Ctrl-C
	cargo run --profile bench --bin tern -- demo --nodes 3

deb: nodejs ## the Debian package, in target/debian
	cargo build --locked --release -p tern
	@deploy/deb.sh $(or $(CARGO_TARGET_DIR),target)/release/tern target/debian

test: busy setup ## everything that must pass (installs what it needs)
	@deploy/test.sh

quick: busy setup ## format, lint, and the tests of what has changed (since SINCE, or the upstream)
	@deploy/quick.sh $(SINCE)

# `make explore` halts while the process of this make runs.
busy:
	@mkdir -p target/busy && touch target/busy/$$PPID

nodejs:
	@deploy/nodejs.sh

setup: nodejs ## Debian packages, cargo-nextest and the crates that the tests use
	@deploy/setup.sh
	@cargo fetch --locked --quiet

# Clippy is the compiler of these builds (.cargo/rustc-wrapper), and the tests reuse them.
lint: nodejs doc ## formatting, clippy, documentation; types and linter of the web page
	cargo fmt --check
	deploy/lint.sh test --all-targets --no-run
	deploy/web.sh lint
	deploy/lint.sh sim-build

doc: ## links of the code's documentation
	RUSTDOC=$(CURDIR)/deploy/rustdoc-links cargo test --doc --locked --quiet

unit: ## unit, property, process, client and browser tests; corpus replay; tidiness and purity of the tree
	cargo nextest run --locked
	@deploy/slowest.sh

web-dev: nodejs ## the web page from its sources, in front of a running node (NODE_URL); no Rust
	@deploy/web.sh dev $(NODE_URL)

web-test: setup ## the browser tests, all or those of PART=login
	cargo test --locked -p tern --no-run
	deploy/web.sh test $(PART)

web-bench: busy setup ## the web page with 100,000 devices: 20 minutes, or PART=views, live or answers
ifndef WEB_TEST_BINARY
	cargo build --locked --release -p tern
endif
	WEB_TEST_BINARY=$(or $(WEB_TEST_BINARY),$(or $(CARGO_TARGET_DIR),target)/release/tern) deploy/web.sh bench

screenshots: setup ## every view of the web page into target/screenshots, a few into docs/images
	cargo test --locked -p tern --no-run
	deploy/web.sh screenshots

sim-test: ## every scenario on fixed seeds, planted bugs until caught, the simulator's own tests
	deploy/lint.sh sim-build
	$(SIM) canary
	$(SIM) pinned scenarios/*.toml --seeds $(SEEDS) --last 2
	$(SIM) meta scenarios/first_light.toml --seed 1
	$(SIM) meta scenarios/swarm.toml --seed 1
	$(SIM) sabotage --until-caught
	cargo sim-test --locked --quiet

explore: ## fresh seeds for SECONDS=600, on one core at the lowest priority; keeps what fails
	@deploy/explore.sh $(SECONDS)

soak: ## the long runs: hours; resumable; one table at the end
	@deploy/soak.sh

sim-bench: ## simulated seconds per CPU second; how fast a browser draws the tests' pictures
	cargo sim-build --locked
	$(SIM) bench
	sim/picture/check.py --speed target/pictures/{quiet,rough,crowd,flood,empty}.html

bench: busy ## criterion: parse, MIC, decrypt, apply, ingest, MQTT; ten million routes
	cargo bench -p benches

fuzz: ## every fuzz target for FUZZ_SECONDS (needs a nightly toolchain and cargo-fuzz)
	@for target in $(FUZZ_TARGETS); do \
	  cargo +nightly fuzz run --fuzz-dir fuzz $$target -- -max_total_time=$(FUZZ_SECONDS) -rss_limit_mb=4096 || exit 1; \
	done

cases: ## FILE=cases.json: run a file of server cases against a fresh node
	cargo run --locked --bin tern -- demo cases $(FILE)
