# Every step of the project. Each installs what it lacks (.ci/tools) and takes no time over what is there. `make help` lists those with ##.

# Not in .SHELLFLAGS, which macOS's make 3.81 ignores.
SHELL := /bin/bash -euo pipefail
MAKEFLAGS += --no-builtin-rules --no-print-directory
.DELETE_ON_ERROR:
.DEFAULT_GOAL := help
.PHONY: help demo test test-all soak build git-package lint-rust lint-js test-native test-browser test-js test-packaging test-integrations publish-check site docs test-site torture simulate-rust simulate-js bench bench-gates lint size clean

# .ci/tools puts wasm-bindgen-cli into a folder of its own, because the user's other projects may need another version of it.
CARGO_DIR := $(or $(CARGO_HOME),$(HOME)/.cargo)
export PATH := $(CARGO_DIR)/pocket-broker/bin:$(CARGO_DIR)/bin:$(PATH)

# Desktops set BROWSER to the program that opens links: only `make … BROWSER=…` counts here.
ifneq ($(origin BROWSER),command line)
BROWSER :=
endif

# Scripts and tests see QUICK=1 or QUICK=0, however it was spelt.
override QUICK := $(if $(filter-out 0 false no,$(QUICK)),1,0)
export QUICK

TOOLS :=
WASM32 := wasm32-unknown-unknown
TARGET := $(or $(CARGO_TARGET_DIR),target)
WASM := pkg/wasm/pocket_broker_bg.wasm
BOUND := $(TARGET)/bindgen/pocket_broker_bg.wasm
DIST := pkg/dist/index.js
MANIFEST := pkg/package.json

