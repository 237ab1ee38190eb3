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
RELEASE := $(DEV) GOWORK=off go -C hack/release run .

VERSION ?=
PLATFORMS ?=
# Only the command line can make a target push.
REGISTRY :=
DEMO ?= true
SUITES ?= unit integration extended race fuzz faults losses robustness mutants outage soak talos fresh vulnerabilities

# No target is a file. Targets share _local/bin, and each uses all processors.
MAKEFLAGS += --always-make --no-print-directory
.NOTPARALLEL:

##@ Try it

help: ## List these targets.
	@awk -F ':.*## ' '/^##@/ { print "\n" substr($$0, 5) } /^[a-z-]+:.*## / { printf "  %-17s %s\n", $$1, $$2 }' Makefile

run: ## Run a control plane with fieldplane and a simulated plant. Ctrl-C ends it.
	@$(PREFLIGHT) linux demo
	@$(DEV) test/build.sh
	@_local/bin/fieldplane-local run

up: ## Run the same in the background.
	@$(PREFLIGHT) linux demo
	@$(DEV) test/build.sh
	@_local/bin/fieldplane-local up

down: ## Stop what make up has started.
	@if [ -x _local/bin/fieldplane-local ]; then _local/bin/fieldplane-local down; fi

clean: down ## Delete _local, with the programs and the objects of the cluster.
	rm -rf _local

##@ Develop

build: ## Build fieldplane, the local cluster and the simulated plant into _local/bin. Another Kubernetes: KUBERNETES=1.30 or source
	@$(PREFLIGHT) linux
	@$(DEV) test/build.sh

codegen: ## Generate everything that is derived from the code: clients, OpenAPI, JSON schemas, the chart and the reference pages.
	@$(PREFLIGHT) linux
	@hack/prerequisites.sh codegen
	@hack/update-codegen.sh
	@$(DEV) go run ./hack/reference

format: ## Format Go, TypeScript and CSS.
	@$(PREFLIGHT) linux
	@hack/prerequisites.sh format
	@hack/lint.sh fmt
	@hack/format-web.sh

verify: ## Check format, imports, module versions, requirements, workflows and generated files, and run the linters.
	@$(PREFLIGHT) linux git
	@hack/verify.sh

test: ## Run the unit tests, the plants in virtual time, and the tests on one real control plane. Needs only Go, git and make.
	@$(PREFLIGHT) linux test-ports
	@. hack/test-total.sh && hack/run-tests.sh unit integration

##@ Test more (these targets name missing Debian packages; INSTALL_PACKAGES=true installs them)

test-extended: ## Test lost servers, nodes and networks, foreign devices, the browser and the documents. Needs root.
	@$(PREFLIGHT) linux git plain-path test-ports
	@hack/run-tests.sh extended

test-node: ## Install and use fieldplane on real nodes. BUNDLE=FILE also tests a release. Needs root.
	@$(PREFLIGHT) linux git plain-path
	@BUNDLE=$(call absolute,$(BUNDLE)) hack/run-tests.sh node

test-robustness: ## Try generated faults and edits on real processes: DURATION=20m SEED=1 BATCH=10
	@$(PREFLIGHT) linux test-ports
	@hack/run-tests.sh robustness

test-mutants: ## Check that the robustness test finds the faults that are put into the product.
	@$(PREFLIGHT) linux
	@hack/run-tests.sh mutants

test-talos: ## Test machines against real Talos in containers. Needs root.
	@$(PREFLIGHT) linux git plain-path
	@hack/run-tests.sh talos

test-acceptance: ## ERASE four machines, and take them through the life of a cluster: see docs/howto/test-your-hardware.md
	@$(PREFLIGHT) linux plain-path
	$(if $(MACHINES),$(if $(PATCH)$(findstring -registry,$(FLAGS)),,$(error The machines need your images: add FLAGS=-registry=HOST/PATH)))
	@hack/prerequisites.sh acceptance
	@$(DEV) test/build.sh
	@$(DEV) go test -tags extended -count=1 -timeout 8h -v -run TestClusterLivesThroughEveryStep ./test/talos/acceptance \
		$(if $(MACHINES),-machines=$(MACHINES)) $(if $(DISK),-install-disk=$(DISK)) $(if $(PATCH),-patch=$(call absolute,$(PATCH))) $(FLAGS)

nightly: ## Run all long suites, which takes hours. Only some: SUITES="race fuzz". Needs root.
	@$(PREFLIGHT) linux git plain-path test-ports
	@ALL_CASES=1 hack/run-tests.sh $(SUITES)

bench: ## Measure against the goals. Only some benchmarks: RUN=Watch. Other programs: PREVIOUS=COMMIT or PREVIOUS=FOLDER
	@$(PREFLIGHT) linux git plain-path test-ports
	@hack/bench.sh '$(value RUN)' "$(PREVIOUS)"

##@ Release

images: ## Build the container images into _local/images: PLATFORMS=linux/amd64. To push them: REGISTRY=registry.example.com/fieldplane
	@$(PREFLIGHT) git
	@$(RELEASE) images -version "$(VERSION)" -platforms "$(PLATFORMS)"
	@$(if $(REGISTRY),$(RELEASE) push "$(REGISTRY)" "$$PWD/_local/images")

release: ## Build a release into _local/release: VERSION=v0.1.0 PLATFORMS=linux/amd64 DEMO=false SIGN_KEY=key.pem
	@$(PREFLIGHT) git
	@$(RELEASE) all -version "$(VERSION)" -platforms "$(PLATFORMS)" -demo=$(DEMO) -key $(call absolute,$(SIGN_KEY))
