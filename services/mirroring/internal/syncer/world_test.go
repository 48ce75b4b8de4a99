package syncer

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/mirroring/internal/local"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// The defaults of the settings.
const (
	aRound       = 5*time.Second + time.Millisecond
	aConfigRound = 30*time.Second + aRound
)

// diskBytes is the size of the largest table that the controller accepts.
const diskBytes = 100

// world is a source and a cluster with one link, in fake time. Records are copied in no time, unless a topic is held back.
type world struct {
	t  *testing.T
	mu sync.Mutex

	source fakeSource
	link   mirror.Link

	image      *metadata.Image
	publishers []metadata.Publisher
	// held has the logs of the topics that are not copied any further.
	held    map[string]fakeLog
	offsets plan.GroupOffsets
	members map[string]bool
	// refused has the topics, principals and config keys that the controller refuses.
	refused map[string]bool

	nodeConfigs map[string]string
	syncer      *Syncer
	stop        func()
}

func everyName() mirror.Selection { return mirror.Selection{Include: []string{".*"}} }

func newID() (id uuid.UUID) {
	rand.Read(id[:])
	return id
}

// inWorld runs a test with a source that has the topic orders. Setup, if any, comes before the link is stored; it may clear its name.
func inWorld(t *testing.T, setup, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			t: t, image: metadata.Empty("here"), held: map[string]fakeLog{}, offsets: plan.GroupOffsets{}, members: map[string]bool{},
			refused: map[string]bool{},
			link:    mirror.Link{Name: "old", Source: []string{"source:9092"}, Topics: everyName(), Groups: everyName(), StartMs: mirror.Earliest},
			source: fakeSource{
				clusterID: "source", topics: map[string]*fakeTopic{}, offsets: plan.GroupOffsets{}, unstable: map[string]bool{},
				groupConfigs: map[string]map[string]string{}, requests: map[kmsg.Key]int{},
			},
		}
		w.source.create("orders")
		w.apply(&metarecord.RegisterServiceRecord{Kind: int8(metadata.Mirroring), ID: 1, Epoch: 1})
		w.createTopic(internaltopic.ConsumerOffsets)
		if setup != nil {
			setup(w)
		}
		if w.link.Name != "" {
			w.storeLink()
		}
		w.start()
		defer func() { w.stop() }()
		test(w)
	})
}

func (w *world) start() {
	w.syncer = New(&local.Cluster{
		ID: 1, Node: configdef.NewNode(w.nodeConfigs), Metadata: w, Controller: fakeController{w}, Coordinators: fakeCoordinator{w},
		Nodes: func(int32) (storage.Node, error) { return fakeNode{w: w}, nil }, Logger: slog.New(slog.DiscardHandler),
	})
	w.syncer.open = func(*mirror.Link) (connection, error) { return fakeClient{w: w}, nil }
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() { w.syncer.Run(ctx) })
	w.stop = func() { cancel(); running.Wait() }
	synctest.Wait()
	w.after(time.Second, func() { w.apply(&metarecord.RegisterServiceRecord{Kind: int8(metadata.Mirroring), ID: 1, Epoch: 1}) })
}

func (w *world) restart() {
	w.stop()
	w.do(func() { w.publishers = nil })
	w.start()
}

