package rules

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestMutationQuota(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	entry := kmsg.AlterClientQuotasRequestEntry{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: new("a")}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "controller_mutation_rate", Value: 2}},
	}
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
