# fieldplane. `make run` shows it, `make test` proves it; each does all the set-up it needs.

LOCAL := $(CURDIR)/_local
BIN := $(LOCAL)/bin
TOOLS := $(LOCAL)/tools
# Without symbol table and debug information. Stack traces do not need them.
STRIP := -ldflags "-s -w"
GOLANGCI := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0
PROGRAMS := ./cmd/fieldplane-apiserver ./cmd/io-probe ./cmd/unit-runtime ./cmd/kubectl-fieldplane

# For images and release.
VERSION ?=
PLATFORMS ?= linux/amd64,linux/arm64

.PHONY: build build-test run up down test test-unit test-integration test-node test-losses test-upgrade test-fresh bench images push release verify lint vulnerabilities codegen reference clean

build: ## Build the programs into _local/bin.
	@mkdir -p $(BIN)
	@echo "Building into $(BIN). The first time takes 10 to 20 minutes on 2 cores."
	@hack/build.sh $(BIN)/ $(STRIP) $(PROGRAMS)

build-test: ## Build the local control plane and the simulated plant too.
	@. hack/env.sh && test/build.sh

run: build-test ## Run everything in the foreground.
	@$(BIN)/fieldplane-local run

up: build-test ## Run everything in the background; returns when it is ready.
	@$(BIN)/fieldplane-local up

down: ## Stop what `make up` has started.
	@if [ -x $(BIN)/fieldplane-local ]; then $(BIN)/fieldplane-local down; fi

test: verify test-unit test-integration ## All tests on virtual nodes. CI runs test-node, too.

test-unit: ## Tests that need no cluster.
	@hack/run-tests.sh unit

test-integration: build-test ## Tests against the real server in a real cluster.
	@hack/run-tests.sh integration

test-node: PLATFORMS = linux/$$(go env GOARCH)
test-node: build-test images ## Install and use fieldplane on real nodes, with kubelet, containerd and our images. Needs root. Every release needs it with its bundle: make test-node BUNDLE=FILE
	@BUNDLE=$(abspath $(BUNDLE)) hack/run-tests.sh node

test-losses: build-test ## Lose everything that a plant can lose, two at a time, and write docs/reference/losses.md. A release needs it.
	@cd test && FIELDPLANE_LOSSES=pairs go test -count=1 -timeout 60m -run TestOutputsAreHeldWhateverIsLost -v ./e2e/units

test-upgrade: build-test ## Upgrade from another release with a running Unit, and go back: make test-upgrade FORMER=v0.1.0. Every release needs it.
	@hack/test-upgrade.sh $(FORMER)

test-fresh: ## make run and make test on a fresh Debian, as a user and as root. Every release needs it. Needs root.
	@hack/test-fresh.sh

bench: build-test ## Measure what has a budget, beside its rival, in one run; FIELDPLANE_BENCH_OBJECTS=10000 for long lists.
	@go run ./hack/bench

images: ## Build the container images into _local/images. PLATFORMS=linux/amd64 builds only one platform.
	@cd hack/release && go run . images -version "$(VERSION)" -platforms "$(PLATFORMS)"

push: ## Push the images of _local/images: make push REGISTRY=registry.example.com/fieldplane
	@cd hack/release && go run . push $(REGISTRY) $(LOCAL)/images

release: ## Build a release into _local/release: make release VERSION=v0.2.0 SIGN_KEY=key.pem
	@cd hack/release && go run . all -version "$(VERSION)" -key "$(abspath $(SIGN_KEY))"

verify: ## Format, vet, staticcheck, imports, module versions, generated code, requirements, documents.
	@hack/verify.sh

lint: ## Run golangci-lint. The first time it is compiled, which takes 2 minutes.
	go run $(GOLANGCI) run ./...
	cd test && go run $(GOLANGCI) run $$(go list -f '{{.Dir}}' ./... | grep -vE '/(controlplane|nodecomponents)$$')
	cd hack/release && go run $(GOLANGCI) run ./...

vulnerabilities: ## List known vulnerabilities that the programs can reach. Every release needs it.
	@hack/vulnerabilities.sh

codegen: ## Generate everything that is derived from the types.
	hack/update-codegen.sh
	@$(MAKE) reference

reference: ## Generate the pages of docs/reference that come from the code.
	go run ./hack/reference

clean: down ## Forget everything local.
	rm -rf $(LOCAL)