// do reads or changes either cluster.
func (w *world) do(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// after is do, followed by some time.
func (w *world) after(pause time.Duration, f func()) {
	w.do(f)
	time.Sleep(pause)
	synctest.Wait()
}

func (w *world) Image() (image *metadata.Image) {
	w.do(func() { image = w.image })
	return image
}

func (w *world) Await(context.Context, int64) error { return nil }
func (w *world) Ready() error                       { return nil }
func (w *world) Subscribe(p metadata.Publisher) {
	w.do(func() { w.publishers = append(w.publishers, p) })
}

// The methods from here to the fake services need the lock.

func (w *world) apply(records ...metarecord.Record) {
	if len(records) == 0 {
		return
	}
	delta, err := w.image.Apply(w.image.Offset()+int64(len(records)), 1, records...)
	if err != nil {
		panic(err)
	}
	w.image = delta.Image()
	for _, p := range w.publishers {
		p.Publish(context.Background(), delta, w.image)
	}
}

// set removes the config for an empty value.
func (w *world) set(kind metadata.ResourceType, resource, key, value string) {
	r := &metarecord.ConfigRecord{ResourceType: int8(kind), ResourceName: resource, Name: key}
	if value != "" {
		r.Value = &value
	}
	w.apply(r)
}

func (w *world) storeLink() {
	w.set(metadata.ResourceMirror, mirror.LinkPrefix+w.link.Name, mirror.ValueKey, mirror.Encode(&w.link))
}

func (w *world) createTopic(name string) {
	id := newID()
	w.apply(&metarecord.TopicRecord{Name: name, TopicID: id}, partition(id, 0))
}

func partition(id uuid.UUID, n int32) metarecord.Record {
	return &metarecord.PartitionRecord{TopicID: id, PartitionID: n, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1, LeaderEpoch: mirror.EpochLead}
}

// editState changes the state of a topic, which has its local name.
func (w *world) editState(topic string, edit func(*mirror.Topic)) {
	id := w.image.TopicByName(topic).ID
	state := mirror.Topic{}
	if old := w.image.Mirrors().Topic(id); old != nil {
		state = *old
	}
	state.Partitions = maps.Collect(maps.All(state.Partitions))
	edit(&state)
	for n, p := range state.Partitions {
		w.set(metadata.ResourceMirror, mirror.TopicResource(id), mirror.PartitionKey(n), mirror.Encode(p))
	}
	w.set(metadata.ResourceMirror, mirror.TopicResource(id), mirror.ValueKey, mirror.Encode(&state))
}

// enter is an operator's command.
func (w *world) enter(topic string, state mirror.State, fence bool) {
	w.editState(topic, func(t *mirror.Topic) {
		t.State = state
		t.SinceMs = time.Now().UnixMilli()
		t.Fence = fence
		t.Failover = state == mirror.Sealed
	})
}

func (w *world) hold(topic string) { w.held[topic] = *w.source.log(topic) }

func (w *world) addACLs(bindings ...acl.Binding) {
	for _, b := range bindings {
		w.apply(b.Record(newID()))
	}
}

func (w *world) deleteACLs(bindings ...acl.Binding) {
	for r := range w.image.ACLs() {
		if slices.Contains(bindings, acl.FromRecord(r)) {
			w.apply(&metarecord.RemoveAccessControlEntryRecord{ID: r.ID})
		}
	}
}

func (w *world) copyOf(p interface{ GetTopicId() []byte }, n int32) fakeLog {
	name := w.link.Prefix.Cut(w.image.Topic(uuid.UUID(p.GetTopicId())).Name)
	if l, held := w.held[name]; held || w.source.topics[name] == nil {
		return l
	}
	return *w.source.topics[name].logs[n]
}

// handle decodes a request, and answers it under the lock.
func (w *world) handle(e *commonv1.Envelope, answer func(kmsg.Request) kmsg.Response) (reply *commonv1.EnvelopeReply, err error) {
	req := kmsg.RequestForKey(int16(e.GetApiKey()))
	req.SetVersion(int16(e.GetApiVersion()))
	if err := req.ReadFrom(e.GetBody()); err != nil {
		return nil, err
	}
	w.do(func() {
		resp := answer(req)
		resp.SetVersion(req.GetVersion())
		reply = &commonv1.EnvelopeReply{Body: resp.AppendTo(nil)}
	})
	return reply, nil
}

type fakeController struct{ w *world }

func (c fakeController) Handle(_ context.Context, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	return c.w.handle(e, c.answer)
}

func (c fakeController) codeOf(name string) int16 {
	if c.w.refused[name] {
		return int16(errcode.PolicyViolation)
	}
	return 0
}

func (c fakeController) answer(req kmsg.Request) kmsg.Response {
	w := c.w
	switch q := req.(type) {
	case *kmsg.IncrementalAlterConfigsRequest:
		resp := new(kmsg.IncrementalAlterConfigsResponse)
		for i := range q.Resources {
			resp.Resources = append(resp.Resources, c.alter(&q.Resources[i], q.ValidateOnly))
		}
		return resp
	case *kmsg.CreateACLsRequest:
		resp := new(kmsg.CreateACLsResponse)
		for _, b := range createdBy(q) {
			resp.Results = append(resp.Results, kmsg.CreateACLsResponseResult{ErrorCode: c.codeOf(b.Principal)})
			if !w.refused[b.Principal] {
				w.addACLs(b)
			}
		}
		return resp
	case *kmsg.DeleteACLsRequest:
		w.deleteACLs(deletedBy(q)...)
		return &kmsg.DeleteACLsResponse{Results: make([]kmsg.DeleteACLsResponseResult, len(q.Filters))}
	case *kmsg.AlterClientQuotasRequest:
		for _, e := range q.Entries {
			if op := e.Ops[0]; !q.ValidateOnly {
				entity := []metarecord.QuotaEntity{{Type: e.Entity[0].Type, Name: e.Entity[0].Name}}
				w.apply(&metarecord.ClientQuotaRecord{Entity: entity, Key: op.Key, Value: op.Value, Remove: op.Remove})
			}
		}
		return &kmsg.AlterClientQuotasResponse{Entries: make([]kmsg.AlterClientQuotasResponseEntry, len(q.Entries))}
	}
	panic("the controller does not answer " + kmsg.NameForKey(req.Key()))
}

func (c fakeController) alter(r *kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool) kmsg.IncrementalAlterConfigsResponseResource {
	out := kmsg.IncrementalAlterConfigsResponseResource{ResourceName: r.ResourceName}
	if config := r.Configs[0]; r.ResourceType == kmsg.ConfigResourceTypeGroupConfig {
		out.ErrorCode = c.codeOf(config.Name)
		if out.ErrorCode == 0 && !validateOnly {
			var value string
			if config.Value != nil {
				value = *config.Value
			}
			c.w.set(metadata.ResourceGroup, r.ResourceName, config.Name, value)
		}
		return out
	}
	change, err := mirror.ParseChange(r)
	if err != nil {
		panic(err)
	}
	if change.Action == mirror.Follow {
		maps.DeleteFunc(change.Configs, func(key, _ string) bool { return c.w.refused[key] })
	}
	out.ErrorCode = c.codeOf(change.Topic)
	switch {
	case change.TableBytes > diskBytes:
		out.ErrorCode, out.ErrorMessage = errcode.Fields(errcode.PolicyViolation.Errorf("no room for %d bytes", change.TableBytes))
	case out.ErrorCode != 0:
	case validateOnly:
		out.ErrorMessage = new(mirror.Encode(mirror.Outcome{Replicas: 1, Configs: change.Configs, Followed: change.Configs}))
	default:
		c.change(change)
	}
	return out
}

func (c fakeController) change(change mirror.Change) {
	w := c.w
	switch change.Action {
	case mirror.Identify:
		w.link.SourceClusterID = change.Link.SourceClusterID
		w.storeLink()
	case mirror.Remember:
		for key, value := range change.Configs {
			w.set(metadata.ResourceMirror, mirror.CreatedResource(change.LinkName), key, value)
		}
	case mirror.Follow:
		if w.image.TopicByName(change.Topic) == nil {
			w.createTopic(change.Topic)
			w.editState(change.Topic, func(t *mirror.Topic) {
				t.State = mirror.Mirroring
				t.Link = change.LinkName
				t.SourceID = change.SourceID
			})
		}
		t := w.image.TopicByName(change.Topic)
		for n := int32(len(t.Partitions)); n < change.PartitionCount; n++ {
			w.apply(partition(t.ID, n))
		}
		for key, value := range change.Configs {
			w.set(metadata.ResourceTopic, change.Topic, key, value)
		}
		w.editState(change.Topic, func(t *mirror.Topic) { t.Followed = change.Configs })
	case mirror.Seal:
		w.hold(w.link.Prefix.Cut(change.Topic))
		w.editState(change.Topic, func(t *mirror.Topic) { t.State = mirror.Sealed })
	case mirror.StopPartitions, mirror.Finish, mirror.ConfirmCut:
		w.editState(change.Topic, func(t *mirror.Topic) {
			for _, p := range change.Partitions {
				t.Partitions[p.Number] = mirror.Partition{Stop: p.Stop, End: p.End}
			}
			if change.Action == mirror.Finish {
				t.State = map[bool]mirror.State{false: mirror.Promoted, true: mirror.FailedOver}[t.Failover]
			}
		})
	default:
		panic("the syncer must not ask for " + change.Action)
	}
}

type fakeCoordinator struct{ w *world }

func (c fakeCoordinator) HandleAll(ctx context.Context, kind metadata.ShardKind, e *commonv1.Envelope) ([]*commonv1.EnvelopeReply, error) {
	reply, err := c.Handle(ctx, kind, 0, e)
	return []*commonv1.EnvelopeReply{reply}, err
}

func (c fakeCoordinator) Handle(_ context.Context, _ metadata.ShardKind, _ int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	return c.w.handle(e, func(req kmsg.Request) kmsg.Response {
		switch q := req.(type) {
		case *kmsg.OffsetFetchRequest:
			return fetchOffsets(q, c.w.offsets, nil)
		case *kmsg.OffsetCommitRequest:
			return c.commit(q)
		}
		return listGroups(c.w.offsets)
	})
}

func (c fakeCoordinator) commit(q *kmsg.OffsetCommitRequest) kmsg.Response {
	if c.w.members[q.Group] {
		refused := []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: int16(errcode.UnknownMemberId)}}
		return &kmsg.OffsetCommitResponse{Topics: []kmsg.OffsetCommitResponseTopic{{Partitions: refused}}}
	}
	for _, t := range q.Topics {
		for _, p := range t.Partitions {
			key := kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			c.w.offsets.Set(plan.Group{Name: q.Group}, key, plan.Committed{Offset: p.Offset, Metadata: *p.Metadata})
		}
	}
	return new(kmsg.OffsetCommitResponse)
}

