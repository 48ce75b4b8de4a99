# Everything a developer runs. Tools are pinned and installed into .bin; nothing else on the machine is touched.

GOLANGCI_LINT_VERSION      := v2.15.0
BUF_VERSION                := v1.75.0
PROTOC_GEN_GO_GRPC_VERSION := v1.6.2
VERSITYGW_VERSION          := v1.8.0
GOVULNCHECK_VERSION        := v1.11.0
GOTESTSUM_VERSION          := v1.13.0
MINIO_VERSION              := 2025.01.20
HELM_VERSION               := 4.2
COREDNS_VERSION            := 1.8.4
PYTHON_VERSION             := 3.12
OLD_LIBRDKAFKA_VERSION     := 2.4.0
JS_PACKAGES                := oxlint@1.99.0 typescript@5.9.3 uplot@1.6.32
BROWSER_PACKAGES           := playwright-core@1.66.1 axe-core@4.14.1 upng-js@2.1.0

# The git revisions of release 1.0, and of 0.1, 0.2, 0.6, 0.7, 0.8 and 0.9.
LAST_RELEASE   := c70c06ac
OLDER_RELEASES := 0981161 c3ba726 8f0e14fc 34c9d318 1d8fa845 f5c01d39
# test-promises also compares with the release before the last, so that a regression does not become the baseline.
COMPARED_RELEASES ?= $(LAST_RELEASE) $(lastword $(OLDER_RELEASES))

$(if $(filter-out 0 1,$(SHORT)),$(error SHORT is "$(SHORT)", want 1 or 0))

TOOLS   := $(or $(realpath .bin),$(shell readlink .bin),$(CURDIR)/.bin)
# A tool that is a directory depends on $(call version,NAME,VERSIONS,FILES), and is installed again when those change.
# The times of files would not do, because clones can share their tools.
version  = $(TOOLS)/versions/$(1)/$(firstword $(shell echo '$(2)' | cat - $(3) | cksum))
# Its version's file is missing during the installation, so one that was interrupted is repeated.
UNINSTALL = rm -rf $@ $<
INSTALLED = touch -r $@ $<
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
CORES   := $(shell getconf _NPROCESSORS_ONLN)
# A test with a cluster computes for about half of its time. With more than two for each core, real timeouts expire.
PARALLEL ?= $(shell echo $$((2 * $(CORES))))
# .ci/run replaces this, to collect the tests' times.
GO_TEST ?= go test
# .ci/run names its steps in CI_STEPS, so that a target can leave out what another step runs.
also_runs = $(filter $(1),$(CI_STEPS))
# For a test whose length the caller chooses. In CI one that hangs fails with its stacks, and the later steps still run.
OPEN_TIMEOUT = $(if $(call also_runs,$@),20m,0)
# Tests get the binary that make has built, unless you name another.
UNDER_TEST   = CHANCERY_BINARY=$(abspath $(or $(CHANCERY_BINARY),$(BINARY)))
CLUSTER_TEST = $(UNDER_TEST) $(GO_TEST) -count=1
# In the queue of .ci/run, services/testkit/slots limits the tests, and their time includes the wait for it.
QUEUED_TEST  = $(CLUSTER_TEST) $(if $(CHANCERY_TEST_SLOTS),-p 2 -parallel 10000,-p 1 -parallel $(PARALLEL)) -timeout 35m
GOFILES  = $(shell git ls-files '*.go' | grep -v '\.pb\.go$$')

# Every package is in exactly one of these four lists.
PACKAGES    = $(shell go list ./...)
END_TO_END  = $(filter-out %/services/e2e/smoke,$(shell go list $(LONGEST) ./services/e2e/...))
HEAVY       = $(shell go list ./services/cli ./tiering/internal/objectstore/stores)
SIMULATOR   = $(shell go list ./services/testkit/sim)
LIGHT       = $(SLOWEST) $(filter-out $(SLOWEST) $(END_TO_END) $(HEAVY) $(SIMULATOR),$(PACKAGES))
# These start first, or they would run alone at the end.
LONGEST     = ./services/e2e ./services/e2e/restore ./services/e2e/mirrors
SLOWEST     = $(shell go list ./storaged/internal/node)

.PHONY: build install run test test-cluster stress check fmt lint lint-js layers generated platforms race race-faults test-scaling test-links long docs proto sim faults rehearsal bench bench-works bench-backfill bench-zones bench-bystanders test-jvm fuzz s3-server clean

build: ## the binary
	@[ -e $(BINARY) ] || echo "The first build takes a few minutes, and prints little. Later ones are quicker."
	$(STATIC) go build -o $(BINARY) ./services/cmd/chancery

COMMON_TARGETS := build run install test check docs proto clean
DESCRIPTIONS    = awk -F ':.* \#\# ' '/^[a-z0-9-]+:.* \#\# / { printf "  %-19s %s\n", $$1, $$2 }' Makefile
.PHONY: help
help: ## this list
	@echo "Common targets:"
	@for target in $(COMMON_TARGETS); do $(DESCRIPTIONS) | grep "^  $$target "; done
	@printf '\nOther targets; docs/reference/testing.md explains the tests:\n'
	@$(DESCRIPTIONS) | grep -v $(foreach target,$(COMMON_TARGETS),-e '^  $(target) ') | LC_ALL=C sort

