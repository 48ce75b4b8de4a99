package node_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const relayTimeout = 1500 * time.Millisecond

// fakeRelay holds one batch in each object.
type fakeRelay struct {
	mu      sync.Mutex
	objects []fakeObject
}

// fakeObject takes some time to resolve, and then fails if it is lost.
type fakeObject struct {
	data  []byte
	takes time.Duration
	lost  bool
}

func (*fakeRelay) Serves(metadata.Reader, string) bool { return true }

func (r *fakeRelay) Resolve(ctx context.Context, references []*storage.Reference) (out []storage.Buffers, _ error) {
	for _, reference := range references {
		r.mu.Lock()
		o := r.objects[reference.Object.Random]
		r.mu.Unlock()
		select {
		case <-time.After(o.takes):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if o.lost {
			return nil, errors.New("lost")
		}
		out = append(out, buffersOf(o.data))
	}
	return out, nil
}

// referenced returns an append of one value, by reference only.
func (r *fakeRelay) referenced(topic uuid.UUID, acks int16, chain uint64, value string, o fakeObject) *storage.AppendRequest {
	r.mu.Lock()
	defer r.mu.Unlock()
	o.data = batch(value).Materialize()
	req := appendRequest(topic, acks, nil)
	req.Chain = chain
	req.Partitions[0].Reference = &storage.Reference{Object: storage.RelayObject{Random: uint64(len(r.objects))}, Length: int32(len(o.data))}
	r.objects = append(r.objects, o)
	return req
}

// relayingCluster has nodes in a zone each.
func relayingCluster(t *testing.T, nodes int32) (*cluster, *fakeRelay) {
	c := newCluster(t, 0, nil)
	relay := &fakeRelay{}
	c.relay = relay
	for id := int32(1); id <= nodes; id++ {
		c.dirs[id] = t.TempDir()
		c.racks[id] = strconv.Itoa(int(id))
		c.start(id)
		t.Cleanup(func() { c.stop(id) })
	}
	return c, relay
}

// References and bytes of several chains mix, and resolve in any order or not at all. Each chain's log entries are in the order of
// its appends and end before its first failure; all its later appends are refused, whenever they come.
func TestNothingOvertakesAReference(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			c, relay := relayingCluster(t, 1)
			topic := c.topic("t", 1, 1)
			random := rand.New(rand.NewPCG(seed, 0))
			synctest.Wait()
			var want []string
			var answers sync.WaitGroup
			broken := map[uint64]bool{}
			for i := range 40 {
				chain := 1 + random.Uint64N(4)
				value := strconv.Itoa(i)
				req := appendRequest(topic, storage.AcksLeader, batch(value))
				req.Chain = chain
				if random.IntN(3) > 0 {
					o := fakeObject{takes: time.Duration(random.IntN(100)) * time.Millisecond, lost: random.IntN(20) == 0}
					if random.IntN(30) == 0 {
						o.takes = time.Hour
						o.lost = true
					}
					req = relay.referenced(topic, storage.AcksLeader, chain, value, o)
					broken[chain] = broken[chain] || o.lost
				}
				refused := broken[chain]
				if !refused {
					want = append(want, value)
				}
				answers.Add(1)
				c.node(1).Append(req, func(res *storage.AppendResult) {
					defer answers.Done()
					if p := res.Partitions[0]; p.Unresolved != refused || (p.Error != errcode.None) != refused || p.OutcomeUnknown {
						t.Errorf("seed %d, append %d: got %+v, want refused=%v", seed, i, p, refused)
					}
				})
				pass(time.Duration(random.IntN(40)) * time.Millisecond)
			}
			answers.Wait()
			if got := c.everything(1, topic); !slices.Equal(got, want) {
				t.Errorf("seed %d: the log has %v, want %v", seed, got, want)
			}
		})
	}
}

func TestAReferenceThatTimesOutIsNotOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, relay := relayingCluster(t, 1)
		topic := c.topic("t", 1, 1)
		synctest.Wait()
		first := relay.referenced(topic, storage.AcksLeader, 1, "first", fakeObject{takes: 100 * time.Millisecond})
		first.TimeoutMs = 10
		if got := produce(c.node(1), first); got.Error != errcode.NotLeaderOrFollower || got.OutcomeUnknown {
			t.Errorf("got %+v, want it refused", got)
		}
		if got := produce(c.node(1), relay.referenced(topic, storage.AcksLeader, 1, "second", fakeObject{})); !got.Unresolved {
			t.Errorf("got %+v behind it, want it unresolved", got)
		}
	})
}

func TestFollowersTakeReferences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, relay := relayingCluster(t, 3)
		var sentBytes, sentReferences atomic.Int64
		c.set(func() {
			c.spy = func(_ *storage.FetchRequest, res *storage.FetchResult) {
				for i := 0; res != nil && i < len(res.Partitions); i++ {
					sentBytes.Add(int64(res.Partitions[i].Records.Len()))
					sentReferences.Add(int64(len(res.Partitions[i].Relayed)))
				}
			}
		})
		topic := c.topic("t", 1, 1, 2, 3)
		other := c.topic("other", 1, 1, 2, 3)
		synctest.Wait()
		var want []string
		// write appends values together. Those in capitals are sent directly.
		write := func(o fakeObject, values ...string) (wait func()) {
			var answers sync.WaitGroup
			for _, value := range values {
				req := relay.referenced(topic, storage.AcksAll, 1, value, o)
				req.Partitions[0].Records = buffersOf(relay.objects[len(relay.objects)-1].data)
				if value < "a" {
					req.Partitions[0].Reference = nil
				}
				want = append(want, value)
				answers.Add(1)
				c.node(1).Append(req, func(res *storage.AppendResult) {
					defer answers.Done()
					if code := res.Partitions[0].Error; code != errcode.None {
						t.Errorf("%s: %s", value, code.Name())
					}
				})
			}
			return answers.Wait
		}
		size := int64(batch("A").Len())
		write(fakeObject{takes: time.Millisecond}, "a", "b", "C", "d", "E", "F", "g")()
		if bytes, references := sentBytes.Swap(0), sentReferences.Swap(0); bytes != 2*3*size || references != 2*4 {
			t.Errorf("the followers got %d bytes and %d references, want %d and 8", bytes, references, 2*3*size)
		}

		began := time.Now()
		wait := write(fakeObject{takes: time.Hour}, "h")
		pass(10 * time.Millisecond)
		asked := time.Now()
		if got := produce(c.node(1), appendRequest(other, storage.AcksAll, batch("x"))); got.Error != errcode.None || time.Since(asked) > 0 {
			t.Errorf("another topic got %s after %s while the relay hung, want success at once", got.Error.Name(), time.Since(asked))
		}
		wait()
		if time.Since(began) > relayTimeout/2 {
			t.Errorf("the bytes were replicated after %s, want within %s", time.Since(began), relayTimeout/2)
		}

		pass(5 * time.Second)
		sentBytes.Store(0)
		write(fakeObject{}, "i")()
		if sentBytes.Load() != 0 {
			t.Error("the followers have not returned to references")
		}
		for id := int32(1); id <= 3; id++ {
			if got := c.everything(id, topic); !slices.Equal(got, want) {
				t.Errorf("node %d has %v, want %v", id, got, want)
			}
		}
	})
}