type fakeNode struct {
	storage.Node
	w *world
}

func (n fakeNode) DescribeMirror(_ context.Context, req *storagev1.DescribeMirrorRequest) (*storagev1.DescribeMirrorResponse, error) {
	resp := new(storagev1.DescribeMirrorResponse)
	n.w.do(func() {
		for _, p := range req.GetPartitions() {
			l := n.w.copyOf(p, p.GetPartition())
			resp.Partitions = append(resp.Partitions, &storagev1.MirrorLog{EndOffset: l.end, HighWatermark: l.end, LastStableOffset: l.stable()})
		}
	})
	return resp, nil
}

func (n fakeNode) EndMirror(_ context.Context, req *storagev1.EndMirrorRequest) (*storagev1.EndMirrorResponse, error) {
	resp := new(storagev1.EndMirrorResponse)
	n.w.do(func() {
		for _, p := range req.GetPartitions() {
			resp.Partitions = append(resp.Partitions, &storagev1.MirrorEnd{Offset: n.w.copyOf(p, p.GetPartition()).end})
		}
	})
	return resp, nil
}

// The rest is for tests, and takes the lock.

func (w *world) report() report.MirrorLink {
	return w.syncer.links(w.t.Context(), report.LinkQuery{}).Rows[0]
}

func (w *world) mirrors() plan.Mirrors {
	image := w.Image()
	return plan.MirrorsOf(image, image.Mirrors().Link("old"))
}

