# Everything a developer runs. Tools are pinned and installed into .bin; nothing else on the machine is touched.

GOLANGCI_LINT_VERSION      := v2.15.0
BUF_VERSION                := v1.75.0
PROTOC_GEN_GO_GRPC_VERSION := v1.6.2
VERSITYGW_VERSION          := v1.8.0

TOOLS   := $(CURDIR)/.bin
BINARY  := bin/chancery
# With the same flags, the binary and the tests share most compiled packages. The linters run vet.
export GOFLAGS += -trimpath -vet=off
# Without the C library, like the packages. CGO_ENABLED=1 resolves host names through its plugins.
STATIC  := CGO_ENABLED=$(or $(CGO_ENABLED),0)
# Tests on real processes mostly wait, so more of them run at once than there are cores.
PARALLEL ?= 4
GOFILES  = $(shell git ls-files '*.go' | grep -v '\.pb\.go$$')

.PHONY: build install run test check fmt lint lint-js layers generated platforms race race-faults test-scaling test-links long docs proto sim faults soak bench bench-works bench-zones bench-mirroring test-jvm fuzz s3-server clean

build: ## the binary
	$(STATIC) go build -o $(BINARY) ./services/cmd/chancery

install: ## the binary, into GOBIN
	$(STATIC) go install ./services/cmd/chancery

run: build ## everything in one process, on localhost:9092
	$(BINARY) all --data ./data --kafka-listen localhost:9092

test: s3-server ## all tests; Go is all they need, and a C compiler for those with librdkafka
	go test -parallel $(PARALLEL) -timeout 20m ./...

check: fmt lint lint-js generated platforms test race ## what must be clean before a commit; .ci/run has the rest

fmt: ## files that are not formatted fail the check
	@unformatted=$$(gofmt -l $(GOFILES)); if [ -n "$$unformatted" ]; then echo "not formatted, run gofmt -w:"; echo "$$unformatted"; exit 1; fi

lint: $(TOOLS)/golangci-lint-$(GOLANGCI_LINT_VERSION)
	$< run ./...
	cd deploy/dist && $< run ./...

lint-js: $(TOOLS)/js ## the linter on all JavaScript, and the type check on the console's; needs Node.js
	$</node_modules/.bin/oxlint --deny-warnings -D correctness -D suspicious $$(git ls-files '*.js' | grep -v third_party)
	$</node_modules/.bin/tsc -p gateway/internal/console

$(TOOLS)/js:
	npm install --prefix $@ --ignore-scripts oxlint@1.99.0 typescript@5.9.3 uplot@1.6.32 || { rm -rf $@; exit 1; }

layers: ## which package may import which
	go test -count=1 -run '^TestLayers' ./services/app

generated: $(TOOLS)/buf-$(BUF_VERSION) $(TOOLS)/protoc-gen-go $(TOOLS)/protoc-gen-go-grpc ## generated code must be what the contracts give
	@fresh=$$(mktemp -d) && trap 'rm -rf $$fresh' EXIT && $< generate -o $$fresh && \
	for f in $$(cd $$fresh && find . -name '*.pb.go'); do \
		cmp -s $$fresh/$$f $$f || { echo "$$f is not up to date, run make proto"; exit 1; }; \
	done

race: race-waiting race-computing ## all but the end-to-end tests under the race detector, in random order

# These packages compute for minutes and depend on no real clock, so .ci/run gives them the CPU that other tests leave idle.
COMPUTING := /(services/testkit/sim|controllerd/internal/balancer|docs)$$
RACE      := go test -race -shuffle=on -parallel $(PARALLEL)
.PHONY: race-waiting race-computing
race-waiting: s3-server
	$(RACE) -timeout 30m $$(go list ./... | grep -Ev '/services/e2e|$(COMPUTING)')

race-computing:
	$(RACE) -timeout 45m $$(go list ./... | grep -E '$(COMPUTING)')

race-faults: ## one round of each fault, on processes that are built with the race detector
	@dir=$$(mktemp -d) && trap 'rm -rf $$dir' EXIT && go build -race -o $$dir/chancery ./services/cmd/chancery && \
		GORACE=log_path=$$dir/race CHANCERY_BINARY=$$dir/chancery go test -count=1 -timeout 20m -run '^TestFaults$$' ./services/e2e; \
		status=$$?; if cat $$dir/race.* 2>/dev/null; then exit 1; fi; exit $$status

test-scaling: ## gateways that come and go under load; needs the machine to itself
	CHANCERY_E2E_ROUNDS=1 go test -count=1 -run '^TestGatewaysScale$$' ./services/e2e

test-links: ## broken links between processes in network namespaces; needs root, iproute2 and the machine to itself
	go test -tags links -count=1 -short -parallel 4 ./services/e2e/links

