# The suites of tests. docs/reference/testing.md explains them.

$(if $(filter-out 0 1,$(SHORT)),$(error SHORT is "$(SHORT)", want 1 or 0))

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

# Every package is in exactly one of these four lists.
PACKAGES    = $(shell go list ./...)
END_TO_END  = $(filter-out %/services/e2e/smoke,$(shell go list $(LONGEST) ./services/e2e/... ./services/bench/...))
HEAVY       = $(shell go list ./services/cli ./tiering/internal/objectstore/stores)
SIMULATOR   = $(shell go list ./services/testkit/sim)
LIGHT       = $(SLOWEST) $(filter-out $(SLOWEST) $(END_TO_END) $(HEAVY) $(SIMULATOR),$(PACKAGES))
# These start first, or they would run alone at the end.
LONGEST     = ./services/e2e ./services/e2e/restore ./services/e2e/mirrors
SLOWEST     = $(shell go list ./storaged/internal/node)

RACE = -race $(if $(filter 1,$(SHUFFLE)),-shuffle=on) -parallel $(PARALLEL)
# By default the race detector maps fresh shadow memory for each large buffer. Clearing it in place saves the page faults.
RACE_OPTIONS := GORACE='atexit_sleep_ms=0 clear_shadow_mmap_threshold=67108864'
packages_with = $(patsubst %/,$(shell go list -m)/%,$(sort $(dir $(shell git grep --untracked -lE $(1) -- '*.go'))))
# The packages whose code or tests start a goroutine, or have a context or a channel. The others only compute, with a lock or without.
CONCURRENT = $(call packages_with,'^[[:space:]]+go [a-z]|chan[ <]|\.Go[^a-zA-Z]|"context"|goleak')
RACED = $(filter $(CONCURRENT),$(filter-out %/services/e2e/smoke,$(LIGHT)))
# A package that asks whether the race detector is on runs both ways.
ONLY_RACED = $(filter-out $(call packages_with,'^//go:build.*!race'),$(RACED))
# A test whose name ends with NoRace goes through many inputs, one after the other. The race detector would only make it slow.
WITH_NO_RACE = $(filter $(call packages_with,'^func Test[[:alnum:]]*NoRace[^[:alnum:]]'),$(ONLY_RACED))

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

lifetime: build ## the fixed seeds; or from SEED on, LIVES lives or new ones FOR=60m, WITH a trait; or the STEPS in a file, which SHORTEN=1 shortens
	$(CLUSTER_TEST) -v -timeout $(OPEN_TIMEOUT) -run '^TestLifetime$$' ./services/e2e/lifetime -args -at-once $(CORES) \
		$(if $(SEED)$(LIVES)$(FOR),-seed $(or $(SEED),1) $(if $(FOR),-for $(FOR),-seeds $(or $(LIVES),1)),-fixed) \
		$(if $(STEPS),-steps "$$(realpath '$(STEPS)' || echo '$(STEPS)')") \
		$(if $(WITH),-with $(WITH)) $(if $(filter 1,$(SHORTEN)),-shorten) $(if $(filter 1,$(NO_EXCLUSIONS)),-no-exclusions)

# Each commit plays other seeds, and the same ones every time.
COMMIT_SEED = $(shell printf %d 0x$$({ git rev-parse HEAD 2>/dev/null || echo 1; } | cut -c 1-8))

lifetime-new: build ## new lives FOR=13m, from the commit's seed or SEED on, chosen for the combinations that the fixed ones lack
	$(CLUSTER_TEST) -v -timeout 0 -run '^TestLifetime$$' ./services/e2e/lifetime -args -at-once $(CORES) \
		-new -seed $(or $(SEED),$(COMMIT_SEED)) -for $(or $(FOR),13m)

mutants: ## deliberate bugs, one at a time, and the test that catches each; MUTANT is a pattern of names, and SHORT=1 plays no lives
	$(STATIC) go test -count=1 -v -timeout 0 $(if $(filter 1,$(SHORT)),-short) -run '^TestMutants$$/($(MUTANT))' ./services/testkit/mutants -args -mutate

