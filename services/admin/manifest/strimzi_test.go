package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
)

func strimzi(kind, name, spec string) string {
	return fmt.Sprintf("apiVersion: kafka.strimzi.io/v1beta2\nkind: %s\nmetadata: {name: %s}\nspec: %s\n", kind, name, spec)
}

func strimziRule(rule string) string {
	return strimzi(kafkaUser, "u", "{authorization: {type: simple, acls: ["+rule+"]}}")
}

const (
	scramUser = "{authentication: {type: scram-sha-512}}"
	holderOfU = "apiVersion: v1\nkind: Secret\nmetadata: {name: u}\n"
)

func TestStrimziMeansTheSameAsOurFiles(t *testing.T) {
	const listed = `apiVersion: v1
items:
- apiVersion: kafka.strimzi.io/v1
  kind: KafkaTopic
  metadata:
    annotations: {kubectl.kubernetes.io/last-applied-configuration: '{"spec":{}}'}
    creationTimestamp: null
    finalizers: [strimzi.io/topic-operator]
    labels: {strimzi.io/cluster: c}
    name: a
  spec: {config: {}, partitions: 2}
  status: {topicName: a, conditions: [{type: Ready}]}
kind: List
metadata: {resourceVersion: ""}
`
	for _, c := range [][2]string{
		{listed, "topics: {a: {partitions: 2}}"},
		{"---\n# Source: x\n---\n" + strimzi(kafkaTopic, "a", "{}") + "---\n" + strimzi(kafkaTopic, "b", "{topicName: B_1, replicas: 3}"), "topics: {a: {}, B_1: {replicas: 3}}"},
		{`{"apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaTopic", "metadata": {"name": "a"}, "spec": {"partitions": 1}}`, "topics: {a: {partitions: 1}}"},
		{
			strimzi(kafkaTopic, "a", "{config: {retention.ms: 6.048e+08, segment.bytes: 1_048_576, retention.bytes: 9223372036854775807, preallocate: yes, "+
				"unclean.leader.election.enable: false, min.cleanable.dirty.ratio: .5, cleanup.policy: [compact, delete], flush.ms: '010', compression.type: lz4}}"),
			"topics: {a: {configs: {retention.ms: 7d, segment.bytes: 1MiB, retention.bytes: 9223372036854775807, preallocate: true, " +
				"unclean.leader.election.enable: false, min.cleanable.dirty.ratio: 0.5, cleanup.policy: 'compact,delete', flush.ms: 10, compression.type: lz4}}}",
		},
		{strimzi("KAFKATOPIC", "a", "{}"), "topics: {a: {}}"},
		{strimzi(kafkaUser, "u", scramUser), "users: {u: {mechanisms: SCRAM-SHA-512}}"},
		{
			strimzi(kafkaUser, "u", "{authentication: {type: tls-external}, quotas: {producerByteRate: 1.048576e+06, controllerMutationRate: 0.5}, "+
				"authorization: {type: simple, acls: [{resource: {type: group, name: '*'}, operation: Read}]}}"),
			"quotas: [{user: CN=u, producer_byte_rate: 1MiB, controller_mutation_rate: 0.5}]\nacls: [{principal: CN=u, group: '*', operations: read}]",
		},
		{
			strimziRule("{resource: {type: transactionalId, name: t-, patternType: prefix}, operations: [Write, Describe], type: deny, host: 192.0.2.1}"),
			"acls: [{principal: u, transactional-id: t-, pattern: prefixed, operations: [write, describe], permission: deny, host: 192.0.2.1}]",
		},
		{
			strimziRule("{resource: {type: cluster, name: '*', patternType: prefix}, operations: [IdempotentWrite, DescribeConfigs]}"),
			"acls: [{principal: u, cluster: true, operations: [idempotent-write, describe-configs]}]",
		},
	} {
		got, err := parse(c[0])
		want, wantErr := parse(c[1])
		if err := errors.Join(err, wantErr); err != nil {
			t.Errorf("%s: %v", c[0], err)
		} else if got, want := format(got.declared), format(want.declared); !bytes.Equal(got, want) {
			t.Errorf("%s: got\n%swant\n%s", c[0], got, want)
		}
	}
}

