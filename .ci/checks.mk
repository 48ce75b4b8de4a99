# The checks that start no cluster, and the release check.

lint-js: $(TOOLS)/js ## the linter on all JavaScript, and the type check on the console's; needs Node.js
	$</node_modules/.bin/oxlint --deny-warnings -D correctness -D suspicious $$(git ls-files '*.js' | grep -v third_party)
	$</node_modules/.bin/tsc -p services/console

layers: ## which package may import which
	$(STATIC) go test -count=1 -run '^TestLayers' ./services/app

generated: $(TOOLS)/buf $(TOOLS)/protoc-gen-go $(TOOLS)/protoc-gen-go-grpc ## generated code must be what the contracts give
	$(BUF) lint
	@fresh=$$(mktemp -d) && trap 'rm -rf $$fresh' EXIT && $(BUF) generate -o $$fresh && \
	for f in $$(cd $$fresh && find . -name '*.pb.go'); do \
		cmp -s $$fresh/$$f $$f || { echo "$$f is not up to date, run make proto"; exit 1; }; \
	done

platforms: ## code and tests must have no type error for macOS on arm64
	$(STATIC) go run ./services/testkit/typecheck darwin/arm64

VULNDB ?= https://vuln.go.dev
vulncheck: $(TOOLS)/govulncheck-$(GOVULNCHECK_VERSION) ## known vulnerabilities in the code that the binary calls; it fails if it cannot reach VULNDB
	$(STATIC) $< -db $(VULNDB) ./services/cmd/chancery

release-check: ## CI and everything else, or the subjects and steps in ONLY; takes hours, and resumes; needs what test-kubelet needs
	@.ci/release-check $(ONLY)

.PHONY: lint-js layers generated platforms vulncheck release-check
