# The targets of every day. "make help" also lists those of the included files.

# The git revisions of release 1.1, and of 0.1, 0.2, 0.6, 0.7, 0.8, 0.9 and 1.0.
LAST_RELEASE   := df48c6da
OLDER_RELEASES := 0981161 c3ba726 8f0e14fc 34c9d318 1d8fa845 f5c01d39 c70c06ac

BINARY  := bin/chancery
# With the same flags, the binary and the tests share most compiled packages. The linters run vet.
export GOFLAGS += -trimpath -vet=off -tags=$(PURE_GO)
# Only a debugger needs DWARF: profiles and stack traces use Go's own tables. The compiler trades memory for time.
GOFLAGS += -gcflags=all=-dwarf=false -ldflags=-w '-toolexec=env GOGC=400'
# With these tags, a test that needs a C compiler shares the packages of the binary too.
PURE_GO  = $(if $(filter 1,$(CGO_ENABLED)),,netgo$(COMMA)osusergo)
COMMA   := ,
# Without the C library, like the packages. CGO_ENABLED=1 resolves host names through its plugins.
STATIC  := CGO_ENABLED=$(or $(CGO_ENABLED),0)

include .ci/tools.mk .ci/checks.mk .ci/deploy.mk .ci/tests.mk .ci/long.mk .ci/bench.mk
.DEFAULT_GOAL := build

build: ## the binary
	@[ -e $(BINARY) ] || echo "The first build takes a few minutes, and prints little. Later ones are quicker."
	$(STATIC) go build -o $(BINARY) ./services/cmd/chancery

run: build ## everything in one process, on localhost:9092
	$(BINARY) all --data ./data --kafka-listen localhost:9092 --set schema.registry.listeners=auto

install: ## the binary, into GOBIN
	$(STATIC) go install ./services/cmd/chancery

test: build ## the quick tests, and the separate services once with a real client; Go is all they need
	@$(STATIC) $(UNDER_TEST) $(GO_TEST) -timeout $(TIMEOUT) $(LIGHT)
	$(STATIC) CHANCERY_SIM_SEEDS=5 $(GO_TEST) -timeout $(TIMEOUT) -run '^TestSeeds$$' ./services/testkit/sim

race: ## the concurrent packages on the path of a record, under the race detector; needs a C compiler
	@$(RACE_TEST) $(filter $(RECORD_PATH),$(RACED))

fmt: ## files that are not formatted fail the check
	@unformatted=$$(git ls-files '*.go' ':!*.pb.go' | xargs gofmt -l) || exit; \
		if [ -n "$$unformatted" ]; then echo "not formatted, run gofmt -w:"; echo "$$unformatted"; exit 1; fi

# The linter's cache names files by their whole path. If two checkouts shared it, one would get findings that only the other's files can exclude.
lint: export GOLANGCI_LINT_CACHE = $(CURDIR)/bin/lint-cache
lint: $(TOOLS)/golangci-lint ## the linters on all Go code; needs micromamba
	$</bin/golangci-lint run ./...
	cd deploy/dist && $</bin/golangci-lint run ./...

check: ## what must be clean before a commit; .ci/run has the rest
	@$(MAKE) --no-print-directory fmt lint lint-js generated platforms test race

docs: ## regenerate the typed config keys, the tables of metrics, config keys and findings, the alerts and the dashboard
	$(STATIC) CHANCERY_UPDATE=1 go test -count=1 -run '^TestGeneratedKeys$$' ./services/kafka/configdef
	$(MAKE) build
	$(STATIC) go run ./deploy/monitoring
	$(STATIC) $(CLUSTER_TEST) ./docs -run '^TestGenerated' -update

proto: $(TOOLS)/buf $(TOOLS)/protoc-gen-go $(TOOLS)/protoc-gen-go-grpc ## check the contracts and generate code from them; needs Node.js
	$(BUF) lint
	$(BUF) generate

clean: ## what the build made
	rm -rf bin .bin dist

describe = awk -F ':.* \#\# ' '/^[a-z0-9%-]+:.* \#\# / { printf "  %-19s %s\n", $$1, $$2 }' $(1)
help: ## this list
	@echo "Common targets:"
	@$(call describe,Makefile)
	@printf '\nOther targets; docs/reference/testing.md explains the tests:\n'
	@$(call describe,.ci/*.mk) | LC_ALL=C sort

.PHONY: build run install test race fmt lint check docs proto clean help
