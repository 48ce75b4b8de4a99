//go:build deploy && linux

package deploy

import (
	"math"
	"os/exec"
	"strings"
	"testing"
)

const (
	withRegistry = "--set=schemaRegistry.enabled=true"
	withExternal = "--set=gateway.external.enabled=true,gateway.external.host=kafka.example"
)

func TestChartRefusesMistakesInCI(t *testing.T) {
	locked := values("locked-down") + " "
	ports := withBrokerPorts + ",gateway.brokerPorts."
	eks := strings.Join(inCloud("eks", withTenants, withBrokerPorts), " ")
	for flags, want := range map[string]string{
		ports + "maxNodes=2":                            "need 3 ports",
		ports + "first.internal=9050":                   "range 9050-9099 of first.internal contains port",
		ports + "first.internal=65500":                  "beyond port 65535",
		ports + "first.inside=9050":                     "inside",
		eks + " --set=gateway.brokerPorts.maxNodes=101": "overlaps",
		eks + " --set=gateway.external.port=9310":       "contains port 9310",
		eks + " --set=storage.replicas=25":              "52 ports",
		withBrokerPorts + " " + setting("gateway.config", "broker.ports", "INTERNAL:7000-7009"): "gateway.brokerPorts.first",
		eks + " " + withBrokerHosts + " --set=gateway.external.host=10.0.0.1":                   "not an IP address",
		withBrokerHosts + " " + withExternal + ",gateway.external.allowAnonymous=true":          "brokerHosts requires tls.enabled",
		setting("config", "shutdown.timeout.ms", "5M"):                                          "expected a number of milliseconds",
		"--set=gatway.replicas=3":                                                  "gatway",
		"--set=storage.persistence.sise=1Gi":                                       "sise",
		"--set=storage.nodeSelecter.a=b":                                           "nodeSelecter",
		"--set=pods.onePerNode=often":                                              "onePerNode",
		"--set=gateway.resources.requests.cpus=1":                                  "cpus",
		"--set=networkPolicy.clients[0].podSelector.matchLabel.a=b":                "matchLabel",
		"--set=controller.replicas=2":                                              "/controller/replicas",
		setting("config", "log.retention.huors", 1):                                "config: unknown key log.retention.huors; did you mean log.retention.hours?",
		setting("storage.config", "logXdirs", 1):                                   "storage.config: unknown key logXdirs",
		setting("config", "log.retention.ms", math.MaxInt64):                       "maximum",
		setting("config", "authorizer.class.name", "A"):                            "cluster.ssl.mode: plaintext",
		setting("gateway.config", "authorizer.class.name", "A"):                    "gateway has authorizer.class.name",
		locked + setting("config", "cluster.ssl.mode", "plaintext"):                "certificates unused",
		"--set=auth.enabled=true":                                                  "requires tls.enabled",
		"--set=console.ingress.enabled=true":                                       "auth.enabled",
		"--set=tiering.enabled=true":                                               "requires rsm.config.bucket",
		"--set=gateway.external.enabled=true,gateway.external.host=kafka.example":  "allowAnonymous",
		"--set=tenants.enabled=true":                                               "requires auth.enabled",
		"--set=tls.externalIssuerRef.name=public":                                  "requires tls.enabled",
		"--set=recovery.restore.preview=true":                                      "requires recovery.restore.enabled",
		"--set=recovery.enabled=true":                                              "requires tiering.enabled",
		"--set=recovery.restore.enabled=true":                                      "requires recovery.enabled",
		"--set=schemaRegistry.enable=true":                                         "enable",
		locked + withRegistry + " " + withExternal + ",gateway.external.port=9681": "choose another",
		values("large") + " --set=gateway.replicas=31":                             "maxReplicas",
		values("large") + " " + values("locked-down"):                              "tiering.egress",
		locked + "--set=tls.externalIssuerRef.kind=ClusterIssuer":                  "the issuer's name",
		locked + "--set=mirroring.enabled=true":                                    "mirroring.egress",
	} {
		out, err := exec.Command("helm", append([]string{"template", chart}, strings.Fields(flags)...)...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: got %v and %.300q, want a refusal with %q", flags, err, out, want)
		}
	}
}