install: ## the binary, into GOBIN
	$(STATIC) go install ./services/cmd/chancery

run: build ## everything in one process, on localhost:9092
	$(BINARY) all --data ./data --kafka-listen localhost:9092 --set schema.registry.listeners=auto

test: build ## the quick tests, and the separate services once with a real client; Go is all they need
ifeq ($(call also_runs,race),)
	@$(STATIC) $(UNDER_TEST) $(GO_TEST) $(LIGHT)
else
	@status=0; $(STATIC) $(UNDER_TEST) $(GO_TEST) $(filter-out $(ONLY_RACED),$(LIGHT)) || status=1; \
		$(STATIC) $(UNDER_TEST) $(GO_TEST) -run '^Test($(SEQUENTIAL))$$' $(filter $(WITH_SEQUENTIAL),$(ONLY_RACED)) && exit $$status
endif
	$(STATIC) CHANCERY_SIM_SEEDS=5 $(GO_TEST) -run '^TestSeeds$$' ./services/testkit/sim

.PHONY: test-e2e test-simulator race-heavy
test-cluster: ## all tests that make test leaves out; needs a C compiler, and root for the full disks
	@$(MAKE) --no-print-directory --keep-going test-e2e test-simulator race-heavy

test-e2e: build s3-server ## the part of test-cluster with real clients
	@$(QUEUED_TEST) $(if $(call also_runs,race-faults),-skip '^TestFaults$$') $(END_TO_END)

race-heavy: build s3-server ## the part of test-cluster under the race detector: the commands and the object stores
	@$(RACE_OPTIONS) $(CLUSTER_TEST) $(RACE) -timeout 30m $(HEAVY)

# A simulated cluster is one goroutine, so it runs without the race detector. In CI it gets only idle CPU, which can take long.
test-simulator: ## the simulator's part of test-cluster
	$(STATIC) $(GO_TEST) -timeout 60m $(SIMULATOR)

COUNT ?= 20
LOAD  ?= $(CORES)
stress: build ## repeat TEST=TestName COUNT times beside LOAD busy loops; TAGS are build tags
	@packages=$$(git grep --untracked -l '^func $(firstword $(subst /, ,$(TEST)))(t ' -- '*_test.go' | sed 's,^,./,; s,/[^/]*$$,,' | sort -u); \
	[ -n '$(TEST)' ] && [ -n "$$packages" ] || { echo "there is no test \"$(TEST)\": run make stress TEST=TestName"; exit 2; }; \
	dir=$$(mktemp -d) && trap 'rm -rf $$dir' EXIT INT TERM && \
	go test -tags '$(PURE_GO),$(TAGS)' -run '^$$' $$packages >/dev/null && \
	for i in $$(seq $(LOAD)); do while [ -d $$dir ]; do :; done & done && \
	$(UNDER_TEST) go test -tags '$(PURE_GO),$(TAGS)' -p 1 -count $(COUNT) -failfast -timeout 0 -v \
		-run '^$(subst /,$$/^,$(TEST))$$' $$packages >$$dir/output || { cat $$dir/output; exit 1; }; \
	grep -F -e '--- PASS: $(TEST) (' $$dir/output || { echo "$(TEST) was skipped or did not run; it may need TAGS or a variable"; exit 1; }

.PHONY: lifetime
lifetime: build ## the fixed seeds; or from SEED on, LIVES lives or new ones FOR=60m, WITH a trait; or the STEPS in a file, which SHORTEN=1 shortens
	$(CLUSTER_TEST) -v -timeout $(OPEN_TIMEOUT) -run '^TestLifetime$$' ./services/e2e/lifetime -args -at-once $(CORES) \
		$(if $(SEED)$(LIVES)$(FOR),-seed $(or $(SEED),1) $(if $(FOR),-for $(FOR),-seeds $(or $(LIVES),1)),-fixed) \
		$(if $(STEPS),-steps "$$(realpath '$(STEPS)' || echo '$(STEPS)')") \
		$(if $(WITH),-with $(WITH)) $(if $(filter 1,$(SHORTEN)),-shorten) $(if $(filter 1,$(NO_EXCLUSIONS)),-no-exclusions)

# Each commit plays other seeds, and the same ones every time.
COMMIT_SEED = $(shell printf %d 0x$$({ git rev-parse HEAD 2>/dev/null || echo 1; } | cut -c 1-8))

.PHONY: lifetime-new
lifetime-new: build ## new lives FOR=13m, from the commit's seed or SEED on, chosen for the combinations that the fixed ones lack
	$(CLUSTER_TEST) -v -timeout 0 -run '^TestLifetime$$' ./services/e2e/lifetime -args -at-once $(CORES) \
		-new -seed $(or $(SEED),$(COMMIT_SEED)) -for $(or $(FOR),13m)

