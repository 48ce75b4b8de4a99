# The tools, in their pinned versions. They are installed into .bin; nothing else on the machine is touched.

GOLANGCI_LINT_VERSION      := 2.12.2
BUF_VERSION                := 1.75.0
PROTOC_GEN_GO_GRPC_VERSION := v1.6.2
VERSITYGW_VERSION          := v1.8.0
GOVULNCHECK_VERSION        := v1.11.0
GOTESTSUM_VERSION          := v1.13.0
MINIO_VERSION              := 2025.01.20
GARAGE_VERSION             := 2.2.0
SEAWEEDFS_VERSION          := 4.18
HELM_VERSION               := 4.2
COREDNS_VERSION            := 1.8.4
PYTHON_VERSION             := 3.12
OLD_LIBRDKAFKA_VERSION     := 2.4.0
JS_PACKAGES                := oxlint@1.99.0 typescript@5.9.3 uplot@1.6.32
BROWSER_PACKAGES           := playwright-core@1.66.1 axe-core@4.14.1 upng-js@2.1.0

TOOLS   := $(or $(realpath .bin),$(shell readlink .bin),$(CURDIR)/.bin)
# A tool that is a directory depends on $(call version,NAME,VERSIONS,FILES), and is installed again when those change.
# The times of files would not do, because clones can share their tools.
version  = $(TOOLS)/versions/$(1)/$(firstword $(shell echo '$(2)' | cat - $(3) | cksum))
# Its version's file is missing during the installation, so one that was interrupted is repeated.
UNINSTALL = rm -rf $@ $<
INSTALLED = touch -r $@ $<

s3-server: $(TOOLS)/versitygw-$(VERSITYGW_VERSION) ## the S3 server that tests of tiered storage start; outside CI they are skipped when it cannot be installed

$(TOOLS)/versions/%:
	@rm -rf $(@D) && mkdir -p $(@D) && touch $@

$(TOOLS)/golangci-lint: $(call version,golangci-lint,$(GOLANGCI_LINT_VERSION))
	$(UNINSTALL) && micromamba create -q -y -p $@ -c conda-forge golangci-lint=$(GOLANGCI_LINT_VERSION) && $(INSTALLED)

$(TOOLS)/govulncheck-$(GOVULNCHECK_VERSION):
	GOBIN=$(TOOLS) $(STATIC) go install golang.org/x/vuln/cmd/govulncheck@$(GOVULNCHECK_VERSION)
	mv $(TOOLS)/govulncheck $@

BUF := $(TOOLS)/buf/node_modules/.bin/buf
$(TOOLS)/buf: $(call version,buf,$(BUF_VERSION))
	$(UNINSTALL) && npm install --prefix $@ --ignore-scripts @bufbuild/buf@$(BUF_VERSION) && $(INSTALLED)

$(TOOLS)/protoc-gen-go: $(call version,protoc-gen-go,,go.mod) ## of the version that the code runs with
	GOBIN=$(TOOLS) go install google.golang.org/protobuf/cmd/protoc-gen-go

$(TOOLS)/protoc-gen-go-grpc: $(call version,protoc-gen-go-grpc,$(PROTOC_GEN_GO_GRPC_VERSION))
	GOBIN=$(TOOLS) go install google.golang.org/grpc/cmd/protoc-gen-go-grpc@$(PROTOC_GEN_GO_GRPC_VERSION)

$(TOOLS)/versitygw-$(VERSITYGW_VERSION):
	GOBIN=$(TOOLS) CGO_ENABLED=0 go install -trimpath -ldflags='-s -w' github.com/versity/versitygw/cmd/versitygw@$(VERSITYGW_VERSION) && \
		mv $(TOOLS)/versitygw $@ || echo "versitygw could not be installed: tests with an S3 server will be skipped"

$(TOOLS)/js: $(call version,js,$(JS_PACKAGES))
	$(UNINSTALL) && npm install --prefix $@ --ignore-scripts $(JS_PACKAGES) && $(INSTALLED)

$(TOOLS)/minio-$(MINIO_VERSION): $(call version,minio,$(MINIO_VERSION))
	$(UNINSTALL) && micromamba create -q -y -p $@ -c conda-forge 'minio-server=$(MINIO_VERSION)' && $(INSTALLED)

