package manifest

import (
	"cmp"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

// Strimzi is an operator for Kafka on Kubernetes. This file reads its KafkaTopic and KafkaUser objects as topics, users, ACLs and
// quotas, so that existing files can be applied as they are. What only Strimzi could do, such as issuing a certificate, is left out
// with a warning.

// Strimzi's kinds that stand for something in a cluster.
const (
	kafkaTopic = "KafkaTopic"
	kafkaUser  = "KafkaUser"
)

// scramSHA512 is the one mechanism that Strimzi has.
const scramSHA512 = "SCRAM-SHA-512"

func (p *parser) strimzi(k kubernetesObject) {
	const group = "kafka.strimzi.io/"
	mistakes := len(p.errs)
	// Other operators have kinds of the same names, with other fields.
	k.choice("apiVersion", group+"v1", group+"v1beta2", group+"v1beta1", group+"v1alpha1")
	kind := k.choice("kind", kafkaTopic, kafkaUser)
	if len(p.errs) > mistakes {
		return
	}
	p.object(k.node, k.what, "apiVersion", "kind", "metadata", "spec", "status")
	if k.name == "" {
		k.meta.fail("name", "a %s needs a name", kind)
	}
	cluster := k.meta.child("labels").text("strimzi.io/cluster")
	if first := p.strimziCluster; first.text == "" {
		p.strimziCluster = value{text: cluster, at: k.place}
	} else if cluster != "" && cluster != first.text {
		k.fail("metadata", "it is for the cluster %q, and %s for %q; apply the files of one cluster at a time", cluster, first.at, first.text)
	}
	annotations := k.meta.child("annotations")
	paused := strings.EqualFold(annotations.text("strimzi.io/pause-reconciliation"), "true")
	if kind == kafkaTopic {
		p.strimziTopic(k, paused || strings.EqualFold(annotations.text("strimzi.io/managed"), "false"))
	} else {
		p.strimziUser(k, paused)
	}
}

const pausedText = "%s is left as it is, because an annotation tells Strimzi to leave it"

// spec returns an object's spec without the keys that have no value, which Kubernetes takes for absent. checkValue notes a doubt for
// each, since the value may have been lost by accident.
func (p *parser) spec(k kubernetesObject, known ...string) object {
	spec := k.child("spec", known...)
	p.checkValue("spec", spec.node, spec.node)
	for _, key := range sortedKeys(spec.values) {
		if n := spec.values[key]; isNull(n) {
			p.checkValue(key, n, n)
			delete(spec.values, key)
		}
	}
	return spec
}

func (p *parser) strimziTopic(k kubernetesObject, paused bool) {
	spec := p.spec(k, "topicName", partitionsKey, replicasKey, "config")
	name := cmp.Or(spec.text("topicName"), k.name)
	switch {
	case paused:
		p.claims[id{Topic, name}] = false
		p.leaveOut(k.place, pausedText, k.what)
	case internaltopic.ShardKindOf(name) != internaltopic.NoShard:
		p.leaveOut(k.place, "%s is left out: the cluster creates and configures %s", k.what, name)
	default:
		for _, n := range spec.child("config").values {
			plainScalar(resolve(n))
		}
		p.topicSettings(p.declare(Topic, name, k.node), spec, "config")
	}
}

func (p *parser) strimziUser(k kubernetesObject, paused bool) {
	spec := p.spec(k, "authentication", "authorization", "quotas", "template")
	// Strimzi manages the password, the quotas and the ACLs under both names that the user may log in with. So the files claim them
	// all, which lets a plan prune what the object does not declare. Those of a paused user are never pruned.
	for _, name := range []string{k.name, "CN=" + k.name} {
		for _, owned := range []id{{User, name}, {Quota, kafkaadmin.QuotaEntity{"user": &name}.String()}, {ACL, "User:" + name}} {
			p.claims[owned] = !paused
		}
	}
	if paused {
		p.leaveOut(k.place, pausedText, k.what)
		return
	}
	name := k.name
	if spec.has("authentication") {
		name = p.strimziLogin(k, spec.child("authentication", "type", "password", "validityDays", "renewalDays"))
	}
	if spec.has("authorization") {
		authorization := spec.child("authorization", "type", "acls")
		authorization.need("type", "acls")
		authorization.choice("type", "simple")
		for _, item := range p.items(authorization.at("acls"), k.what+": acls") {
			p.strimziACL("User:"+name, p.object(item, k.what+": an ACL", "resource", "operations", "operation", "type", "host"))
		}
	}
	keys := map[string]string{
		"producerByteRate": "producer_byte_rate", "consumerByteRate": "consumer_byte_rate",
		"requestPercentage": "request_percentage", "controllerMutationRate": "controller_mutation_rate",
	}
	if quotas := spec.child("quotas", sortedKeys(keys)...); len(quotas.values) > 0 {
		r := p.declareQuota(kafkaadmin.QuotaEntity{"user": &name}, quotas.node)
		for _, key := range sortedKeys(quotas.values) {
			p.limit(r, keys[key], quotas.values[key])
		}
	}
	if spec.has("template") {
		p.leaveOut(p.place(spec.at("template")), "the template of %s is left out: no Secret is made", k.what)
	}
}

// strimziLogin returns the name under which the cluster knows the user.
func (p *parser) strimziLogin(k kubernetesObject, login object) string {
	login.need("type")
	method := login.choice("type", "scram-sha-512", "tls", "tls-external")
	if method == "tls" {
		p.leaveOut(p.place(login.node), "the certificate of %s is left out: keep Strimzi's, or issue one for CN=%s", k.what, k.name)
	}
	if method != "scram-sha-512" {
		if login.has("password") {
			login.fail("password", "only the type scram-sha-512 has a password")
		}
		return "CN=" + k.name
	}
	r := p.declare(User, k.name, k.node)
	r.password = &Secret{At: r.at}
	r.settings[scramSHA512] = value{at: r.at}
	// Strimzi keeps a password that it has generated in a Secret with the user's name.
	from := passwordSource{r, k.name, k.namespace, "password"}
	if login.has("password") {
		ref := login.child("password", "valueFrom").child("valueFrom", "secretKeyRef").child("secretKeyRef", "name", "key", "optional")
		ref.need("name", "key")
		from.secret = ref.text("name")
		from.key = ref.text("key")
	}
	p.passwords = append(p.passwords, from)
	return k.name
}

func (p *parser) strimziACL(principal string, o object) {
	target := o.child("resource", "type", "name", "patternType")
	target.need("type")
	rule := kafkaadmin.ACL{ResourceName: acl.ClusterName, Pattern: kmsg.ACLResourcePatternTypeLiteral}
	rule.ResourceType, _ = kmsg.ParseACLResourceType(target.choice("type", "topic", "group", "cluster", "transactionalId"))
	rule.Permission, _ = kmsg.ParseACLPermissionType(cmp.Or(o.choice("type", "allow", "deny"), "allow"))
	if rule.ResourceType != kmsg.ACLResourceTypeCluster {
		rule.ResourceName = target.text("name")
		if rule.ResourceName == "" {
			target.fail("name", "it needs a name")
		}
		if target.choice("patternType", "literal", "prefix") == "prefix" {
			rule.Pattern = kmsg.ACLResourcePatternTypePrefixed
		}
	}
	if o.has("operation") == o.has("operations") {
		o.fail("operation", "expected either operations, or the older operation")
	}
	known := strings.Fields("All Read Write Create Delete Alter Describe ClusterAction AlterConfigs DescribeConfigs IdempotentWrite")
	operations := append(o.choices("operations", known...), o.choices("operation", known...)...)
	p.combine(o.node, rule, []string{principal}, o.names("host", anyHost), parseOperations(operations))
}