# Folders are among the sources because a deleted file changes nothing else.
RUST_SOURCES := Cargo.toml Cargo.lock $(shell find src -name '*.rs' -o -type d)
TS_SOURCES := $(wildcard pkg/*.mjs pkg/package-lock.json pkg/tsconfig*.json) $(shell find pkg/src -name '*.ts*' -o -name '*.css' -o -type d)

# What rustc's wasm32-unknown-unknown and wasm-bindgen use by themselves, in every browser since 2022; wasm-opt is to add no more.
WASM_FEATURES := mutable-globals sign-ext nontrapping-float-to-int bulk-memory multivalue reference-types
BINDGEN := cargo run --quiet --locked --package pocket-broker-bindgen --
WASM_OPT := pkg/node_modules/.bin/wasm-opt $(WASM_FEATURES:%=--enable-%)
# For the limit of 2 MiB: src/README.md says what each option gains.
SMALL := -C llvm-args=--max-store-memcpy=2 -C link-arg=-zstack-size=917504
# Panic locations of dependencies are absolute paths, which would publish the builder's home directory.
REMAP = --remap-path-prefix=$(CARGO_DIR)=cargo --remap-path-prefix=$(shell PATH="$(PATH)" rustc --print sysroot 2>/dev/null)=rust

VERSIONS := node tests/js/support/programs.mjs --versions

help:
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-13s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# ONCE=1 checks the first two pages in a headless browser, and exits.
demo: TOOLS := npm-js $(if $(ONCE),browser)
demo: build ## serve the demo pages (PORT=8080; PORT=0 picks a free one)
	@.ci/tools $(TOOLS)
	@PORT="$(PORT)" ONCE="$(ONCE)" node tests/js/support/demo.mjs

INSTALL_EXAMPLE := { [ node_modules/.package-lock.json -nt package.json ] || npm install --include=dev --no-fund --no-audit --loglevel=error; }

.PHONY: inspections
# Build and serve examples/inspections with its Django server (PORT=8082; PORT=0 picks a free one).
inspections: build
	@.ci/tools node python
	@cd examples/inspections && $(INSTALL_EXAMPLE)
	@PORT="$(PORT)" PYTHON="$(CURDIR)/target/python/bin/python" npm --prefix examples/inspections --silent start

.PHONY: rest-app
# Build and serve examples/rest-app on json-server (PORT=8083; PORT=0 picks a free one).
rest-app: build
	@cd examples/rest-app && $(INSTALL_EXAMPLE)
	@PORT="$(PORT)" npm --prefix examples/rest-app --silent start

.PHONY: nats
# Build and serve examples/nats with nats-server (PORT=8084, and the next port for NATS; PORT=0 picks free ones).
nats: build
	@.ci/tools nats
	@cd examples/nats && $(INSTALL_EXAMPLE)
	@PORT="$(PORT)" npm --prefix examples/nats --silent start

test: ## the quick suite, for each commit
	@.ci/test

test-all: ## every test, for a release: the parts that have not yet passed on this commit, or PART=name
	@.ci/test-all $(PART)

# Everything is installed and compiled before the clock starts.
soak: build audit ## fresh seeds, fuzzing and kills, for MINUTES=30
	@.ci/tools npm-js chromium firefox webkit cargo-fuzz
	cargo test --profile optimized --test simulation --no-run
	cargo fuzz build $(FUZZ)
	@node .ci/soak.mjs "$(or $(MINUTES),30)"

build: $(MANIFEST) $(DIST) ## build the wasm and the npm package, in pkg/

# The file's age says nothing, because `wasm-pack build` writes it too. The script compares contents, and also restores pkg/README.md.
.PHONY: always
$(MANIFEST): always
	@.ci/tools node
	@node pkg/manifest.mjs

# The package says itself where its wasm is (pkg/src/broker/wasm/load.ts): a second place in the glue would make bundlers copy the file twice.
# The last wasm-opt needs the levels of -Oz too: without them it writes back locals that the first has removed.
$(WASM): Makefile $(RUST_SOURCES) pkg/bindgen/main.rs pkg/order-wasm.mjs pkg/similarity.mjs | $(MANIFEST)
	@.ci/tools wasm-target
	@$(MAKE) --jobs=2 compile-engine prepare-tools TOOLS="$(TOOLS)"
	$(BINDGEN) $(TARGET)/$(WASM32)/npm/pocket_broker.wasm $(TARGET)/bindgen --package
	@echo "Optimizing the engine (about two minutes)"
	$(WASM_OPT) --low-memory-unused --flatten --rereloop -Oz -Oz --const-hoisting --strip-debug --strip-producers --strip-target-features $(BOUND) -o $(BOUND)
	node pkg/order-wasm.mjs $(BOUND)
	mkdir -p pkg/wasm
	cp $(TARGET)/bindgen/pocket_broker.js pkg/wasm/
	$(WASM_OPT) --optimize-level 2 --shrink-level 2 --reorder-functions-by-name --strip-debug $(BOUND) -o $@

# Cargo does no link-time optimization while it also builds the rlib, so this asks for the cdylib alone.
# Without MAKEFLAGS, Cargo does not look for the jobserver of make, and uses all cores.
.PHONY: compile-engine prepare-tools
compile-engine:
	@echo "Compiling the engine (1 to 3 minutes on two cores)"
	MAKEFLAGS= RUSTFLAGS="$(RUSTFLAGS) $(REMAP)" cargo rustc --locked --lib --crate-type cdylib --profile npm --target $(WASM32) -- $(SMALL)

# The crate is compiled and linked on one core, so these get another. A target that needs more tools adds them to TOOLS.
prepare-tools:
	@MAKEFLAGS= nice -n 19 .ci/tools npm-pkg bindgen $(TOOLS)

$(DIST): $(WASM) $(MANIFEST) $(TS_SOURCES)
	@.ci/tools npm-pkg
	rm -rf pkg/dist
	npm --prefix pkg run --silent build:ts
	touch $@

# npm runs this when it installs from git (package.json). The result has the layout of the published package.
git-package: build
	rm -rf dist wasm
	cp -R pkg/dist pkg/wasm pkg/LICENSE-THIRD-PARTY .

# Filters for the tests that run random seeds. The other tests of the simulations break the broker on purpose, which is slow.
SEEDED := seeds brokers_receive relays_move dependents_wait sagas_end backlogs_drain
# What the quick suite leaves to `make test-all`: the repeat with leases, the counts of what calls cost, and long runs in virtual time.
SLOW := ::without_locks cost:: costs:: sagas::backoff a_backlog_that_is_postponed a_custom_store_behaves p51_p55 d35_messages_postponed
ifeq ($(QUICK),1)
# Clippy compiles the quick suite, which saves lint-rust a pass over the same code. Its output needs a folder of its own.
test-native: export RUSTC_WORKSPACE_WRAPPER := clippy-driver
test-native: export CLIPPY_ARGS := -Dwarnings
test-native: export CARGO_TARGET_DIR := $(TARGET)/quick
endif
# The rules, the simulations and the doctests, without a browser (QUICK=1: with clippy, four seeds, no sabotage and none of SLOW).
test-native:
ifeq ($(QUICK),1)
	@.ci/tools rustfmt-clippy
	cargo test --no-fail-fast --lib --test client $(patsubst tests/%.rs,--test %,$(wildcard tests/*.rs)) -- $(SLOW:%=--skip %)
	SEEDS=4 cargo test --test simulation -- $(SEEDED)
else
	@.ci/tools rust
	cargo test --no-fail-fast --all-targets -- --include-ignored
endif
	cargo test --doc

# The simulation of the whole package, in Node (SEEDS=200 from FROM=1, and the pinned ones; SEED=17 prints its trace).
simulate-js: build
	@.ci/tools npm-js
	node tests/js/simulation/run.mjs

# The engine's simulations of several tabs, of several brokers, of relays, of dependencies and of sagas (SEEDS=16 from FROM=1).
simulate-rust:
	@.ci/tools rust
	cargo test --profile optimized --test simulation -- $(SEEDED) --nocapture

# Sanitizers need nightly Rust and would add little: the crate has no unsafe code. Overflow checks are on.
FUZZ := --fuzz-dir tests/fuzz --target-dir $(TARGET)/fuzz --sanitizer none $(if $(DEV),--dev)
.PHONY: fuzz
# cargo-fuzz on rows, envelopes and verbs, TIME=60 seconds each (ONLY=rows; INPUT=file repeats a failure; DEV=1 builds faster).
fuzz:
	@.ci/tools cargo-fuzz
	for target in $(or $(ONLY),rows envelopes verbs); do \
		cargo fuzz run $(FUZZ) $$target $(INPUT) -- -max_total_time=$(or $(TIME),60) -timeout=20 -max_len=512 -len_control=0; \
	done

# The Rust tests on IndexedDB (BROWSER=chromium, CONTEXT=window, FILTER=text).
test-browser:
	$(if $(filter-out chromium firefox webkit,$(BROWSER)),$(error BROWSER is chromium, firefox or webkit))
	@.ci/tools node wasm-target wasm-bindgen $(or $(BROWSER),chromium)-driver
	@$(VERSIONS)
	node .ci/browser.mjs $(or $(BROWSER),chromium) $(CONTEXT)

test-js: build ## the tests of the package, in the installed browsers (BROWSER=firefox, FILES=name)
	$(if $(filter-out chromium firefox webkit,$(BROWSER)),$(error BROWSER is chromium, firefox or webkit))
	@.ci/tools npm-js $(or $(BROWSER),browser) --optional nats $(if $(BROWSER),,chromium firefox webkit)
	@$(VERSIONS)
	node tests/js/support/run.mjs $(BROWSER)

.PHONY: audit
audit:
	@.ci/tools wasm-target bindgen
	cargo build --example audit --target $(WASM32)
	$(BINDGEN) $(TARGET)/$(WASM32)/debug/examples/audit.wasm target/audit

# Kill renderers and browsers under load, then audit: KILLS=200 times in each browser, or in BROWSER (STORE=sqlite picks that store of Chromium).
torture: build audit
	$(if $(filter-out chromium firefox webkit,$(BROWSER)),$(error BROWSER is chromium, firefox or webkit))
	@.ci/tools npm-js $(or $(BROWSER),chromium firefox webkit)
	@$(VERSIONS)
	node --test-reporter=spec tests/js/torture/run.mjs $(or $(KILLS),200) $(or $(BROWSER),chromium firefox webkit)

NODE_TEST := node --test --test-concurrency=2 --test-timeout=600000 --test-reporter=spec --test-reporter-destination=stdout \
	--test-reporter=./tests/packaging/support/count.mjs --test-reporter-destination=stdout

PACKAGING_TESTS := $(if $(FILES),$(FILES:%=tests/packaging/*%*.test.mjs),tests/packaging/*.test.mjs)
# Only the Leptos example needs these, and `make test` must run without them.
LEPTOS_TOOLS := $(if $(filter %/leptos.test.mjs,$(wildcard $(PACKAGING_TESTS))),wasm-pack wasm-bindgen chromium-driver)
# The tarball in fresh projects (bundlers, workers, CSP) and the examples, in Chromium (FILES="name …" narrows it down).
test-packaging: build
	@.ci/tools npm-js npm-packaging chromium wasm-target bindgen $(LEPTOS_TOOLS)
	@$(VERSIONS)
	$(NODE_TEST) $(PACKAGING_TESTS)

# The tarball with real frameworks, plugins and servers, in Chromium (FILES="name …" narrows it down).
test-integrations: build
	@.ci/tools npm-js npm-packaging npm-integrations python rails laravel minio nats chromium
	@$(VERSIONS)
	SUITE=integrations $(NODE_TEST) $(if $(FILES),$(FILES:%=tests/integrations/*%*.test.mjs),tests/integrations/*.test.mjs)

# Cargo would take the released tests for today's if they shared a folder. The example is too short a run to repay optimization.
.PHONY: test-released
# The promised manual and examples against today's package and crate. No release's saved databases may have changed.
test-released: build
	@.ci/tools npm-js npm-packaging npm-integrations python nats chromium wasm-target wasm-pack wasm-bindgen chromium-driver
	@$(VERSIONS)
	CARGO_TARGET_DIR="$(abspath $(TARGET))/released-build" CARGO_PROFILE_OPTIMIZED_OPT_LEVEL=0 .ci/released $(NODE_TEST)

# Check what would go to npm and crates.io; uploads nothing.
publish-check: build
	@.ci/tools npm-packaging wasm-target
	node --test --test-reporter=spec tests/packaging/publish.check.mjs

.PHONY: dependencies advisories advisories-crates advisories-npm
# The licences and sources of the Rust dependencies, against deny.toml.
dependencies:
	@.ci/tools cargo-deny
	cargo fetch --locked --quiet
	cargo deny --frozen check licenses bans sources

# Known vulnerabilities in the crates and in the npm packages of pkg/ (OFFLINE=1: with the databases of the last run).
advisories: advisories-crates advisories-npm

advisories-crates:
	@.ci/tools cargo-deny
	cargo deny --locked $(if $(OFFLINE),--offline) check advisories

# Online too it matches against a downloaded database, so that one is there for OFFLINE=1. Without one it prints "0 known vulnerabilities", but fails.
advisories-npm:
	@.ci/tools osv-scanner
	osv-scanner scan source $(if $(OFFLINE),--offline,--offline-vulnerabilities --download-offline-databases) --lockfile pkg/package-lock.json

# Build the documentation, with the TypeScript and Rust references, into site/dist; a dead link fails it.
site: build
	@.ci/tools wasm-target npm-site
	RUSTDOCFLAGS="-D warnings" cargo doc --no-deps --target $(WASM32)
	node site/build.mjs

docs: site ## serve the manual with the API references (PORT=8081)
	@PORT="$(PORT)" node site/serve.mjs

# The built documentation in Chromium: axe-core in light and dark, and the search (ALL=1: every TypeDoc page).
test-site: site
	@.ci/tools npm-js chromium
	@$(VERSIONS)
	node --test --test-reporter=spec site/site.test.mjs

bench: build ## measure speed, as ratios to Dexie and other peers (ONLY="line …")
	@.ci/tools npm-js chromium firefox
ifneq ($(filter rust-%,$(ONLY)),)
	@.ci/tools wasm-target bindgen
	cargo build --locked --package bench-rust --profile npm --target $(WASM32)
	$(BINDGEN) $(TARGET)/$(WASM32)/npm/bench_rust.wasm bench/rust/dist
endif
	node bench/run.mjs $(ONLY:%=--line %) --json $(TARGET)/bench.json

# Lines that take seconds.
GATED := handle-keys-8 handle-unordered-8 retention depth dispatch next-of-many growth-messages growth-delayed growth-retained
# The quick lines of the bench that guard against a slowdown: each fails under its floor.
bench-gates: build
	@.ci/tools npm-js chromium firefox
	node bench/run.mjs --quick $(GATED:%=--line %)

lint: lint-rust lint-js lint-python lint-workflows ## run every linter and type check

# In a folder of its own, so that it does not wait for Cargo's lock while the tests compile. pkg/bindgen uses the build's dependencies.
lint-rust: export CARGO_TARGET_DIR := $(TARGET)/lint
# Formatting, clippy and rustdoc, native and wasm32 (QUICK=1: only the files that `make test-native QUICK=1` does not lint).
lint-rust:
	@.ci/tools rustfmt-clippy wasm-target
	cargo fmt --all --check
	cargo fmt --manifest-path tests/fuzz/Cargo.toml --check
	cargo clippy --manifest-path tests/fuzz/Cargo.toml --config profile.dev.debug=false --no-default-features -- -D warnings
	cargo clippy --workspace --lib --examples --test client --test dedicated_worker --target $(WASM32) -- -D warnings
	CARGO_TARGET_DIR="$(TARGET)" RUSTC_WORKSPACE_WRAPPER=clippy-driver CLIPPY_ARGS=-Dwarnings cargo build --package pocket-broker-bindgen
ifeq ($(QUICK),0)
	cargo clippy --all-targets -- -D warnings
	cargo clippy --workspace --test window --target $(WASM32) -- -D warnings
	RUSTDOCFLAGS="-D warnings" cargo doc --no-deps
	RUSTDOCFLAGS="-D warnings" cargo doc --no-deps --target $(WASM32)
endif

# The build has checked the types of pkg/src.
# Biome's linter and formatter, the type tests, and TypeScript's doc comments.
lint-js: build
	@.ci/tools npm-js
	node --test --test-reporter=spec .ci/lint-ignore.test.mjs
	tests/js/node_modules/.bin/biome check --error-on-warnings
	node --test --test-reporter=spec tests/js/types/compile.mjs
	node .ci/docs.mjs

.PHONY: lint-python
# Ruff on all Python files, and mypy on the examples.
lint-python:
	@.ci/tools python
	target/python/bin/ruff check --no-cache
	cd examples/inspections/server && "$(CURDIR)/target/python/bin/mypy" --cache-dir "$(CURDIR)/target/mypy" .
	cd docs/recipes/idempotency && "$(CURDIR)/target/python/bin/mypy" --cache-dir "$(CURDIR)/target/mypy-idempotency" .

.PHONY: lint-workflows format
# actionlint on the workflows for GitHub Actions.
lint-workflows:
	@.ci/tools actionlint
	actionlint .github/workflows/*.yml

format: ## rewrite the Rust and JavaScript files as the lints want them
	@.ci/tools rustfmt-clippy npm-js
	cargo fmt --all
	cargo fmt --manifest-path tests/fuzz/Cargo.toml
	tests/js/node_modules/.bin/biome format --write

size: build ## print what a page downloads, and check it against the limits
	@node .ci/size.mjs

clean: ## remove everything that was built
	rm -rf target dist wasm LICENSE-THIRD-PARTY site/content site/dist site/node_modules bench/rust/dist pkg/dist pkg/wasm pkg/node_modules tests/*/node_modules
	rm -rf pkg/{package.json,README.md,CHANGELOG.md,LICENSE-*,.gitignore,pocket_broker*,snippets}
