# The benchmarks. docs/architecture/benchmarks.md has their figures.

BENCH ?=
# The release that the benchmark compares with.
BENCH_RELEASE ?= $(LAST_RELEASE)
BENCH_TOOLS = $(addprefix $(TOOLS)/,kafka minio-$(MINIO_VERSION) chancery-$(BENCH_RELEASE))
bench: build $(BENCH_TOOLS) ## init's cluster and others beside a warm Apache Kafka and an earlier release, and a drain; needs HAProxy, iproute2, a JDK, Maven and micromamba
	PATH="$$PATH:/usr/sbin" $(STATIC) go run ./services/bench --headline --binary $(BINARY) --kafka-jars $(TOOLS)/kafka --release $(TOOLS)/chancery-$(BENCH_RELEASE) \
		--minio $(TOOLS)/minio-$(MINIO_VERSION)/bin/minio $(BENCH)
	$(if $(filter --work% --only%,$(BENCH)),,$(UNDER_TEST) go test -run '^$$' -bench 'Moves$$' -benchtime 1x ./services/bench/features)

# The binaries that bench-previous compares, and a regular expression for the names of its works.
NEW ?= $(BINARY)
OLD ?= $(TOOLS)/chancery-$(BENCH_RELEASE)
WORKS ?=
bench-previous: $(if $(filter $(BINARY),$(NEW) $(OLD)),build) $(filter $(TOOLS)/%,$(patsubst $(CURDIR)/.bin/%,$(TOOLS)/%,$(abspath $(NEW) $(OLD)))) ## ordinary work on this tree and the last release in turns, as ratios; needs Linux
	$(STATIC) CHANCERY_BINARY=$(abspath $(NEW)) go test -run '^$$' -bench 'Previous$$' -benchtime 1x ./services/bench \
		-args -old $(abspath $(OLD)) -works '$(WORKS)' $(BENCH)

bench-flows: build $(TOOLS)/chancery-$(BENCH_RELEASE) ## how this tree and the last release use the connections between the services, and the CPU of bulk produce; needs Linux
	$(STATIC) CHANCERY_BINARY=$(CURDIR)/$(BINARY) go test -run '^$$' -bench 'Flows$$' -benchtime 1x ./services/bench \
		-args -old $(abspath $(OLD)) -works '$(WORKS)' $(BENCH)
	$(if $(WORKS),,PATH="$$PATH:/usr/sbin" $(STATIC) go run ./services/bench --headline --binary $(BINARY) --release $(OLD) \
		--only production,production@release,production-floor --work '^produce acks=all, 64 KiB' --rounds 9 --time 3s --warm-up 1s)

bench-standby: build ## one link for 100 and for 1,000 tenants at a round trip of 60 ms: a busy tenant, revocations, idle cost and a failover; needs Linux
	$(STATIC) CHANCERY_BINARY=$(CURDIR)/$(BINARY) go test -run '^$$' -bench 'Standby$$' -benchtime 1x -timeout 60m ./services/bench -args $(BENCH)

bench-compaction: export MINIO_API_DELETE_CLEANUP_INTERVAL = 5s
bench-compaction: build $(TOOLS)/minio-$(MINIO_VERSION) ## compaction in MinIO, of a table of 2 GiB and of 50 million small keys; needs Linux, micromamba, curl and 20 GB of disk
	@$(WITH_MINIO) $(STATIC) CHANCERY_BINARY=$(CURDIR)/$(BINARY) \
		go test -run '^$$' -bench 'Compaction$$' -benchtime 1x -timeout 120m ./services/bench -args $(BENCH)

bench-works: build $(TOOLS)/kafka ## every kind of work, without TLS and in memory, beside a warm Apache Kafka; needs a JDK and Maven
	go run ./services/bench --binary $(BINARY) --kafka-jars $(TOOLS)/kafka $(BENCH)

bench-backfill: build $(TOOLS)/minio-$(MINIO_VERSION) ## a backfill of 16 and of 1,024 partitions from MinIO; needs micromamba, curl and 15 GB of disk
	@$(WITH_MINIO) CHANCERY_BINARY=$(CURDIR)/$(BINARY) go test -run '^$$' -bench Backfill -benchtime 1x -timeout 30m ./services/bench/features

bench-zones: build ## the bytes that cross between three zones, and what they cost; needs Linux and iproute2
	CHANCERY_BINARY=$(CURDIR)/$(BINARY) go test -run '^$$' -bench . -benchtime 1x ./services/bench/crossings

BYSTANDERS ?= Bystanders|FairShares|Floods
bench-bystanders: build $(TOOLS)/kafka ## what a hung node, slow clients, a wide group and greedy tenants cost others, beside Apache Kafka; needs Linux, a JDK and Maven
	CHANCERY_BINARY=$(CURDIR)/$(BINARY) go test -run '^$$' -bench '$(BYSTANDERS)' -benchtime 1x ./services/bench -args -kafka-jars $(TOOLS)/kafka

.PHONY: bench bench-previous bench-flows bench-standby bench-compaction bench-works bench-backfill bench-zones bench-bystanders
