package produce

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/fairqueue"
)

// patientNode leaves it to the test to answer appends.
type patientNode struct {
	storage.Node
	answers chan func(*storage.AppendResult)
}

func (n patientNode) Append(_ *storage.AppendRequest, done func(*storage.AppendResult)) {
	n.answers <- done
}

func TestOnlyOtherConnectionsOvertakeABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tenants := new(tenant.Set).With(map[string]map[string]string{"acme": {"prefix": "_t4k3x9q-"}})
		queue := fairqueue.New(func() *tenant.Set { return tenants }).Node(fairqueue.Appends, 1)
		node := patientNode{answers: make(chan func(*storage.AppendResult), 10)}
		var queuedBytes atomic.Int64
		var got []string
		send := func(conn *Conn, name string, asked fairqueue.Request) {
			queuedBytes.Add(asked.Bytes)
			done := func(*storage.AppendResult) { got = append(got, name) }
			conn.backlogs.send(1, &outgoing{conn: conn, to: node, queue: queue, asked: asked, nodeBytes: &queuedBytes, done: done})
			synctest.Wait()
		}
		bulk := fairqueue.Request{Tenant: "_t4k3x9q-", Bytes: 2 << 20}
		relayed := bulk
		relayed.Path.AddRelay()

		var flood, neighbour Conn
		send(&flood, "first", bulk)
		send(&flood, "second", bulk)
		send(&flood, "on a free path", relayed)
		send(&neighbour, "neighbour", fairqueue.Request{Bytes: 100})
		want := []string{"first", "neighbour", "second", "on a free path"}
		for range want {
			answer := <-node.answers
			answer(&storage.AppendResult{})
		}
		if !slices.Equal(got, want) {
			t.Errorf("the node has got %q, want %q", got, want)
		}
		if left := queuedBytes.Load(); left != 0 {
			t.Errorf("%d bytes still count as queued", left)
		}
	})
}

func TestAConnectionIsReadAheadOnlyAsFarAsItsPathIsFast(t *testing.T) {
	const mib = 1 << 20
	for answerTime, want := range map[time.Duration]struct{ least, most int64 }{3 * time.Second: {2, 6}, 10 * time.Millisecond: {20, 64}} {
		synctest.Test(t, func(t *testing.T) {
			queue := fairqueue.New(func() *tenant.Set { return new(tenant.Set) }).Burst(1)
			node := patientNode{answers: make(chan func(*storage.AppendResult), 100)}
			go func() {
				for answer := range node.answers {
					time.Sleep(answerTime)
					answer(&storage.AppendResult{})
				}
			}()
			var conn Conn
			var unanswered atomic.Int64
			var answered sync.WaitGroup
			var most int64
			for range 64 {
				conn.AwaitBacklog(t.Context())
				synctest.Wait() // The answer that has made room counts as unanswered until its callback goes on.
				most = max(most, unanswered.Add(mib)/mib)
				answered.Add(1)
				conn.backlogs.send(1, &outgoing{
					conn: &conn, to: node, queue: queue, asked: fairqueue.Request{Bytes: mib}, nodeBytes: &unanswered,
					req: &storage.AppendRequest{}, gone: func() bool { return false }, done: func(*storage.AppendResult) { answered.Done() },
				})
				synctest.Wait()
			}
			answered.Wait()
			close(node.answers)
			if most < want.least || most > want.most {
				t.Errorf("with answers after %v, %d MiB were unanswered, want %+v", answerTime, most, want)
			}
		})
	}
}

func TestTheBacklogOfAClientThatHasGivenUpIsDropped(t *testing.T) {
	for name, c := range map[string]struct {
		acks    int16
		wait    time.Duration
		gone    bool
		written int
	}{
		"it has given up":         {storage.AcksAll, 2 * time.Second, true, 1},
		"it still waits":          {storage.AcksAll, 2 * time.Second, false, 3},
		"it closed after sending": {storage.AcksAll, 0, true, 3},
		"it wants no answer":      {storage.AcksNone, 2 * time.Second, true, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			tenants := new(tenant.Set).With(map[string]map[string]string{"acme": {"prefix": "_t4k3x9q-"}})
			queue := fairqueue.New(func() *tenant.Set { return tenants }).Node(fairqueue.Appends, 1)
			node := patientNode{answers: make(chan func(*storage.AppendResult), 3)}
			var queuedBytes, answered atomic.Int64
			var conn Conn
			for range 3 {
				queuedBytes.Add(2 << 20)
				conn.backlogs.send(1, &outgoing{
					conn: &conn, to: node, req: &storage.AppendRequest{Acks: c.acks}, queue: queue, asked: fairqueue.Request{Bytes: 2 << 20}, nodeBytes: &queuedBytes,
					gone: func() bool { return c.gone }, done: func(*storage.AppendResult) { answered.Add(1) },
				})
			}
			time.Sleep(c.wait)
			written := 0
			for ; len(node.answers) > 0; written++ {
				answer := <-node.answers
				answer(&storage.AppendResult{})
				synctest.Wait()
			}
			if written != c.written || answered.Load() != 3 || queuedBytes.Load() != 0 {
				t.Errorf("%s: %d written, %d answered and %d bytes left, want %d, 3 and 0", name, written, answered.Load(), queuedBytes.Load(), c.written)
			}
		})
	}
}