.PHONY: mutants
mutants: ## deliberate bugs, one at a time, and the test that catches each; MUTANT is a pattern of names, and SHORT=1 plays no lives
	$(STATIC) go test -count=1 -v -timeout 0 $(if $(filter 1,$(SHORT)),-short) -run '^TestMutants$$/($(MUTANT))' ./services/testkit/mutants -args -mutate

check: fmt lint lint-js generated platforms test race ## what must be clean before a commit; .ci/run has the rest

.PHONY: release-check
release-check: ## everything that CI leaves out, or the steps in ONLY; takes hours, and resumes; needs what test-kubelet needs
	@.ci/release-check $(ONLY)

fmt: ## files that are not formatted fail the check
	@unformatted=$$(gofmt -l $(GOFILES)); if [ -n "$$unformatted" ]; then echo "not formatted, run gofmt -w:"; echo "$$unformatted"; exit 1; fi

lint: $(TOOLS)/golangci-lint-$(GOLANGCI_LINT_VERSION) ## the linters on all Go code
	$< run ./...
	cd deploy/dist && $< run ./...

lint-js: $(TOOLS)/js ## the linter on all JavaScript, and the type check on the console's; needs Node.js
	$</node_modules/.bin/oxlint --deny-warnings -D correctness -D suspicious $$(git ls-files '*.js' | grep -v third_party)
	$</node_modules/.bin/tsc -p services/console

$(TOOLS)/js: $(call version,js,$(JS_PACKAGES))
	$(UNINSTALL) && npm install --prefix $@ --ignore-scripts $(JS_PACKAGES) && $(INSTALLED)

layers: ## which package may import which
	$(STATIC) go test -count=1 -run '^TestLayers' ./services/app

generated: $(TOOLS)/buf-$(BUF_VERSION) $(TOOLS)/protoc-gen-go $(TOOLS)/protoc-gen-go-grpc ## generated code must be what the contracts give
	$< lint
	@fresh=$$(mktemp -d) && trap 'rm -rf $$fresh' EXIT && $< generate -o $$fresh && \
	for f in $$(cd $$fresh && find . -name '*.pb.go'); do \
		cmp -s $$fresh/$$f $$f || { echo "$$f is not up to date, run make proto"; exit 1; }; \
	done

RACE := -race -shuffle=on -parallel $(PARALLEL)
# By default the race detector maps fresh shadow memory for each large buffer. Clearing it in place saves the page faults.
RACE_OPTIONS := GORACE='atexit_sleep_ms=0 clear_shadow_mmap_threshold=67108864'
packages_with = $(patsubst %/,$(shell go list -m)/%,$(sort $(dir $(shell git grep --untracked -lE $(1) -- '*.go'))))
# The packages whose code or tests start a goroutine, take a lock, or have a context or a channel. The others only compute.
CONCURRENT = $(call packages_with,'^[[:space:]]+go [a-z]|chan[ <]|errgroup|"(sync|context)|goleak')
# These tests go through many inputs, one after the other. make test runs them, and the race detector would only make them slow.
SEQUENTIAL := Layers.*|SleepsAreInFakeTime|EndToEndTestsWaitForSlots|PackagesWithGoroutinesCheckForLeaks|CommandsOfTheManualParse|MistakesNameTheirLine
SEQUENTIAL := $(SEQUENTIAL)|PackedProtosLoseOnlyComments|DecompressOthers|BombsAllocateLittle|NoIDNamesTwoSchemas|OwnSchemas|Allowance|RoomForBoth
SEQUENTIAL := $(SEQUENTIAL)|EveryFlippedBitInASegmentIsFound|ALogOpensOnAnyDamagedFile|MetadataFor100000PartitionsFitsASmallBudget
WITH_SEQUENTIAL = $(call packages_with,'^func Test($(SEQUENTIAL))[^[:alnum:]_]')
RACED = $(filter $(CONCURRENT),$(filter-out %/services/e2e/smoke,$(LIGHT)))
# A package that asks whether the race detector is on runs both ways, in CI too.
ONLY_RACED = $(filter-out $(call packages_with,'^//go:build.*!race'),$(RACED))
race: build ## the packages of make test that do more than compute, under the race detector and in random order
	@$(RACE_OPTIONS) $(UNDER_TEST) $(GO_TEST) $(RACE) -timeout 30m -skip '^Test($(SEQUENTIAL))$$' $(RACED)

.PHONY: race-build
race-build: ## the binary with the race detector
	go build -race -o $(BINARY)-race ./services/cmd/chancery

race-faults: race-build s3-server ## one round of each fault, on processes that are built with the race detector
	@dir=$$(mktemp -d) && trap 'rm -rf $$dir' EXIT && \
		GORACE="atexit_sleep_ms=0 log_path=$$dir/race" CHANCERY_BINARY=$(CURDIR)/$(BINARY)-race $(GO_TEST) -count=1 -timeout 20m -run '^TestFaults$$' ./services/e2e; \
		status=$$?; if cat $$dir/race.* 2>/dev/null; then exit 1; fi; exit $$status

