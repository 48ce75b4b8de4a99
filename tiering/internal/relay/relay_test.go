package relay

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/mem"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

const (
	stored      = tieringv1.RelayOutcome_RELAY_OUTCOME_STORED
	lowTraffic  = tieringv1.RelayOutcome_RELAY_OUTCOME_LOW_TRAFFIC
	noMemory    = tieringv1.RelayOutcome_RELAY_OUTCOME_NO_MEMORY
	storeFailed = tieringv1.RelayOutcome_RELAY_OUTCOME_STORE_FAILED

	putTime, getTime = 150 * time.Millisecond, 100 * time.Millisecond
	linger, timeout  = 250 * time.Millisecond, 1500 * time.Millisecond
	retention        = 10 * time.Minute
	minBytes         = 114 << 10
	memoryBytes      = 32 << 20
	prefix           = "relay/cluster/"
)

// world is three zones and their store, in fake time.
type world struct {
	blob.Store
	t     *testing.T
	zones map[string]*Relay

	mu       sync.Mutex
	objects  map[string][]byte
	requests map[string]int
	// fault may fail a request, or change the object that it stores or reads.
	fault func(ctx context.Context, op string, data []byte) ([]byte, error)
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, zones: map[string]*Relay{}, objects: map[string][]byte{}, requests: map[string]int{}}
		for id, zone := range []string{"a", "b", "c"} {
			w.zones[zone] = New(Config{
				ID: int32(id), Zone: zone, Prefix: prefix, Linger: linger, Timeout: timeout, MinObjectBytes: minBytes, MemoryBytes: memoryBytes, Retention: func() time.Duration { return retention },
			}, w.deps(w))
			defer w.zones[zone].Close()
		}
		test(w)
	})
}

func (w *world) deps(store blob.Store) Deps {
	m := storetest.Manager(w.t, store)
	return Deps{
		Store: m.Objects(objectstore.ForRelay), Sweeps: m.Objects(objectstore.ForRelaySweep),
		MayDelete: func() error { return nil }, LoadIn: w.loadIn, Logger: slog.New(slog.DiscardHandler),
	}
}

func (w *world) loadIn(ctx context.Context, zone string, object storage.RelayObject) error {
	_, err := w.zones[zone].Load(ctx, &tieringv1.RelayLoadRequest{Object: object.Append(nil)})
	return err
}

