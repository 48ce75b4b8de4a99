package gateway_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// quota sets a quota of an entity, or with 0 removes it.
func quota(kind, name, key string, value float64) *metarecord.ClientQuotaRecord {
	return &metarecord.ClientQuotaRecord{Entity: []metarecord.QuotaEntity{{Type: kind, Name: &name}}, Key: key, Value: value, Remove: value == 0}
}

func (c *client) as(id string) *client {
	c.fmt = kmsg.NewRequestFormatter(kmsg.FormatterClientID(id))
	return c
}

func throttleOf(resp kmsg.Response) time.Duration {
	ms, _ := resp.(kmsg.ThrottleResponse).Throttle()
	return time.Duration(ms) * time.Millisecond
}

func TestPipelineStopsAtTheQuota(t *testing.T) {
	t.Parallel()
	for _, version := range []int16{3, 12} {
		c := fake.NewCluster(1)
		at := newClock()
		id := c.AddTopic("a", 1)
		// The budget has room for one request only, so a muted connection that held any would block the other client.
		g := serveAt(t, at.now, c, map[string]string{"queued.max.request.bytes": "150"})
		k := dial(t, g)
		req := produce(version, "a", 0, batchOf(t, 1, 10, -1))
		c.Apply(quota("client-id", "test", "producer_byte_rate", float64(len(k.frame(req))-4)))
		k.send(slices.Repeat([]kmsg.Request{req}, 256)...)
		for i := range 11 {
			if got := throttleOf(k.recv()); i == 10 && got != time.Second {
				t.Errorf("v%d: the first request over the quota got a throttle time of %v, want 1s", version, got)
			}
		}
		k.silent()
		if got := throttleOf(ask[*kmsg.ProduceResponse](dial(t, g).as("other"), req)); got != 0 || c.Node(1).End(id, 0) != 12 {
			t.Errorf("v%d: another client got %v and the log ends at %d, want 0 and 12", version, got, c.Node(1).End(id, 0))
		}
		at.advance(time.Second)
		k.recv()
		k.silent()
		c.Apply(quota("client-id", "test", "producer_byte_rate", 0))
		for len(k.sent) > 0 {
			k.recv()
		}
	}
}

func TestReconnectingProducerWaitsWithoutMemory(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1)
	at := newClock()
	c.AddTopic("a", 1)
	g := serveAt(t, at.now, c, map[string]string{"queued.max.request.bytes": "150", "quota.window.num": "2"})
	k := dial(t, g)
	req := produce(12, "a", 0, batchOf(t, 1, 10, -1))
	c.Apply(quota("client-id", "test", "producer_byte_rate", float64(len(k.frame(req))-4)))
	ask[*kmsg.ProduceResponse](k, req)
	ask[*kmsg.ProduceResponse](dial(t, g), req)
	for _, release := range []func(){
		func() { at.advance(time.Second) },
		func() { c.Apply(quota("client-id", "test", "producer_byte_rate", 0)) },
	} {
		k = dial(t, g)
		k.send(req)
		k.silent()
		ask[*kmsg.ProduceResponse](dial(t, g).as("other"), req)
		release()
		k.recv()
	}
}

func TestMutedConnectionIsNotIdleAndDrains(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1)
	at := newClock()
	c.AddTopic("a", 1)
	c.Apply(quota("user", "ANONYMOUS", "producer_byte_rate", 1))
	g := startAt(t, at.now, c, map[string]string{"connections.max.idle.ms": "20"})
	k := dial(t, g)
	unacked := produce(9, "a", 0, batchOf(t, 1, 1000, -1))
	unacked.Acks = 0
	k.sent = []kmsg.Request{metadataOf(12), metadataOf(12)}
	k.ids = []int32{1, 3}
	k.write(slices.Concat(k.frame(k.sent[0]), k.frame(unacked), k.as("disguised").frame(k.sent[1])))
	k.recv()
	k.silent()
	idle := dial(t, g)
	ask[*kmsg.MetadataResponse](idle, metadataOf(12))
	idle.silent()
	at.advance(time.Minute)
	idle.closed()
	k.silent()
	if err := g.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	k.recv()
	k.closed()
}

