# make help lists the targets. Each target does all the set-up that it needs.

LOCAL := $(CURDIR)/_local
BIN := $(LOCAL)/bin
# Runs a command with the compiler settings of development builds.
DEV := . hack/env.sh &&
# Runs a command with the compiler settings of releases, as in hack/release/compile.go. So both share compiled packages.
OPTIMIZED := export GOFLAGS='-trimpath -buildvcs=false -gcflags=all=-dwarf=false' CGO_ENABLED=0 &&
GOLANGCI := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0

VERSION ?=
PLATFORMS ?=
DEMO ?= true
FUZZTIME ?= 2000x
DURATION ?= 20m
SEED ?= $(shell date +%s)
BATCH ?= 10

# No target is a file. Targets share _local/bin, and each uses all processors.
MAKEFLAGS += --always-make --no-print-directory
.NOTPARALLEL:

##@ Try it

help: ## List these targets.
	@awk -F ':.*## ' '/^##@/ { print "\n" substr($$0, 5) } /^[a-z-]+:.*## / { printf "  %-17s %s\n", $$1, $$2 }' Makefile

run: build-test ## Run a cluster with fieldplane and a simulated plant. Ctrl-C ends it.
	@$(BIN)/fieldplane-local run

up: build-test ## Run the same in the background.
	@$(BIN)/fieldplane-local up

down: ## Stop what make up has started.
	@if [ -x $(BIN)/fieldplane-local ]; then $(BIN)/fieldplane-local down; fi

clean: down ## Delete _local, with the programs and the objects of the cluster.
	rm -rf $(LOCAL)

##@ Develop

build: ## Build the five programs into _local/bin.
	@$(DEV) hack/build.sh $(BIN)/ -ldflags "-s -w" ./cmd/...

build-test: ## Also build the local cluster and the simulated plant.
	@$(DEV) test/build.sh

codegen: ## Generate everything that is derived from the types.
	@hack/update-codegen.sh
	@$(MAKE) reference

format: ## Format Go, TypeScript and CSS.
	@$(DEV) go run $(GOLANGCI) fmt
	@hack/format-web.sh

reference: ## Generate the pages of docs/reference that come from the code.
	@$(DEV) go run ./hack/reference

picture: build-test ## Take docs/console.png from the simulated plant. Needs Chromium and Node.js.
	@$(DEV) cd test && FIELDPLANE_SCREENSHOTS=$(LOCAL)/pictures go test -tags extended -count=1 \
		-run TestPrintedLinkShowsTheLivingPlant ./cmd/fieldplane-local
	@cp $(LOCAL)/pictures/overfill.png docs/console.png

##@ Test with only Go, git and make

# The tests use features of the Kubernetes version in test/go.mod.
test test-integration test-extended test-node test-talos test-acceptance: export override KUBEBUILDER_ASSETS =
test-losses test-robustness test-soak test-upgrade bench bench-long: export override KUBEBUILDER_ASSETS =

test: build-test ## Run the unit, integration and end-to-end tests.
	@hack/run-tests.sh unit integration
	@echo "make test-all adds verify, lint, the race detector, fuzzing, foreign device stacks, the browser, lost networks,"
	@echo "release files, Kubernetes 1.30 and real nodes. It needs root."

test-unit: ## Run only the tests that need no cluster.
	@hack/run-tests.sh unit

test-integration: build-test ## Run only the tests in the folder test.
	@hack/run-tests.sh integration

test-fuzz: ## Run each fuzz target briefly. For a long run: FUZZTIME=5m
	@hack/fuzz.sh $(FUZZTIME)

lint: ## Run vet, staticcheck and other linters.
	@$(DEV) go run $(GOLANGCI) run ./...
	@$(DEV) cd test && go run $(GOLANGCI) run \
		$$(go list -tags extended,robustness -f '{{.Dir}}' ./... | grep -vE '/(controlplane|kubectl|nodecomponents)$$')
	@$(DEV) cd hack/release && go run $(GOLANGCI) run ./...

##@ Test with other programs (as root on Debian, these targets install its packages)

test-all: verify lint test test-extended test-node test-race test-fuzz ## Run test, test-fuzz, lint and the next four targets.

verify: ## Check format, imports, module versions, requirements, workflows and generated files.
	@hack/verify.sh

test-extended: build-test ## Test foreign and faulty devices, the browser, lost networks, release files and Kubernetes 1.30. Needs root.
	@hack/prerequisites.sh extended
	@$(DEV) cd hack/release && go run . demo -development -platforms linux/$$(go env GOARCH)
	@hack/run-tests.sh extended

test-node: ## Install and use fieldplane on real nodes. BUNDLE=FILE also tests a release. Needs root.
	@hack/prerequisites.sh node
	@$(DEV) test/node/build.sh
	@$(DEV) cd hack/release && go run . images -development -platforms linux/$$(go env GOARCH)
	@BUNDLE=$(abspath $(BUNDLE)) hack/run-tests.sh node

test-race: ## Run the tests of concurrent packages with the race detector.
	@hack/prerequisites.sh race
	@hack/run-tests.sh race

