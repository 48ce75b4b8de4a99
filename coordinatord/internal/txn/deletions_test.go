package txn

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestWhatKeepsAnIdleIDFromMakingRoom(t *testing.T) {
	for name, c := range map[string]struct {
		limit    int64
		newcomer string
	}{"nothing": {1, acme}, "there is room": {100, acme}, "another tenant asks": {1, globex}} {
		w := limitedWorld(t, c.limit)
		w.commitUnder(acme + "idle")
		w.open(globex + "open")
		w.After(time.Hour)
		w.init(Init{ID: c.newcomer + "new"})
		w.wantKept(globex + "open")
		if kept, want := w.m.newest(acme+"idle") != nil, name != "nothing"; kept != want {
			t.Errorf("%s: got kept=%t, want %t", name, kept, want)
		}
	}
}

func TestAnIDWhoseRecordIsOnItsWayIsInUse(t *testing.T) {
	w := limitedWorld(t, 10)
	w.commitUnder(acme + "a")
	w.Manual = true
	w.Do(&Init{ID: acme + "a", TimeoutMs: noTimeout, NewProducerID: none})
	if w.m.isUnused(w.m.ids[acme+"a"]) {
		t.Error("the id may be evicted during its InitProducerId, want it kept")
	}
}

// fullDisk refuses markers.
type fullDisk struct{ idLimit }

func (*fullDisk) CheckMarkers(tenant.Prefix) error { return errcode.PolicyViolation.Err() }

func TestAFullTenantAddsOnlyOffsetsToATransaction(t *testing.T) {
	w := newWorld(t)
	w.m.config.Budget.Accounts = &fullDisk{idLimit{10, map[tenant.Prefix]int64{}}}
	producer := w.init(Init{ID: acme + "tx", TimeoutMs: noTimeout}).Producer
	for topic, want := range map[string]errcode.Code{acme + "t": errcode.PolicyViolation, "__consumer_offsets": errcode.None} {
		add := &Add{ID: acme + "tx", Producer: producer, Partitions: []kafka.TopicPartition{{Topic: topic}}}
		if got := reply[errcode.Code](w, w.Do(add)); got != want {
			t.Errorf("%s: got %s, want %s", topic, got.Name(), want.Name())
		}
	}
}

func TestNoIDExpiresWhileTheTimeIsInDoubt(t *testing.T) {
	w := newWorld(t)
	w.commitUnder("idle")
	for _, inDoubt := range []bool{true, false} {
		w.m.config.TimeInDoubt = func() bool { return inDoubt }
		w.After(48 * time.Hour)
		if kept := w.m.newest("idle") != nil; kept != inDoubt {
			t.Errorf("inDoubt=%t: got kept=%t", inDoubt, kept)
		}
	}
}