func (w *world) want(what string, got, want any) {
	w.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		w.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// wantSkipped takes pairs of "kind name" and a part of the reason, and wants no others.
func (w *world) wantSkipped(got []report.Skipped, pairs ...string) {
	w.t.Helper()
	all := len(got) == len(pairs)/2
	for pair := range slices.Chunk(pairs, 2) {
		all = all && slices.ContainsFunc(got, func(k report.Skipped) bool {
			return k.Kind+" "+k.Name == pair[0] && strings.Contains(k.Reason, pair[1])
		})
	}
	if !all {
		w.t.Errorf("got the skipped %q, want %q", got, pairs)
	}
}

// wantOffset wants -1 for none.
func (w *world) wantOffset(group, topic string, want int64) {
	w.t.Helper()
	got := int64(-1)
	w.do(func() {
		if c, ok := w.offsets[plan.Group{Name: group}][kafka.TopicPartition{Topic: topic}]; ok {
			got = c.Offset
		}
	})
	w.want("the offset of "+group, got, want)
}

func (w *world) wantACLs(want ...acl.Binding) {
	w.t.Helper()
	var got, wanted []string
	for r := range w.Image().ACLs() {
		got = append(got, acl.FromRecord(r).String())
	}
	for _, b := range want {
		wanted = append(wanted, b.String())
	}
	w.want("the ACLs", slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(wanted)))
}

func (w *world) wantWait(topic, text string) {
	w.t.Helper()
	endings := w.report().Endings
	if !slices.ContainsFunc(endings, func(e report.Ending) bool { return e.Topic == topic && strings.Contains(e.WaitsFor, text) }) {
		w.t.Errorf("got the endings %+v, want %s to wait for %q", endings, topic, text)
	}
}

func allow(user, topic string) acl.Binding {
	b := plan.FenceACL(topic)
	b.Principal = "User:" + user
	b.Operation = acl.Read
	b.Permission = acl.Allow
	return b
}

func deny(user, topic string) acl.Binding {
	b := allow(user, topic)
	b.Permission = acl.Deny
	return b
}

func nothing() {}
