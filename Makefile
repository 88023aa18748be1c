# The entry points for people and CI. Every target is safe to repeat; `make` without a target lists them.

ARCHITECTURE := $(shell scripts/architecture)
PLATFORM ?= $(ARCHITECTURE)
# Set only on the command line: a variable of this name in the environment is not meant for the charm.
BASE :=
TARGET_DIR := $(or $(CARGO_TARGET_DIR),$(CURDIR)/target)
TESTED_TRACKS := $(shell sed -n 's|^\([0-9.]*\)/stable .*|\1|p' scripts/etcd/versions)

# The tests and the demo find these through their environment.
export ETCD_CHARM := $(CURDIR)/etcd_$(ARCHITECTURE).charm
export TEST_CHARMS := $(CURDIR)/.cache/charms
export TEST_LOGS := $(TARGET_DIR)/test-logs
export RELEASED_CHARMS := $(CURDIR)/.cache/released
export ETCD_BINARIES := $(CURDIR)/.cache/etcd
export OLD_ETCD_BINARIES := $(CURDIR)/.cache/old-etcd
export ETCD_PACKAGES := $(CURDIR)/.cache/debs
export CHARMCRAFT := $(CURDIR)/.cache/venv/bin/charmcraft
export KUBE_APISERVER := $(CURDIR)/.cache/kubernetes/kube-apiserver
export KUBECTL := $(CURDIR)/.cache/kubectl/bin/kubectl
export HELM := $(CURDIR)/.cache/helm/bin/helm
export TOFU := $(CURDIR)/.cache/tofu/bin/tofu
export OLDEST_PROTOC := $(CURDIR)/.cache/protoc/bin/protoc
export MINIO := $(CURDIR)/.cache/minio/bin/minio
export RCLONE_PROGRAM := $(CURDIR)/.cache/rclone/bin/rclone
export SEAWEEDFS := $(CURDIR)/.cache/weed/bin/weed
export AZURITE := $(CURDIR)/.cache/azurite/azurite.tar
export PROMETHEUS := $(CURDIR)/.cache/prometheus/prometheus
export PROMTOOL := $(CURDIR)/.cache/prometheus/promtool
export BENCH_IMPACT := $(CURDIR)/.cache/impact/impact
export NEXTEST_PROGRAM := $(CURDIR)/.cache/cargo-nextest/bin/cargo-nextest
export JUJU_SIM := $(TARGET_DIR)/debug/juju-sim
export JUJU_SIM_SNAPS := $(CURDIR)/.cache/snaps
export JUJU_SIM_HIDE := $(CURDIR)/scripts/host-etcd.txt
export JUJU_SIM_IMAGE := $(CURDIR)/.cache/image
# Messages, decimal points and the order of names must not depend on this machine's locale.
export LC_ALL := C.UTF-8
# Machines for the demo: light (namespaces) or full (booted, with systemd and snapd).
MACHINES ?= light

ifeq ($(filter test-one,$(MAKECMDGOALS))$(TEST),test-one)
$(error name the test: make test-one TEST=NAME)
endif

.PHONY: help setup machines charm dist sim image quick demo format lint unit check doc test test-all test-rest
.PHONY: integration test-one test-versions test-full released faults deny advisories fuzz release-check bench compare clean
# Each target needs the processors for itself, and set-up comes first.
.NOTPARALLEL:
MAKEFLAGS += --no-print-directory

help: ## list the targets
	@sed -n 's/^\([a-z-]*\):.* ## /\1\t/p' $(MAKEFILE_LIST) | expand -t 15

# Installs what this target needs, and nothing else.
needs-%:
	@scripts/setup $*

setup: needs-test-all ## install everything that make test-all needs (each target also installs its own prerequisites)

# Targets that cannot do without juju-sim's machines find that out before they install or compile anything.
machines:
	@scripts/can-run-machines >&2