##@ Long runs

test-acceptance: build-test ## ERASE four machines, and take them through the life of a cluster: MACHINES=A,B,C,D DISK=/dev/sda
	@hack/prerequisites.sh acceptance
	@$(DEV) cd test && go test -tags extended -count=1 -timeout 8h -v -run TestClusterLivesThroughEveryStep ./talos/acceptance \
		$(if $(MACHINES),-machines=$(MACHINES)) $(if $(DISK),-install-disk=$(DISK)) $(if $(PATCH),-patch=$(abspath $(PATCH))) $(FLAGS)

test-talos: build-test ## Test machines against real Talos in containers. Needs root.
	@hack/prerequisites.sh talos
	@$(DEV) test/talos/build.sh
	@$(DEV) cd hack/release && go run . images -development -platforms linux/$$(go env GOARCH)
	@hack/run-tests.sh quirks acceptance

test-losses: build-test ## Lose two parts of a plant at a time, and write docs/reference/losses.md. Needs root.
	@hack/prerequisites.sh extended
	@$(DEV) cd test && FIELDPLANE_LOSSES=pairs go test -tags extended -count=1 -timeout 60m \
		-run TestOutputsAreHeldWhateverIsLost -v ./e2e/units

test-robustness: build-test ## Try generated faults and edits on real processes: DURATION=20m SEED=1 BATCH=10
	@$(DEV) cd test && go test -count=1 -run TestLostRuntimeStartsNothingTwice ./robustness/fast -all-losses
	@$(DEV) cd test && GOGC=300 ETCD_UNSAFE_NO_FSYNC=true go test -tags robustness -count=1 -timeout 0 -v ./robustness/real \
		-duration $(DURATION) -seed $(SEED) -batch $(BATCH)

test-soak: DURATION = 2h
test-soak: build-test ## Check that memory, goroutines, metric series and stores level off: DURATION=2h
	@$(DEV) cd test && go test -tags robustness -count=1 -timeout 0 -v ./soak -duration $(DURATION)

test-outage: ## Cut the link to Mosquitto for 10 minutes at 1,000 changes a second. Needs root.
	@hack/prerequisites.sh extended
	@$(DEV) cd test && go test -tags extended -count=1 -timeout 20m -parallel 4 -run TestSilentCut -v ./interop/mqtt -cut 10m

test-upgrade: build-test ## Upgrade from a commit or tag while a Unit runs, and go back: FORMER=COMMIT
	@$(DEV) hack/test-upgrade.sh $(FORMER)

test-mutants: ## Check that the robustness test finds the faults that are put into the product.
	@$(DEV) cd test && go test -count=1 -timeout 30m -v ./robustness/mutants -build

test-fresh: ## Run make run and make test on a fresh Debian. Needs root.
	@hack/test-fresh.sh

bench: ## Measure against the goals. Only some benchmarks: RUN=Watch. Other programs: FORMER=COMMIT or FORMER=FOLDER
	@$(OPTIMIZED) hack/bench.sh '$(value RUN)' "$(FORMER)"

bench-page: ## Write the results of the last complete make bench into docs/reference/performance.md.
	@$(OPTIMIZED) go -C test run ./bench/cmd/bench -log $(LOCAL)/log/bench.log -page ../docs/reference/performance.md

bench-long: ## Measure discovery, the console and a server with many Units. Prints plain Go benchmarks.
	@hack/prerequisites.sh bench-long
	@$(OPTIMIZED) test/build.sh && go -C test test -tags extended -run '^$$' -bench '^BenchmarkLong' -benchtime 1x -p 1 -timeout 90m \
		./bench ./e2e/console ./interop/opcua

vulnerabilities: ## List known vulnerabilities that the programs can reach.
	@hack/vulnerabilities.sh

##@ Release

images: ## Build the container images into _local/images. For one platform: PLATFORMS=linux/amd64
	@$(DEV) cd hack/release && go run . images -version "$(VERSION)" -platforms "$(PLATFORMS)"

push: ## Push the images of _local/images: REGISTRY=registry.example.com/fieldplane
	@$(DEV) cd hack/release && go run . push $(REGISTRY) $(LOCAL)/images

samples: ## Keep what this version stores, so that later code must read it. Needs PostgreSQL: VERSION=v0.2.0
	@$(DEV) go test -count=1 -tags extended ./cmd/fieldplane-apiserver/app -run TestNewSamplesAreRead \
		-keep-samples-as "$(or $(VERSION),$(error name the release, for example make samples VERSION=v0.2.0))"

release: ## Build a release into _local/release: VERSION=v0.1.0 PLATFORMS=linux/amd64 DEMO=false SIGN_KEY=key.pem
	@$(DEV) cd hack/release && go run . all -version "$(VERSION)" -platforms "$(PLATFORMS)" -demo=$(DEMO) -key "$(abspath $(SIGN_KEY))"

publish: ## Push the images and the chart of a built release, and draft its page with gh: VERSION=v0.1.0
	@hack/publish.sh $(VERSION)