.PHONY: test-minio
MINIO_ADDRESS ?= 127.0.0.1:9900
# Starts the MinIO that is a target's second prerequisite, for the command that follows.
WITH_MINIO = dir=$$(mktemp -d) && mkdir -p $$dir/data/scratch || exit 1; \
	MINIO_ROOT_USER=scratch MINIO_ROOT_PASSWORD=scratch-secret MINIO_BROWSER=off MINIO_UPDATE=off \
		$(word 2,$^)/bin/minio server --quiet --certs-dir $$dir/certs --address $(MINIO_ADDRESS) $$dir/data & \
	trap "kill $$!; wait; rm -rf $$dir" EXIT; \
	curl -fs --noproxy '*' --retry 30 --retry-delay 1 --retry-all-errors http://$(MINIO_ADDRESS)/minio/health/cluster || { echo "MinIO has not started"; exit 1; }; \
	CHANCERY_TEST_STORE='endpoint=http://$(MINIO_ADDRESS) bucket=scratch access.key=scratch secret.key=scratch-secret'
test-minio: build $(TOOLS)/minio-$(MINIO_VERSION) ## tiering, the relay and restores against MinIO, with both clients of S3; needs micromamba and curl
	@$(WITH_MINIO) \
		$(QUEUED_TEST) -p 1 -run '^Test(ExternalStore.*|TenantsRestore.*|DamageIsNamed|OldHistory.*)$$' \
		./tiering/internal/objectstore/stores ./tiering/internal/objectstore/storecheck ./services/e2e ./services/e2e/restore

$(TOOLS)/minio-$(MINIO_VERSION): $(call version,minio,$(MINIO_VERSION))
	$(UNINSTALL) && micromamba create -q -y -p $@ -c conda-forge 'minio-server=$(MINIO_VERSION)' && $(INSTALLED)

test-scaling: build ## gateways that come and go under load; needs the machine to itself
	CHANCERY_E2E_ROUNDS=1 $(CLUSTER_TEST) -run '^TestGatewaysScale$$' ./services/e2e

test-links: build $(TOOLS)/minio-$(MINIO_VERSION) ## network failures, and the manual's cluster, in network namespaces; needs root, iproute2 and the machine to itself
	@PATH="$(REHEARSAL_PATH)" .ci/install haproxy:haproxy
	PATH="$(REHEARSAL_PATH)" $(CLUSTER_TEST) -tags $(PURE_GO),links -short -parallel $(PARALLEL) ./services/e2e/reachability

long: s3-server ## the client and fault tests with more records and rounds, at full speed; go install
	CHANCERY_E2E_ROUNDS=5 CHANCERY_E2E_RATE=1000000 CHANCERY_E2E_RECORDS=100000 \
		go test -count=1 -tags $(PURE_GO),install -parallel 2 -timeout 30m -run '^Test(Install|MutualTLSRollout|Clients$$|RollingRestart|EverythingRestarts)' ./services/e2e
	CHANCERY_E2E_ROUNDS=6 CHANCERY_E2E_RATE=1000000 go test -count=1 -timeout 30m -run '^TestFaults$$' ./services/e2e
	CHANCERY_E2E_WIDEST=1 go test -count=1 -timeout 60m -run '^TestTheWidest' ./services/e2e/wide

platforms: ## code and tests must have no type error for macOS on arm64
	$(STATIC) go run ./services/testkit/typecheck darwin/arm64

docs: ## regenerate the typed config keys, the tables of metrics and config keys, the alerts and the dashboard
	$(STATIC) CHANCERY_UPDATE=1 go test -count=1 -run '^TestGeneratedKeys$$' ./services/kafka/configdef
	$(MAKE) build
	$(STATIC) go run ./deploy/monitoring
	$(STATIC) $(CLUSTER_TEST) ./docs -run '^TestGenerated' -update

proto: $(TOOLS)/buf-$(BUF_VERSION) $(TOOLS)/protoc-gen-go $(TOOLS)/protoc-gen-go-grpc ## check the contracts and generate code from them
	$< lint
	$< generate

.PHONY: test-alerts
test-alerts: ## every alert rule, a rolling restart, and the recording rules; needs Prometheus and its promtool
	$(STATIC) $(GO_TEST) -count=1 -tags $(PURE_GO),promtool ./deploy/monitoring

.PHONY: test-overload
test-overload: build ## what diagnose says of each saturated resource; needs Linux, root, strace and the machine to itself
	$(STATIC) $(CLUSTER_TEST) -tags $(PURE_GO),overload -v -parallel 1 -timeout 20m -run '^TestOverload' ./services/e2e/diagnosis

SEEDS ?= 1000
sim: ## simulated clusters with faults, from SEEDS seeds that begin at the commit's or at SEED
	CHANCERY_SIM_SEED=$(or $(SEED),$(COMMIT_SEED)) CHANCERY_SIM_SEEDS=$(SEEDS) \
		$(STATIC) go test -count=1 -v -timeout 120m -run '^Test(Seeds|PowerLoss|Balancer|FollowerReads|Relay|Mirror)$$' ./services/testkit/sim

