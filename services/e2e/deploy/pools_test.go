//go:build deploy && linux

package deploy

import (
	"os/exec"
	"strings"
	"testing"
)

const withGold = "--set=pools.gold.storage.replicas=3,pools.gold.storage.firstId=20,pools.gold.gateway.replicas=2"

// documentsOf returns a release's objects by their kind and name.
func documentsOf(t *testing.T, flags ...string) map[string]string {
	documents := map[string]string{}
	for document := range strings.SplitSeq(template(t, chart, flags...), "\n---\n") {
		if _, rest, found := strings.Cut(document, "\nkind: "); found {
			words := strings.Fields(rest)
			documents[words[0]+" "+words[3]] = strings.TrimSpace(document)
		}
	}
	return documents
}

func TestChartGivesEachPoolItsOwnObjectsInCI(t *testing.T) {
	common := []string{
		values("locked-down"), withExternal, withTenants, withBrokerPorts, "--set=gateway.autoscaling.enabled=true,storage.nodeSelector.disk=plain",
	}
	before := documentsOf(t, common...)
	all := documentsOf(t, append(common, withGold,
		"--set=pools.gold.storage.persistence.storageClass=fast,pools.gold.storage.nodeSelector.tier=gold",
		"--set=pools.gold.gateway.external.host=gold.example,pools.gold.gateway.autoscaling.maxReplicas=7",
		"--set=pools.inner.gateway.external.enabled=false,pools.inner.gateway.autoscaling.enabled=false")...)
	for name, wants := range map[string][]string{
		"StatefulSet chancery-storage-gold": {
			"ordinals: {start: 20}", "node.pool=gold\n", `component":"storage-gold"`, `storageClassName: "fast"`, "storage: 100Gi", `nodeSelector: {"tier":"gold"}`,
		},
		"Deployment chancery-gateway-gold":  {"node.pool=gold\n", "INTERNAL://chancery-pool-gold.", "EXTERNAL://gold.example:9094", "listener.pem"},
		"Deployment chancery-gateway-inner": {"replicas: 2\n", "listeners=INTERNAL://:9092,TENANTS://:9095\n"},

		"HorizontalPodAutoscaler chancery-gateway-gold": {"name: chancery-gateway-gold}", "maxReplicas: 7"},
		"PodDisruptionBudget chancery-storage-gold":     {`component":"storage-gold"`},
		"NetworkPolicy chancery-gateway-gold":           {"{port: 9400, endPort: 9449}"},

		"Service chancery":               {"port: 9202,", "port: 9220,", "port: 9422,"},
		"Service chancery-pool-gold":     {`component":"gateway-gold"`, "port: 9200,", "port: 9222,"},
		"Service chancery-external-gold": {`component":"gateway-gold"`, "port: 9300,", "port: 9322,"},
		"Certificate chancery-listener":  {"- chancery-pool-gold\n", "- chancery-pool-inner\n", "- gold.example\n", "- kafka.example\n"},
		"Job chancery-resize-gold":       {`["nodes","resize","23","--pool=gold","--execute","--next-host=chancery-storage-gold-23.chancery-storage-gold.`},
	} {
		contains(t, name, all[name], wants...)
	}
	lacks(t, "the clients' Service", all["Service chancery"], "9203", "9219", "9223")
	lacks(t, "a pool without a load balancer or an autoscaler", all["Service chancery-external-inner"]+all["HorizontalPodAutoscaler chancery-gateway-inner"], "kind")
	contains(t, "the update guard", template(t, chart, withGold), "name: pod.chancery-storage-gold.")
	for name, document := range before {
		if kind := strings.Fields(name)[0]; kind != "Service" && kind != "Certificate" && all[name] != document {
			t.Errorf("a pool changes %s, want nothing of the others to restart", name)
		}
	}
	lacks(t, "a pool that is set to null", template(t, chart, withGold, "--set=pools.gold=null"), "gold")
}

func TestChartRefusesMistakesInPoolsInCI(t *testing.T) {
	for flags, want := range map[string]string{
		"--set=pools.gold.storage.replicas=3":                                                    "firstId",
		"--set=storage.firstId=3":                                                                "firstId",
		"--set=pools.default.gateway.replicas=3":                                                 "default",
		"--set=pools.gold.storge.replicas=3":                                                     "storge",
		"--set=pools.gold.gateway.brokerPorts.enabled=true":                                      "brokerPorts",
		withGold + ",storage.replicas=21":                                                        "storage would have the ids 0 to 20, but chancery-storage-gold has some",
		withGold + ",pools.iron.storage.firstId=22":                                              "pools.gold.storage would have the ids 20 to 22",
		withGold + ",pools.gold.gateway.autoscaling.enabled=true,pools.gold.gateway.replicas=11": "pools.gold: gateway.autoscaling requires",
		withGold + ",gateway.brokerPorts.maxNodes=22 " + withBrokerPorts:                         "need 23 ports",
		withGold + ",gateway.external.allowAnonymous=true " + withExternal:                       "pools.gold.gateway.external.host is that of gateway",
		withGold + " " + setting("pools.gold.storage.config", "log.retention.ms", 1):             "applies to the whole cluster",
		withGold + " " + setting("pools.gold.storage.config", "logXdirs", 1):                     "pools.gold.storage.config: unknown key",
		setting("storage.config", "node.pool", "gold"):                                           "describe the pool in pools",
	} {
		out, err := exec.Command("helm", append([]string{"template", "chancery", chart}, strings.Fields(flags)...)...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: got %v and %.300q, want a refusal with %q", flags, err, out, want)
		}
	}
}