func TestChartSettingsInCI(t *testing.T) {
	t.Run("cluster-wide keys", testClusterWideKeys)
	t.Run("production", testProductionValues)
	for flag, want := range map[string]string{
		`--set-json=config={"log.retention.ms":604800000}`:                        "log.retention.ms=604800000\n",
		`--set-json=gateway.config={"shutdown.delay.ms":0}`:                       "shutdown.delay.ms=0\n",
		`--set-json=config={"listener.name.a.ssl.keystore.key":"a\\b\nc"}`:        `ssl.keystore.key=a\\b\nc`,
		`--set-json=storage.config={"shutdown.timeout.ms":1200000}`:               "terminationGracePeriodSeconds: 1215\n",
		setting("storage.config", "shutdown.timeout.ms", "5m"):                    "terminationGracePeriodSeconds: 315\n",
		setting("gateway.config", "shutdown.delay.ms", "1.5 min 500ms"):           "terminationGracePeriodSeconds: 166\n",
		`--set-json=gateway.config={"shutdown.delay.ms":"${env:DELAY}"}`:          "terminationGracePeriodSeconds: 3675\n",
		`--set-json=storage.config={"shutdown.timeout.ms":"9223372036854775807"}`: "terminationGracePeriodSeconds: 31449615\n",
		"--set=storage.replicas=4":                                                "unhealthyPodEvictionPolicy: AlwaysAllow",
		"--set=network.ipFamily=IPv6":                                             "advertised.grpc.listeners=[${env:POD_IP}]:9090\n",
		"--show-only=templates/workloads.yaml":                                    "{name: grpc, port: 9090, targetPort: grpc, appProtocol: tcp}\n    - {name: quorum, port: 9093,",
		"--set=storage.replicas=1":                                                "offsets.topic.replication.factor=1\n",
		"--set=storage.imageTag=next":                                             "localhost/chancery:next",
	} {
		contains(t, flag, run(t, "helm", "template", chart, flag), want)
	}
}

func TestChartSchemaRegistryInCI(t *testing.T) {
	render := func(flags ...string) string {
		return run(t, "helm", append([]string{"template", "chancery", chart, "--namespace=shop"}, flags...)...)
	}
	for _, off := range []string{"--set=schemaRegistry.enabled=false", "--set=schemaRegistry=null"} {
		if got := render(values("locked-down"), withExternal, off); strings.Contains(got, "schema.registry") || strings.Contains(got, "9681") {
			t.Errorf("with %s the chart has the registry's settings or port, want neither", off)
		}
	}
	contains(t, "the registry without TLS", render(withRegistry, "--set=network.bindToPodIP=true"),
		"schema.registry.listeners=http://${env:POD_IP}:9681\n", "schema.registry.listener.names=INTERNAL\n",
		"schema.registry.advertised.listeners=http://chancery.shop.svc.cluster.local:9681\n",
		"{name: schemas, port: 9681, targetPort: schemas, appProtocol: http}", "{name: schemas, containerPort: 9681}")
	contains(t, "the locked-down registry", render(values("locked-down"), withRegistry, withExternal),
		"schema.registry.listeners=https://:9681,https://:9682\n", "schema.registry.listener.names=INTERNAL,EXTERNAL\n",
		"schema.registry.advertised.listeners=https://chancery.shop.svc.cluster.local:9681,https://kafka.example:9681\n",
		"{name: schemas, port: 9681, targetPort: ext-schemas}", "{name: ext-schemas, containerPort: 9682}",
		"- ports: [{port: 9681}]\n      from:", "- ports: [{port: 9682}]\n      from:", "{port: 9094}, {port: 9681}]\n      to:")
}

