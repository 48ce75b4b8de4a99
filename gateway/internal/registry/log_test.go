package registry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/gateway/internal/inbound"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	rules "chancery.example/chancery.git/services/schema/registry"
)

// image has the topic, with two partitions, and nothing else.
type image struct {
	metadata.Reader
	partition metadata.Partition
}

func (image) Offset() int64                                          { return 0 }
func (image) Tenants() *tenant.Set                                   { return nil }
func (image) Mirrors() *metadata.Mirrors                             { return nil }
func (image) Config(metadata.ResourceType, string) map[string]string { return nil }
func (i image) Partition(uuid.UUID, int32) *metadata.Partition       { return &i.partition }

func (i image) TopicByName(name string) *metadata.Topic {
	return &metadata.Topic{Name: name, ID: uuid.UUID{1}, Partitions: []*metadata.Partition{&i.partition, &i.partition}}
}

// world is the topic's leader, the metadata and the log output, around a reader.
type world struct {
	storage.Node
	t   *testing.T
	log *log

	mu           sync.Mutex
	partition    metadata.Partition
	records      []rules.Record
	start, stray int64
	// delay lies between the leader's look at its end offset and its answer. questions counts those looks.
	delay     time.Duration
	questions int
	output    strings.Builder
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t}
		r := &Registry{codecs: recordbatch.NewCodecs(), logs: map[tenant.Prefix]*log{}, parseSlots: ratelimit.NewSlots(1, 1)}
		r.deps.Gateway = inbound.Gateway{
			Image: w.image, Storage: func(int32) (storage.Node, error) { return w, nil },
			Now: time.Now, Logger: slog.New(slog.NewTextHandler(w, nil)),
		}
		r.ctx, r.cancel = context.WithCancel(t.Context())
		defer r.running.Wait()
		defer r.cancel()
		w.log = r.logOf("")
		test(w)
	})
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) image() (current metadata.Reader) {
	w.locked(func() { current = image{partition: w.partition} })
	return current
}

func (w *world) Write(line []byte) (int, error) {
	w.locked(func() { w.output.Write(line) })
	return len(line), nil
}

func (w *world) ListOffsets(_ context.Context, req *storagev1.ListOffsetsRequest) (*storagev1.ListOffsetsResponse, error) {
	var offset int64
	var delay time.Duration
	w.locked(func() {
		switch p := req.GetPartitions()[0]; {
		case p.GetPartition() > 0:
			offset = w.stray
		case p.GetTimestamp() == earliest:
			offset = w.start
		default:
			offset = int64(len(w.records))
			delay = w.delay
			w.questions++
		}
	})
	<-time.After(delay)
	return &storagev1.ListOffsetsResponse{Partitions: []*storagev1.ListOffsetsPartitionResult{{Offset: offset}}}, nil
}

// Fetch returns one batch that ends with the record at the fetch offset, so a reader gets no more than it asks for.
func (w *world) Fetch(_ context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	offset := req.Partitions[0].FetchOffset
	if offset < w.start {
		return &storage.FetchResult{Partitions: []storage.FetchPartitionResult{{Error: errcode.OffsetOutOfRange}}}, nil
	}
	builder := recordbatch.NewBuilder(recordbatch.NewCodecs(), recordbatch.NewOptions())
	for _, r := range w.records[:offset+1] {
		builder.Append(0, r.Key, r.Value)
	}
	batch, err := builder.Build()
	records := storage.Records{Buffers: storage.Buffers{mem.SliceBuffer(batch)}}
	return &storage.FetchResult{Partitions: []storage.FetchPartitionResult{{Records: records}}}, err
}

