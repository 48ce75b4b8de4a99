# The suites of tests. docs/reference/testing.md explains them, and long.mk has those that repeat their work with many seeds.

$(if $(filter-out 0 1,$(SHORT)),$(error SHORT is "$(SHORT)", want 1 or 0))

CORES   := $(shell getconf _NPROCESSORS_ONLN)
# A test with a cluster computes for about half of its time. With more than two for each core, real timeouts expire.
PARALLEL ?= $(shell echo $$((2 * $(CORES))))
# The checks replace this, to collect the tests' times.
GO_TEST ?= go test
# A test whose length the caller chooses has a timeout only if the caller sets TIMEOUT, as the checks do.
OPEN_TIMEOUT := $(or $(TIMEOUT),0)
TIMEOUT      ?= 60m
# Tests get the binary that make has built, unless you name another.
UNDER_TEST   = CHANCERY_BINARY=$(abspath $(or $(CHANCERY_BINARY),$(BINARY)))
CLUSTER_TEST = $(UNDER_TEST) $(GO_TEST) -count=1 -timeout $(TIMEOUT)
# In the queue of .ci/run, services/testkit/slots limits the tests, and their time includes the wait for it.
QUEUED_TEST  = $(CLUSTER_TEST) $(if $(CHANCERY_TEST_SLOTS),-p 2 -parallel 10000,-p 1 -parallel $(PARALLEL))

# All commits of one release, such as 1.2, play the same seeds. make search plays others.
RELEASE_SEED := $(firstword $(shell cut -d . -f 1,2 services/cmd/chancery/VERSION | cksum))
CHOSEN_SEED   = $(or $(SEED),$(RELEASE_SEED))

MODULE := $(shell go list -m)
# The first use lists the packages, and later ones get the same list.
PACKAGES = $(eval PACKAGES := $$(shell go list ./...))$(PACKAGES)
# Every package is in exactly one of these four lists.
END_TO_END  = $(filter-out %/services/e2e/smoke,$(filter $(MODULE)/services/e2e% $(MODULE)/services/bench%,$(PACKAGES)))
HEAVY       = $(MODULE)/services/cli $(MODULE)/tiering/internal/objectstore/stores
SIMULATOR   = $(MODULE)/services/testkit/sim
LIGHT       = $(SLOWEST) $(filter-out $(SLOWEST) $(END_TO_END) $(HEAVY) $(SIMULATOR),$(PACKAGES))
# This starts first, or it would run alone at the end.
SLOWEST     = $(MODULE)/storaged/internal/node

# By default the race detector maps fresh shadow memory for each large buffer. Clearing it in place saves the page faults.
RACE_OPTIONS := GORACE='atexit_sleep_ms=0 clear_shadow_mmap_threshold=67108864'
# A test whose name ends with NoRace goes through many inputs, one after the other. The race detector would only make it slow.
RACE_TEST = $(RACE_OPTIONS) $(UNDER_TEST) $(GO_TEST) -race -parallel $(PARALLEL) -timeout $(TIMEOUT) -skip 'NoRace$$'
packages_with = $(patsubst %/,$(MODULE)/%,$(sort $(dir $(shell git grep --untracked -lE $(1) -- '*.go'))))
# The packages whose code or tests start a goroutine, or have a context or a channel. The others only compute, with a lock or without.
CONCURRENT = $(call packages_with,'^[[:space:]]+go [a-z]|chan[ <]|\.Go[^a-zA-Z]|"context"|goleak')
RACED = $(filter $(CONCURRENT),$(filter-out %/services/e2e/smoke,$(LIGHT)))
# These folders import neither etcd nor Amazon's SDK, which take long to compile a second time.
RECORD_PATH = $(patsubst %,$(MODULE)/%%,storaged gateway coordinatord services/rpc services/quota services/cluster)

race-others: build ## the concurrent packages of make test that make race leaves out, under the race detector
	@$(RACE_TEST) -shuffle $(CHOSEN_SEED) $(filter-out $(RECORD_PATH),$(RACED))

race-heavy: build s3-server ## the part of test-cluster under the race detector: the commands and the object stores
	@$(RACE_OPTIONS) $(CLUSTER_TEST) -race -parallel $(PARALLEL) -shuffle $(CHOSEN_SEED) $(HEAVY)

test-shuffled: build ## the packages of make test, with the order of the tests and the cases of the property tests from SEED
	@RAPID_SEED=$(CHOSEN_SEED) $(STATIC) $(CLUSTER_TEST) -shuffle $(CHOSEN_SEED) $(LIGHT)

test-cluster: ## all tests that make test leaves out; needs a C compiler, and root for the full disks
	@$(MAKE) --no-print-directory --keep-going test-e2e test-simulator race-heavy

