# The suites that repeat their work with many seeds, rounds or inputs. Those that take over half an hour come in parts.

LIFETIME_TEST = $(CLUSTER_TEST) -v -timeout $(OPEN_TIMEOUT) ./services/e2e/lifetime
lifetime: build ## the fixed lives; or from SEED on, LIVES lives or new ones FOR=60m, WITH a trait; or the STEPS in a file, which SHORTEN=1 shortens
	$(LIFETIME_TEST) -run '^TestLifetime$$' -args -at-once $(CORES) \
		$(if $(SEED)$(LIVES)$(FOR),-seed $(or $(SEED),1) $(if $(FOR),-for $(FOR),-seeds $(or $(LIVES),1)),-fixed) \
		$(if $(STEPS),-steps "$$(realpath '$(STEPS)' || echo '$(STEPS)')") \
		$(if $(WITH),-with $(WITH)) $(if $(filter 1,$(SHORTEN)),-shorten) $(if $(filter 1,$(NO_EXCLUSIONS)),-no-exclusions)

lifetime-short: build ## CI's part of lifetime: three lives, and the tests of the model itself
	$(LIFETIME_TEST) -short -args -at-once $(CORES) -fixed

lifetime-new: build ## LIVES=14 lives, or new ones FOR=60m, from the release's seed or SEED on, chosen for the combinations that the fixed ones lack
	$(LIFETIME_TEST) -run '^TestLifetime$$' -args -at-once $(CORES) -new -seed $(CHOSEN_SEED) $(if $(FOR),-for $(FOR),-seeds $(or $(LIVES),14))

mutants: ## deliberate bugs, one at a time, and the test that catches each; MUTANT is a pattern of names, and SHORT=1 plays no lives
	@# Besides quick tests it runs ./services/e2e/acl and ./services/e2e/lifetime. This line tells .ci/inputs so.
	$(STATIC) go test -count=1 -v -timeout $(OPEN_TIMEOUT) $(if $(filter 1,$(SHORT)),-short) -run '^TestMutants$$/($(MUTANT))' ./services/testkit/mutants -args -mutate

# $(call simulate,FIRST,COUNT) plays seeds in each of the simulator's tests.
simulate = CHANCERY_SIM_SEED=$(1) CHANCERY_SIM_SEEDS=$(2) $(STATIC) \
	go test -count=1 -v -timeout $(OPEN_TIMEOUT) -run '^Test(Seeds|PowerLoss|ShortLogs|Balancer|FollowerReads|Relay|Mirror)$$' ./services/testkit/sim
SEEDS ?= 1000
sim: ## simulated clusters with faults, from SEEDS seeds that begin at the release's or at SEED
	$(call simulate,$(CHOSEN_SEED),$(SEEDS))

sim-%: ## a quarter of sim, from 1 to 4
	$(call simulate,$$(($(CHOSEN_SEED) + ($* - 1) * ($(SEEDS) / 4))),$$(($(SEEDS) / 4)))

# Each commit searches other seeds, and the same ones every time.
COMMIT_SEED = $(shell printf %d 0x$$({ git rev-parse HEAD 2>/dev/null || echo 1; } | cut -c 1-8))
search: ## lifetime-new, test-shuffled and sim with seeds that no check plays: the commit's, or SEED
	@$(MAKE) --no-print-directory --keep-going lifetime-new test-shuffled sim SEED=$(or $(SEED),$(COMMIT_SEED))

faults: faults-1 faults-2 faults-3 faults-4 faults-pools faults-links-forth faults-links-back faults-links-both ## rounds of faults on real processes under load; the table is in services/e2e/FAULTS.md

# A part has more rounds than there are kinds of fault. Neighbouring seeds have different versions of transactions.
ROUNDS ?= 25
faults-%: build s3-server ## the part of faults with ROUNDS rounds from one seed, from 1 to 4
	CHANCERY_E2E_ROUNDS=$(ROUNDS) CHANCERY_E2E_SEED=$$(($(CHOSEN_SEED) + $*)) \
		$(CLUSTER_TEST) -v -timeout $(OPEN_TIMEOUT) -run '^Test(FaultsInCI|ShareFaults|FaultsOfJoinedMachines)$$' ./services/e2e

faults-pools: build s3-server ## the part of faults with pools
	CHANCERY_E2E_ROUNDS=3 $(CLUSTER_TEST) -v -run '^Test(AFailureStaysInItsPool|ATenantMovesToAPoolAndBackInCI)$$' ./services/e2e

