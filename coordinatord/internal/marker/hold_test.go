package marker

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
)

func TestAHoldLeavesNoCommitHalfMarked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.sender()
		defer s.Close()
		both := []kafka.TopicPartition{{Topic: "t", Partition: 0}, {Topic: "t", Partition: 2}}
		breakNode := func(broken bool) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.broken[destination{id: 2}] = broken
		}
		send := func(change func(*Marker)) chan time.Time {
			m, done := marker(both...)
			change(&m)
			s.Send(m)
			synctest.Wait()
			return done
		}
		hold := func(id int64, timeout time.Duration) error {
			_, err := s.Hold(t.Context(), id, timeout, 0)
			return err
		}
		commit := func(m *Marker) { m.Commit = true }

		breakNode(true)
		half := send(commit)
		if err := hold(1, time.Second); err == nil || s.Release(1) == nil {
			t.Fatal("a hold was granted while a commit had only one of its markers")
		}
		breakNode(false)
		if err := hold(2, time.Minute); err != nil || w.count() != 2 {
			t.Fatalf("got %v with %d markers, want the hold after both", err, w.count())
		}
		<-half
		held := send(commit)
		<-send(func(m *Marker) { m.Commit = false })
		if got := w.count(); got != 4 || hold(3, time.Second) == nil {
			t.Fatalf("got %d markers, want only the abort's two more, and no second hold", got)
		}
		if err := s.Release(2); err != nil {
			t.Fatal(err)
		}
		<-held

		// A holder that dies keeps nobody waiting, and a transaction that another instance began to end spoils the hold.
		for id, spoil := range []func(){func() { <-send(commit) }, func() {
			send(func(m *Marker) {
				m.Commit = true
				m.Resumed = true
			})
		}} {
			if err := hold(int64(4+id), time.Second); err != nil {
				t.Fatal(err)
			}
			spoil()
			if s.Release(int64(4+id)) == nil {
				t.Errorf("case %d: the release has succeeded, want it to fail", id)
			}
		}
	})
}

func TestAHoldNamesTheTopicsThatTakeNoMarker(t *testing.T) {
	for name, c := range map[string]struct {
		leader int32
		waits  time.Duration
	}{"no leader": {metadata.NoLeader, 0}, "a leader that does not answer": {3, time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.topic("stuck", c.leader)
			w.paused[destination{id: 3}] = true
			s := w.sender()
			m, _ := marker(kafka.TopicPartition{Topic: "t"}, kafka.TopicPartition{Topic: "stuck"})
			m.Commit = true
			s.Send(m)
			began := time.Now()
			unmarked, err := s.Hold(t.Context(), 1, 2*time.Second, time.Second)
			if err != nil || !slices.Equal(unmarked, []string{"stuck"}) || w.count() != 1 || time.Since(began) != c.waits {
				t.Errorf("%s: got %q and %v after %v, want only that topic after %v", name, unmarked, err, time.Since(began), c.waits)
			}
			if err := s.Release(1); err != nil {
				t.Errorf("%s: got %v, want the hold to have lasted", name, err)
			}
		})
	}
}
