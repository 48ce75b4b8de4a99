package copier

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/mem"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/mirroring/internal/local"
)

const (
	topicName   = "t"
	memoryBytes = 16 << 20
)

// world is a source and a cluster with one mirror topic, in fake time. Partition n is led by broker n%3 there and node n%2 here.
type world struct {
	t  *testing.T
	mu sync.Mutex
	// changed is closed when a test has changed something.
	changed chan struct{}

	source fakeSource
	logs   []*fakeLog
	// recopies counts the logs that the copier has had emptied.
	recopies int
	// appendTime is how long a node takes for an append.
	appendTime [2]time.Duration

	// tenants, if set, divides the partitions among one topic for each of them.
	tenants *fakeTenants

	link       mirror.Link
	state      mirror.Topic
	configs    map[string]string
	backup     recovery.Stage
	epochs     []int32
	image      *metadata.Image
	publishers []metadata.Publisher
	copiers    map[int32]*Copier
	stops      map[int32]func()
}

// inWorld runs a test. Setup, if any, comes before the first instance starts.
func inWorld(t *testing.T, partitions int, setup, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			t: t, changed: make(chan struct{}), appendTime: [2]time.Duration{time.Millisecond, time.Millisecond}, configs: map[string]string{},
			source:  fakeSource{id: uuid.UUID{7}, down: map[int32]bool{}, hangs: map[int32]bool{}, sessions: map[int32]*fakeSession{}},
			link:    mirror.Link{Name: "l", SourceClusterID: "source"},
			state:   mirror.Topic{State: mirror.Mirroring, Link: "l", SinceMs: time.Now().UnixMilli(), BeganMs: time.Now().UnixMilli(), Partitions: map[int32]mirror.Partition{}},
			copiers: map[int32]*Copier{}, stops: map[int32]func(){},
		}
		for n := range int32(partitions) {
			w.source.logs = append(w.source.logs, &sourceLog{leader: n % 3, epochStarts: map[int32]int64{0: 0}})
			w.logs = append(w.logs, new(fakeLog))
			w.epochs = append(w.epochs, mirror.EpochLead)
		}
		if setup != nil {
			setup(w)
		}
		if !w.source.old {
			w.state.SourceID = w.source.id.String()
		}
		w.startInstance(1)
		defer func() {
			for _, stop := range w.stops {
				stop()
			}
			time.Sleep(time.Hour) // for the appends
		}()
		test(w)
	})
}

func (w *world) startInstance(id int32) {
	c := New(&local.Cluster{
		ID: id, Node: configdef.NewNode(map[string]string{"mirroring.memory.bytes": strconv.Itoa(memoryBytes)}), Metadata: w, Controller: w,
		Nodes: func(id int32) (storage.Node, error) { return fakeNode{w: w, id: id}, nil }, Logger: slog.New(slog.DiscardHandler),
	})
	c.open = func(_ *mirror.Link, address string) (connection, error) {
		id, err := strconv.ParseInt(strings.TrimSuffix(address, ":1"), 10, 32)
		if err != nil {
			id = -1
		}
		b := &fakeBroker{w, int32(id), make(chan struct{})}
		if w.tenants != nil {
			return tenantsBroker{b}, nil
		}
		return b, nil
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx) })
	w.stops[id] = func() { cancel(); running.Wait() }
	w.edit(func() { w.copiers[id] = c })
}

func (w *world) restart() {
	w.stops[1]()
	w.startInstance(1)
}

// do reads or changes the logs.
func (w *world) do(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
	close(w.changed)
	w.changed = make(chan struct{})
}

// wait is called with the lock, and returns when done is true or the time is over.
func (w *world) wait(ctx context.Context, closed chan struct{}, until time.Time, done func() bool) {
	for over := false; !done() && !over; {
		changed := w.changed
		w.mu.Unlock()
		select {
		case <-changed:
		case <-time.After(time.Until(until)):
			over = true
		case <-closed:
			over = true
		case <-ctx.Done():
			over = true
		}
		w.mu.Lock()
	}
}

