# make help lists the targets. Each target names its missing prerequisites.

# Recipes use relative paths, because make splits the checkout's path at spaces.
ifeq ($(wildcard hack/preflight.sh),)
$(error Run make in the checkout, or use make -C)
endif
# Personal settings must not change the targets: cd's search path, another Go workspace, and kubectl preferences.
unexport CDPATH GOWORK
export KUBERC := off

PREFLIGHT := sh hack/preflight.sh
# Expands to a quoted absolute path for the shell, or to "" without an argument.
absolute = "$(if $(filter-out /%,$(firstword $(1))),$$PWD/)$(1)"
# Runs a command with the compiler settings of development builds.
DEV := . hack/env.sh &&
RELEASE := $(DEV) PATH="$$PWD/_local/release-tools/bin:$$PATH" GOWORK=off go -C hack/release run .

VERSION ?=
PLATFORMS ?=
# Only the command line can make a target push.
REGISTRY :=
DEMO ?= true
SUITES ?= unit integration extended race fuzz faults losses robustness mutants outage soak talos disks fresh vulnerabilities

# No target is a file. Targets share _local/bin, and each uses all CPUs.
MAKEFLAGS += --always-make --no-print-directory
.NOTPARALLEL:

##@ Try it

help: ## List these targets.
	@awk -F ':.*## ' '/^##@/ { print "\n" substr($$0, 5) } /^[a-z-]+:.*## / { printf "  %-17s %s\n", $$1, $$2 }' Makefile

run: ## Run a control plane with fieldplane and a simulated plant. Press Ctrl-C to stop.
	@$(PREFLIGHT) linux demo
	@$(DEV) test/build.sh
	@_local/bin/fieldplane-local run

up: ## Start the same demo in the background.
	@$(PREFLIGHT) linux demo
	@$(DEV) test/build.sh
	@_local/bin/fieldplane-local up

down: ## Stop the background demo.
	@if [ -x _local/bin/fieldplane-local ]; then _local/bin/fieldplane-local down; fi

clean: down ## Delete _local, including the binaries and the cluster data.
	rm -rf _local

##@ Develop

build: ## Build fieldplane, the local cluster and the simulated plant into _local/bin. Option: KUBERNETES=1.30 or source
	@$(PREFLIGHT) linux
	@$(DEV) test/build.sh

codegen: ## Generate the clients, OpenAPI, JSON schemas, Helm chart and reference pages.
	@$(PREFLIGHT) linux
	@hack/prerequisites.sh codegen
	@hack/update-codegen.sh
	@$(DEV) go run ./hack/reference

format: ## Format Go, TypeScript and CSS, and bundle the console.
	@$(PREFLIGHT) linux
	@hack/prerequisites.sh format
	@hack/lint.sh fmt
	@hack/update-console.sh

verify: ## Check formatting, imports, module versions, requirements, workflows and generated files, and run the linters.
	@$(PREFLIGHT) linux git
	@hack/verify.sh

test: ## Run unit tests, virtual-time plant simulations, and integration tests on a real control plane. Needs only Go, git and make.
	@$(PREFLIGHT) linux test-ports
	@. hack/test-total.sh && hack/run-tests.sh unit integration

##@ Extended tests (these targets list missing Debian packages; INSTALL_PACKAGES=true installs them)

test-extended: ## Test server, node and network failures, third-party devices, the console and the documentation. Needs root.
	@$(PREFLIGHT) linux git plain-path test-ports
	@hack/run-tests.sh extended

test-node: ## Test the installation on real nodes. BUNDLE=FILE also tests a release. Needs root.
	@$(PREFLIGHT) linux git plain-path
	@BUNDLE=$(call absolute,$(BUNDLE)) hack/run-tests.sh node

test-robustness: ## Inject random faults and edits into real processes: DURATION=20m SEED=1 BATCH=10
	@$(PREFLIGHT) linux test-ports
	@hack/run-tests.sh robustness

test-mutants: ## Run mutation tests: check that the robustness test detects injected bugs.
	@$(PREFLIGHT) linux
	@hack/run-tests.sh mutants

test-talos: ## Test machine management against real Talos in containers. Needs root.
	@$(PREFLIGHT) linux git plain-path
	@hack/run-tests.sh talos

test-disks: ## Install, upgrade and erase real Talos on a virtual machine, and check its disks. Needs root and Debian 12, but no KVM.
	@$(PREFLIGHT) linux git plain-path
	@hack/run-tests.sh disks

test-acceptance: ## ERASE four machines, and test the cluster lifecycle on them: see docs/howto/test-your-hardware.md
	@$(PREFLIGHT) linux plain-path
	$(if $(MACHINES),$(if $(PATCH)$(findstring -registry,$(FLAGS)),,$(error The machines need your images: add FLAGS=-registry=HOST/PATH)))
	@hack/prerequisites.sh acceptance
	@$(DEV) test/build.sh
	@$(DEV) go test -tags extended -count=1 -timeout 8h -v -run TestClusterLivesThroughEveryStep ./test/talos/acceptance \
		$(if $(MACHINES),-machines=$(MACHINES)) $(if $(DISK),-install-disk=$(DISK)) $(if $(PATCH),-patch=$(call absolute,$(PATCH))) $(FLAGS)

nightly: ## Run all long suites, which takes hours. To select suites: SUITES="race fuzz". For other seeds: SEED=1000. Needs root.
	@$(PREFLIGHT) linux git plain-path test-ports
	@ALL_CASES=1 hack/run-tests.sh $(SUITES)

bench: ## Run the benchmarks. To select some: RUN=Watch. To measure other binaries: PREVIOUS=COMMIT or PREVIOUS=DIRECTORY
	@$(PREFLIGHT) linux git plain-path test-ports
	@hack/bench.sh '$(value RUN)' "$(PREVIOUS)"

##@ Release

images: ## Build the container images into _local/images: PLATFORMS=linux/amd64. To push them: REGISTRY=registry.example.com/fieldplane
	@$(PREFLIGHT) git
	@$(RELEASE) images -version "$(VERSION)" -platforms "$(PLATFORMS)"
	@$(if $(REGISTRY),$(RELEASE) push "$(REGISTRY)" "$$PWD/_local/images")

release: ## Build a release into _local/release: VERSION=v0.1.0 PLATFORMS=linux/amd64 DEMO=false SIGN_KEY=cosign.key
	@$(PREFLIGHT) git
	@hack/prerequisites.sh release
	@$(RELEASE) all -version "$(VERSION)" -platforms "$(PLATFORMS)" -demo=$(DEMO) -key "$(SIGN_KEY)"