func (w *world) request(ctx context.Context, op string, takes time.Duration, data []byte) ([]byte, error) {
	w.mu.Lock()
	w.requests[op]++
	fault := w.fault
	w.mu.Unlock()
	select {
	case <-time.After(takes):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if fault != nil {
		return fault(ctx, op, data)
	}
	return data, nil
}

func (w *world) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

func (w *world) count(op string) (n int) {
	w.locked(func() { n = w.requests[op] })
	return n
}

func (w *world) keys() (keys []string) {
	w.locked(func() { keys = slices.Sorted(maps.Keys(w.objects)) })
	return keys
}

func (w *world) Put(ctx context.Context, o blob.PutObject) error {
	data, _ := io.ReadAll(io.NewSectionReader(o.Body, 0, o.Bytes))
	data, err := w.request(ctx, "put", putTime, data)
	if err == nil {
		w.locked(func() { w.objects[o.Key] = data })
	}
	return err
}

func (w *world) Get(ctx context.Context, key string, start, end int64) (io.ReadCloser, int64, error) {
	var data []byte
	w.locked(func() { data = slices.Clone(w.objects[key]) })
	data, err := w.request(ctx, "get", getTime, data)
	return io.NopCloser(io.NewSectionReader(bytes.NewReader(data), start, end-start)), -1, err
}

func (w *world) List(ctx context.Context, prefix, token string) (page blob.Page, err error) {
	for _, key := range w.keys() {
		if strings.HasPrefix(key, prefix) && key > token && page.Next == "" {
			page.Objects = append(page.Objects, blob.Info{Key: key})
			if len(page.Objects) == 2 {
				page.Next = key
			}
		}
	}
	_, err = w.request(ctx, "list", time.Millisecond, nil)
	return page, err
}

func (w *world) Delete(_ context.Context, keys []string) []error {
	w.locked(func() {
		maps.DeleteFunc(w.objects, func(key string, _ []byte) bool { return slices.Contains(keys, key) })
	})
	return nil
}

// answer is what became of an upload.
type answer struct {
	*tieringv1.RelayUploadResponse
	data []byte
	took time.Duration
}

// upload hands random bytes to zone a.
func (w *world) upload(n int, zones ...string) answer {
	data := make([]byte, n)
	for i := 0; i < n; i += 97 {
		data[i] = byte(rand.Uint32())
	}
	began := time.Now()
	resp, err := w.zones["a"].Upload(w.t.Context(), &storagerpc.RelayBytes{Zones: zones, Payload: storage.Buffers{mem.SliceBuffer(data)}})
	if err != nil {
		w.t.Errorf("upload: %v", err)
	}
	return answer{resp, data, time.Since(began)}
}

func (w *world) want(a answer, outcome tieringv1.RelayOutcome, took time.Duration) {
	w.t.Helper()
	if a.GetOutcome() != outcome || a.took != took {
		w.t.Errorf("got %s after %s, want %s after %s", a.GetOutcome(), a.took, outcome, took)
	}
}

func (w *world) resolve(zone string, a answer) error {
	resp, err := w.zones[zone].Resolve(w.t.Context(), &tieringv1.RelayResolveRequest{
		Object: a.GetObject(), Ranges: []*tieringv1.RelayRange{{Position: a.GetPosition(), Length: int32(len(a.data))}},
	})
	if err == nil && !bytes.Equal(resp.Payload.Materialize(), a.data) {
		w.t.Errorf("zone %s has returned other bytes than were uploaded", zone)
	}
	return err
}

// wantIdle checks that all memory comes back.
func (w *world) wantIdle() {
	w.t.Helper()
	time.Sleep(2 * knownTime)
	for zone, r := range w.zones {
		r.mu.Lock()
		if r.cache.usedBytes != 0 || len(r.cache.entries) != 0 {
			w.t.Errorf("zone %s still has %d bytes and %d entries", zone, r.cache.usedBytes, len(r.cache.entries))
		}
		r.mu.Unlock()
	}
}

func TestUploadsShareAnObject(t *testing.T) {
	inWorld(t, func(w *world) {
		var callers sync.WaitGroup
		for i := range 50 {
			callers.Go(func() {
				a := w.upload(16<<10+i, "a", []string{"b", "c"}[i%2])
				w.want(a, stored, linger+putTime+getTime)
				for zone := range w.zones {
					if err := w.resolve(zone, a); err != nil {
						t.Errorf("zone %s: %v", zone, err)
					}
				}
			})
		}
		callers.Wait()
		if puts, gets := w.count("put"), w.count("get"); puts != 1 || gets != 2 {
			t.Errorf("got %d PUTs and %d GETs, want 1 and 2", puts, gets)
		}
		w.wantIdle()
	})
}

func TestAZoneLoadsAnObjectAtMostOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.upload(storage.MaxRelayedBytes, "b")
		w.want(a, stored, putTime+getTime) // A full object does not linger.
		if gets := w.count("get"); gets != 1 {
			t.Errorf("got %d GETs for one zone", gets)
		}
		if err := errors.Join(w.resolve("c", a), w.resolve("c", a)); err != nil {
			t.Errorf("a zone that was not asked to load: %v", err)
		}
		time.Sleep(2 * keepTime)
		if err := w.resolve("b", a); !errors.Is(err, errEvicted) || w.count("get") != 2 {
			t.Errorf("an old object: got %v after %d GETs, want it refused after 2", err, w.count("get"))
		}
	})
}

