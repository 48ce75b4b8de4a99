package reconcile

import (
	"fmt"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// describe lists the steps of a plan; topics are named by the last byte of their id.
func describe(p *Plan) string {
	if p == nil {
		return "wait"
	}
	var steps []string
	add := func(format string, args ...any) { steps = append(steps, fmt.Sprintf(format, args...)) }
	if p.NodeConfig != nil {
		add("node config")
	}
	for _, k := range p.Remove {
		add("remove %c", k.TopicID[15])
	}
	for id, c := range p.Configure {
		add("configure %c retention=%d", id[15], c.RetentionMs)
	}
	for _, r := range p.Open {
		add("open %c as %s retention=%d", r.Key.TopicID[15], r.Name, r.Config.RetentionMs)
	}
	for _, r := range p.Roles {
		add("%c led by %d", r.Key.TopicID[15], r.Partition.Leader)
	}
	if len(p.Brokers) > 0 {
		add("brokers %v", p.Brokers)
	}
	if p.First {
		add("strays")
	}
	return strings.Join(steps, ", ")
}

func TestPlans(t *testing.T) {
	type records = []metarecord.Record
	a := uuid.UUID{1, 15: 'a'}
	b := uuid.UUID{1, 15: 'b'}
	c := uuid.UUID{1, 15: 'c'}
	create := func(name string, id uuid.UUID, replicas ...int32) records {
		return records{
			&metarecord.TopicRecord{Name: name, TopicID: id},
			&metarecord.PartitionRecord{TopicID: id, Replicas: replicas, ISR: replicas, Leader: replicas[0]},
		}
	}
	assign := func(id uuid.UUID, replicas ...int32) records {
		r := metarecord.NewPartitionChange(id, 0)
		r.Replicas = replicas
		r.ISR = replicas
		r.Leader = replicas[0]
		r.Directories = make([]uuid.UUID, len(replicas))
		return records{r}
	}
	set := func(kind metadata.ResourceType, resource, name, value string) records {
		return records{&metarecord.ConfigRecord{ResourceType: int8(kind), ResourceName: resource, Name: name, Value: &value}}
	}
	state := func(id uuid.UUID, state mirror.State) records {
		return set(metadata.ResourceMirror, mirror.TopicResource(id), mirror.ValueKey, mirror.Encode(&mirror.Topic{State: state}))
	}
	backup := func(stage recovery.Stage) records {
		return set(metadata.ResourceRecovery, recovery.ClusterResource, recovery.BackupKey, string(stage))
	}
	const epoch = 2
	m := New(1, configdef.NewNode(map[string]string{"log.retention.ms": "5"}))
	image := metadata.Empty("cluster")
	for _, step := range []struct {
		name    string
		records records
		want    string
	}{
		{"image of the previous incarnation", create("t", a, 1, 2), "wait"},
		{"registration", records{&metarecord.RegisterBrokerRecord{BrokerID: 1, BrokerEpoch: epoch}}, "open a as t-0 retention=5, a led by 1, brokers [1], strays"},
		{"topic on another node", create("other", b, 2), ""},
		{"config of that topic", set(metadata.ResourceTopic, "other", "retention.ms", "6"), ""},
		{"config of another node", set(metadata.ResourceBroker, "2", "log.retention.ms", "7"), ""},
		{"cluster default", set(metadata.ResourceBroker, "", "log.retention.ms", "8"), "node config, configure a retention=8"},
		{"topic config", set(metadata.ResourceTopic, "t", "retention.ms", "9"), "configure a retention=9"},
		{"election", assign(a, 2, 1), "a led by 2"},
		{"topic recreated", append(records{&metarecord.RemoveTopicRecord{TopicID: a}}, create("t", c, 1)...), "remove a, open c as t-0 retention=8, c led by 1"},
		{"mirror", state(c, mirror.Mirroring), "configure c retention=-1, c led by 1"},
		{"promoted", state(c, mirror.Promoted), "configure c retention=8, c led by 1"},
		{"restored backup", backup(recovery.Unconfirmed), "node config, configure c retention=-1"},
		{"confirmed", backup(recovery.Confirmed), "node config, configure c retention=8"},
		{"reassigned here", assign(b, 2, 1), "open b as other-0 retention=6, b led by 2"},
		{"reassigned away", assign(b, 2), "remove b"},
	} {
		delta, err := image.Apply(image.Offset()+int64(len(step.records)), 1, step.records...)
		if err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		image = delta.Image()
		if got := describe(m.Next(image, delta, epoch)); got != step.want {
			t.Errorf("%s: plan is %q, want %q", step.name, got, step.want)
		}
	}
}

func TestInternalTopicsIgnoreHarmfulConfigs(t *testing.T) {
	const name = "__remote_log_metadata"
	id := uuid.Random()
	delta, err := metadata.Empty("c").Apply(3, 1,
		&metarecord.TopicRecord{Name: name, TopicID: id},
		&metarecord.PartitionRecord{TopicID: id, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1},
		&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: name, Name: "retention.ms", Value: new("1")})
	if err != nil {
		t.Fatal(err)
	}
	static := configdef.NewNode(map[string]string{"log.retention.bytes": "1", "log.cleanup.policy": "compact", "message.max.bytes": "50"})
	c := New(1, static).Next(delta.Image(), nil, 0).Open[0].Config
	if c.RetentionMs != -1 || c.RetentionBytes != -1 || c.CleanupCompact {
		t.Errorf("got a retention of %d ms and %d bytes, and compaction=%t; want none", c.RetentionMs, c.RetentionBytes, c.CleanupCompact)
	}
	if c.MaxMessageBytes != 256<<10 {
		t.Errorf("got a limit of %d bytes for batches, want 256 KiB", c.MaxMessageBytes)
	}
}
