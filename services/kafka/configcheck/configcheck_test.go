package configcheck

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// settings returns the first key, and all values.
func settings(text string) (first string, values map[string]string) {
	values = map[string]string{}
	for _, pair := range strings.Fields(text) {
		key, value, _ := strings.Cut(pair, "=")
		values[key] = value
	}
	first, _, _ = strings.Cut(text, "=")
	return first, values
}

func checkReason(t *testing.T, what, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("%s: got the reason %q, want %q", what, got, want)
	}
}

func TestProcess(t *testing.T) {
	for text, want := range map[string]string{
		"num.partitions=3":                                                         "",
		"num.io.threads=8":                                                         "GOMAXPROCS",
		"log.retention.hours=1":                                                    "",
		"log.retention.hours=1 log.retention.ms=5":                                 "log.retention.ms overrides",
		"super.users=User:a":                                                       "",
		"allow.everyone.if.no.acl.found=true":                                      "",
		"log.cleaner.enable=false":                                                 "",
		"log.cleaner.threads=2 log.cleaner.enable=false":                           "log.cleaner.enable=true",
		"grpc.listeners=a:1":                                                       "within the process",
		"ssl.keystore.location=k":                                                  "",
		"ssl.client.auth=required":                                                 "only with the prefix",
		"listener.name.out.ssl.client.auth=required":                               "",
		"listener.name.OUT.ssl.client.auth=required":                               "no such listener",
		"listener.name.in.ssl.client.auth=required":                                "SSL or SASL_SSL",
		"listener.name.in.num.partitions=2":                                        "Use num.partitions",
		"sasl.jaas.config=x sasl.enabled.mechanisms=PLAIN":                         "MECHANISM",
		"listener.name.out.plain.sasl.jaas.config=x sasl.enabled.mechanisms=PLAIN": "",
		"sasl.oauthbearer.expected.issuer=x sasl.enabled.mechanisms=PLAIN":         "OAUTHBEARER",
		"remote.log.metadata.topic.min.isr=1":                                      "mean rlmm.config.remote.log.metadata.topic.min.isr",
	} {
		key, values := settings(text)
		p := Process{configdef.NewNode(values), "all", map[string]string{"in": "PLAINTEXT", "out": "SASL_SSL"}}
		checkReason(t, text, p.WhyNoEffect(key), want)
	}
}

func TestServicesDoNotJudgeEachOthersSwitches(t *testing.T) {
	_, values := settings("ssl.keystore.location=k console.read.only=true recovery.points.interval.ms=500")
	for key := range values {
		checkReason(t, key, Process{Node: configdef.NewNode(values), Service: "storaged"}.WhyNoEffect(key), "")
	}
}

func TestDynamic(t *testing.T) {
	for key, want := range map[string]string{
		"max.connections": "", "listener.name.a.ssl.keystore.location": "", "listeners": "restart", "super.users": "restart",
		"balancer.mode": "set cluster", "listener.name.a.max.conections": "mean listener.name.a.max.connections",
	} {
		checkReason(t, key, Broker(key, true), want)
	}
	checkReason(t, "balancer.mode of the cluster", Broker("balancer.mode", false), "")
	checkReason(t, "a group", Group("streams.num.warmup.replicas"), "standby")
	for text, want := range map[string]string{
		"local.retention.ms=1":                                                                  "remote.storage.enable=true",
		"local.retention.ms=1 remote.storage.enable=TRUE":                                       "",
		"retention.ms=1 cleanup.policy=compact":                                                 "cleanup.policy=delete",
		"retention.ms=-1 cleanup.policy=compact":                                                "",
		"retention.ms=1 cleanup.policy=compact,delete":                                          "",
		"retention.ms=1 cleanup.policy=compact remote.storage.enable=true":                      "",
		"retention.ms=2 cleanup.policy=compact remote.storage.enable=true local.retention.ms=1": "cleanup.policy=delete",
		"min.compaction.lag.ms=1":                                                               "",
		"compression.zstd.level=1 compression.type=gzip":                                        "compression.type=zstd",
	} {
		checkReason(t, text, Topic(settings(text)), want)
	}
}
