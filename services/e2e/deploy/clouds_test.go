//go:build deploy && linux

package deploy

import (
	"strings"
	"testing"
)

const (
	withTenants = `--set-json=tenants={"enabled":true,"list":[{"name":"acme","passwordSecret":"acme-admin","config":{"max.local.bytes":5000000000}}]}`
	withPreview = `--set-json=recovery={"enabled":true,"existingSecret":"keys","restore":{"enabled":true,"preview":true}}`
)

// inCloud returns the flags for a large, secured release with a cloud's example values.
func inCloud(name string, more ...string) []string {
	return append([]string{values("large"), values("locked-down"), values(name), withExternal}, more...)
}

func template(t *testing.T, chart string, flags ...string) string {
	t.Helper()
	return run(t, "helm", append([]string{"template", "chancery", chart, "--namespace=default"}, flags...)...)
}

func notesOf(t *testing.T, flags ...string) string {
	t.Helper()
	_, text, _ := strings.Cut(run(t, "helm", append([]string{"install", "chancery", chart, "--dry-run=client"}, flags...)...), "\nNOTES:")
	return text
}

func lacks(t *testing.T, what, got string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if strings.Contains(got, text) {
			t.Errorf("%s: got %q, want none", what, text)
		}
	}
}

func TestChartFitsCloudsInCI(t *testing.T) {
	eks := template(t, chart, inCloud("eks", "--set=tls.externalIssuerRef.name=public")...)
	contains(t, "EKS", eks, `dnsNames: ["kafka.example"]`, `issuerRef: {"name":"public"}`, "path: external.pem",
		"listener.name.external.ssl.keystore.location=/etc/chancery/secrets/external.pem\n", "minReadySeconds: 300",
		`loadBalancerClass: "service.k8s.aws/nlb"`, "storage: 64Gi", "port: 80\n", "minDomains: 3", "kind: PersistentVolumeClaim",
		"shutdown.delay.ms=180000\n", "terminationGracePeriodSeconds: 255\n", `healthcheck-path":"/readyz?stopping=200"`)
	lacks(t, "EKS", eks, "emptyDir", "ephemeral-storage")

	gke := template(t, chart, inCloud("gke")...)
	contains(t, "GKE", gke, "kind: PodMonitoring", "kind: Rules", "dnsNames: [storaged.chancery, localhost]", "resourceNames: [chancery-monitor-tls]")
	lacks(t, "GKE", gke, "coreos.com")

	autopilot := template(t, chart, inCloud("gke", "--set=monitoring.collectorNamespace=gke-gmp-system")...)
	contains(t, "Autopilot", autopilot, "namespace: gke-gmp-system}", `{"kubernetes.io/metadata.name":"gke-gmp-system"}`)

	openShift := template(t, chart, inCloud("openshift", "--set=console.ingress.enabled=true,console.ingress.host=console.example")...)
	contains(t, "OpenShift", openShift, `"ephemeral-storage":"58Gi"`, "minReadySeconds: 30",
		`termination":"reencrypt"`, `destination-ca-certificate-secret":"chancery-ca"`, "secretName: chancery-ca\n")
	lacks(t, "OpenShift", openShift, "10001")
	if got, want := strings.Count(openShift, "{port: 5353, protocol: UDP}"), strings.Count(openShift, "kind: NetworkPolicy"); got != want {
		t.Errorf("%d network policies allow OpenShift's DNS, want all %d", got, want)
	}

	azure := template(t, chart, values("large"), "--set=monitoring.provider=azure,tiering.resources.limits.ephemeral-storage=20Gi")
	contains(t, "Azure", azure, "apiVersion: azmonitoring.coreos.com/v1\nkind: ServiceMonitor")
	lacks(t, "Azure", azure, "PrometheusRule", `"ephemeral-storage":"58Gi"`)
}

func TestChartGivesCompactionADiskInCI(t *testing.T) {
	const scratch = "{name: TMPDIR, value: /var/lib/chancery/cache}"
	withoutCache := template(t, chart, values("large"), "--set=tiering.cacheGiB=0")
	contains(t, "without a cache", withoutCache, scratch, "mountPath: /var/lib/chancery/cache}", "emptyDir: {sizeLimit: 9Gi}", `"ephemeral-storage":"8Gi"`)
	lacks(t, "without a cache", withoutCache, "remote.log.compaction.dir=", "cache.disk.path=")
	lacks(t, "without either", template(t, chart, values("large"), "--set=tiering.cacheGiB=0,tiering.scratchGiB=0"), "TMPDIR", "emptyDir")
	lacks(t, "with its own directory", template(t, chart, values("large"), "--set=tiering.env[0].name=TMPDIR,tiering.env[0].value=/own"), scratch)
}

