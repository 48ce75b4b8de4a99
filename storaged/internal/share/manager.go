// Package share serves share groups (KIP-932) on the partitions that a storage node leads.
//
// It owns one sharewindow.Window for each group and partition in use, and all I/O around it: loading and writing its state through
// the share coordinator, reading the log and the remote tier, lock timers, waiting fetches and dead letters. It must never know who is
// a member of a group, and keeps nothing on disk.
package share

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/sharewindow"
)

const (
	// IdleInterval is how often UnloadIdle should be called.
	IdleInterval = 5 * time.Minute
	// handOverTimeout bounds the last writes of a node that stops.
	handOverTimeout = time.Second
	// callTimeout bounds one call to another service.
	callTimeout = 30 * time.Second
)

// States is the share coordinator; sharestateclient.Writer implements it.
type States interface {
	Do(ctx context.Context, op kmsg.Key, group string, entries []sharestate.Entry) []sharestate.Entry
	TryWrite(ctx context.Context, group string, entries []sharestate.Entry) (written []bool)
}

// Tiering reads the remote tier; *tieringclient.Client implements it.
type Tiering interface {
	Read(ctx context.Context, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error)
	FindOffset(ctx context.Context, req *tieringv1.FindOffsetRequest) (*tieringv1.FindOffsetResponse, error)
}

// Services are the other services that a Manager calls.
type Services struct {
	States     States
	Tiering    Tiering
	Controller controllerclient.Requester
	Nodes      func(id int32) (storage.Node, error)
}

// Config configures a Manager.
type Config struct {
	Services
	// Find returns the replica of a partition, or nil and the reason.
	Find func(kafka.TopicIDPartition) (*replica.Replica, errcode.Code, storage.CurrentLeader)
	// Image and Node return the metadata that the replicas have applied, and the node's configs as of then.
	Image  func() *metadata.Image
	Node   func() *configdef.Node
	Codecs *recordbatch.Codecs
	Logger *slog.Logger
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}

// Manager holds the share-partitions of a node. A share-partition is one group's state on one partition: which records are locked, by
// whom, and how often each was delivered. Manager is safe for concurrent use.
type Manager struct {
	config Config
	// origin is the zero of the windows' clock.
	origin     time.Time
	ctx        context.Context
	cancel     context.CancelFunc
	background sync.WaitGroup
	metrics    metrics
	// chunkBytes is the memory of all chunks from the remote tier, including those being read.
	chunkBytes atomic.Int64

	mu     sync.RWMutex
	closed bool
	groups map[string]*group
	// gateways are the gateways' registrations as ImageApplied last saw them.
	gateways []*metadata.Service
}

// group is a share group with at least one share-partition on this node.
type group struct {
	id          string
	settings    atomic.Pointer[configdef.ShareGroup]
	remoteReads tieringclient.ReadLimiter
	// source and partitions are guarded by the manager's mutex.
	source     settingsSource
	partitions map[kafka.TopicIDPartition]*partition
}

var errNotLeader = errcode.NotLeaderOrFollower.Err()

// NewManager returns a manager without share-partitions. They are loaded when they are first fetched from.
func NewManager(config Config) *Manager {
	m := &Manager{config: config, origin: time.Now(), groups: map[string]*group{}}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.metrics.writeTime = telemetry.NewHistogram()
	m.metrics.acquireTime = telemetry.NewHistogram()
	return m
}

// Close hands over all share-partitions and waits for the background work to end.
func (m *Manager) Close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	defer m.cancel()
	defer time.AfterFunc(handOverTimeout, m.cancel).Stop()
	for _, p := range m.all() {
		p.handOver()
	}
	m.background.Wait()
}

func (m *Manager) now() time.Duration { return time.Since(m.origin) }

// settingsSource is what a group's settings are derived from.
type settingsSource struct {
	node         *configdef.Node
	configs      map[string]string
	shareVersion int16
}

// updateSettings derives a group's settings from the current metadata, and reports whether they have changed. Every change of the
// metadata leads here for every group, so the configs are parsed only if they differ from g.source. The caller holds m.mu.
func (m *Manager) updateSettings(g *group) bool {
	image := m.config.Image()
	old := g.source
	g.source = settingsSource{m.config.Node(), image.Config(metadata.ResourceGroup, g.id), image.FeatureLevel(feature.ShareVersion)}
	if old.node == g.source.node && old.shareVersion == g.source.shareVersion && maps.Equal(old.configs, g.source.configs) {
		return false
	}
	s := g.source.node.ShareGroup(g.source.configs)
	// Dead letters are off until the cluster's share.version has reached their level, whatever the group's config says.
	if g.source.shareVersion < sharestate.DeadLetterLevel {
		s.DeadLetterTopic = ""
	}
	before := g.settings.Swap(&s)
	return before == nil || *before != s
}

