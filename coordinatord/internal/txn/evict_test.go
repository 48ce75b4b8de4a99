package txn

import (
	"fmt"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const acme, globex = "_t4k3x9q-", "_t7b2m5c-"

// idLimit gives each tenant a limit on transactional ids.
type idLimit struct {
	limit int64
	used  map[tenant.Prefix]int64
}

func (a *idLimit) Add(p tenant.Prefix, l tenant.Limit, n int64) {
	if l == tenant.TransactionalIDs {
		a.used[p] += n
	}
}

func (a *idLimit) Check(p tenant.Prefix, l tenant.Limit, n int64) error {
	if l == tenant.TransactionalIDs && a.used[p]+n > a.limit {
		return errcode.PolicyViolation.Err()
	}
	return nil
}

func (*idLimit) CheckMarkers(tenant.Prefix) error { return nil }

func (a *idLimit) IsCrowded(p tenant.Prefix, l tenant.Limit) bool {
	return l == tenant.TransactionalIDs && tenant.IsCrowded(a.used[p], a.limit)
}

func limitedWorld(t *testing.T, limit int64) *world {
	w := newWorld(t)
	w.m.config.Budget.Accounts = &idLimit{limit, map[tenant.Prefix]int64{}}
	return w
}

// open leaves an id with an open transaction.
func (w *world) open(id string) Producer {
	w.T.Helper()
	r := w.init(Init{ID: id, TimeoutMs: noTimeout})
	add := &Add{ID: id, Producer: r.Producer, Partitions: []kafka.TopicPartition{{Topic: "t"}}}
	if code := reply[errcode.Code](w, w.Do(add)); r.Code != errcode.None || code != errcode.None {
		w.T.Fatalf("%s: got %v and %v, want no error", id, r.Code, code)
	}
	return r.Producer
}

func (w *world) commitUnder(id string) {
	w.T.Helper()
	w.Do(&End{ID: id, Producer: w.open(id), Commit: true, NewProducerID: none})
	w.written()
}

func (w *world) wantKept(ids ...string) {
	w.T.Helper()
	for _, id := range ids {
		if w.m.newest(id) == nil {
			w.T.Errorf("%s is gone, want it kept", id)
		}
	}
}

func TestANewIDForEachCheckpointRunsOn(t *testing.T) {
	w := limitedWorld(t, 200)
	w.open(acme + "open")
	w.commitUnder(globex + "idle")
	for checkpoint := range 1000 {
		w.commitUnder(fmt.Sprint(acme, "sink-", checkpoint))
		if checkpoint%100 == 0 {
			w.commitUnder(acme + "steady")
		}
		w.wantKept(acme + "steady")
		w.After(10 * time.Second)
	}
	w.wantKept(acme+"open", globex+"idle", acme+"sink-900")
	if n := len(w.m.ids); n >= 160 {
		t.Errorf("got %d ids, want fewer than the 80 %% that raise an alert", n)
	}
}

// A limit of some hundred ids leaves each of 50 shards only a few.
func TestAShardWithFewIDsMakesRoomToo(t *testing.T) {
	w := limitedWorld(t, 10)
	for run := range 30 {
		w.commitUnder(fmt.Sprint(acme, "job-", run))
		w.After(time.Hour)
	}
}

func TestAnIDThatHasJustCommittedMakesNoRoom(t *testing.T) {
	w := limitedWorld(t, 2*manyIDs)
	for i := range 2 * manyIDs {
		w.commitUnder(fmt.Sprint(acme, i))
	}
	w.After(tenant.IdleAfter - evictionPause)
	if r := w.init(Init{ID: acme + "new"}); r.Code != errcode.PolicyViolation {
		t.Errorf("got %v, want POLICY_VIOLATION", r.Code)
	}
	w.After(evictionPause)
	w.open(acme + "new")
}

func TestABurstOfIDsWithoutTransactionsMakesRoomAtOnce(t *testing.T) {
	w := limitedWorld(t, 2*manyIDs)
	for i := range 5 * manyIDs {
		if r := w.init(Init{ID: fmt.Sprint(acme, i)}); r.Code != errcode.None {
			t.Fatalf("id %d: got %v, want no error", i, r.Code)
		}
	}
}
