package log

import (
	"bytes"
	"os"
	"testing"

	"chancery.example/chancery.git/services/base/vfs/vfstest"
)

// failAfter lets the disk fail after some steps of an action, and reports whether those were enough.
func (r *rotting) failAfter(steps int, action func() error) (done bool) {
	r.inject = func(op vfstest.Op, _ string) error {
		steps--
		if steps < 0 && op != vfstest.OpRead {
			return os.ErrClosed
		}
		return nil
	}
	err := action()
	r.inject = func(vfstest.Op, string) error { return nil }
	return err == nil
}

// A replica fetches only from its end, so nothing would bring back records that are missing before that.
func TestInterruptedTruncationLeavesTheBeginningOfTheLog(t *testing.T) {
	for name, truncate := range map[string]func(*Log) error{
		"fully":                  func(l *Log) error { return l.TruncateFullyAndStartAt(0) },
		"into the first segment": func(l *Log) error { return l.TruncateTo(4) },
	} {
		t.Run(name, func(t *testing.T) {
			for steps, done := 0, false; !done; steps++ {
				r := newRotting(t)
				r.o.Config.CleanupCompact = true // Recovery then takes a gap for the cleaner's work.
				done = r.failAfter(steps, func() error { return truncate(r.Log) })
				r.reopen(true)
				if r.LogStartOffset() != 0 || !bytes.HasPrefix(r.intact, r.all(0)) {
					t.Fatalf("after %d steps: got the segments %+v, want all records up to some offset", steps, r.Segments())
				}
			}
		})
	}
}

func TestInterruptedRecoveryLeavesNoGap(t *testing.T) {
	for steps, done := 0, false; !done; steps++ {
		r := newRotting(t)
		r.Abandon()
		r.edit(logSuffix, func(b []byte) []byte { return b[:200] })
		r.o.Config.CleanupCompact = true
		r.o.CleanShutdown = false
		r.o.RecoveryPoint = 0
		done = r.failAfter(steps, func() error {
			l, err := Open(r.o)
			if err == nil {
				l.Abandon()
			}
			return err
		})
		r.open()
		if !bytes.HasPrefix(r.intact, r.all(0)) {
			t.Fatalf("after %d steps: got the segments %+v, want all records up to some offset", steps, r.Segments())
		}
	}
}

func TestLogThatStartsAfterTheRemoteTierHasItsProducersAfterAnyCrash(t *testing.T) {
	leader := newFixture(t, t.TempDir(), nil)
	leader.append(1, spec{pid: 9, txn: true, records: 100})
	producers, err := leader.ProducersAt(100)
	if err != nil {
		t.Fatal(err)
	}
	for steps, done := 0, false; !done; steps++ {
		r := newRotting(t)
		done = r.failAfter(steps, func() error {
			return r.StartLocallyAt(LocalStart{LocalStart: 100, Epochs: leader.Epochs(), Producers: producers})
		})
		r.reopen(true)
		open := r.Producers().OpenTransactions()
		hasLeaders := len(open) == 1 && open[0].ID == 9
		if hasLeaders != (r.LogEndOffset() == 100) {
			t.Fatalf("after %d steps: got the end %d and the open transactions %+v, want that of producer 9 just with the end 100", steps, r.LogEndOffset(), open)
		}
	}
}