# The largest folders of services/e2e are steps of their own.
E2E_FOLDERS := acl console mirrors restore tiering
E2E_STEPS   := test-e2e-top $(E2E_FOLDERS:%=test-e2e-%) test-e2e-others

test-e2e: $(E2E_STEPS) ## the part of test-cluster with real clients

test-e2e-%: build s3-server ## the part of test-e2e in one folder of services/e2e
	@$(QUEUED_TEST) ./services/e2e/$*

test-e2e-top: build s3-server ## the part of test-e2e in services/e2e itself
	@$(QUEUED_TEST) ./services/e2e

test-e2e-others: build s3-server ## the part of test-e2e in the smaller folders
	@$(QUEUED_TEST) $(filter-out $(MODULE)/services/e2e $(E2E_FOLDERS:%=$(MODULE)/services/e2e/%),$(END_TO_END))

FROM_LAST_RELEASE = CHANCERY_UPGRADE_FROM=$(TOOLS)/chancery-$(LAST_RELEASE)
test-e2e-short: build s3-server $(TOOLS)/chancery-$(LAST_RELEASE) ## CI's part of test-cluster and test-upgrade: the tests whose names end with InCI
	@$(FROM_LAST_RELEASE) $(QUEUED_TEST) -run 'InCI$$' $(filter $(call packages_with,'^func Test[[:alnum:]]*InCI[^[:alnum:]]'),$(END_TO_END) $(HEAVY))

# A simulated cluster is one goroutine, so it runs without the race detector.
test-simulator: ## the simulator's part of test-cluster
	$(STATIC) $(GO_TEST) -timeout $(TIMEOUT) $(SIMULATOR)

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

race-faults: s3-server ## one round of each fault, on processes that are built with the race detector
	go build -race -o $(BINARY)-race ./services/cmd/chancery
	@dir=$$(mktemp -d) && trap 'rm -rf $$dir' EXIT && \
		GORACE="atexit_sleep_ms=0 log_path=$$dir/race" CHANCERY_BINARY=$(CURDIR)/$(BINARY)-race $(GO_TEST) -count=1 -timeout $(TIMEOUT) -run '^TestFaultsInCI$$' ./services/e2e; \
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

test-stores: test-stores-garage test-stores-seaweedfs test-stores-ceph ## tiering, the relay, purges and restores against three stores, with both clients of S3; needs micromamba, and root to install Ceph

test-stores-garage: $(TOOLS)/garage
test-stores-seaweedfs: $(TOOLS)/seaweedfs
test-stores-ceph: ceph-packages
ceph-packages:
	@.ci/install ceph-mon:ceph-mon ceph-osd:ceph-osd radosgw:radosgw

WITH_STORE = PATH="$(TOOLS)/$*/bin:$$PATH" CHANCERY_TEST_STORE=$* $(STATIC)
test-stores-%: build ## the part of test-stores with garage, seaweedfs or ceph
	@status=0; \
	$(WITH_STORE) $(QUEUED_TEST) -run '^TestExternalStore$$' \
		./tiering/internal/objectstore/stores ./tiering/internal/objectstore/storecheck ./services/e2e || status=1; \
	for client in s3 minio; do \
		echo "== restores with the client $$client"; \
		CHANCERY_TEST_CLIENT=$$client $(WITH_STORE) $(QUEUED_TEST) -run 'OnAnyStore$$|AFullGarage$$' ./services/e2e/restore || status=1; \
	done; exit $$status

test-scaling: build ## gateways that come and go under load; needs the machine to itself
	CHANCERY_E2E_ROUNDS=1 $(CLUSTER_TEST) -run '^TestGatewaysScale$$' ./services/e2e