func TestFetchIsBoundedAndDelivered(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1)
	at := newClock()
	id := c.AddTopic("a", 1)
	g := serveAt(t, at.now, c, map[string]string{"quota.window.num": "2"})
	k := dial(t, g)
	batch := batchOf(t, 1, 1000, -1)
	for range 20 {
		ask[*kmsg.ProduceResponse](k, produce(9, "a", 0, batch))
	}
	c.Apply(quota("client-id", "test", "consumer_byte_rate", 10_000), &metarecord.FeatureLevelRecord{Name: feature.ShareVersion, FeatureLevel: 1})
	req := fetch(4, "a", from(0, 0))
	k.send(req, req, req, req)
	for i := range 3 {
		resp := k.recv().(*kmsg.FetchResponse)
		if got := len(resp.Topics[0].Partitions[0].RecordBatches); got != 4*len(batch) || (resp.ThrottleMillis > 0) != (i == 2) {
			t.Errorf("fetch %d: got %d bytes and %d ms, want %d bytes and only the third throttled", i, got, resp.ThrottleMillis, 4*len(batch))
		}
	}
	k.silent()
	if resp := ask[*kmsg.FetchResponse](dial(t, g), req); len(resp.Topics) > 0 || resp.ThrottleMillis == 0 {
		t.Errorf("a new connection got %d topics and %d ms, want none and a throttle time", len(resp.Topics), resp.ThrottleMillis)
	}

	// The clock stands still, so a second response shows that the connection stays open for acknowledgements.
	share := dial(t, g)
	for epoch := range int32(2) {
		resp := ask[*kmsg.ShareFetchResponse](share, &kmsg.ShareFetchRequest{
			Version: 1, GroupID: new("g"), MemberID: new("m"), ShareSessionEpoch: epoch, MaxBytes: 1 << 20, MaxRecords: 10, MaxWaitMillis: 1,
			Topics: []kmsg.ShareFetchRequestTopic{{TopicID: id, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}},
		})
		wantCode(t, "ShareFetch", resp.ErrorCode, errcode.None)
		for _, topic := range resp.Topics {
			if p := topic.Partitions[0]; len(p.Records) > 0 || p.ErrorCode != 0 || resp.ThrottleMillis == 0 {
				t.Errorf("ShareFetch got %+v and %d ms, want no read and a throttle time", p, resp.ThrottleMillis)
			}
		}
	}
	at.advance(time.Second)
	k.recv()
}

func TestRequestQuotaWaitsOneWindowAtMost(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1)
	at := newClock()
	c.Apply(quota("client-id", "test", "request_percentage", 0.0001))
	k := dial(t, serveAt(t, at.now, c, nil))
	for _, req := range []kmsg.Request{metadataOf(12), &kmsg.ApiVersionsRequest{Version: 2}, &kmsg.DescribeDelegationTokenRequest{Version: 2}} {
		if got := throttleOf(ask[kmsg.Response](k, req)); got != time.Second {
			t.Errorf("%T: got a throttle time of %v, want 1s", req, got)
		}
		at.advance(time.Second)
	}
	k.send(metadataOf(1), metadataOf(1)) // This version has no throttle time.
	k.recv()
	k.silent()
}

func TestConnectionCreationRateDelaysAccepting(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"max.connection.creation.rate", "listener.name.plaintext.max.connection.creation.rate"} {
		g := serveAt(t, newClock().now, fake.NewCluster(1), map[string]string{key: "1", "quota.window.num": "3"})
		for i := range 3 {
			k := dial(t, g)
			k.send(metadataOf(12))
			if i == 2 {
				k.silent()
			}
			k.recv()
		}
	}
}

func TestSettingsChangeUnderAnOpenConnection(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1)
	at := newClock()
	c.AddTopic("a", 1)
	k := dial(t, serveAt(t, at.now, c, nil))
	setting := func(key, value string) metarecord.Record {
		return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceSettings), ResourceName: metadata.SettingLines, Name: key, Value: new(key + "=" + value)}
	}
	for _, step := range []struct {
		what, clientID string
		change         metarecord.Record
		throttled      bool
		code           errcode.Code
	}{
		{"a wide quota", "app", quota("client-id", "app", "producer_byte_rate", 1e9), false, errcode.None},
		{"it is lowered", "app", quota("client-id", "app", "producer_byte_rate", 500), true, errcode.None},
		{"another client id", "other", nil, false, errcode.None},
		{"the first id again", "app", nil, true, errcode.None},
		{"it is raised", "app", quota("client-id", "app", "producer_byte_rate", 1e9), false, errcode.None},
		{"an authorizer", "app", setting("authorizer.class.name", authorizer.StandardAuthorizer), false, errcode.TopicAuthorizationFailed},
		{"it allows by default", "app", setting("allow.everyone.if.no.acl.found", "true"), false, errcode.None},
		{"it denies again", "app", setting("allow.everyone.if.no.acl.found", "false"), false, errcode.TopicAuthorizationFailed},
	} {
		if step.change != nil {
			c.Apply(step.change)
		}
		resp := ask[*kmsg.ProduceResponse](k.as(step.clientID), produce(9, "a", 0, batchOf(t, 1, 10_000, -1)))
		wantCode(t, step.what, resp.Topics[0].Partitions[0].ErrorCode, step.code)
		if got := throttleOf(resp); (got > 0) != step.throttled {
			t.Errorf("%s: got a throttle time of %v, want one: %t", step.what, got, step.throttled)
		}
		at.advance(time.Minute)
	}
}

func TestConnectionLimitsAreDynamic(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1)
	at := newClock()
	g := serveAt(t, at.now, c, nil)
	set := func(broker, key string, value *string) {
		c.Apply(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBroker), ResourceName: broker, Name: key, Value: value})
	}
	connect := func() *client {
		k := dial(t, g)
		k.send(metadataOf(12))
		return k
	}
	connect().recv()
	set("", "max.connections.per.ip", new("1"))
	dial(t, g).closed()
	set("1", "max.connections.per.ip.overrides", new("127.0.0.1:100"))
	connect().recv()
	for _, key := range []string{"max.connections", "listener.name.plaintext.max.connections"} {
		set("", key, new("1"))
		k := connect()
		k.silent()
		set("", key, nil)
		k.recv()
	}

	c.Apply(quota("ip", "127.0.0.1", "connection_creation_rate", 1))
	for range 10 {
		connect().recv()
	}
	dial(t, g).closed()
	at.advance(time.Second)
	connect().recv()
}
