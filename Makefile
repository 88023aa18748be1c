# The entry points for people and CI. Every target is safe to repeat; `make` without a target lists them.

ARCHITECTURE := $(shell dpkg --print-architecture 2>/dev/null)
PLATFORM ?= $(ARCHITECTURE)
TARGET_DIR := $(or $(CARGO_TARGET_DIR),$(CURDIR)/target)

# The tests and the demo find these through their environment.
export ETCD_CHARM := $(CURDIR)/etcd_$(ARCHITECTURE).charm
export TEST_CHARMS := $(CURDIR)/.cache/charms
export RELEASED_CHARMS := $(CURDIR)/.cache/released
export ETCD_BINARIES := $(CURDIR)/.cache/etcd
export ETCD_PACKAGES := $(CURDIR)/.cache/debs
export CHARMCRAFT := $(CURDIR)/.cache/venv/bin/charmcraft
export KUBE_APISERVER := $(CURDIR)/.cache/kubernetes/kube-apiserver
export TOFU := $(CURDIR)/.cache/tofu/bin/tofu
export OLDEST_PROTOC := $(CURDIR)/.cache/protoc/bin/protoc
export MINIO := $(CURDIR)/.cache/minio/bin/minio
export SEAWEEDFS := $(CURDIR)/.cache/weed/bin/weed
export PROMETHEUS := $(CURDIR)/.cache/prometheus/prometheus
export PROMTOOL := $(CURDIR)/.cache/prometheus/promtool
export NEXTEST_PROGRAM := $(CURDIR)/.cache/cargo-nextest/bin/cargo-nextest
export JUJU_SIM := $(TARGET_DIR)/debug/juju-sim
export JUJU_SIM_SNAPS := $(CURDIR)/.cache/snaps
export JUJU_SIM_IMAGE := $(CURDIR)/.cache/image
# Messages, decimal points and the order of names must not depend on this machine's locale.
export LC_ALL := C.UTF-8
# Machines for the demo: light (namespaces) or full (booted, with systemd and snapd).
MACHINES ?= light

ifeq ($(filter test-one,$(MAKECMDGOALS))$(TEST),test-one)
$(error name the test: make test-one TEST=NAME)
endif

.PHONY: help setup basics charm sim image quick demo format lint unit check doc test test-one test-versions test-full faults deny fuzz release-check bench clean

help: ## list the targets
	@sed -n 's/^\([a-z-]*\):.* ## /\1\t/p' $(MAKEFILE_LIST) | expand -t 15

setup: basics ## install missing tools on this machine
	@scripts/setup tests

# Building the charm and running the demo needs none of the etcd versions that only the tests use.
basics:
	@scripts/setup

charm: basics ## build and pack the charm: etcd_<platform>.charm (PLATFORM=amd64, arm64, ppc64el or s390x)
	@scripts/pack $(PLATFORM)

# Built with the features of the whole workspace, so that the tests do not have to rebuild its libraries.
sim: basics ## build juju-sim, the small local Juju, and the charms that etcd is related to there
	@cargo build --locked --workspace --bin juju-sim --bin easyrsa --bin consumer --bin writer
	@scripts/pack tests

image: sim ## build the image for booted machines (about 4 minutes, once)
	@scripts/as-root $(JUJU_SIM) image

# The charm without optimization, compiled incrementally. It is for the demo and for single tests, never for deployment.
QUICK := cargo build --locked --workspace --bin dispatch --bin juju-sim
demo test-one: export ETCD_CHARM := $(CURDIR)/.cache/quick.charm
quick: basics
	@$(QUICK)
	@scripts/pack quick

# The snaps are made beside the build. Nothing goes through the pipe; `quick` fails if they have.
demo: ## start a three-unit TLS cluster on this machine (MACHINES=full: on booted machines)
	@scripts/setup build
	@scripts/setup >&2 | $(QUICK)
	@$(MAKE) --no-print-directory quick
	$(if $(filter full,$(MACHINES)),@scripts/as-root $(JUJU_SIM) image)
	@scripts/demo $(MACHINES)

