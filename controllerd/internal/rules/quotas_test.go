package rules

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// quotaEntry takes the entity as pairs of type and name.
func quotaEntry(key string, value float64, entity ...string) (e kmsg.AlterClientQuotasRequestEntry) {
	for pair := range slices.Chunk(entity, 2) {
		e.Entity = append(e.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: pair[0], Name: &pair[1]})
	}
	e.Ops = []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value}}
	return e
}

func TestAlterClientQuotasRefusesEntriesOneByOne(t *testing.T) {
	const bytes, connections = "producer_byte_rate", "connection_creation_rate"
	valid := quotaEntry(bytes, 1, "user", "a")
	keyTwice := valid
	keyTwice.Ops = slices.Repeat(valid.Ops, 2)
	for name, entries := range map[string][]kmsg.AlterClientQuotasRequestEntry{
		"zero":             {quotaEntry(bytes, 0, "user", "a")},
		"fraction":         {quotaEntry(bytes, 1.5, "user", "a")},
		"NaN":              {quotaEntry("request_percentage", math.NaN(), "user", "a")},
		"infinite":         {quotaEntry("request_percentage", math.Inf(1), "user", "a")},
		"above long":       {quotaEntry(bytes, 1e19, "user", "a")},
		"above int":        {quotaEntry(connections, 1<<31, "ip", "::1")},
		"unknown key":      {quotaEntry("x", 1, "user", "a")},
		"no entity":        {quotaEntry(bytes, 1)},
		"empty name":       {quotaEntry(bytes, 1, "user", "")},
		"unknown type":     {quotaEntry(bytes, 1, "planet", "a")},
		"ip and user":      {quotaEntry(connections, 1, "ip", "::1", "user", "a")},
		"bytes of an ip":   {quotaEntry(bytes, 1, "ip", "::1")},
		"ip key of a user": {quotaEntry(connections, 1, "user", "a")},
		"unresolved":       {quotaEntry(connections, 1, "ip", "no address")},
		"key twice":        {keyTwice},
		"entity twice":     {valid, valid},
	} {
		req := &kmsg.AlterClientQuotasRequest{Entries: append(entries, quotaEntry(connections, 5, "ip", "127.0.0.1"))}
		d := newWorld(t, nil).m.AlterClientQuotas(req, map[string]bool{"::1": true, "127.0.0.1": true})
		got := d.Reply.(*kmsg.AlterClientQuotasResponse).Entries
		if len(got) != 2 || got[0].ErrorCode != int16(errcode.InvalidRequest) || got[1].ErrorCode != 0 || len(d.Records) != 1 {
			t.Errorf("%s: got %+v and %d records, want INVALID_REQUEST, a success and 1 record", name, got, len(d.Records))
		}
	}
}

func TestMutationQuota(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	entry := quotaEntry("controller_mutation_rate", 2, "user", "a")
	w.apply(w.m.AlterClientQuotas(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}}, nil))
	create := func(version int16, name string, partitions int32) kmsg.Request {
		return &kmsg.CreateTopicsRequest{Version: version, Topics: []kmsg.CreateTopicsRequestTopic{newTopic(name, partitions, 1)}}
	}
	grow := &kmsg.CreatePartitionsRequest{Version: 3, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "a", Count: 14}}}
	remove := &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"a"}}
	for i, step := range []struct {
		after      time.Duration
		user       string
		req        kmsg.Request
		applied    bool
		throttleMs int32
	}{
		{0, "a", create(7, "a", 10), true, 0},
		{0, "a", create(7, "b", 30), true, 0},
		{0, "a", create(7, "c", 1), false, 9000},
		{0, "a", grow, false, 9000},
		{0, "a", create(7, "__consumer_offsets", 50), true, 0},
		{0, "b", create(7, "c", 1), true, 0},
		{0, "a", create(5, "old", 2), true, 10_000},
		{10 * time.Second, "a", grow, true, 0},
		{0, "a", remove, false, 2000},
		{2 * time.Second, "a", remove, true, 0},
		{0, "a", create(7, "d", 1), false, 7000},
	} {
		w.advance(step.after)
		d, _ := w.m.Handle(step.req, Caller{Principal: "User:" + step.user, Trusted: true, ViaListener: true})
		if ms, _ := w.apply(d).(kmsg.ThrottleResponse).Throttle(); ms != step.throttleMs || (len(d.Records) > 0) != step.applied {
			t.Errorf("step %d: got %d ms and %d records, want %d ms and applied=%v", i, ms, len(d.Records), step.throttleMs, step.applied)
		}
	}
}