func TestStrimziMistakesNameTheirCause(t *testing.T) {
	user := strimzi(kafkaUser, "u", scramUser) + "---\n"
	topic := strimzi(kafkaTopic, "a", "{}")
	labelled := func(name string) string {
		return strimzi(kafkaTopic, name+", labels: {strimzi.io/cluster: "+name+"}", "{}")
	}
	for text, want := range map[string]string{
		strimzi(kafkaTopic, "a", "{partition: 3}"):                                                `a.yaml:4: KafkaTopic "a": spec: unknown key "partition", did you mean partitions?`,
		strimzi(kafkaTopic, "a", "{config: {replicas: 3}}"):                                       "belongs beside the key config,",
		strimzi(kafkaTopic, "{{ .Values.name }}", "{}"):                                           "looks like a template",
		strimzi(kafkaTopic, "''", "{}"):                                                           "needs a name",
		strimzi("KafkaTopics", "a", "{}"):                                                         "expected one of KafkaTopic, KafkaUser",
		topic + "config: {}":                                                                      `unknown key "config"`,
		topic + topic:                                                                             `"apiVersion" is given twice`,
		topic + "---\n" + strimzi(kafkaTopic, "b", "{topicName: a}"):                              "declared twice",
		strings.Replace(topic, "kafka.strimzi.io", "platform.example.com", 1):                     "expected one of kafka.strimzi.io/v1,",
		"kind: KafkaTopic":                                                                        "apiVersion is missing",
		labelled("a") + "---\n" + labelled("b"):                                                   "one cluster at a time",
		"apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: d}":                              "nothing to apply:\na.yaml:1: Deployment \"d\" is left out",
		strimzi(kafkaUser, "u", "{authentication: {type: oauth}}"):                                "expected one of scram-sha-512, tls, tls-external",
		strimzi(kafkaUser, "u", "{authentication: {type: scram-sha-512, password: LEAK}}"):        "password: expected lines",
		strimzi(kafkaUser, "u", "{authentication: {type: tls, password: {}}}"):                    "only the type scram-sha-512",
		strimzi(kafkaUser, "u", "{authorization: {type: simple}}"):                                "acls is missing",
		strimzi(kafkaUser, "u", "{quotas: {producerByteRate: 0}}"):                                "expected a number above 0",
		strimziRule("{resource: {type: topic, name: t}}"):                                         "expected either operations",
		strimziRule("{resource: {type: topic, name: t}, operation: Read, operations: [All]}"):     "expected either operations",
		strimziRule("{resource: {type: topic}, operation: Read}"):                                 "it needs a name",
		strimziRule("{resource: {type: topic, name: t, patternType: prefixed}, operation: Read}"): "expected one of literal, prefix",
		strimziRule("{resource: {type: topic, name: t}, operation: Read, type: refuse}"):          "expected one of allow, deny",
		user + holderOfU + "data: {password: LEAK!}":                                              "not base64",
		user + holderOfU + "stringData: {pass: LEAK}":                                             `"password" is missing`,
		user + holderOfU + "stringData: {password: LEAK}\nsops: {}":                               "it is encrypted",
		user + holderOfU + "---\n" + holderOfU:                                                    "it is also at a.yaml:10",
	} {
		if _, err := parse(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "LEAK") {
			t.Errorf("%q: got %v, want an error with %q and no secret", text, err, want)
		}
	}
}

func TestStrimziPasswordsComeFromSecrets(t *testing.T) {
	named := "{authentication: {type: scram-sha-512, password: {valueFrom: {secretKeyRef: {name: u, key: k}}}}}"
	elsewhere := strings.Replace(holderOfU, "name: u", "name: u, namespace: b", 1) + "stringData: {password: other}"
	for _, c := range []struct{ user, secret, want string }{
		{strimzi(kafkaUser, "u", scramUser), holderOfU + "data: {password: c2VjcmV0}", "secret"},
		{strimzi(kafkaUser, "u, namespace: a", named), holderOfU + "data: {k: c2VjcmV0}\nstringData: {k: “007”}", "“007”"},
		{strimzi(kafkaUser, "u, namespace: a", scramUser), elsewhere, ""},
	} {
		m, err := parse(c.user, c.secret)
		if err != nil {
			t.Fatal(err)
		}
		_, err = diff(m.declared, resources{}, Options{})
		if got := m.declared[id{User, "u"}].password.text; got != c.want || (err != nil) != (c.want == "") || (len(m.LeftOut) > 0) != (c.want == "") {
			t.Errorf("%s: got %q, %v, and left out %q; want %q", c.secret, got, err, m.LeftOut, c.want)
		}
	}
}

func TestStrimziPartsThatAreLeftOutAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		strimzi("Kafka", "c", "{kafka: {replicas: 3}}"):                                            `b.yaml:1: Kafka "c" is left out`,
		strimzi(kafkaTopic, "o", "{topicName: __consumer_offsets}"):                                "the cluster creates and configures",
		strimzi(kafkaTopic, "o, annotations: {strimzi.io/managed: 'false'}", "{}"):                 "is left as it is",
		strimzi(kafkaUser, "u, annotations: {strimzi.io/pause-reconciliation: 'true'}", scramUser): "is left as it is",
		strimzi(kafkaUser, "u", "{authentication: {type: tls, validityDays: 9}}"):                  "issue one for CN=u",
		strimzi(kafkaUser, "u", "{template: {secret: {}}}"):                                        "no Secret is made",
		holderOfU: "no KafkaUser takes its password",
	} {
		m, err := parse("topics: {a: {}}", text)
		if err != nil || len(m.declared) != 1 || len(m.LeftOut) != 1 || !strings.Contains(m.LeftOut[0], want) {
			t.Errorf("%q: got %+v, %v; want it left out with %q", text, m, err, want)
		}
	}
}

func TestStrimziFilesThatLookCutAreDoubted(t *testing.T) {
	for _, text := range []string{strimzi(kafkaUser, "u", ""), strimzi(kafkaUser, "u", "\n  authorization:"), "apiVersion: v1\nkind: List\nitems: []\n"} {
		if m, err := parse(text); err != nil || len(m.doubts) == 0 {
			t.Errorf("%q: got %+v, %v; want a doubt", text, m, err)
		}
	}
}