# OpenTofu comes with `make setup`.
format: basics ## format the sources
	@cargo fmt --all
	@$(if $(wildcard $(TOFU)),$(TOFU) fmt -recursive terraform,echo 'format: terraform/ is left out: run "make setup"')

# The first run sees the crates as they are shipped, without the helpers for tests and what those are allowed.
lint: basics ## check formatting and run clippy; warnings are errors
	@cargo fmt --all --check
	@cargo clippy --locked --workspace -- -D warnings
	@cargo clippy --locked --workspace --all-targets -- -D warnings

# Starts no etcd. Runs fewer generated cases than `make test`.
unit: export PROPTEST_CASES := 30
unit: basics ## run unit tests and house rules
	@cargo test --locked --quiet --workspace --lib --test tidy -- --skip against_etcd
	@cargo test --locked --quiet --workspace --test it -- are_those_of_

check: lint unit ## run lint, unit tests and house rules

# Broken links are errors; private items are documented too.
doc: export RUSTDOCFLAGS := -D warnings -A rustdoc::private_intra_doc_links
doc: basics ## build the API documentation: target/doc/etcd_charm/index.html
	@cargo doc --locked --quiet --no-deps --workspace --document-private-items

# Downloads, the image and the largest crates each use only one processor, so two kinds of work run side by side. Nothing
# goes through the pipe; the second attempt fails if the first one has.
test: basics ## run all tests but the long ones, against real etcd
	@$(MAKE) --no-print-directory -o basics setup sim image >&2 | \
		$(MAKE) --no-print-directory -o basics charm lint doc PLATFORM=$(ARCHITECTURE)
	@$(MAKE) --no-print-directory -o basics setup sim image
	@scripts/lint-python
	@scripts/test
	@JUJU= IMITATE=4.0 scripts/integration -q -m quick

.PHONY: integration
integration: setup sim ## run the integration tests on juju-sim as Juju 3.6 and 4.0 (JUJU=juju: on a real controller)
	@$(MAKE) --no-print-directory charm PLATFORM=$(ARCHITECTURE)
	@scripts/integration -v

test-one: setup sim quick ## run whole-model tests by a part of their name, on an unoptimized charm: make test-one TEST=one_unit_is_related
	@scripts/test one $(TEST)

test-versions: setup sim ## run the scenarios on those versions of etcd that `make test` leaves out
	@$(MAKE) --no-print-directory charm PLATFORM=$(ARCHITECTURE)
	@scripts/scenarios 'scenario, on light machines' versions $(TEST)

test-full: setup sim image ## run the long scenarios on booted machines and print a table of results
	@$(MAKE) --no-print-directory charm PLATFORM=$(ARCHITECTURE)
	@JUJU_SIM_MACHINES=full TEST_SIGNER=easy-rsa scripts/scenarios 'scenario, on booted machines' full $(TEST)

faults: setup sim image ## kill hooks at every call and break networks and machines while clients write; print a table (FAULTS=quorum: one part)
	@$(MAKE) --no-print-directory charm PLATFORM=$(ARCHITECTURE)
	@scripts/setup faults
	@scripts/pack-released
	@scripts/faults $(FAULTS)

fuzz: basics ## fuzz the charm's own parsers, each for two minutes (PARSER=wal: one of them)
	@scripts/fuzz $(PARSER)

deny: ## check the dependencies' licenses, versions and advisories (deny.toml)
	@scripts/setup deny
	@.cache/cargo-deny/bin/cargo-deny --locked check

# One after the other, also with -j: each needs the processors for itself.
release-check: ## run everything that must pass before a release: cargo deny, make test and the long tests
	@$(MAKE) --no-print-directory -j1 --keep-going deny test integration test-versions test-full faults

bench: setup sim image ## compare hooks, deployments, snapshots and sizes with the least that any charm needs (BENCH=hooks: one part)
	@$(MAKE) --no-print-directory charm PLATFORM=$(ARCHITECTURE)
	@scripts/bench $(BENCH)

# The image for booted machines belongs to root.
clean: ## remove everything built or downloaded
	$(if $(wildcard $(JUJU_SIM_IMAGE)),scripts/as-root) rm -rf target .cache etcd_*.charm