// edit changes the metadata.
func (w *world) edit(f func()) {
	w.do(func() {
		f()
		config := func(kind metadata.ResourceType, name, key string, value any) metarecord.Record {
			text, ok := value.(string)
			if !ok {
				data, _ := json.Marshal(value)
				text = string(data)
			}
			return &metarecord.ConfigRecord{ResourceType: int8(kind), ResourceName: name, Name: key, Value: &text}
		}
		id := uuid.UUID{9}
		records := []metarecord.Record{config(metadata.ResourceMirror, mirror.LinkPrefix+"l", mirror.ValueKey, w.link)}
		for _, t := range w.topics() {
			records = append(records, &metarecord.TopicRecord{Name: t.name, TopicID: t.id},
				config(metadata.ResourceMirror, mirror.TopicResource(t.id), mirror.ValueKey, t.state))
			for n := range t.partitions {
				replicas := []int32{(t.first + n) % 2}
				records = append(records, &metarecord.PartitionRecord{
					TopicID: t.id, PartitionID: n, Replicas: replicas, ISR: replicas, Leader: replicas[0], LeaderEpoch: w.epochs[t.first+n],
				})
			}
		}
		for n, p := range w.state.Partitions {
			records = append(records, config(metadata.ResourceMirror, mirror.TopicResource(id), mirror.PartitionKey(n), p))
		}
		for key, value := range w.configs {
			records = append(records, config(metadata.ResourceTopic, topicName, key, value))
		}
		if w.backup != "" {
			records = append(records, metadata.BackupStageRecord(w.backup))
		}
		for id := range w.copiers {
			records = append(records, &metarecord.RegisterServiceRecord{Kind: int8(metadata.Mirroring), ID: id, Epoch: 1})
		}
		delta, err := metadata.Empty("here").Apply(int64(len(records)), 1, records...)
		if err != nil {
			panic(err)
		}
		w.image = delta.Image()
		for _, p := range w.publishers {
			p.Publish(context.Background(), delta, w.image)
		}
	})
}

func (w *world) Image() *metadata.Image {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.image
}
func (w *world) Await(context.Context, int64) error { return nil }
func (w *world) Ready() error                       { return nil }
func (w *world) Subscribe(p metadata.Publisher) {
	w.do(func() { w.publishers = append(w.publishers, p) })
}

// Handle is the controller.
func (w *world) Handle(_ context.Context, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	req := &kmsg.IncrementalAlterConfigsRequest{Version: int16(e.GetApiVersion())}
	var c mirror.Change
	if err := req.ReadFrom(e.GetBody()); err != nil || json.Unmarshal([]byte(*req.Resources[0].Configs[0].Value), &c) != nil {
		panic("the change is malformed")
	}
	w.edit(func() {
		for _, change := range c.Partitions {
			p := w.state.Partitions[change.Number]
			switch c.Action {
			case mirror.RaiseEpochs:
				w.epochs[change.Number] = change.SourceEpoch + mirror.EpochLead
			case mirror.StopPartitions:
				p.Stop = change.Stop
			case mirror.Resync:
				p.Stop = nil
				p.CutOffset = change.CutOffset
				w.epochs[change.Number]++
				w.logs[change.Number].cut(*change.CutOffset)
			case mirror.Review:
				p.Unproven = change.Unproven
				if change.CutOffset != nil {
					w.epochs[change.Number]++
					*w.logs[change.Number] = fakeLog{}
					w.recopies++
				}
			default:
				panic("the copier must not ask for " + c.Action)
			}
			w.state.Partitions[change.Number] = p
		}
	})
	if c.Action == mirror.Resync {
		w.edit(func() { // The link's instance confirms the cuts.
			for _, change := range c.Partitions {
				delete(w.state.Partitions, change.Number)
			}
		})
	}
	resp := kmsg.IncrementalAlterConfigsResponse{Version: req.Version, Resources: []kmsg.IncrementalAlterConfigsResponseResource{{ResourceName: topicName}}}
	return &commonv1.EnvelopeReply{Body: resp.AppendTo(nil)}, nil
}

// fakeNode keeps the rules of a mirrored append.
type fakeNode struct {
	storage.Node
	w  *world
	id int32
}

func (n fakeNode) Append(req *storage.AppendRequest, done func(*storage.AppendResult)) {
	var delay time.Duration
	p := req.Partitions[0]
	p.Partition = n.w.tenants.flat(p.TopicID, p.Partition)
	n.w.do(func() { delay = max(n.w.appendTime[n.id], n.w.tenants.appendTime(p.TopicID)) })
	time.AfterFunc(delay, func() {
		var result storage.PartitionAppendResult
		n.w.do(func() { result.Error = n.append(&p) })
		done(&storage.AppendResult{Partitions: []storage.PartitionAppendResult{result}})
	})
}

func (n fakeNode) append(p *storage.PartitionAppend) errcode.Code {
	l := *n.w.logs[p.Partition]
	switch {
	case !n.w.state.Copies(p.Partition):
		return errcode.PolicyViolation
	case p.EndOffset != l.end:
		return errcode.OffsetOutOfRange
	}
	run := p.Records.Materialize()
	it := recordbatch.Iterate(run)
	for it.Next() {
		switch h := it.Header(); {
		case h.Magic() != recordbatch.Magic || !it.CheckCRC():
			return errcode.CorruptMessage
		case h.BaseOffset() < l.end || h.LeaderEpoch() < max(l.lastEpoch(), 0):
			n.w.t.Errorf("%s follows offset %d and epoch %d", h, l.end, l.lastEpoch())
		case h.LeaderEpoch() >= n.w.epochs[p.Partition]:
			return errcode.FencedLeaderEpoch
		}
		l.batches = append(l.batches, it.Bytes())
		l.end = it.Header().NextOffset()
	}
	if it.Position() != len(run) {
		n.w.t.Error("an append ends with a part of a batch")
	}
	if p.SkipTo > l.end && l.start == l.end {
		l.start = p.SkipTo
		l.batches = nil
	}
	l.start = max(l.start, min(p.StartOffset, l.end))
	l.end = max(l.end, p.SkipTo)
	*n.w.logs[p.Partition] = l
	return errcode.None
}