func TestLowTrafficSkipsTheStore(t *testing.T) {
	inWorld(t, func(w *world) {
		w.want(w.upload(1000, "b"), lowTraffic, linger)
		for range 100 {
			time.Sleep(10 * time.Millisecond)
			w.want(w.upload(1000, "b"), lowTraffic, 0)
		}
		if puts := w.count("put"); puts != 0 {
			t.Errorf("got %d PUTs, want none", puts)
		}
		w.want(w.upload(minBytes, "b"), stored, linger+putTime+getTime)
		w.wantIdle()
	})
}

// A producer with one small request in flight is fast enough for the relay only while it is not relayed.
func TestALoneProducerIsSeldomHeldUp(t *testing.T) {
	inWorld(t, func(w *world) {
		var waited time.Duration
		for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			waited += w.upload(16<<10, "b").took
		}
		if waited > 3*time.Second || w.count("put") != 0 {
			t.Errorf("in a minute it has waited for %s and caused %d PUTs, want at most 3s and none", waited, w.count("put"))
		}
	})
}

func TestTheBreaker(t *testing.T) {
	on := func(op string, fault func(context.Context, []byte) ([]byte, error)) func(context.Context, string, []byte) ([]byte, error) {
		return func(ctx context.Context, got string, data []byte) ([]byte, error) {
			if got != op {
				return data, nil
			}
			return fault(ctx, data)
		}
	}
	refuse := func(context.Context, []byte) ([]byte, error) { return nil, errors.New("refused") }
	hang := func(ctx context.Context, _ []byte) ([]byte, error) { <-ctx.Done(); return nil, ctx.Err() }
	flip := func(_ context.Context, data []byte) ([]byte, error) { data[5] ^= 1; return data, nil }
	cut := func(_ context.Context, data []byte) ([]byte, error) { return data[:len(data)-1], nil }
	for name, c := range map[string]struct {
		fault func(context.Context, string, []byte) ([]byte, error)
		takes time.Duration
	}{
		"PUT refused": {on("put", refuse), linger + putTime}, "PUT hangs": {on("put", hang), timeout},
		"GET refused": {on("get", refuse), linger + putTime + getTime}, "GET hangs": {on("get", hang), timeout},
		"damaged": {on("put", flip), linger + putTime + getTime}, "short": {on("get", cut), linger + putTime + getTime},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				suspended := func() bool {
					r := w.zones["a"]
					r.mu.Lock()
					defer r.mu.Unlock()
					return r.admission.suspended(time.Now())
				}
				w.locked(func() { w.fault = c.fault })
				for range breakAfter {
					w.want(w.upload(minBytes, "b", "c"), storeFailed, c.takes)
				}
				for range 100 {
					w.want(w.upload(minBytes, "b", "c"), storeFailed, 0)
					time.Sleep(100 * time.Millisecond)
				}
				if puts := w.count("put"); !suspended() || puts <= breakAfter || puts > breakAfter+5 {
					t.Errorf("suspended is %v after %d PUTs; want true, and a trial every few seconds", suspended(), puts)
				}
				w.locked(func() { w.fault = nil })
				time.Sleep(timeout + trialInterval)
				w.want(w.upload(minBytes, "b", "c"), storeFailed, 0)
				time.Sleep(timeout)
				w.want(w.upload(minBytes, "b", "c"), stored, linger+putTime+getTime)
				if suspended() {
					t.Error("the relay is still suspended")
				}
				w.wantIdle()
			})
		})
	}
}

// A file system that hangs ignores the context.
func TestRequestsThatNeverReturnAreBounded(t *testing.T) {
	inWorld(t, func(w *world) {
		mended := make(chan struct{})
		defer close(mended)
		w.locked(func() {
			w.fault = func(_ context.Context, op string, data []byte) ([]byte, error) {
				if op == "put" {
					<-mended
				}
				return data, nil
			}
		})
		w.want(w.upload(minBytes, "b"), storeFailed, timeout)
		for range 50 {
			w.upload(minBytes, "b")
			time.Sleep(timeout + trialInterval)
		}
		if puts := w.count("put"); puts != maxStuck {
			t.Errorf("got %d PUTs, want %d", puts, maxStuck)
		}
	})
}

