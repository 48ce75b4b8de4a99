package relay

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/storage"
)

func TestOnlyTheOwnerDeletesOldObjects(t *testing.T) {
	for refusal, want := range map[error]int{nil: 0, errors.New("another cluster owns the store"): 1} {
		synctest.Test(t, func(t *testing.T) {
			name := key(prefix, storage.RelayObject{UnixSeconds: uint32(time.Now().Unix())})
			w := &world{t: t, objects: map[string][]byte{name: nil}, requests: map[string]int{}}
			deps := w.deps(w)
			deps.MayDelete = func() error { return refusal }
			r := New(Config{Prefix: prefix, Linger: linger, Timeout: timeout, Retention: func() time.Duration { return retention }}, deps)
			defer r.Close()
			time.Sleep(2 * retention)
			if got := w.keys(); len(got) != want {
				t.Errorf("with the refusal %v: got the objects %v, want %d", refusal, got, want)
			}
		})
	}
}

func TestOldObjectsStayWhileTheTimeIsInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := key(prefix, storage.RelayObject{UnixSeconds: uint32(time.Now().Unix())})
		w := &world{t: t, objects: map[string][]byte{name: nil}, requests: map[string]int{}}
		deps := w.deps(w)
		deps.Clock = clustertime.NewClock()
		r := New(Config{Prefix: prefix, Linger: linger, Timeout: timeout, Retention: func() time.Duration { return retention }}, deps)
		defer r.Close()
		for _, inDoubt := range []bool{true, false} {
			deps.Clock.Take(clustertime.Answer{Time: time.Now(), Confirmed: !inDoubt})
			time.Sleep(2 * retention)
			if kept := len(w.keys()) == 1; kept != inDoubt {
				t.Errorf("inDoubt=%t: got kept=%t", inDoubt, kept)
			}
		}
	})
}