// ImageApplied is called after the replicas have applied new metadata. It does two things:
//
//   - It gives each group its changed settings.
//   - It frees the records that were locked through a gateway that has ended. A consumer's share session lives in its gateway, so nobody
//     else would release them before their locks expire.
func (m *Manager) ImageApplied() {
	image := m.config.Image()
	m.mu.Lock()
	defer m.mu.Unlock()
	gone := map[int32]bool{}
	for _, was := range m.gateways {
		if hasEnded(was, image.Service(metadata.Gateway, was.ID)) {
			gone[was.ID] = true
		}
	}
	m.gateways = image.Services(metadata.Gateway)
	var affected []*partition
	for _, g := range m.groups {
		if m.updateSettings(g) || len(gone) > 0 {
			affected = slices.AppendSeq(affected, maps.Values(g.partitions))
		}
	}
	if len(affected) == 0 || m.closed {
		return
	}
	// Both calls also make the partition take its group's current settings. revoke frees nothing if no gateway has ended.
	m.background.Go(func() { // a partition's mutex may be held across a disk read
		for _, p := range affected {
			p.revoke(func(o *sharewindow.Owner) bool { return gone[o.Gateway] })
			p.expire() // The backoff may have become shorter.
		}
	})
}

// hasEnded reports whether a gateway's process has ended between two images. was and now are its registrations in them.
//
//   - now is nil: the gateway is unregistered. Images may be skipped, so it need not have been seen fenced before.
//   - was is not fenced: the gateway has ended if it is fenced now, or has a new epoch, which means that it has registered again.
//   - was is fenced: its end has been handled already. A new epoch must not count a second time, because a restarted gateway serves
//     clients before it registers, so the locks under its id may be those of the new process.
func hasEnded(was, now *metadata.Service) bool {
	if now == nil {
		return true
	}
	return !was.Fenced && (now.Fenced || now.Epoch != was.Epoch)
}

// UnloadIdle drops the share-partitions that have nothing in flight and were not fetched from since the previous call.
func (m *Manager) UnloadIdle() {
	for _, p := range m.all() {
		p.unloadIfIdle()
	}
}

// Forget drops share-partitions without writing their state, because their state at the share coordinator was reset or deleted.
func (m *Manager) Forget(req *storagev1.ShareForgetRequest) {
	for _, key := range req.GetPartitions() {
		if p := m.lookup(string(req.GetGroup()), keyOf(key)); p != nil {
			p.discard(errNotLeader)
		}
	}
}

// keyOf turns a malformed topic id into the zero id, which no topic has.
func keyOf(key *storagev1.PartitionKey) kafka.TopicIDPartition {
	id, _ := uuid.FromBytes(key.GetTopicId())
	return kafka.TopicIDPartition{TopicID: id, Partition: key.GetPartition()}
}

func (m *Manager) lookup(groupID string, key kafka.TopicIDPartition) *partition {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if g := m.groups[groupID]; g != nil {
		return g.partitions[key]
	}
	return nil
}

// leader returns a partition's replica, with an error unless this node leads the partition, in whichever leader epoch.
func (m *Manager) leader(key kafka.TopicIDPartition) (*replica.Replica, error) {
	r, code, _ := m.config.Find(key)
	if r != nil {
		code = r.View().Check(-1, true)
	}
	return r, code.Err()
}

// open returns a share-partition, and begins to load it if this is its first use. It refuses to begin while this node's metadata is older
// than the sender's metadataOffset: a new share-partition's start offset is chosen by the group's configs, which may be stale.
func (m *Manager) open(groupID string, key kafka.TopicIDPartition, metadataOffset int64) (*partition, error) {
	if p := m.lookup(groupID, key); p != nil {
		return p, nil
	}
	if m.config.Image().Offset() < metadataOffset {
		return nil, errNotLeader
	}
	r, err := m.leader(key)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil, errNotLeader
	}
	g := m.groups[groupID]
	if g == nil {
		g = &group{id: groupID, partitions: map[kafka.TopicIDPartition]*partition{}}
		m.updateSettings(g)
		m.groups[groupID] = g
	}
	if g.partitions[key] == nil {
		g.partitions[key] = startPartition(m, g, r)
	}
	return g.partitions[key], nil
}

func (m *Manager) remove(p *partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(p.group.partitions, p.replica.Key())
	if len(p.group.partitions) == 0 {
		delete(m.groups, p.group.id)
	}
}

func (m *Manager) all() []*partition {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var all []*partition
	for _, g := range m.groups {
		all = slices.AppendSeq(all, maps.Values(g.partitions))
	}
	return all
}

func (m *Manager) partitionsOf(groupID string) []*partition {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if g := m.groups[groupID]; g != nil {
		return slices.Collect(maps.Values(g.partitions))
	}
	return nil
}
