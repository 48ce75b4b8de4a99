package node_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// lateFetch holds a follower's first fetch back until the follower has cancelled it.
type lateFetch struct {
	storage.Node
	held *atomic.Pointer[storage.FetchRequest]
}

func (l lateFetch) Fetch(ctx context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	first := *req
	first.Session = new(*req.Session)
	first.Partitions = slices.Clone(req.Partitions)
	if !l.held.CompareAndSwap(nil, &first) {
		return l.Node.Fetch(ctx, req)
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestCancelledFetchThatArrivesLateStopsNoPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		var held atomic.Pointer[storage.FetchRequest]
		var late atomic.Bool
		c.set(func() {
			c.front = func(n storage.Node) storage.Node {
				return overtaken{lateFetch{n, &held}, &late}
			}
		})
		c.topic("first", 1, 1, 2)
		synctest.Wait()
		second := c.topic("second", 1, 1, 2)
		pass(2 * time.Second)
		if !late.Load() {
			t.Fatal("the first fetch has not arrived late")
		}
		req := appendRequest(second, storage.AcksAll, batch("x"))
		req.TimeoutMs = 5000
		if r := produce(c.node(1), req); r.Error != errcode.None {
			t.Errorf("got %s, want the follower to copy the record", r.Error.Name())
		}
	})
}

// overtaken delivers the held fetch between the follower's next two.
type overtaken struct {
	lateFetch
	delivered *atomic.Bool
}

func (o overtaken) Fetch(ctx context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	if req.Session.Epoch == 1 && !o.delivered.Swap(true) {
		if res, err := o.Node.Fetch(context.WithoutCancel(ctx), o.held.Load()); err == nil {
			res.Release()
		}
	}
	return o.lateFetch.Fetch(ctx, req)
}
