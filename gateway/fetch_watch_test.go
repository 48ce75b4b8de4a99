package gateway_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestReadersShareAFileButNotTheirRights(t *testing.T) {
	const topicResource, literal, read, all, deny, allow = 2, 3, 3, 2, 2, 3
	c := fake.NewCluster(1)
	c.AddTopic("a", 1)
	grant := func(operation, permission int8) {
		c.Apply(&metarecord.AccessControlEntryRecord{
			ID: uuid.Random(), ResourceType: topicResource, ResourceName: "a", PatternType: literal, Principal: "User:ANONYMOUS", Host: "*",
			Operation: operation, PermissionType: permission,
		})
	}
	grant(all, allow)
	file, err := os.Create(filepath.Join(t.TempDir(), "segment"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	c.Node(1).KeepInFile(file)
	c.Node(1).ResetSessions(true)
	g := serve(t, c, map[string]string{"authorizer.class.name": authorizer.StandardAuthorizer})
	poll := func(k *client, offset int64) kmsg.FetchResponseTopicPartition {
		return ask[*kmsg.FetchResponse](k, fetch(12, "a", from(0, offset))).Topics[0].Partitions[0]
	}
	first := dial(t, g)
	second := dial(t, g)
	third := dial(t, g)
	for _, k := range []*client{first, second, third, first, second, third} {
		poll(k, 0)
	}
	batch := batchOf(t, 1, 30_000, -1)
	for range 2 {
		ask[*kmsg.ProduceResponse](first, produce(9, "a", 0, batch))
	}
	both := poll(first, 0).RecordBatches
	if got := poll(second, 1).RecordBatches; len(both) != 2*len(batch) || !bytes.Equal(got, both[len(batch):]) {
		t.Errorf("got %d and then %d bytes, want two batches of %d and then the second", len(both), len(got), len(batch))
	}
	grant(read, deny)
	if p := poll(third, 0); len(p.RecordBatches) > 0 || errcode.Code(p.ErrorCode) != errcode.TopicAuthorizationFailed {
		t.Errorf("got %d bytes and the code %d, want TOPIC_AUTHORIZATION_FAILED", len(p.RecordBatches), p.ErrorCode)
	}
}

func TestFetchSkipsIdlePartitions(t *testing.T) {
	const partitions = 40
	c := fake.NewCluster(1, 2)
	c.AddTopic("a", slices.Repeat([]int32{1, 2}, partitions/2)...)
	c.Node(1).ResetSessions(true)
	c.Node(2).ResetSessions(true)
	k := dial(t, serve(t, c, nil))
	var id, epoch int32
	poll := func(moved ...kmsg.FetchRequestTopicPartition) []kmsg.FetchResponseTopic {
		req := fetch(12, "a", moved...)
		req.SessionID = id
		req.SessionEpoch = epoch
		req.MaxWaitMillis = 0
		resp := ask[*kmsg.FetchResponse](k, req)
		id = resp.SessionID
		epoch++
		return resp.Topics
	}
	listed := func() int { return c.Node(1).TakeListed() + c.Node(2).TakeListed() }
	var all []kmsg.FetchRequestTopicPartition
	for p := range int32(partitions) {
		all = append(all, from(p, 0))
	}
	poll(all...)
	poll()
	for i, step := range []struct {
		name   string
		change func()
		// first and then are how many partitions the nodes are asked for after the change, and once the client has caught up.
		first, then int
	}{
		{"nothing", func() {}, 0, 0},
		{"another topic", func() { c.AddTopic("b", 1) }, 0, 0},
		{"a new leader", func() { c.Lead("a", 4, 2) }, 1, 0},
		{"a lost session", func() { c.Node(1).ResetSessions(true) }, 19, 0},
		{"a downgrade", func() { c.Node(1).ResetSessions(false) }, 19, 19},
		{"an upgrade", func() { c.Node(1).ResetSessions(true) }, 19, 0},
	} {
		step.change()
		p := int32(2 * i)
		ask[*kmsg.ProduceResponse](k, produce(9, "a", p, batchOf(t, 1, 10, -1)))
		listed()
		got := poll()
		if len(got) != 1 || len(got[0].Partitions) != 1 || got[0].Partitions[0].Partition != p || len(got[0].Partitions[0].RecordBatches) == 0 {
			t.Fatalf("after %s: got %+v, want the records of partition %d", step.name, got, p)
		}
		first := listed()
		poll(from(p, 1))
		listed()
		if got, then := poll(), listed(); len(got) > 0 || first != step.first || then != step.then {
			t.Errorf("after %s: got %d and then %d partitions listed, and %+v; want %d, %d and nothing", step.name, first, then, got, step.first, step.then)
		}
	}
}