charm: needs-charm ## build and pack the charm: etcd_<platform>.charm (PLATFORM=amd64, arm64, ppc64el or s390x; BASE=22.04 for a single Ubuntu version)
	@scripts/pack $(PLATFORM) $(BASE)

dist: needs-dist charm ## build a release in dist/: the charm, etcd-backupctl, notices, a bill of materials, checksums (PLATFORM as for make charm)
	@scripts/dist $(PLATFORM)

# Built with the features of the whole workspace, so that the tests do not have to rebuild its libraries.
BUILD := cargo build --locked --workspace

# Optimizing juju-sim and the related charms takes minutes, and halves the time of a model. The targets that run many models get a
# copy of their own, since cargo puts the unoptimized program back when it builds the tests.
MANY_MODELS := test-rest integration test-versions test-full faults bench
$(MANY_MODELS): OPTIMIZED := $(foreach crate,juju-sim test-charms,--config profile.dev.package.$(crate).opt-level=2)
$(MANY_MODELS): export JUJU_SIM := $(TARGET_DIR)/optimized/juju-sim

sim: needs-sim ## build juju-sim, the small local Juju, and the charms that etcd is integrated with in tests
	@$(BUILD) $(OPTIMIZED) --bin juju-sim --bin easyrsa --bin consumer --bin writer
	@$(if $(OPTIMIZED),install -D $(TARGET_DIR)/debug/juju-sim $(JUJU_SIM))
	@scripts/pack tests

image: machines needs-image sim ## build the image for booted machines (about 4 minutes, once)
	@scripts/as-root $(JUJU_SIM) image

# The charm without optimization, compiled incrementally. It is for the demo and for tests, never for deployment.
# It has the features of the unit tests, including the checker, so that `make test` reuses its libraries.
demo test test-one: export ETCD_CHARM := $(CURDIR)/.cache/quick.charm
quick: needs-demo
	@$(BUILD) --features against-etcd,etcd-charm-ports/testing,etcd-charm-rules/testing --bin dispatch --bin juju-sim
	@scripts/pack quick

demo: machines $(if $(filter full,$(MACHINES)),image) quick ## start a three-unit TLS cluster on this machine, and undo a deletion in it (MACHINES=full uses booted machines)
	@scripts/demo $(MACHINES)

# OpenTofu comes with `make setup`.
format: needs-format ## format the sources
	@cargo fmt --all
	@$(if $(wildcard $(TOFU)),$(TOFU) fmt -recursive terraform,echo 'format: terraform/ is left out: run "make setup"')

# The first run sees the crates as they are shipped, without the helpers for tests and what those are allowed.
# The last run adds the end-to-end tests, which --all-targets leaves out.
lint: needs-lint ## check formatting and run clippy; warnings are errors
	@cargo fmt --all --check
	@cargo clippy --locked --workspace -- -D warnings
	@cargo clippy --locked --workspace --all-targets --features against-etcd -- -D warnings
	@cargo clippy --locked --workspace --test '*' --features against-etcd -- -D warnings

# Starts no etcd. Runs fewer generated cases than `cargo test`.
unit: export PROPTEST_CASES := 30
unit: needs-unit ## run the unit tests and the checks of project conventions
	@cargo test --locked --quiet --workspace
	@cargo test --locked --quiet --workspace --test it -- are_those_of_

check: lint unit ## run make lint and make unit

# Broken links are errors; private items are documented too.
doc: export RUSTDOCFLAGS := -D warnings -A rustdoc::private_intra_doc_links
doc: needs-doc ## build the API documentation: target/doc/etcd_charm/index.html
	@cargo doc --locked --quiet --no-deps --workspace --document-private-items

test: needs-test ## run the unit tests, the tests against one real etcd version, and the core end-to-end tests
	@scripts/test-short

test-all: machines needs-test-all ## run all tests except the long ones: make test, then make test-rest
	@TEST_ALL_OR_FAIL=1 $(MAKE) test
	@$(MAKE) test-rest