race-build: ## the binary with the race detector
	go build -race -o $(BINARY)-race ./services/cmd/chancery

race-faults: race-build s3-server ## one round of each fault, on processes that are built with the race detector
	@dir=$$(mktemp -d) && trap 'rm -rf $$dir' EXIT && \
		GORACE="atexit_sleep_ms=0 log_path=$$dir/race" CHANCERY_BINARY=$(CURDIR)/$(BINARY)-race $(GO_TEST) -count=1 -timeout 20m -run '^TestFaults$$' ./services/e2e; \
		status=$$?; if cat $$dir/race.* 2>/dev/null; then exit 1; fi; exit $$status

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
		$(QUEUED_TEST) -p 1 -run '^TestExternalStore|OnAnyStore$$' \
		./tiering/internal/objectstore/stores ./tiering/internal/objectstore/storecheck ./services/e2e ./services/e2e/tiering ./services/e2e/restore

WITH_STORES = PATH="$(TOOLS)/garage/bin:$(TOOLS)/seaweedfs/bin:$$PATH"
test-garage: $(TOOLS)/garage ## what every store must do, against Garage, with both clients of S3; needs micromamba
	@$(WITH_STORES) CHANCERY_TEST_STORE=garage $(STATIC) $(GO_TEST) -count=1 -run '^TestExternalStore$$' ./tiering/internal/objectstore/stores

STORES ?= garage seaweedfs ceph
test-stores: build $(TOOLS)/garage $(TOOLS)/seaweedfs ## tiering, the relay, purges and restores against STORES, with both clients of S3; needs micromamba, and root to install Ceph
	@$(if $(filter ceph,$(STORES)),.ci/install ceph-mon:ceph-mon ceph-osd:ceph-osd radosgw:radosgw)
	@status=0; for store in $(STORES); do \
		echo "== $$store"; \
		$(WITH_STORES) CHANCERY_TEST_STORE=$$store $(STATIC) $(QUEUED_TEST) -run '^TestExternalStore$$' \
			./tiering/internal/objectstore/stores ./tiering/internal/objectstore/storecheck ./services/e2e || status=1; \
		for client in s3 minio; do \
			echo "== $$store, restores with the client $$client"; \
			$(WITH_STORES) CHANCERY_TEST_STORE=$$store CHANCERY_TEST_CLIENT=$$client $(STATIC) $(QUEUED_TEST) \
				-run 'OnAnyStore$$|AFullGarage$$' ./services/e2e/restore || status=1; \
		done; \
	done; exit $$status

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

test-overload: build ## what diagnose says of each saturated resource; needs Linux, root, strace and the machine to itself
	$(STATIC) $(CLUSTER_TEST) -tags $(PURE_GO),overload -v -parallel 1 -timeout 20m -run '^TestOverload' ./services/e2e/diagnosis

NAMES ?= 60
test-churn: build ## NAMES tenants and their applications come and go, and nothing may grow without a bound; needs Linux
	$(STATIC) $(CLUSTER_TEST) -timeout 40m ./services/e2e/churn -args -names $(NAMES)

SEEDS ?= 1000
sim: ## simulated clusters with faults, from SEEDS seeds that begin at the commit's or at SEED
	CHANCERY_SIM_SEED=$(or $(SEED),$(COMMIT_SEED)) CHANCERY_SIM_SEEDS=$(SEEDS) \
		$(STATIC) go test -count=1 -v -timeout 120m -run '^Test(Seeds|PowerLoss|ShortLogs|Balancer|FollowerReads|Relay|Mirror)$$' ./services/testkit/sim

