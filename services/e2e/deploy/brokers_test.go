//go:build deploy && linux

package deploy

import (
	"strings"
	"testing"
)

const (
	withBrokerPorts = "--set=gateway.brokerPorts.enabled=true"
	withBrokerHosts = "--set=gateway.external.brokerHosts=true"
)

func TestChartGivesBrokersAddressesInCI(t *testing.T) {
	render := func(flags ...string) string {
		return template(t, chart, append([]string{values("locked-down"), withExternal, withTenants}, flags...)...)
	}
	for _, name := range []string{"eks", "gke", "openshift"} {
		lacks(t, "the values for "+name, template(t, chart, inCloud(name, values("small"))...), "broker.ports", "broker.host", "endPort")
	}
	// This is what --reuse-values makes of a release that had no such section.
	contains(t, "ports without defaults", template(t, withReleasedDefaults(t, oldestChart), withBrokerPorts), "broker.ports=INTERNAL:9200-9249\n", "port: 9202,")

	three := render(withBrokerPorts)
	contains(t, "ports", three, "broker.ports=INTERNAL:9200-9249,EXTERNAL:9300-9349,TENANTS:9400-9449,EXTERNAL_TENANTS:9500-9549\n",
		"{name: kafka-2, port: 9202, targetPort: 9202, appProtocol: tcp}", "{name: kafka-0, port: 9300, targetPort: 9300}",
		"{name: tenants-1, port: 9401,", "{name: tenants-2, port: 9502,",
		"[{port: 9095}, {port: 9400, endPort: 9449}]\n      from:", "[{port: 9092}, {port: 9200, endPort: 9249}]\n      to:")
	lacks(t, "ports", three, "9203")
	contains(t, "spare ports", render(withBrokerPorts, "--set=gateway.brokerPorts.spare=2"), "port: 9204,", "port: 9504,")

	var changed []string
	for document := range strings.SplitSeq(render(withBrokerPorts, "--set=storage.replicas=4"), "\n---\n") {
		if _, kind, _ := strings.Cut(document, "\nkind: "); !strings.Contains(three, document) {
			changed = append(changed, strings.Fields(kind)[0], strings.Fields(kind)[3])
		}
	}
	if got, want := strings.Join(changed, " "), "Service chancery Service chancery-external StatefulSet chancery-storage Job chancery-resize"; got != want {
		t.Errorf("a fourth node changes %q, want %q", got, want)
	}

	hosts := render(withBrokerPorts, withBrokerHosts, "--set=tls.externalIssuerRef.name=public,gateway.external.serviceType=ClusterIP")
	contains(t, "hosts", hosts, "broker.ports=INTERNAL:9200-9249,TENANTS:9400-9449\n", "broker.host.prefixes=EXTERNAL:b{id}.,EXTERNAL_TENANTS:b{id}.\n",
		"- '*.kafka.example'\n", `dnsNames: ["kafka.example","*.kafka.example"]`)
	lacks(t, "hosts", hosts, "9300", "9500", "LoadBalancer", "externalTrafficPolicy")

	// The load balancer has room for exactly these.
	contains(t, "EKS", template(t, chart, inCloud("eks", withTenants, withBrokerPorts, "--set=storage.replicas=24")...), "port: 9523,")
}