func TestMemoryIsBounded(t *testing.T) {
	inWorld(t, func(w *world) {
		outcomes := make([]tieringv1.RelayOutcome, 6)
		var callers sync.WaitGroup
		for i := range outcomes {
			callers.Go(func() { outcomes[i] = w.upload(storage.MaxRelayedBytes, "b").GetOutcome() })
		}
		callers.Wait()
		slices.Sort(outcomes)
		if want := []tieringv1.RelayOutcome{stored, stored, stored, stored, noMemory, noMemory}; !slices.Equal(outcomes, want) {
			t.Errorf("got %v, want %v", outcomes, want)
		}
		// Replicas must have their time to read what was stored.
		w.want(w.upload(minBytes, "b"), noMemory, 0)
		time.Sleep(holdTime)
		w.want(w.upload(minBytes, "b"), stored, linger+putTime+getTime)
		w.wantIdle()
	})
}

func TestAnyInstanceDeletesOldObjects(t *testing.T) {
	inWorld(t, func(w *world) {
		others := []string{prefix + "notes.txt", "v1/cluster/20000101T0000/00-1-0"}
		w.locked(func() {
			w.objects[others[0]] = nil
			w.objects[others[1]] = nil
		})
		time.Sleep(time.Hour)
		if lists := w.count("list"); lists != len(w.zones) {
			t.Errorf("got %d listings without traffic, want one by each instance", lists)
		}
		for range 5 {
			w.upload(minBytes, "b")
		}
		w.zones["a"].Close()
		time.Sleep(retention - time.Minute)
		if objects, overdue, err := w.zones["c"].Count(w.t.Context()); objects != 5 || overdue != 0 || err != nil {
			t.Errorf("got %d objects, %d overdue and %v; want 5 young ones", objects, overdue, err)
		}
		time.Sleep(4 * time.Minute)
		if got := w.keys(); !slices.Equal(got, others) {
			t.Errorf("13 minutes after the last write the store has %v, want %v", got, others)
		}
	})
}

func TestBadRequests(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.upload(minBytes, "b")
		r := w.zones["a"]
		resolve := func(object []byte, ranges ...*tieringv1.RelayRange) error {
			_, err := r.Resolve(w.t.Context(), &tieringv1.RelayResolveRequest{Object: object, Ranges: ranges})
			return err
		}
		whole := &tieringv1.RelayRange{Length: minBytes}
		_, empty := r.Upload(w.t.Context(), &storagerpc.RelayBytes{})
		_, nameless := r.Load(w.t.Context(), &tieringv1.RelayLoadRequest{})
		for i, err := range []error{
			empty, nameless, resolve(nil), resolve(a.GetObject(), whole, whole),
			resolve(a.GetObject(), &tieringv1.RelayRange{Position: -1, Length: 2}), resolve(a.GetObject(), &tieringv1.RelayRange{Position: 1, Length: minBytes}),
			resolve(storage.RelayObject{Bytes: 1 << 30}.Append(nil)),
		} {
			if errcode.Of(err) != errcode.InvalidRequest {
				t.Errorf("request %d: got %v, want INVALID_REQUEST", i, err)
			}
		}
	})
}

func FuzzKeys(f *testing.F) {
	f.Add(uint32(1_800_000_000), int32(3001), uint64(7), "x")
	f.Fuzz(func(t *testing.T, seconds uint32, origin int32, random uint64, other string) {
		madeAt(prefix, blob.Info{Key: prefix + other})
		name := key(prefix, storage.RelayObject{UnixSeconds: seconds, Origin: origin, Random: random})
		if at, ok := madeAt(prefix, blob.Info{Key: name}); !ok || at.Unix() != int64(seconds) {
			t.Errorf("%s is from %s, want %d", name, at, seconds)
		}
	})
}