# Debian keeps HAProxy and PostgreSQL's server off a user's PATH.
REHEARSAL_PATH = $(TOOLS)/minio-$(MINIO_VERSION)/bin:$$(ls -d /usr/lib/postgresql/*/bin 2>/dev/null | tail -1):$$PATH:/usr/sbin
LINKS_TEST = PATH="$(REHEARSAL_PATH)" $(CLUSTER_TEST) -tags $(PURE_GO),links
links-tools: build s3-server $(TOOLS)/minio-$(MINIO_VERSION)
	@PATH="$(REHEARSAL_PATH)" .ci/install haproxy:haproxy

test-links: links-tools ## some network failures, and the manual's cluster, in network namespaces; needs root, iproute2 and the machine to itself
	$(LINKS_TEST) -short -parallel $(PARALLEL) ./services/e2e/reachability

test-by-hand: links-tools ## the manual's cluster of test-links, with all its changes
	$(LINKS_TEST) -run '^TestTheManualsCluster' ./services/e2e/reachability

test-overload: build ## what diagnose says of each saturated resource; needs Linux, root, strace and the machine to itself
	$(STATIC) $(CLUSTER_TEST) -tags $(PURE_GO),overload -v -parallel 1 -run '^TestOverload' ./services/e2e/diagnosis

NAMES ?= 60
test-churn: build ## NAMES tenants and their applications come and go, and nothing may grow without a bound; needs Linux
	$(STATIC) $(CLUSTER_TEST) ./services/e2e/churn -args -names $(NAMES)

JVM_TEST    = $(CLUSTER_TEST) -tags $(PURE_GO),jvm -v
JVM_MIRRORS = Mirror|Migrate|Fail[oO]ver
test-jvm: test-jvm-mirrors test-jvm-others ## Kafka's own tools, Java clients, Streams and server against the binary; needs a JDK, Maven and micromamba

test-jvm-mirrors: build $(TOOLS)/serializers ## the part of test-jvm with links, migrations and failovers
	$(JVM_TEST) -run '$(JVM_MIRRORS)' ./services/e2e/jvm

test-jvm-others: build $(TOOLS)/serializers ## the rest of test-jvm
	$(JVM_TEST) -skip '$(JVM_MIRRORS)' ./services/e2e/jvm

test-jvm-short: build ## CI's part of test-jvm: Streams, and a Java consumer of a tiered table
	$(QUEUED_TEST) -tags $(PURE_GO),jvm -run 'InCI$$' ./services/e2e/jvm

test-snippets: build ## the programs of docs/start/developers.md, except the one in Java; needs Python with pip, and Node.js
	$(CLUSTER_TEST) -tags $(PURE_GO),snippets ./services/e2e/snippets

test-serializers: build $(TOOLS)/serializers ## Confluent's Python serializers against the schema registry; needs micromamba
	$(STATIC) $(QUEUED_TEST) -tags $(PURE_GO),python -run '^TestPython' ./services/e2e/registry

test-browser: build $(TOOLS)/browser ## the console in Chromium; needs Node.js, and chromium on the PATH or in CHROMIUM
	$(QUEUED_TEST) -tags $(PURE_GO),browser -v -run '^TestBrowser' ./services/e2e/console

test-browser-short: build $(TOOLS)/browser ## CI's part of test-browser
	$(QUEUED_TEST) -tags $(PURE_GO),browser -v -run '^TestBrowser.*InCI$$' ./services/e2e/console

pictures: s3-server $(TOOLS)/browser ## the screenshots of the two tours in docs/start; needs what test-browser needs
	go test -count=1 -tags $(PURE_GO),browser -v -timeout 20m -run '^Test(Tour)?Pictures$$' ./services/e2e/console -traffic 6m

test-upgrade: build s3-server $(TOOLS)/chancery-$(LAST_RELEASE) ## a rolling upgrade from the last release and back, under load
	@$(FROM_LAST_RELEASE) $(QUEUED_TEST) -run '^TestUpgrade' ./services/e2e ./services/e2e/tiering ./services/e2e/mirrors

OLDER_BINARIES = $(OLDER_RELEASES:%=$(TOOLS)/chancery-%)
test-older-upgrades: build s3-server $(OLDER_BINARIES) ## each release before the last: its stopped cluster upgrades, and its processes are refused
	@CHANCERY_OLDER_RELEASES=$$(echo $(OLDER_BINARIES) | tr ' ' :) $(QUEUED_TEST) -run '^TestOlderRelease' ./services/e2e

COMPARED_RELEASES ?= $(LAST_RELEASE)
COMPARED_BINARIES = $(COMPARED_RELEASES:%=$(TOOLS)/chancery-%)
test-promises: $(TOOLS)/buf build $(COMPARED_BINARIES) ## the contracts, names and command lines of COMPARED_RELEASES still work; needs Node.js
	@status=0; for release in $(COMPARED_RELEASES); do \
		git archive $$release buf.yaml proto | $(BUF) breaking --against '-#format=tar' || { echo "buf breaking fails against $$release"; status=1; }; \
	done; \
	$(STATIC) $(CLUSTER_TEST) -run '^TestGenerated(ConfigKeys|ChartKeys|Metrics)$$' ./docs || status=1; \
	CHANCERY_COMPARE_WITH=$$(echo $(COMPARED_BINARIES) | tr ' ' :) $(STATIC) $(QUEUED_TEST) ./services/e2e/promises && exit $$status

test-recovery: build s3-server ## destroy disks, nodes and whole clusters, and follow the runbooks
	$(QUEUED_TEST) -tags $(PURE_GO),recovery -run '^TestRecover' ./services/e2e

.PHONY: race-others race-heavy race-faults test-shuffled test-cluster test-e2e test-e2e-top test-e2e-others test-e2e-short test-simulator stress
.PHONY: test-minio test-stores ceph-packages test-scaling links-tools test-links test-by-hand test-overload test-churn test-jvm test-jvm-mirrors test-jvm-others test-jvm-short
.PHONY: test-snippets test-serializers test-browser test-browser-short pictures test-upgrade test-older-upgrades test-promises test-recovery