func TestChartRestoresFromTheBucketInCI(t *testing.T) {
	workloads := func(flags ...string) (controller, others string) {
		out := run(t, "helm", append([]string{
			"template", "chancery", chart, "--show-only=templates/workloads.yaml", "--set=recovery.enabled=true,recovery.existingSecret=sealing",
			`--set-json=tiering={"enabled":true,"config":{"rsm.config.bucket":"history"},"envFrom":[{"secretRef":{"name":"store-login"}}]}`,
		}, flags...)...)
		for document := range strings.SplitSeq(out, "\n---\n") {
			if strings.Contains(document, "args: [controllerd,") {
				controller += document
			} else {
				others += document
			}
		}
		return controller, others
	}
	controller, others := workloads()
	contains(t, "a controller", controller, "recovery.points.enable=true\n", "recovery.points.key.file=/etc/chancery/recovery/keys\n",
		`secretName: "sealing"`, "mountPath: /etc/chancery/recovery")
	contains(t, "tiering", others, "recovery.points.enable=true\n")
	if strings.Contains(others, "sealing") || strings.Contains(controller, "store-login") || strings.Contains(controller, "recovery.restore") {
		t.Error("another service has the key, or the controller reaches the store without a restore")
	}
	controller, _ = workloads("--set=recovery.restore.enabled=true,storage.replicas=2,recovery.restore.at=2026-03-01T12:00:00Z")
	contains(t, "a controller that restores", controller, "recovery.restore.nodes=2\n", "recovery.restore.at=2026-03-01T12:00:00Z\n",
		"rsm.config.bucket=history\n", "remote.log.storage.manager.class.name=s3\n", "store-login")
}

func TestChartHookRunsWhereServicesDoInCI(t *testing.T) {
	render := func(flags ...string) string {
		return run(t, "helm", append([]string{"template", "chancery", chart, "--show-only=templates/resize.yaml"}, flags...)...)
	}
	contains(t, "the hook by default", render(), `resources: {"requests":{"cpu":"50m","memory":"128Mi"}}`)
	contains(t, "the hook under a quota", render("--set=gateway.resources.limits.memory=2Gi"), `"limits":{"memory":"2Gi"}`)
	contains(t, "the hook with its own limit", render("--set=storage.resizeJob.resources.limits.memory=1Gi"), `{"limits":{"memory":"1Gi"}}`)
	contains(t, "the hook on chosen nodes", render(`--set-json=pods.nodeAffinity={"preferredDuringSchedulingIgnoredDuringExecution":[]}`),
		"affinity: {nodeAffinity: ")
	contains(t, "the hook with restricted egress", render("--set=networkPolicy.enabled=true,networkPolicy.restrictEgress=true"),
		"kind: NetworkPolicy", `podSelector: {matchLabels: {"app.kubernetes.io/component":"resize"`, "- ports: [{port: 9092}]", "{port: 53, protocol: UDP}")
}

func defaultImage(t *testing.T) string {
	return "localhost/chancery:" + strings.TrimSpace(run(t, "cat", repository+"/services/cmd/chancery/VERSION"))
}

func TestChartAdaptsToVersionsInCI(t *testing.T) {
	const zones = "--set=zones.enabled=true "
	for _, c := range []struct {
		flags, text string
		want        bool
	}{
		{zones + "--kube-version=1.35.0", "trafficDistribution: PreferSameZone", true},
		{zones + "--kube-version=1.31.0", "trafficDistribution: PreferClose", true},
		{zones + "--kube-version=1.30.0", "trafficDistribution", false},
		{zones + "--kube-version=1.30.0", "topology-mode: Auto", true},
		{zones + "--set=zones.localGateways=false", "trafficDistribution", false},
		{"", "trafficDistribution", false},
		{"", defaultImage(t), true},
		{"", ":latest", false},
		{"--set=image.repository=example.com/own", "example.com/own:latest", true},
		{"", "kind: Job", true},
		{"--set=storage.allowScaleDown=true", "kind: Job", false},
	} {
		if got := strings.Contains(run(t, "helm", append([]string{"template", chart}, strings.Fields(c.flags)...)...), c.text); got != c.want {
			t.Errorf("with %q the chart has %q: got %t, want %t", c.flags, c.text, got, c.want)
		}
	}
}