func (l *fakeLog) lastEpoch() int32 {
	if len(l.batches) == 0 {
		return -1
	}
	return recordbatch.Header(l.batches[len(l.batches)-1]).LeaderEpoch()
}

func (n fakeNode) DescribeMirror(_ context.Context, req *storagev1.DescribeMirrorRequest) (resp *storagev1.DescribeMirrorResponse, _ error) {
	resp = new(storagev1.DescribeMirrorResponse)
	n.w.do(func() {
		for _, p := range req.GetPartitions() {
			l := n.w.logs[n.w.tenants.flat(uuid.UUID(p.GetTopicId()), p.GetPartition())]
			log := &storagev1.MirrorLog{StartOffset: l.start, EndOffset: l.end, HighWatermark: l.end, LastEpoch: l.lastEpoch()}
			for _, batch := range l.batches {
				if h := recordbatch.Header(batch); len(log.Epochs) == 0 || log.Epochs[len(log.Epochs)-1].GetEpoch() != h.LeaderEpoch() {
					log.Epochs = append(log.Epochs, &storagev1.EpochStart{Epoch: h.LeaderEpoch(), StartOffset: h.BaseOffset()})
				}
			}
			resp.Partitions = append(resp.Partitions, log)
		}
	})
	return resp, nil
}

func (n fakeNode) Fetch(_ context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	result := &storage.FetchResult{Partitions: make([]storage.FetchPartitionResult, 1)}
	n.w.do(func() {
		p := req.Partitions[0]
		l := n.w.logs[p.Partition]
		result.Partitions[0].Records.Buffers = storage.Buffers{mem.SliceBuffer(l.read(p.FetchOffset, l.end, 1, true))}
	})
	return result, nil
}

// batchOf gives each record the first letter of its value as its key.
func batchOf(offset int64, epoch int32, values ...string) []byte {
	opts := recordbatch.NewOptions()
	opts.BaseOffset = offset
	opts.LeaderEpoch = epoch
	b := recordbatch.NewBuilder(nil, opts)
	for _, value := range values {
		b.Append(time.Now().UnixMilli(), []byte(value)[:min(len(value), 1)], []byte(value))
	}
	batch, _ := b.Build()
	return batch
}

func (l *sourceLog) write(values ...string) {
	l.batches = append(l.batches, batchOf(l.end, l.epoch, values...))
	l.end += int64(len(values))
}

func (w *world) write(partition int, values ...string) {
	w.do(func() { w.source.logs[partition].write(values...) })
}

// wantCopied lets time pass, after which the partitions, or else all, must have the source's bytes.
func (w *world) wantCopied(after time.Duration, partitions ...int) {
	w.t.Helper()
	time.Sleep(after)
	rows := w.copies()
	w.do(func() {
		for n, l := range w.logs {
			there := w.source.logs[n]
			if (len(partitions) == 0 || slices.Contains(partitions, n)) && (l.end != there.end || !slices.EqualFunc(l.batches, there.batches, bytes.Equal)) {
				w.t.Errorf("partition %d has %d batches up to offset %d, want the source's %d up to %d; %+v, %+v",
					n, len(l.batches), l.end, len(there.batches), there.end, rows[n], rows[n].Stop)
			}
		}
	})
}

// wantStop lets time pass, after which partition 0 must be stopped with its log ending at an offset.
func (w *world) wantStop(reason mirror.Reason, detail string, end int64) {
	w.t.Helper()
	time.Sleep(time.Minute)
	if c := w.copies()[0]; c.Stop == nil || c.Stop.Reason != reason || !strings.Contains(c.Stop.Detail, detail) || c.EndOffset != end {
		w.t.Errorf("got %+v with the stop %+v, want %s with %q at offset %d", c, c.Stop, reason, detail, end)
	}
}

// copies returns the report of all instances by partition.
func (w *world) copies() []report.Copy {
	rows := make([]report.Copy, len(w.logs))
	for c := range maps.Values(w.copiers) {
		for _, m := range c.mirrors(w.t.Context(), report.MirrorsQuery{}).Rows {
			for _, row := range m.Copies {
				rows[row.Number] = row
			}
		}
	}
	return rows
}