$(TOOLS)/garage: $(call version,garage,$(GARAGE_VERSION))
	$(UNINSTALL) && micromamba create -q -y -p $@ -c conda-forge garage=$(GARAGE_VERSION) && $(INSTALLED)

$(TOOLS)/seaweedfs: $(call version,seaweedfs,$(SEAWEEDFS_VERSION))
	$(UNINSTALL) && micromamba create -q -y -p $@ -c conda-forge seaweedfs=$(SEAWEEDFS_VERSION) && $(INSTALLED)

# Without Debezium's protobuf-java, which its pgoutput decoder does not use, and which would hide that of Confluent's converters.
DEBEZIUM_POM := services/e2e/rehearsal/testdata/pom.xml
$(TOOLS)/debezium: $(call version,debezium,,$(DEBEZIUM_POM))
	$(UNINSTALL) && mvn -q -B -f $(DEBEZIUM_POM) dependency:copy-dependencies -DoutputDirectory=$@ -DincludeScope=runtime -DexcludeArtifactIds=protobuf-java && $(INSTALLED)

# An older librdkafka, as many applications have.
$(TOOLS)/old-librdkafka: $(call version,old-librdkafka,$(OLD_LIBRDKAFKA_VERSION) $(PYTHON_VERSION)) | $(TOOLS)/serializers
	$(UNINSTALL) && $|/bin/python -m pip install -q --no-deps --only-binary :all: --target $@ confluent-kafka==$(OLD_LIBRDKAFKA_VERSION) && $(INSTALLED)

KAFKA_POM := services/e2e/jvm/pom.xml
$(TOOLS)/kafka: $(call version,kafka,,$(KAFKA_POM))
	$(UNINSTALL) && mvn -q -B -f $(KAFKA_POM) dependency:copy-dependencies -DoutputDirectory=$@ -DincludeScope=runtime && $(INSTALLED)

SERIALIZERS := services/e2e/registry/testdata/requirements.txt
$(TOOLS)/serializers: $(call version,serializers,$(PYTHON_VERSION),$(SERIALIZERS))
	$(UNINSTALL) && micromamba create -q -y -p $@ -c conda-forge python=$(PYTHON_VERSION) pip && \
		$@/bin/python -m pip install -q --no-deps --only-binary :all: -r $(SERIALIZERS) && $(INSTALLED)

$(TOOLS)/browser: $(call version,browser,$(BROWSER_PACKAGES))
	$(UNINSTALL) && npm install --prefix $@ --ignore-scripts $(BROWSER_PACKAGES) && $(INSTALLED)

$(TOOLS)/chancery-%:
	@old=$$(mktemp -d) && trap 'rm -rf $$old' EXIT && git archive -o $$old/source.tar $* && tar -xf $$old/source.tar -C $$old && \
		$(STATIC) go -C $$old build -o $@ ./services/cmd/chancery

$(TOOLS)/coredns: $(call version,coredns,$(COREDNS_VERSION))
	$(UNINSTALL) && micromamba create -q -y -p $@ -c conda-forge coredns=$(COREDNS_VERSION) && $(INSTALLED)

$(TOOLS)/helm: $(call version,helm,$(HELM_VERSION))
	$(UNINSTALL) && micromamba create -q -y -p $@ -c conda-forge kubernetes-helm=$(HELM_VERSION) && $(INSTALLED)

ci-setup: ## Debian's packages that most steps of the checks need, and their test runner
	@.ci/install gcc:gcc curl:curl node:nodejs npm:npm mount:mount openssl:openssl ip:iproute2 nsenter:util-linux \
		javac:default-jdk-headless mvn:maven jq:jq chromium:chromium promtool:prometheus
	GOBIN=$(TOOLS) $(STATIC) go install gotest.tools/gotestsum@$(GOTESTSUM_VERSION)

ci-downloads: site-packages $(addprefix $(TOOLS)/,buf golangci-lint browser serializers helm minio-$(MINIO_VERSION) kafka) ## what the later steps of .ci/run download

ci-builds: s3-server $(TOOLS)/chancery-$(LAST_RELEASE) $(TOOLS)/$(LAST_RELEASE).deb ## what the later steps of .ci/run build

.PHONY: s3-server ci-setup ci-downloads ci-builds