// store appends the first version of each subject, as another gateway would.
func (w *world) store(subjects ...string) {
	w.locked(func() {
		for _, subject := range subjects {
			w.records = append(w.records, rules.Record{
				Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1}`, subject),
				Value: fmt.Appendf(nil, `{"id":%d,"schema":"\"int\""}`, len(w.records)+1),
			})
		}
	})
}

func (w *world) catchUp() {
	w.t.Helper()
	if err := w.log.catchUp(w.t.Context(), time.Minute); err != nil {
		w.t.Errorf("catch up: %v", err)
	}
}

// want checks an answer from the state as it is.
func (w *world) want(method, path, text string) {
	w.t.Helper()
	x := &exchange{log: w.log, Request: rules.Request{
		Method: method, Path: path, Body: []byte(`{"schema":"\"long\""}`), Allows: func(acl.Operation, string, bool) bool { return true },
	}}
	if got := string(x.try().Body); !strings.Contains(got, text) {
		w.t.Errorf("%s %s: got %s, want %s", method, path, got, text)
	}
}

func (w *world) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestTheReaderFollowsUnasked(t *testing.T) {
	inWorld(t, func(w *world) {
		w.store("a")
		w.want("GET", "/subjects", "[]")
		w.pass(2 * followInterval)
		w.want("GET", "/subjects", `["a"]`)
	})
}

func TestWhoComesDuringARoundSharesTheNext(t *testing.T) {
	inWorld(t, func(w *world) {
		w.locked(func() { w.delay = time.Millisecond })
		var callers sync.WaitGroup
		callers.Go(w.catchUp)
		synctest.Wait()
		w.store("late")
		for range 10 {
			callers.Go(func() {
				w.catchUp()
				w.want("GET", "/subjects", `["late"]`)
			})
		}
		callers.Wait()
		w.locked(func() {
			if w.questions != 2 {
				w.t.Errorf("got %d questions to the leader, want 2", w.questions)
			}
		})
	})
}

func TestACutLogIsReadAgainAndKeepsItsIDs(t *testing.T) {
	inWorld(t, func(w *world) {
		w.store("a", "cut")
		w.catchUp()
		w.locked(func() {
			w.records = w.records[:1]
			w.partition.LeaderEpoch++
			w.delay = 2 * staleAfter
		})
		if err := w.log.catchUp(w.t.Context(), staleAfter); !errors.Is(err, errSlow) {
			w.t.Errorf("with a slow leader: got %v, want %v", err, errSlow)
		}
		w.want("GET", "/subjects", `["a","cut"]`)
		w.catchUp()
		w.want("GET", "/subjects", `["a"]`)
		w.want("POST", "/subjects/next/versions", `"id":3,`)
	})
}

func TestALostStartIsABreak(t *testing.T) {
	inWorld(t, func(w *world) {
		w.store("lost", "kept")
		w.locked(func() { w.start = 1 })
		w.catchUp()
		w.want("GET", "/subjects", `["kept"]`)
		w.log.use(func(r *reading) {
			if got := breaks(w.image(), r); !slices.Equal(got, []string{"start-1"}) {
				w.t.Errorf("got the breaks %q, want start-1", got)
			}
		})
	})
}

func TestStrayRecordsAreReportedOnceAndStopNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.locked(func() {
			w.records = []rules.Record{{Key: []byte("meant for another topic")}}
			w.stray = 1
		})
		w.store("a")
		w.catchUp()
		w.want("GET", "/subjects", `["a"]`)
		w.pass(5 * strayInterval)
		w.locked(func() { w.stray = 2 })
		w.pass(2 * strayInterval)
		w.locked(func() {
			for _, warning := range []string{"skips a record", "partition=1 end_offset=1", "partition=1 end_offset=2"} {
				if strings.Count(w.output.String(), warning) != 1 {
					w.t.Errorf("got the log\n%s\nwant %q once", &w.output, warning)
				}
			}
		})
	})
}

func TestAnIdleLogIsDroppedOnlyIfItCanBeLoadedAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		w.store("a")
		w.catchUp()
		for _, leader := range []int32{metadata.NoLeader, 0} {
			w.locked(func() { w.partition.Leader = leader })
			w.pass(dropAfter + time.Minute)
			kept := w.log.logOf("") == w.log
			if want := leader == metadata.NoLeader; kept != want {
				w.t.Errorf("with leader %d: got kept=%t, want %t", leader, kept, want)
			}
		}
	})
}