# The image and the largest crates each use only one processor, so they are made side by side. Nothing goes through the pipe;
# the second attempt fails if the first one has. `make -n` would run a line that names $(MAKE) itself.
BESIDE := $(MAKE)
test-rest: machines needs-test-rest sim ## run the part of make test-all that make test skips: linters, all generated cases, tests against the other etcd versions, and all end-to-end tests on the packed charm
	@scripts/as-root $(JUJU_SIM) image >&2 | $(BESIDE) charm lint doc PLATFORM=$(ARCHITECTURE)
	@scripts/as-root $(JUJU_SIM) image
	@scripts/lint-python
	@ETCD_TRACKS=3.5 cargo test --locked --quiet --workspace --lib --features against-etcd -- rig:: simulation:: ::slow::
	@ETCD_TRACKS='$(filter-out 3.5,$(TESTED_TRACKS))' scripts/test
	@JUJU= IMITATE=4.0 scripts/integration -q --ignore tests/integration/test_waking.py

integration: needs-integration sim ## run the integration tests on juju-sim as Juju 3.6 and 4.0 (JUJU=juju uses a real controller)
	@$(MAKE) charm PLATFORM=$(ARCHITECTURE)
	@scripts/integration -v

test-one: machines needs-test-one sim quick ## run the end-to-end tests whose names contain TEST, on an unoptimized charm: make test-one TEST=a_setting_that_etcd_rejects
	@scripts/test one $(TEST)

test-versions: machines needs-test-versions sim ## run the end-to-end tests on the etcd versions that `make test-all` skips
	@$(MAKE) charm PLATFORM=$(ARCHITECTURE)
	@scripts/scenarios 'scenario, on light machines' versions $(TEST)

test-full: machines needs-test-full image ## run the long end-to-end tests on booted machines and print a table of results
	@$(MAKE) charm PLATFORM=$(ARCHITECTURE)
	@JUJU_SIM_MACHINES=full TEST_SIGNER=easy-rsa scripts/scenarios 'scenario, on booted machines' full $(TEST)

released: needs-charm ## build the earlier releases of the charm, from which some long tests refresh
	@scripts/pack-released

faults: machines needs-faults image released ## kill hooks at every hook tool call and break networks and machines while clients write, and print a table (FAULTS=quorum runs one part)
	@$(MAKE) charm PLATFORM=$(ARCHITECTURE)
	@scripts/faults $(FAULTS)

fuzz: needs-fuzz ## fuzz the charm's own parsers, each for two minutes (PARSER=wal runs one parser)
	@scripts/fuzz $(PARSER)

DENY := .cache/cargo-deny/bin/cargo-deny --locked check

deny: needs-deny ## check the dependencies' licenses, versions and sources (deny.toml)
	@$(DENY) bans licenses sources

advisories: needs-advisories ## check the dependencies against the RustSec advisories (fetched from GitHub)
	@$(DENY) advisories

release-check: ## run the checks for a release: the dependency checks, make test-all and the long tests
	@$(MAKE) --keep-going deny advisories test-all integration test-versions test-full faults

bench: machines needs-bench sim ## measure deployments, backups, restores, the impact on clients, memory and size (BENCH=footprint runs one part)
	@$(MAKE) charm PLATFORM=$(ARCHITECTURE)
	@scripts/bench $(BENCH)

compare: needs-integration ## time this charm and the Python charm on your Juju controller (OTHER=./other.charm names another charm; COMPARE=--help lists more)
	@$(MAKE) charm PLATFORM=$(ARCHITECTURE)
	@JUJU='$(or $(JUJU),juju)' .cache/python/bin/python -B scripts/compare '$(or $(OTHER),etcd)' $(COMPARE)

# The image for booted machines belongs to root.
clean: ## remove everything built or downloaded
	$(if $(wildcard $(JUJU_SIM_IMAGE)),scripts/as-root) rm -rf target dist .cache etcd_*.charm