long: ## the client and fault tests with more records and rounds, at full speed; go install
	CHANCERY_E2E_ROUNDS=5 CHANCERY_E2E_RATE=1000000 CHANCERY_E2E_RECORDS=100000 \
		go test -count=1 -tags install -parallel 2 -timeout 30m -run '^Test(Install|MutualTLSRollout|Clients$$|Killed|Stopped|Paused|EverythingRestarts)' ./services/e2e
	CHANCERY_E2E_WIDEST=1 go test -count=1 -timeout 60m -run '^TestTheWidest' ./services/e2e/wide

platforms: ## code and tests must compile for macOS on arm64; the linters have the other checks of vet
	GOOS=darwin GOARCH=arm64 go vet -gcflags='all=-N -l' -buildtag ./...

docs: ## regenerate the tables of metrics and config keys, the alerts and the dashboard
	go run ./deploy/monitoring
	go test ./docs -run '^TestGenerated' -update

proto: $(TOOLS)/buf-$(BUF_VERSION) $(TOOLS)/protoc-gen-go $(TOOLS)/protoc-gen-go-grpc ## check the contracts and generate code from them
	$< lint
	$< generate

.PHONY: test-alerts
test-alerts: ## every alert rule, and a rolling restart; needs Prometheus's promtool
	go test -count=1 -tags promtool ./deploy/monitoring

SEEDS ?= 1000
sim: ## simulated clusters with faults, from many seeds
	CHANCERY_SIM_SEEDS=$(SEEDS) go test -count=1 -v -timeout 60m -run '^Test(Seeds|Balancer|FollowerReads|Relay|Mirror)$$' ./services/testkit/sim

ROUNDS ?= 100
faults: ## rounds of faults on real processes under load; the table is in services/e2e/FAULTS.md
	CHANCERY_E2E_ROUNDS=$(ROUNDS) go test -count=1 -v -timeout 180m -run '^Test(Share)?Faults(WithRelay)?$$' ./services/e2e
	go test -tags links -count=1 -v -parallel 3 -timeout 90m ./services/e2e/links

DURATION ?= 60m
soak: build ## an hour of mixed load with rolling restarts; the end must look like the beginning
	CHANCERY_BINARY=$(CURDIR)/$(BINARY) CHANCERY_SOAK_DURATION=$(DURATION) go test -count=1 -v -timeout 0 ./services/e2e/soak

BENCH ?=
# The release that the benchmark compares with: 0.2.
BENCH_RELEASE ?= c3ba726
bench: build $(TOOLS)/kafka $(TOOLS)/chancery-$(BENCH_RELEASE) ## the production shape beside its floor, a warm Apache Kafka and an earlier release; needs a JDK and Maven
	go run ./services/e2e/bench --headline --binary $(BINARY) --kafka-jars $(TOOLS)/kafka --release $(TOOLS)/chancery-$(BENCH_RELEASE) $(BENCH)

bench-works: build $(TOOLS)/kafka ## every kind of work, without TLS and in memory, beside a warm Apache Kafka; needs a JDK and Maven
	go run ./services/e2e/bench --binary $(BINARY) --kafka-jars $(TOOLS)/kafka $(BENCH)

bench-zones: build ## the bytes that cross between three zones, and what they cost; needs Linux and iproute2
	CHANCERY_BINARY=$(CURDIR)/$(BINARY) go test -run '^$$' -bench . -benchtime 1x ./services/e2e/crossings

bench-mirroring: build $(TOOLS)/kafka $(TOOLS)/mirror-maker ## links from Apache Kafka beside MirrorMaker 2; needs a JDK and Maven
	for shape in all split; do echo $$shape; go run ./services/e2e/bench --binary $(BINARY) --kafka-jars $(TOOLS)/kafka \
		--mirror-maker-jars $(TOOLS)/mirror-maker --only $$shape --rounds 5 || exit 1; done

$(TOOLS)/mirror-maker: services/e2e/jvm/earlier/pom.xml
	rm -rf $@ && mvn -q -B -f $< -Dartifact=connect-mirror -Drelease=4.3.1 dependency:copy-dependencies -DoutputDirectory=$@ \
		-DincludeScope=runtime || { rm -rf $@; exit 1; }

$(TOOLS)/kafka: services/e2e/jvm/pom.xml
	rm -rf $@ && mvn -q -B -f $< dependency:copy-dependencies -DoutputDirectory=$@ -DincludeScope=runtime || { rm -rf $@; exit 1; }

test-jvm: build ## Kafka's own tools, Java clients, Streams and server against the binary; needs a JDK and Maven
	CHANCERY_BINARY=$(CURDIR)/$(BINARY) go test -count=1 -tags jvm -timeout 30m -v ./services/e2e/jvm

.PHONY: test-snippets
test-snippets: ## the programs of docs/developers.md, except the one in Java; needs Python with pip, and Node.js
	go test -count=1 -tags snippets ./services/e2e/snippets

.PHONY: test-browser pictures
test-browser: $(TOOLS)/browser ## the console in Chromium; needs Node.js, and chromium on the PATH or in CHROMIUM
	go test -count=1 -tags browser -v -run '^TestBrowser' ./services/e2e/console