faults-links-%: links-tools ## the part of faults that cuts the network in one direction: forth, back or both
	$(LINKS_TEST) -v -parallel 3 -run '^TestLinks$$/./^$*$$' ./services/e2e/reachability

long: long-clients long-faults long-requests ## the tests of clients, faults and wide requests with more records and rounds, at full speed

long-clients: build s3-server ## the part of long with clients and restarts; also go install
	CHANCERY_E2E_ROUNDS=5 CHANCERY_E2E_RATE=1000000 CHANCERY_E2E_RECORDS=100000 \
		$(CLUSTER_TEST) -tags $(PURE_GO),install -parallel 2 -run '^Test(Install|MutualTLSRollout|ClientsInCI|RollingRestart|EverythingRestarts)' ./services/e2e

long-faults: build s3-server ## the part of long with faults
	CHANCERY_E2E_ROUNDS=6 CHANCERY_E2E_RATE=1000000 $(CLUSTER_TEST) -run '^TestFaultsInCI$$' ./services/e2e

long-requests: build ## the part of long with the widest requests
	CHANCERY_E2E_WIDEST=1 $(CLUSTER_TEST) -run '^TestTheWidest' ./services/e2e/wide

INPUTS ?= 1000
FUZZED  = $(patsubst $(MODULE)/%,./%,$(call packages_with,'^func Fuzz'))
FORMATS = ./services/kafka/% ./services/schema/% ./services/extensions/% ./services/access/% ./services/admin/%
fuzz: ## at least INPUTS new inputs for each fuzz target, or for those in the folders FUZZ
	@.ci/fuzz '$(INPUTS)' $(FUZZ)

fuzz-formats: ## the part of fuzz with what clients and people send
	@.ci/fuzz '$(INPUTS)' $(patsubst %,':(glob)%/*',$(filter $(FORMATS),$(FUZZED)))

fuzz-services: ## the rest of fuzz
	@.ci/fuzz '$(INPUTS)' $(patsubst %,':(glob)%/*',$(filter-out $(FORMATS),$(FUZZED)))

# The rehearsal upgrades from this release, and keeps its data below DISK.
REHEARSAL_RELEASE ?= $(LAST_RELEASE)
DISK ?= /var/tmp
REHEARSAL_TOOLS = $(addprefix $(TOOLS)/,kafka debezium serializers old-librdkafka helm minio-$(MINIO_VERSION) chancery-$(REHEARSAL_RELEASE))
# Only the full form has the part with chancery deploy, which needs root.
if_deployed = $(if $(filter 1,$(SHORT))$(filter deploy,$(subst $(COMMA), ,$(WITHOUT))),,$(1))
rehearsal: rehearsal-packages build $(REHEARSAL_TOOLS) $(call if_deployed,$(SITE) $(TOOLS)/garage) ## real applications through faults, upgrades, a failover and restores; takes SHORT=1, SEED, RESTORES and WITHOUT; needs Debian, root and micromamba
	@dir=$$(mktemp -d $(abspath $(DISK))/chancery-rehearsal-data.XXXXXX) && trap 'rm -rf $$dir' EXIT INT TERM && chmod 711 $$dir && \
	PATH="$(TOOLS)/garage/bin:$(REHEARSAL_PATH)" $(STATIC) $(UNDER_TEST) go test -count=1 -v -timeout $(OPEN_TIMEOUT) $(if $(filter 1,$(SHORT)),-short) -run '^TestRehearsal$$' \
		$(call if_deployed,$(SITE_EXEC)) ./services/e2e/rehearsal -args -tools $(TOOLS) -data $$dir -from $(REHEARSAL_RELEASE) -without '$(WITHOUT)' \
		$(SITE_FLAGS) -seed $(CHOSEN_SEED) $(if $(RESTORES),-restores $(RESTORES))

rehearsal-chart: ## the part of rehearsal with the chart's settings
	@$(MAKE) --no-print-directory rehearsal WITHOUT=deploy

rehearsal-deploy: ## the part of rehearsal with chancery deploy
	@$(MAKE) --no-print-directory rehearsal WITHOUT=chart

rehearsal-packages:
	@PATH="$(REHEARSAL_PATH)" .ci/install haproxy:haproxy initdb:postgresql javac:default-jdk-headless mvn:maven

.PHONY: lifetime lifetime-short lifetime-new mutants sim search faults faults-pools long long-clients long-faults long-requests
.PHONY: fuzz fuzz-formats fuzz-services rehearsal rehearsal-chart rehearsal-deploy rehearsal-packages
