// Package metashards owns an instance's shards of __remote_log_metadata: it creates the topic, loads the shards and trims their logs.
// It must never touch the object store.
package metashards

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/cluster/statemachine/shards"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
	"chancery.example/chancery.git/tiering/internal/settings"
)

const (
	// maxBatchBytes bounds a batch of records, each of which takes a few hundred bytes.
	maxBatchBytes = internaltopic.MinMessageBytes
	// maxQueuedBytes bounds the records of one shard that wait for its log.
	maxQueuedBytes = 4 << 20
	// loadSlots is how many shards load at a time.
	loadSlots = 8
	// fetchBytes is how much of a shard's log is read at a time.
	fetchBytes = 1 << 20
	// answerTimeout is how long a record may take to become durable before the pass gives up and looks again.
	answerTimeout = 30 * time.Second
)

// Deps are what a Set uses.
type Deps struct {
	Settings *settings.Settings
	View     *clusterview.View
	Clock    *clustertime.Clock
	Logger   *slog.Logger
	Nodes    func(id int32) (storage.Node, error)
	// OpenLog returns the log that a shard loads and appends to; nil means its partition.
	OpenLog func(shards.Spec) statemachine.Log
}

// Set holds the shards that the metadata assigns to this instance.
type Set struct {
	deps Deps
	*shards.Set[remotestate.Command, remotelog.Record, remotestate.Reply]

	codecs *recordbatch.Codecs
	slots  chan struct{}
	loaded chan struct{}
}

// New returns an empty set.
func New(deps Deps) *Set {
	s := &Set{deps: deps, codecs: recordbatch.NewCodecs(), slots: make(chan struct{}, loadSlots), loaded: make(chan struct{}, 1)}
	s.Set = shards.New(shards.Config[remotestate.Command, remotelog.Record, remotestate.Reply]{
		NodeID: deps.Settings.NodeID, Kind: metadata.RemoteLogShard, Image: deps.View.Newest, Build: s.newShard,
	})
	return s
}

// Loaded has a signal when a shard has loaded. It is for one receiver.
func (s *Set) Loaded() <-chan struct{} { return s.loaded }

// Serving returns the loaded shards, by number.
func (s *Set) Serving() map[int32]Shard {
	serving := map[int32]Shard{}
	for number, o := range s.All() {
		if o.Shard.Serving() {
			serving[number] = Shard{o}
		}
	}
	return serving
}

// HasSegments reports whether a shard of this instance lists a segment that was copied to the store. An error means that none was
// found, but not every shard could be searched.
func (s *Set) HasSegments(ctx context.Context) (bool, error) {
	var unsearched error
	for number, o := range s.All() {
		if !o.Shard.Serving() {
			unsearched = fmt.Errorf("shard %d of remote log metadata is loading", number)
			continue
		}
		views, err := Shard{o}.List(ctx)
		if err != nil {
			unsearched = err
		}
		for _, v := range views {
			if len(remoteindex.Prefixes(v.Segments)) > 0 {
				return true, nil
			}
		}
	}
	return false, unsearched
}

// images is the metadata as shards see it.
type images struct{ clusterview.Metadata }

func (i images) Image() metadata.Reader { return i.Metadata.Image() }

func (s *Set) newShard(spec shards.Spec) *statemachine.Shard[remotestate.Command, remotelog.Record, remotestate.Reply] {
	return statemachine.NewShard(statemachine.Config[remotestate.Command, remotelog.Record, remotestate.Reply]{
		Name:  fmt.Sprintf("%s-%d", internaltopic.RemoteLogMetadata, spec.Number),
		Clock: s.deps.Clock,
		New: func() statemachine.Machine[remotestate.Command, remotelog.Record, remotestate.Reply] {
			return remotestate.New()
		},
		Codec:          remotestate.Codec{},
		Log:            s.openLog(spec),
		Codecs:         s.codecs,
		MaxBatchBytes:  func() int { return maxBatchBytes },
		MaxQueuedBytes: maxQueuedBytes,
		AnswerTimeout:  answerTimeout,
		OnServing:      func() { lifecycle.Wake(s.loaded) },
		Logger:         s.deps.Logger,
	})
}

func (s *Set) openLog(spec shards.Spec) statemachine.Log {
	if s.deps.OpenLog != nil {
		return s.deps.OpenLog(spec)
	}
	return s.logOf(spec)
}

// logOf returns the log of a shard.
func (s *Set) logOf(spec shards.Spec) *statemachine.Partition {
	return statemachine.NewPartition(statemachine.PartitionConfig{
		Topic:       internaltopic.RemoteLogMetadata,
		TopicID:     spec.TopicID,
		Partition:   spec.Number,
		WriterEpoch: spec.Epoch,
		AssignedAt:  spec.Image.Offset(),
		Images:      images{s.deps.View.Follower()},
		Nodes:       s.deps.Nodes,
		Codecs:      s.codecs,
		LoadSlots:   s.slots,
		FetchBytes:  fetchBytes,
		Logger:      s.deps.Logger,
	})
}

// NumberOf returns the number of the shard that keeps a partition's records; false while the topic does not exist.
func NumberOf(image *metadata.Image, p kafka.TopicIDPartition) (int32, bool) {
	count := Count(image)
	if count == 0 {
		return -1, false
	}
	return hash.RemoteLogMetadataPartition(p.TopicID, p.Partition, count), true
}

// Count returns the number of shards; 0 while the topic does not exist.
func Count(image *metadata.Image) int {
	if topic := image.TopicByName(internaltopic.RemoteLogMetadata); topic != nil {
		return len(topic.Partitions)
	}
	return 0
}

// Of returns the owned shard of a partition.
func (s *Set) Of(p kafka.TopicIDPartition) (Shard, error) {
	number, ok := NumberOf(s.deps.View.Newest(), p)
	if o := s.Find(number); ok && o != nil {
		return Shard{o}, nil
	}
	return Shard{}, errcode.NotCoordinator.Wrap(fmt.Errorf("shard %d of remote log metadata is not here", number))
}

// IsLoading reports whether some shard does not serve yet.
func (s *Set) IsLoading() bool {
	for _, o := range s.All() {
		if !o.Shard.Serving() {
			return true
		}
	}
	return false
}