func TestChartTenantsInCI(t *testing.T) {
	got := template(t, chart, values("locked-down"), withExternal, withRegistry, withTenants, "--set=networkPolicy.tenants[0].ipBlock.cidr=192.0.2.0/24")
	contains(t, "a release with tenants", got, "tenant.listener.names=TENANTS,EXTERNAL_TENANTS\n",
		",TENANTS://:9095,EXTERNAL_TENANTS://:9096\n", ",EXTERNAL_TENANTS://kafka.example:9095\n", ",TENANTS:SASL_SSL,EXTERNAL_TENANTS:SASL_SSL\n",
		"port: 9095, targetPort: ext-tenants}", "{name: ext-tenants, containerPort: 9096}", "https://kafka.example:9683\n",
		`["tenants","create","acme","--user=admin",`, `"--output=name","--keep-password","max.local.bytes=5000000000"`, `name: "acme-admin"`)
	older := template(t, chart, values("locked-down"), withTenants, "--set=image.tag=1.1.0", "--show-only=templates/tenants.yaml")
	lacks(t, "the Jobs with the last release's image", older, "--keep-password", "post-upgrade")
	for port, want := range map[string]bool{"9092": false, "9094": false, "9681": false, "9095": true, "9096": true, "9683": true, "9684": true} {
		_, rule, _ := strings.Cut(got, "- ports: [{port: "+port+"}]\n      from:")
		peers, _, _ := strings.Cut(rule, "\n")
		if strings.Contains(peers, "192.0.2.0/24") != want {
			t.Errorf("port %s admits %s; want the tenants' network among them: %t", port, peers, want)
		}
	}
}

func TestChartPreviewsARestoreInCI(t *testing.T) {
	flags := inCloud("gke", withPreview, withTenants)
	lacks(t, "a preview", template(t, chart, flags...), "\nkind: StatefulSet", "\nkind: Deployment", "chancery-tenant-0")
	job := template(t, chart, append(flags, "--show-only=templates/preview.yaml")...)
	contains(t, "its Job", job, "- preview-restore\n", "rsm.config.bucket=YOUR-BUCKET\n", "secretName: keys", "name: chancery-store",
		"serviceAccountName: chancery-controller", "name: POD_INDEX", "port: 443")
	lacks(t, "its Job", job, "name: disk0", "Probe", "component: controller")
}

func TestChartWarnsInCI(t *testing.T) {
	t.Run("load balancers", testLoadBalancerWarnings)
	warnings := []string{"quota.scope", "no monitors", "zones.count"}
	contains(t, "the notes", notesOf(t, "--set=gateway.autoscaling.enabled=true,zones.enabled=true"), warnings...)
	contains(t, "the notes for GKE", notesOf(t, inCloud("gke", "--set=zones.enabled=false")...), "nobody from outside", "without zones.enabled")
	contains(t, "the notes for pointless values", notesOf(t, setting("config", "num.io.threads", 8), "--set=auth.existingSecret=users"),
		"num.io.threads in config: Goroutines", "auth.existingSecret needs auth.enabled")
	contains(t, "the notes for EKS", notesOf(t, inCloud("eks", withBrokerPorts)...), "health checks on port 9644", "ports 9300 to 9308 of kafka.example")
	lacks(t, "the notes for the large values", notesOf(t, values("large")), "zones.count")
	lacks(t, "the notes for the defaults", notesOf(t), "have no effect", "latest")
	contains(t, "the notes for an own repository", notesOf(t, "--set=image.repository=example.com/own"), `the tag "latest"`)
	complete := notesOf(t, inCloud("gke", "--set=networkPolicy.clients[0].ipBlock.cidr=192.0.2.0/24")...)
	lacks(t, "the notes for complete values", complete, append(warnings, "nobody from outside")...)
}

func testLoadBalancerWarnings(t *testing.T) {
	const (
		threeRanges = "10.1.0.0/16,10.2.0.0/16,10.3.0.0/16"
		fourRanges  = "--set=gateway.external.sourceRanges={" + threeRanges + ",10.4.0.0/16}"
	)
	for _, c := range []struct {
		name    string
		flags   []string
		warning string
	}{
		{"four ranges", inCloud("eks", withTenants, fourRanges), "needs 80 rules, for 20 ports and 4 source ranges"},
		{"annotated ranges", inCloud("eks", withTenants, withRegistry, annotate("load-balancer-source-ranges", threeRanges)), "needs 66 rules"},
		{"exactly the quota, and IPv6", inCloud("eks", withTenants, "--set=gateway.external.sourceRanges={"+threeRanges+",fd00::/8}"), ""},
		{"an own group", inCloud("eks", withTenants, fourRanges, annotate("aws-load-balancer-security-groups", "sg-1")), ""},
		{"no load balancer", inCloud("eks", withTenants, fourRanges, "--set=gateway.external.serviceType=ClusterIP"), ""},
		{"five ports", inCloud("gke", "--set=storage.replicas=4"), "six ports. It has 5."},
		{"six ports", inCloud("gke", "--set=storage.replicas=4,gateway.brokerPorts.spare=1"), ""},
		{"ports that never change", inCloud("gke", withBrokerHosts), ""},
		{"not internal", []string{values("production"), withExternal + ",gateway.external.loadBalancerClass=networking.gke.io/l4-regional-external"}, "Keep the sum"},
	} {
		notes := notesOf(t, append(c.flags, withBrokerPorts)...)
		if c.warning == "" {
			lacks(t, c.name, notes, "security group", "forwarding rule")
		} else {
			contains(t, c.name, notes, c.warning)
		}
	}
}

func annotate(name, value string) string {
	return setting("gateway.external.annotations", "service.beta.kubernetes.io/"+name, strings.ReplaceAll(value, ",", `\,`))
}