pictures: $(TOOLS)/browser ## the screenshots of docs/tour.md; needs the same
	go test -count=1 -tags browser -v -run '^TestPictures$$' ./services/e2e/console -traffic 6m

$(TOOLS)/browser:
	npm install --prefix $@ --ignore-scripts playwright-core@1.66.1 axe-core@4.14.1 upng-js@2.1.0 || { rm -rf $@; exit 1; }

# The git revisions of releases 0.1 to 0.5.
RELEASES ?= 0981161 c3ba726 e65c55a 5d119d9 9bfbf55
.PHONY: test-upgrade test-recovery
test-upgrade: $(RELEASES:%=$(TOOLS)/chancery-%) ## a rolling upgrade from each release and back, under load; two releases at a time
	printf 'CHANCERY_RELEASED_BINARY=%s\n' $^ | xargs -P 2 -I RELEASE env RELEASE go test -count=1 -run '^TestUpgrade' ./services/e2e ./services/e2e/mirrors

$(TOOLS)/chancery-%:
	@old=$$(mktemp -d) && trap 'rm -rf $$old' EXIT && git archive -o $$old/source.tar $* && tar -xf $$old/source.tar -C $$old && \
		go -C $$old build -o $@ ./services/cmd/chancery

test-recovery: s3-server ## destroy disks, nodes and whole clusters, and follow the runbooks
	go test -count=1 -tags recovery -parallel $(PARALLEL) -run '^TestRecover' ./services/e2e

.PHONY: dist test-deploy
ARCHS ?= amd64 arm64
dist: ## packages, images, SBOMs and checksums for Linux, in dist/
	rm -rf dist
	go -C deploy/dist run . -archs "$(ARCHS)" -epoch $${SOURCE_DATE_EPOCH:-$$(git log -1 --format=%ct 2>/dev/null || echo 1)}

# The chart's custom resources are validated against the definitions in these modules.
CRD_MODULES := github.com/cert-manager/cert-manager@v1.21.3 github.com/prometheus-operator/prometheus-operator@v0.85.0
test-deploy: ARCHS = $(shell go env GOARCH)
test-deploy: dist $(TOOLS)/deploy/crds s3-server ## packages, examples and the chart; needs Linux, root, micromamba, dpkg, rpm and systemd's tools
	go -C deploy/dist test .
	PATH="$(TOOLS)/deploy/bin:$$PATH" go test -count=1 -tags deploy -timeout 40m -v ./services/e2e/deploy

$(TOOLS)/deploy/crds:
	micromamba create -y -p $(@D) -c conda-forge kubernetes-server=1.34 kubernetes-client=1.34 kubernetes-helm=4.2 etcd=3.4 \
		crane=0.21 syft=1.44 docker-compose=5.5
	cd / && go mod download $(CRD_MODULES)
	cd "$$(go env GOMODCACHE)" && install -D -m 644 -t $@ $$(find $(CRD_MODULES) -type f | \
		grep -E '(deploy/crds|example/prometheus-operator-crd)/.*_(certificates|issuers|servicemonitors|prometheusrules)\.yaml$$')

FUZZTIME ?= 10s
fuzz: ## each fuzz target for a short time
	@for package in $$(git grep -l '^func Fuzz' -- '*_test.go' | xargs -n1 dirname | sort -u); do \
		for target in $$(grep -ho '^func Fuzz[A-Za-z0-9_]*' $$package/*_test.go | cut -c6-); do \
			echo "$$package $$target"; go test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) ./$$package || exit 1; \
		done; \
	done

s3-server: $(TOOLS)/versitygw-$(VERSITYGW_VERSION) ## the S3 server that tests of tiered storage start; outside CI they are skipped when it cannot be installed

clean: ## what the build made
	rm -rf bin .bin dist

$(TOOLS)/golangci-lint-$(GOLANGCI_LINT_VERSION):
	GOBIN=$(TOOLS) go install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(GOLANGCI_LINT_VERSION)
	mv $(TOOLS)/golangci-lint $@

$(TOOLS)/buf-$(BUF_VERSION):
	GOBIN=$(TOOLS) go install github.com/bufbuild/buf/cmd/buf@$(BUF_VERSION)
	mv $(TOOLS)/buf $@

$(TOOLS)/protoc-gen-go: go.mod ## of the version that the code runs with
	GOBIN=$(TOOLS) go install google.golang.org/protobuf/cmd/protoc-gen-go

$(TOOLS)/protoc-gen-go-grpc: Makefile
	GOBIN=$(TOOLS) go install google.golang.org/grpc/cmd/protoc-gen-go-grpc@$(PROTOC_GEN_GO_GRPC_VERSION)

$(TOOLS)/versitygw-$(VERSITYGW_VERSION):
	GOBIN=$(TOOLS) CGO_ENABLED=0 go install -trimpath -ldflags='-s -w' github.com/versity/versitygw/cmd/versitygw@$(VERSITYGW_VERSION) && \
		mv $(TOOLS)/versitygw $@ || echo "versitygw could not be installed: tests with an S3 server will be skipped"
