package txn

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestATransactionInAFencedTopicIsAbortedAfterTheGrace(t *testing.T) {
	w := newWorld(t)
	p := w.begin()
	w.mustAdd(p, 2, 0)
	graceEnds := w.Now.Add(3 * time.Second)
	w.m.config.StandsStill = func(topic string, now time.Time) bool { return topic == "t" && !now.Before(graceEnds) }
	w.Do(&LookForOverdue{At: w.Now.Add(2 * time.Second)}) // for another topic
	w.Do(&LookForOverdue{At: graceEnds})
	w.After(2 * time.Second)
	if len(w.abandoned) != 0 {
		t.Fatalf("got %+v within the grace, want no abandoned transaction", w.abandoned)
	}
	w.After(time.Second)
	if len(w.abandoned) != 1 {
		t.Fatalf("got %+v, want one abandoned transaction", w.abandoned)
	}
	if r := reply[ProducerReply](w, w.Do(&w.abandoned[0])); r.Code != errcode.None {
		t.Fatalf("got %+v, want Code None", r)
	}
	w.state(PrepareAbort)
}
