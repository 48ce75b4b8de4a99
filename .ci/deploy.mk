# The packages, the chart and the alerts, and their tests.

ARCHS ?= amd64 arm64
dist: ## packages, images, SBOMs and checksums for Linux, in dist/
	rm -rf dist
	$(STATIC) go -C deploy/dist run . -archs "$(ARCHS)" -epoch $${SOURCE_DATE_EPOCH:-$$(git log -1 --format=%ct 2>/dev/null || echo 1)}

# The chart's custom resources are validated against the definitions in these modules.
CRD_MODULES := github.com/cert-manager/cert-manager@v1.21.3 github.com/prometheus-operator/prometheus-operator@v0.85.0
test-deploy: ARCHS = $(shell go env GOARCH)
test-deploy: dist $(TOOLS)/deploy/crds s3-server ## packages, examples and the chart; needs Linux, root, micromamba, dpkg, rpm and systemd's tools
	$(STATIC) go -C deploy/dist test ./...
	PATH="$(TOOLS)/deploy/bin:$$PATH" go test -count=1 -tags $(PURE_GO),deploy -timeout $(TIMEOUT) -v ./services/e2e/deploy

test-chart: $(TOOLS)/helm ## CI's part of test-deploy: what the chart renders and what it refuses; needs Linux, root and micromamba
	PATH="$</bin:$$PATH" $(GO_TEST) -count=1 -tags $(PURE_GO),deploy -timeout $(TIMEOUT) -run 'InCI$$' ./services/e2e/deploy

test-kubelet: ARCHS = amd64
test-kubelet: $(TOOLS)/guest/root.ext4 $(TOOLS)/coredns dist ## the chart and the image under a real kubelet, in qemu; needs Debian 12 on amd64, root and micromamba
	PATH="$(TOOLS)/deploy/bin:$(TOOLS)/coredns/bin:$$PATH" $(STATIC) go test -count=1 -tags $(PURE_GO),deploy -timeout $(TIMEOUT) -v -run '^TestRealKubelet' \
		./services/e2e/deploy -args -guest $(<D)

guest-packages:
	@.ci/install qemu-system-x86_64:qemu-system-x86 mke2fs:e2fsprogs ip:iproute2 openssl:openssl

GUEST := services/e2e/deploy/testdata/guest
$(TOOLS)/guest/root.ext4: $(shell find $(GUEST) -type f) $(TOOLS)/deploy/crds | guest-packages
	$(GUEST)/build $(TOOLS)/deploy/bin $(@D)

DEPLOY_PACKAGES := kubernetes-server=1.34 kubernetes-client=1.34 kubernetes-helm=$(HELM_VERSION) etcd=3.4 crane=0.21 syft=1.44 docker-compose=5.5
$(TOOLS)/deploy/crds: $(call version,deploy,$(DEPLOY_PACKAGES) $(CRD_MODULES))
	$(UNINSTALL) $(@D) && micromamba create -y -p $(@D) -c conda-forge $(DEPLOY_PACKAGES)
	cd / && go mod download $(CRD_MODULES)
	cd "$$(go env GOMODCACHE)" && install -D -m 644 -t $@ $$(find $(CRD_MODULES) -type f | \
		grep -E '(deploy/crds|example/prometheus-operator-crd)/.*_(certificates|issuers|servicemonitors|prometheusrules)\.yaml$$')
	$(INSTALLED)

# $(call deb,SOURCE,FILE,FLAGS) packs a tree for this machine, with that tree's own program.
deb = out=$$(mktemp -d) && $(STATIC) go -C $(1)/deploy/dist run . -archs $$(go env GOARCH) $(3) -epoch 1 -out $$out && mv $$out/*.deb $(2) && rm -r $$out
$(TOOLS)/%.deb:
	@old=$$(mktemp -d) && trap 'rm -rf $$old' EXIT && git archive -o $$old/source.tar $* && tar -xf $$old/source.tar -C $$old && $(call deb,$$old,$@)

# A test that makes machines with services/testkit/site has these prerequisites, flags of go test, and flags of its own.
SITE       = site-packages bin/chancery.deb $(TOOLS)/$(LAST_RELEASE).deb
SITE_EXEC  = -exec 'unshare --net --mount --pid --mount-proc --kill-child'
SITE_FLAGS = -package $(CURDIR)/bin/chancery.deb -last-package $(TOOLS)/$(LAST_RELEASE).deb
site-packages:
	@PATH="$$PATH:/usr/sbin" .ci/install systemd-nspawn:systemd-container sshd:openssh-server ssh:openssh-client haproxy:haproxy sudo:sudo ip:iproute2 java:default-jdk-headless

bin/chancery.deb: build
	@$(call deb,$(CURDIR),$(CURDIR)/$@,-only deb)

test-machines: $(SITE) $(addprefix $(TOOLS)/,kafka serializers minio-$(MINIO_VERSION)) ## a cluster's life with chancery deploy, on machines with systemd, sshd and HAProxy; takes SHORT=1 and SEED; needs Debian, root and micromamba
	PATH="$$PATH:/usr/sbin" $(STATIC) $(CLUSTER_TEST) -tags $(PURE_GO),machines -v $(if $(filter 1,$(SHORT)),-short) \
		$(SITE_EXEC) ./services/e2e/machines -args -tools $(TOOLS) $(SITE_FLAGS) -seed $(CHOSEN_SEED)

test-machines-short: ## CI's part of test-machines
	@$(MAKE) --no-print-directory test-machines SHORT=1

test-alerts: ## every alert rule, a rolling restart, and the recording rules; needs Prometheus and its promtool
	$(STATIC) $(GO_TEST) -count=1 -timeout $(TIMEOUT) -tags $(PURE_GO),promtool ./deploy/monitoring

.PHONY: site-packages test-machines test-machines-short dist test-deploy test-chart test-kubelet guest-packages test-alerts