ROUNDS ?= 100
faults: s3-server $(TOOLS)/minio-$(MINIO_VERSION) ## rounds of faults on real processes under load; the table is in services/e2e/FAULTS.md
	CHANCERY_E2E_ROUNDS=$(ROUNDS) go test -count=1 -v -timeout 180m -run '^Test(Share)?Faults$$' ./services/e2e
	@PATH="$(REHEARSAL_PATH)" .ci/install haproxy:haproxy
	PATH="$(REHEARSAL_PATH)" go test -tags $(PURE_GO),links -count=1 -v -parallel 3 -timeout 90m ./services/e2e/reachability

# The rehearsal upgrades from this release, and keeps its data below DISK.
REHEARSAL_RELEASE ?= $(LAST_RELEASE)
DISK ?= /var/tmp
# Debian keeps HAProxy and PostgreSQL's server off a user's PATH.
REHEARSAL_PATH = $(TOOLS)/minio-$(MINIO_VERSION)/bin:$$(ls -d /usr/lib/postgresql/*/bin 2>/dev/null | tail -1):$$PATH:/usr/sbin
REHEARSAL_TOOLS = $(addprefix $(TOOLS)/,kafka debezium serializers old-librdkafka helm minio-$(MINIO_VERSION) chancery-$(REHEARSAL_RELEASE))
rehearsal: rehearsal-packages build $(REHEARSAL_TOOLS) ## real applications through faults, an upgrade and a restore; takes SHORT=1, SEED, RESTORES and WITHOUT; needs Linux and micromamba
	@dir=$$(mktemp -d $(abspath $(DISK))/chancery-rehearsal-data.XXXXXX) && trap 'rm -rf $$dir' EXIT INT TERM && chmod 711 $$dir && \
	PATH="$(REHEARSAL_PATH)" $(STATIC) $(UNDER_TEST) go test -count=1 -v -timeout $(OPEN_TIMEOUT) $(if $(filter 1,$(SHORT)),-short) -run '^TestRehearsal$$' \
		./services/e2e/rehearsal -args -tools $(TOOLS) -data $$dir -from $(REHEARSAL_RELEASE) -without '$(WITHOUT)' \
		$(if $(SEED),-seed $(SEED)) $(if $(RESTORES),-restores $(RESTORES))

.PHONY: rehearsal-packages
rehearsal-packages:
	@PATH="$(REHEARSAL_PATH)" .ci/install haproxy:haproxy initdb:postgresql javac:default-jdk-headless mvn:maven

# Without Debezium's protobuf-java, which its pgoutput decoder does not use, and which would hide that of Confluent's converters.
DEBEZIUM_POM := services/e2e/rehearsal/testdata/pom.xml
$(TOOLS)/debezium: $(call version,debezium,,$(DEBEZIUM_POM))
	$(UNINSTALL) && mvn -q -B -f $(DEBEZIUM_POM) dependency:copy-dependencies -DoutputDirectory=$@ -DincludeScope=runtime -DexcludeArtifactIds=protobuf-java && $(INSTALLED)

# An older librdkafka, as many applications have.
$(TOOLS)/old-librdkafka: $(call version,old-librdkafka,$(OLD_LIBRDKAFKA_VERSION) $(PYTHON_VERSION)) | $(TOOLS)/serializers
	$(UNINSTALL) && $|/bin/python -m pip install -q --no-deps --only-binary :all: --target $@ confluent-kafka==$(OLD_LIBRDKAFKA_VERSION) && $(INSTALLED)

BENCH ?=
# The release that the benchmark compares with.
BENCH_RELEASE ?= $(LAST_RELEASE)
BENCH_TOOLS = $(addprefix $(TOOLS)/,kafka minio-$(MINIO_VERSION) chancery-$(BENCH_RELEASE))
bench: build $(BENCH_TOOLS) ## the production shape beside its floor, a warm Apache Kafka and an earlier release, and a drain; needs a JDK, Maven and micromamba
	$(STATIC) go run ./services/e2e/bench --headline --binary $(BINARY) --kafka-jars $(TOOLS)/kafka --release $(TOOLS)/chancery-$(BENCH_RELEASE) \
		--minio $(TOOLS)/minio-$(MINIO_VERSION)/bin/minio $(BENCH)
	$(if $(filter --work% --only%,$(BENCH)),,$(UNDER_TEST) go test -run '^$$' -bench 'Moves$$' -benchtime 1x ./services/e2e)

# The binaries that bench-previous compares, and a regular expression for the names of its works.
NEW ?= $(BINARY)
OLD ?= $(TOOLS)/chancery-$(BENCH_RELEASE)
WORKS ?=
.PHONY: bench-previous
bench-previous: $(if $(filter $(BINARY),$(NEW) $(OLD)),build) $(filter $(TOOLS)/%,$(patsubst $(CURDIR)/.bin/%,$(TOOLS)/%,$(abspath $(NEW) $(OLD)))) ## ordinary work on this tree and the last release in turns, as ratios; needs Linux
	$(STATIC) CHANCERY_BINARY=$(abspath $(NEW)) go test -run '^$$' -bench 'Previous$$' -benchtime 1x ./services/e2e/bench \
		-args -old $(abspath $(OLD)) -works '$(WORKS)' $(BENCH)

bench-works: build $(TOOLS)/kafka ## every kind of work, without TLS and in memory, beside a warm Apache Kafka; needs a JDK and Maven
	go run ./services/e2e/bench --binary $(BINARY) --kafka-jars $(TOOLS)/kafka $(BENCH)

bench-backfill: build $(TOOLS)/minio-$(MINIO_VERSION) ## a backfill of 16 and of 1,024 partitions from MinIO; needs micromamba, curl and 15 GB of disk
	@$(WITH_MINIO) CHANCERY_BINARY=$(CURDIR)/$(BINARY) go test -run '^$$' -bench Backfill -benchtime 1x -timeout 30m ./services/e2e

bench-zones: build ## the bytes that cross between three zones, and what they cost; needs Linux and iproute2
	CHANCERY_BINARY=$(CURDIR)/$(BINARY) go test -run '^$$' -bench . -benchtime 1x ./services/e2e/crossings

BYSTANDERS ?= Bystanders|FairShares|Floods
bench-bystanders: build $(TOOLS)/kafka ## what a hung node, slow clients, a wide group and greedy tenants cost others, beside Apache Kafka; needs Linux, a JDK and Maven
	CHANCERY_BINARY=$(CURDIR)/$(BINARY) go test -run '^$$' -bench '$(BYSTANDERS)' -benchtime 1x ./services/e2e/bench -args -kafka-jars $(TOOLS)/kafka

KAFKA_POM := services/e2e/jvm/pom.xml
$(TOOLS)/kafka: $(call version,kafka,,$(KAFKA_POM))
	$(UNINSTALL) && mvn -q -B -f $(KAFKA_POM) dependency:copy-dependencies -DoutputDirectory=$@ -DincludeScope=runtime && $(INSTALLED)

JVM_IN_CI := ToolsAgainstPlayground|ManualRunsConnect|StoresMeanTheSameAsToKafka|MigrateFromApacheKafka|FetchModelIsKafkas|BrokersAreThoseOfKafka|ACLDecisionsAreThoseOfKafka|LostResponses|ScriptsDescribeTenants
test-jvm: build $(TOOLS)/serializers ## Kafka's own tools, Java clients, Streams and server against the binary; needs a JDK, Maven and micromamba
	$(CLUSTER_TEST) -tags $(PURE_GO),jvm -timeout 45m -v $(if $(call also_runs,test-jvm-short),-skip '^Test($(JVM_IN_CI))$$') ./services/e2e/jvm

.PHONY: test-jvm-short
test-jvm-short: build $(TOOLS)/serializers ## CI's part of test-jvm: the tools, the Streams protocol, Connect, key stores, a migration, Fetch, the brokers, ACL decisions and lost responses
	$(QUEUED_TEST) -tags $(PURE_GO),jvm -run '^Test(StreamsWordCount|$(JVM_IN_CI))$$' -skip '^TestStreamsWordCount$$/^classic$$' ./services/e2e/jvm

.PHONY: test-snippets
test-snippets: ## the programs of docs/start/developers.md, except the one in Java; needs Python with pip, and Node.js
	go test -count=1 -tags $(PURE_GO),snippets -timeout 20m ./services/e2e/snippets

.PHONY: test-serializers
test-serializers: build $(TOOLS)/serializers ## Confluent's Python serializers against the schema registry; needs micromamba
	$(STATIC) $(QUEUED_TEST) -tags $(PURE_GO),python -run '^TestPython' ./services/e2e/registry

SERIALIZERS := services/e2e/registry/testdata/requirements.txt
$(TOOLS)/serializers: $(call version,serializers,$(PYTHON_VERSION),$(SERIALIZERS))
	$(UNINSTALL) && micromamba create -q -y -p $@ -c conda-forge python=$(PYTHON_VERSION) pip && \
		$@/bin/python -m pip install -q --no-deps --only-binary :all: -r $(SERIALIZERS) && $(INSTALLED)

.PHONY: test-browser pictures
test-browser: build $(TOOLS)/browser ## the console in Chromium; needs Node.js, and chromium on the PATH or in CHROMIUM
	$(QUEUED_TEST) -tags $(PURE_GO),browser -v -run '^TestBrowser' ./services/e2e/console

pictures: s3-server $(TOOLS)/browser ## the screenshots of the two tours in docs/start; needs what test-browser needs
	go test -count=1 -tags $(PURE_GO),browser -v -timeout 20m -run '^Test(Tour)?Pictures$$' ./services/e2e/console -traffic 6m

$(TOOLS)/browser: $(call version,browser,$(BROWSER_PACKAGES))
	$(UNINSTALL) && npm install --prefix $@ --ignore-scripts $(BROWSER_PACKAGES) && $(INSTALLED)

RELEASES ?= $(LAST_RELEASE)
.PHONY: test-upgrade test-older-upgrades test-recovery
test-upgrade: build s3-server $(RELEASES:%=$(TOOLS)/chancery-%) ## a rolling upgrade from each of RELEASES and back, under load
	@CHANCERY_UPGRADE_FROM=$$(echo $(RELEASES:%=$(TOOLS)/chancery-%) | tr ' ' :) \
		$(QUEUED_TEST) -run '^TestUpgrade' ./services/e2e ./services/e2e/mirrors

# Release 0.8 is the last whose tiering metadata needs converting.
UNCONVERTED_BINARY = $(TOOLS)/chancery-1d8fa845
.PHONY: test-conversion
test-conversion: build $(UNCONVERTED_BINARY) ## CI's part of test-older-upgrades: the conversion of tiering's metadata
	@CHANCERY_UPGRADE_FROM=$(UNCONVERTED_BINARY) $(QUEUED_TEST) -run '^TestUpgradeKeepsTheHistory$$' ./services/e2e

test-older-upgrades: ## test-upgrade from each release before the last
	$(MAKE) test-upgrade RELEASES='$(OLDER_RELEASES)'

.PHONY: test-promises
COMPARED_BINARIES = $(COMPARED_RELEASES:%=$(TOOLS)/chancery-%)
test-promises: $(TOOLS)/buf-$(BUF_VERSION) build $(COMPARED_BINARIES) ## the contracts, names and command lines of COMPARED_RELEASES still work
	@status=0; for release in $(COMPARED_RELEASES); do \
		git archive $$release buf.yaml proto | $< breaking --against '-#format=tar' || { echo "buf breaking fails against $$release"; status=1; }; \
	done; \
	$(if $(call also_runs,test),,$(STATIC) $(CLUSTER_TEST) -run '^TestGenerated(ConfigKeys|ChartKeys|Metrics)$$' ./docs || status=1;) \
	CHANCERY_COMPARE_WITH=$$(echo $(COMPARED_BINARIES) | tr ' ' :) $(STATIC) $(QUEUED_TEST) ./services/e2e/promises && exit $$status

$(TOOLS)/chancery-%:
	@old=$$(mktemp -d) && trap 'rm -rf $$old' EXIT && git archive -o $$old/source.tar $* && tar -xf $$old/source.tar -C $$old && \
		$(STATIC) go -C $$old build -o $@ ./services/cmd/chancery

test-recovery: build s3-server ## destroy disks, nodes and whole clusters, and follow the runbooks
	$(QUEUED_TEST) -tags $(PURE_GO),recovery -run '^TestRecover' ./services/e2e

.PHONY: dist test-deploy
ARCHS ?= amd64 arm64
dist: ## packages, images, SBOMs and checksums for Linux, in dist/
	rm -rf dist
	$(STATIC) go -C deploy/dist run . -archs "$(ARCHS)" -epoch $${SOURCE_DATE_EPOCH:-$$(git log -1 --format=%ct 2>/dev/null || echo 1)}

# The chart's custom resources are validated against the definitions in these modules.
CRD_MODULES := github.com/cert-manager/cert-manager@v1.21.3 github.com/prometheus-operator/prometheus-operator@v0.85.0
CHART_IN_CI := ^TestChart(RefusesMistakes|Settings|SchemaRegistry|RestoresFromTheBucket|HookRunsWhereServicesDo|AdaptsToVersions|FitsClouds|GivesBrokersAddresses|Tenants|PreviewsARestore|Warns|KeepsImmutableFields)$$
test-deploy: ARCHS = $(shell go env GOARCH)
test-deploy: dist $(TOOLS)/deploy/crds s3-server ## packages, examples and the chart; needs Linux, root, micromamba, dpkg, rpm and systemd's tools
	$(STATIC) go -C deploy/dist test ./...
	PATH="$(TOOLS)/deploy/bin:$$PATH" go test -count=1 -tags $(PURE_GO),deploy -timeout 40m -v $(if $(call also_runs,test-chart),-skip '$(CHART_IN_CI)') ./services/e2e/deploy

.PHONY: test-chart
test-chart: $(TOOLS)/helm ## CI's part of test-deploy: what the chart renders and what it refuses; needs Linux, root and micromamba
	PATH="$</bin:$$PATH" $(GO_TEST) -count=1 -tags $(PURE_GO),deploy -run '$(CHART_IN_CI)' ./services/e2e/deploy

.PHONY: test-kubelet guest-packages
test-kubelet: ARCHS = amd64
test-kubelet: $(TOOLS)/guest/root.ext4 $(TOOLS)/coredns dist ## the chart and the image under a real kubelet, in qemu; needs Debian 12 on amd64, root and micromamba
	PATH="$(TOOLS)/deploy/bin:$(TOOLS)/coredns/bin:$$PATH" $(STATIC) go test -count=1 -tags $(PURE_GO),deploy -timeout 60m -v -run '^TestRealKubelet$$' \
		./services/e2e/deploy -args -guest $(<D)

guest-packages:
	@.ci/install qemu-system-x86_64:qemu-system-x86 mke2fs:e2fsprogs ip:iproute2 openssl:openssl

GUEST := services/e2e/deploy/testdata/guest
$(TOOLS)/guest/root.ext4: $(shell find $(GUEST) -type f) $(TOOLS)/deploy/crds | guest-packages
	$(GUEST)/build $(TOOLS)/deploy/bin $(@D)

$(TOOLS)/coredns: $(call version,coredns,$(COREDNS_VERSION))
	$(UNINSTALL) && micromamba create -q -y -p $@ -c conda-forge coredns=$(COREDNS_VERSION) && $(INSTALLED)

$(TOOLS)/helm: $(call version,helm,$(HELM_VERSION))
	$(UNINSTALL) && micromamba create -q -y -p $@ -c conda-forge kubernetes-helm=$(HELM_VERSION) && $(INSTALLED)

DEPLOY_PACKAGES := kubernetes-server=1.34 kubernetes-client=1.34 kubernetes-helm=$(HELM_VERSION) etcd=3.4 crane=0.21 syft=1.44 docker-compose=5.5
$(TOOLS)/deploy/crds: $(call version,deploy,$(DEPLOY_PACKAGES) $(CRD_MODULES))
	$(UNINSTALL) $(@D) && micromamba create -y -p $(@D) -c conda-forge $(DEPLOY_PACKAGES)
	cd / && go mod download $(CRD_MODULES)
	cd "$$(go env GOMODCACHE)" && install -D -m 644 -t $@ $$(find $(CRD_MODULES) -type f | \
		grep -E '(deploy/crds|example/prometheus-operator-crd)/.*_(certificates|issuers|servicemonitors|prometheusrules)\.yaml$$')
	$(INSTALLED)

INPUTS ?= 1000
fuzz: ## at least INPUTS new inputs for each fuzz target, or for those in the folders FUZZ
	@.ci/fuzz '$(INPUTS)' $(FUZZ)

s3-server: $(TOOLS)/versitygw-$(VERSITYGW_VERSION) ## the S3 server that tests of tiered storage start; outside CI they are skipped when it cannot be installed

clean: ## what the build made
	rm -rf bin .bin dist

$(TOOLS)/versions/%:
	@rm -rf $(@D) && mkdir -p $(@D) && touch $@

$(TOOLS)/golangci-lint-$(GOLANGCI_LINT_VERSION):
	GOBIN=$(TOOLS) $(STATIC) go install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(GOLANGCI_LINT_VERSION)
	mv $(TOOLS)/golangci-lint $@

.PHONY: ci-tools gotestsum
ci-tools: $(TOOLS)/browser $(REHEARSAL_TOOLS) $(COMPARED_BINARIES) $(UNCONVERTED_BINARY) ## what the later steps of .ci/run download and build

gotestsum: ## the test runner of .ci/run and release-check
	GOBIN=$(TOOLS) $(STATIC) go install gotest.tools/gotestsum@$(GOTESTSUM_VERSION)

VULNDB ?= https://vuln.go.dev
.PHONY: vulncheck
vulncheck: $(TOOLS)/govulncheck-$(GOVULNCHECK_VERSION) ## known vulnerabilities in the code that the binary calls; it fails if it cannot reach VULNDB
	$(STATIC) $< -db $(VULNDB) ./services/cmd/chancery

$(TOOLS)/govulncheck-$(GOVULNCHECK_VERSION):
	GOBIN=$(TOOLS) $(STATIC) go install golang.org/x/vuln/cmd/govulncheck@$(GOVULNCHECK_VERSION)
	mv $(TOOLS)/govulncheck $@

$(TOOLS)/buf-$(BUF_VERSION):
	GOBIN=$(TOOLS) $(STATIC) go install github.com/bufbuild/buf/cmd/buf@$(BUF_VERSION)
	mv $(TOOLS)/buf $@

$(TOOLS)/protoc-gen-go: $(call version,protoc-gen-go,,go.mod) ## of the version that the code runs with
	GOBIN=$(TOOLS) go install google.golang.org/protobuf/cmd/protoc-gen-go

$(TOOLS)/protoc-gen-go-grpc: $(call version,protoc-gen-go-grpc,$(PROTOC_GEN_GO_GRPC_VERSION))
	GOBIN=$(TOOLS) go install google.golang.org/grpc/cmd/protoc-gen-go-grpc@$(PROTOC_GEN_GO_GRPC_VERSION)

$(TOOLS)/versitygw-$(VERSITYGW_VERSION):
	GOBIN=$(TOOLS) CGO_ENABLED=0 go install -trimpath -ldflags='-s -w' github.com/versity/versitygw/cmd/versitygw@$(VERSITYGW_VERSION) && \
		mv $(TOOLS)/versitygw $@ || echo "versitygw could not be installed: tests with an S3 server will be skipped"