ROUNDS ?= 100
faults: s3-server $(TOOLS)/minio-$(MINIO_VERSION) ## rounds of faults on real processes under load; the table is in services/e2e/FAULTS.md
	CHANCERY_E2E_ROUNDS=$(ROUNDS) go test -count=1 -v -timeout 180m -run '^Test(Share)?Faults$$' ./services/e2e
	CHANCERY_E2E_ROUNDS=3 go test -count=1 -v -timeout 30m -run '^Test(AFailureStaysInItsPool|ATenantMovesToAPoolAndBack)$$' ./services/e2e
	@PATH="$(REHEARSAL_PATH)" .ci/install haproxy:haproxy
	PATH="$(REHEARSAL_PATH)" go test -tags $(PURE_GO),links -count=1 -v -parallel 3 -timeout 90m ./services/e2e/reachability

# The rehearsal upgrades from this release, and keeps its data below DISK.
REHEARSAL_RELEASE ?= $(LAST_RELEASE)
DISK ?= /var/tmp
# Debian keeps HAProxy and PostgreSQL's server off a user's PATH.
REHEARSAL_PATH = $(TOOLS)/minio-$(MINIO_VERSION)/bin:$$(ls -d /usr/lib/postgresql/*/bin 2>/dev/null | tail -1):$$PATH:/usr/sbin
REHEARSAL_TOOLS = $(addprefix $(TOOLS)/,kafka debezium serializers old-librdkafka helm minio-$(MINIO_VERSION) chancery-$(REHEARSAL_RELEASE))
# Only the full form has the part with chancery deploy, which needs root.
if_deployed = $(if $(filter 1,$(SHORT))$(filter deploy,$(subst $(COMMA), ,$(WITHOUT))),,$(1))
rehearsal: rehearsal-packages build $(REHEARSAL_TOOLS) $(call if_deployed,$(SITE) $(TOOLS)/garage) ## real applications through faults, upgrades, a failover and restores; takes SHORT=1, SEED, RESTORES and WITHOUT; needs Debian, root and micromamba
	@dir=$$(mktemp -d $(abspath $(DISK))/chancery-rehearsal-data.XXXXXX) && trap 'rm -rf $$dir' EXIT INT TERM && chmod 711 $$dir && \
	PATH="$(TOOLS)/garage/bin:$(REHEARSAL_PATH)" $(STATIC) $(UNDER_TEST) go test -count=1 -v -timeout $(OPEN_TIMEOUT) $(if $(filter 1,$(SHORT)),-short) -run '^TestRehearsal$$' \
		$(call if_deployed,$(SITE_EXEC)) ./services/e2e/rehearsal -args -tools $(TOOLS) -data $$dir -from $(REHEARSAL_RELEASE) -without '$(WITHOUT)' \
		$(SITE_FLAGS) $(if $(SEED),-seed $(SEED)) $(if $(RESTORES),-restores $(RESTORES))

rehearsal-packages:
	@PATH="$(REHEARSAL_PATH)" .ci/install haproxy:haproxy initdb:postgresql javac:default-jdk-headless mvn:maven

test-jvm: build $(TOOLS)/serializers ## Kafka's own tools, Java clients, Streams and server against the binary; needs a JDK, Maven and micromamba
	$(CLUSTER_TEST) -tags $(PURE_GO),jvm -timeout 45m -v $(if $(call also_runs,test-jvm-short),-skip 'InCI$$') ./services/e2e/jvm

test-jvm-short: build $(TOOLS)/serializers ## CI's part of test-jvm: the tools, the Streams protocol, Connect, key stores, a migration, Fetch, the brokers, ACL decisions and lost responses
	$(QUEUED_TEST) -tags $(PURE_GO),jvm -run 'InCI$$' ./services/e2e/jvm

test-snippets: ## the programs of docs/start/developers.md, except the one in Java; needs Python with pip, and Node.js
	go test -count=1 -tags $(PURE_GO),snippets -timeout 20m ./services/e2e/snippets

test-serializers: build $(TOOLS)/serializers ## Confluent's Python serializers against the schema registry; needs micromamba
	$(STATIC) $(QUEUED_TEST) -tags $(PURE_GO),python -run '^TestPython' ./services/e2e/registry

test-browser: build $(TOOLS)/browser ## the console in Chromium; needs Node.js, and chromium on the PATH or in CHROMIUM
	$(QUEUED_TEST) -tags $(PURE_GO),browser -v -run '^TestBrowser' ./services/e2e/console

pictures: s3-server $(TOOLS)/browser ## the screenshots of the two tours in docs/start; needs what test-browser needs
	go test -count=1 -tags $(PURE_GO),browser -v -timeout 20m -run '^Test(Tour)?Pictures$$' ./services/e2e/console -traffic 6m

test-upgrade: build s3-server $(TOOLS)/chancery-$(LAST_RELEASE) ## a rolling upgrade from the last release and back, under load
	@CHANCERY_UPGRADE_FROM=$(TOOLS)/chancery-$(LAST_RELEASE) $(QUEUED_TEST) -run '^TestUpgrade' ./services/e2e ./services/e2e/tiering ./services/e2e/mirrors

# Tests the binaries among a target's prerequisites.
OLDER_RELEASES_TEST = CHANCERY_OLDER_RELEASES=$$(echo $(filter $(TOOLS)/chancery-%,$^) | tr ' ' :) $(QUEUED_TEST) -run '^TestOlderRelease' ./services/e2e
test-older-upgrades: build s3-server $(OLDER_RELEASES:%=$(TOOLS)/chancery-%) ## each release before the last: its stopped cluster upgrades, and its processes are refused
	@$(OLDER_RELEASES_TEST)

# Release 0.8 is the last whose tiering metadata needs converting. Release 0.9 is the one that differs least from a process that may join.
CONVERSION_BINARIES = $(TOOLS)/chancery-1d8fa845 $(TOOLS)/chancery-f5c01d39
test-conversion: build s3-server $(CONVERSION_BINARIES) ## CI's part of test-older-upgrades, with the conversion of tiering's metadata
	@$(OLDER_RELEASES_TEST)

COMPARED_RELEASES ?= $(LAST_RELEASE)
COMPARED_BINARIES = $(COMPARED_RELEASES:%=$(TOOLS)/chancery-%)
test-promises: $(TOOLS)/buf-$(BUF_VERSION) build $(COMPARED_BINARIES) ## the contracts, names and command lines of COMPARED_RELEASES still work
	@status=0; for release in $(COMPARED_RELEASES); do \
		git archive $$release buf.yaml proto | $< breaking --against '-#format=tar' || { echo "buf breaking fails against $$release"; status=1; }; \
	done; \
	$(if $(call also_runs,test),,$(STATIC) $(CLUSTER_TEST) -run '^TestGenerated(ConfigKeys|ChartKeys|Metrics)$$' ./docs || status=1;) \
	CHANCERY_COMPARE_WITH=$$(echo $(COMPARED_BINARIES) | tr ' ' :) $(STATIC) $(QUEUED_TEST) ./services/e2e/promises && exit $$status

test-recovery: build s3-server ## destroy disks, nodes and whole clusters, and follow the runbooks
	$(QUEUED_TEST) -tags $(PURE_GO),recovery -run '^TestRecover' ./services/e2e

ci-tools: $(TOOLS)/garage $(TOOLS)/browser $(TOOLS)/serializers $(TOOLS)/helm $(TOOLS)/minio-$(MINIO_VERSION) $(COMPARED_BINARIES) $(CONVERSION_BINARIES) $(TOOLS)/$(LAST_RELEASE).deb $(TOOLS)/kafka ## what the later steps of .ci/run download and build

.PHONY: test-cluster test-e2e race-heavy test-simulator stress lifetime lifetime-new mutants race-build race-faults test-minio test-scaling
.PHONY: test-garage test-stores test-links long test-overload test-churn sim faults rehearsal rehearsal-packages test-jvm test-jvm-short test-snippets test-serializers test-browser
.PHONY: pictures test-upgrade test-conversion test-older-upgrades test-promises test-recovery ci-tools
