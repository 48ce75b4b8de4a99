package etcdlog

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/controllerd/internal/metalog/metalogtest"
	"chancery.example/chancery.git/services/testkit/wait"
)

func claim(t *testing.T, log metalog.Log) metalog.Term {
	t.Helper()
	term, err := log.Claim(t.Context(), "a:1")
	if err != nil {
		t.Fatal(err)
	}
	return term
}

func TestClaimFindsTheEndOfAnyLog(t *testing.T) {
	m := startMember(t, Config{ID: 1, Dir: filepath.Join(t.TempDir(), "quorum")})
	awaitLeader(t, m, true)
	var end int64
	for i := range 100 {
		term := claim(t, m)
		if term.EndOffset() != end {
			t.Fatalf("after %d batches: got end offset %d, want %d", i, term.EndOffset(), end)
		}
		b := metalogtest.Batch(term, end, []int{1, 1, 2, 300, 1, 7, 1}[i%7])
		if err := term.Append(t.Context(), b); err != nil {
			t.Fatal(err)
		}
		end = b.EndOffset()
	}
}

func TestClaimDoesNotReadTheWholeLog(t *testing.T) {
	m := startMember(t, Config{ID: 1, Dir: filepath.Join(t.TempDir(), "quorum")})
	awaitLeader(t, m, true)
	const batches, batchBytes = 1000, 16 << 10
	term := claim(t, m)
	for i := range int64(batches) {
		if err := term.Append(t.Context(), metalog.Batch{BaseOffset: i, Epoch: term.Epoch(), Records: [][]byte{make([]byte, batchBytes)}}); err != nil {
			t.Fatal(err)
		}
	}
	m.etcd.Server.Backend().ForceCommit()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	claim(t, m)
	runtime.ReadMemStats(&after)
	if got, limit := after.TotalAlloc-before.TotalAlloc, uint64(batches*batchBytes/2); got > limit {
		t.Errorf("a claim allocated %d bytes, want less than half of the log, %d", got, limit)
	}
}

func TestFatalErrorDuringStartIsReturned(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "member", "snap", "db"), 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := Start(Config{ID: 1, Dir: dir, Logger: slog.New(slog.DiscardHandler)}); err == nil {
		t.Error("started with a database file that cannot be written, want an error")
	}
}

func TestListenOnForwardedAddress(t *testing.T) {
	l, err := listenPeers("203.0.113.1:0") // Reserved for documentation, so no interface has it. Nothing is sent there.
	if err != nil {
		t.Fatalf("got %v, want a listener on all interfaces", err)
	}
	l.Close()
}

func TestExternalIsCompactedAndCured(t *testing.T) {
	t.Parallel()
	e, err := Connect(ExternalConfig{ID: 1, Endpoints: []string{startEtcd(t)}, CompactionInterval: 50 * time.Millisecond, Logger: testLogger(t)})
	if err != nil {
		t.Fatal(err)
	}
	defer closeExternal(t, e)
	leads(t, e)
	claim(t, e)
	wait.For(t, "compaction", func() bool {
		_, err := e.client.Get(t.Context(), e.beatKey(), clientv3.WithRev(2))
		return errors.Is(err, rpctypes.ErrCompacted)
	})
	_, err = etcdserverpb.NewMaintenanceClient(e.client.ActiveConnection()).Alarm(t.Context(), &etcdserverpb.AlarmRequest{
		MemberID: 1, Action: etcdserverpb.AlarmRequest_ACTIVATE, Alarm: etcdserverpb.AlarmType_NOSPACE})
	if err != nil {
		t.Fatal(err)
	}
	wait.For(t, "etcd to accept writes again", func() bool {
		_, err := e.client.Put(t.Context(), "other", "user")
		return err == nil
	})
}

func awaitRestoreNoticed(t *testing.T, e *External) {
	t.Helper()
	select {
	case err := <-e.Failed():
		if !errors.Is(err, errRestored) {
			t.Errorf("got %v, want %v", err, errRestored)
		}
	case <-time.After(maxWait):
		t.Error("etcd went back unnoticed, want a failure")
	}
}

func TestExternalRestoreIsFatal(t *testing.T) {
	t.Parallel()
	e := connect(t, startEtcd(t), "/x", 1)
	e.onContact(func() { e.revision = 1000 })
	awaitRestoreNoticed(t, e)
}

// Other users' writes can take the revision of a restored etcd past the old one before the controller looks.
func TestExternalRestoreIsNoticedBesideOtherUsers(t *testing.T) {
	t.Parallel()
	e := connect(t, startEtcd(t), "/x", 1)
	leads(t, e)
	claim(t, e)
	wait.For(t, "some heartbeats", func() bool {
		resp, err := e.client.Get(t.Context(), e.beatKey())
		return err == nil && resp.Kvs[0].Version > 3
	})
	if _, err := e.client.Delete(t.Context(), e.beatKey()); err != nil {
		t.Fatal(err)
	}
	awaitRestoreNoticed(t, e)
}

func TestExternalMemberWithoutLeader(t *testing.T) {
	t.Parallel()
	address := startEtcd(t)
	e := connect(t, address, "/x", 1)
	leads(t, e)
	ctx, cancel := context.WithTimeout(t.Context(), maxWait)
	defer cancel()
	term := claim(t, e)
	if err := term.Append(ctx, metalogtest.Batch(term, 0, 1)); err != nil {
		t.Fatal(err)
	}
	for event, err := range e.Follow(ctx, 0) {
		if err != nil && !errors.Is(err, rpctypes.ErrNoLeader) {
			t.Fatalf("the watch ended with %v, want ErrNoLeader", err)
		}
		if event.Batch != nil {
			// A second voter that never starts takes the majority away.
			if _, err := e.client.MemberAdd(ctx, []string{"http://" + freeAddresses(t, 1)[0]}); err != nil {
				t.Fatal(err)
			}
		}
	}

	both, err := Connect(ExternalConfig{ID: 1, Endpoints: []string{address, startEtcd(t)}, Logger: testLogger(t)})
	if err != nil {
		t.Fatal(err)
	}
	defer closeExternal(t, both)
	leads(t, both)
	term = claim(t, both)
	for i := range int64(10) {
		if err := term.Append(ctx, metalogtest.Batch(term, i, 1)); err != nil {
			t.Fatalf("got %v, want the healthy endpoint to take the append", err)
		}
	}
}
