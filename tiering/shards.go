package tiering

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/statemachine"
	"chancery.example/chancery.git/services/lib/statemachine/shards"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// shard is a shard of remote log metadata.
type shard = statemachine.Shard[remotestate.Command, remotelog.Record, remotestate.Reply]

const (
	// maxBatchBytes bounds a batch of records, each of which takes a few hundred bytes.
	maxBatchBytes = internaltopic.MinMessageBytes
	// maxQueuedBytes bounds the records of one shard that wait for its log.
	maxQueuedBytes = 4 << 20
	// fetchBytes is how much of a shard's log is read at a time.
	fetchBytes = 1 << 20
	// answerTimeout is how long a record may take to become durable before the pass gives up and looks again.
	answerTimeout = 30 * time.Second
)

// shardSet holds the shards that the metadata assigns to this instance.
type shardSet = shards.Set[remotestate.Command, remotelog.Record, remotestate.Reply]

// ownedShard is one of them; passes over its partitions run in its context.
type ownedShard struct {
	*shards.Owned[remotestate.Command, remotelog.Record, remotestate.Reply]
}

// serving returns the loaded shards, by number.
func (s *Server) serving() map[int32]ownedShard {
	serving := map[int32]ownedShard{}
	for number, o := range s.shards.All() {
		if o.Shard.Serving() {
			serving[number] = ownedShard{o}
		}
	}
	return serving
}

// hasSegments reports whether a shard of this instance lists a segment that was copied to the store. An error means that none was
// found, but not every shard could be searched.
func (s *Server) hasSegments(ctx context.Context) (bool, error) {
	var unsearched error
	for number, o := range s.shards.All() {
		if !o.Shard.Serving() {
			unsearched = fmt.Errorf("shard %d of remote log metadata is loading", number)
			continue
		}
		views, err := ownedShard{o}.list(ctx)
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
type images struct{ Metadata }

func (i images) Image() metadata.Reader { return i.Metadata.Image() }

// publish tracks shard ownership, and wakes the loop for partitions whose leader or configs have changed.
func (s *Server) publish(ctx context.Context, delta *metadata.Delta, image *metadata.Image) {
	s.deletions.Note(delta)
	s.image.Store(image)
	for resource := range delta.Configs() {
		if resource.Type == metadata.ResourceBroker {
			s.followLimits(image)
			break
		}
	}
	s.shards.Follow(ctx, delta, image)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteChanges(delta)
}

// reportMissingStore logs once if tiered storage is disabled although some topics are tiered, so that the operator knows why remote
// data cannot be read.
func (s *Server) reportMissingStore(_ context.Context, delta *metadata.Delta, image *metadata.Image) {
	if s.missed.Load() {
		return
	}
	for resource := range delta.Configs() {
		name := resource.Name
		if resource.Type == metadata.ResourceTopic && image.TopicByName(name) != nil && s.topicConfig(image, name).RemoteStorageEnable {
			s.missed.Store(true)
			s.deps.Logger.Error("a topic has remote.storage.enable=true, but remote.log.storage.system.enable is not set: what is remote cannot be read, "+
				"and nothing is copied or deleted; set it, or delete all such topics first", "topic", name)
			return
		}
	}
}

// newShard creates a shard with its log.
func (s *Server) newShard(spec shards.Spec) *shard {
	return s.shardOn(s.logOf(spec), fmt.Sprintf("%s-%d", internaltopic.RemoteLogMetadata, spec.Number), s.wake)
}

func (s *Server) shardOn(log statemachine.Log, name string, onServing func()) *shard {
	return statemachine.NewShard(statemachine.Config[remotestate.Command, remotelog.Record, remotestate.Reply]{
		Name:  name,
		Clock: s.deps.Clock,
		New: func() statemachine.Machine[remotestate.Command, remotelog.Record, remotestate.Reply] {
			return remotestate.New()
		},
		Codec:          remotestate.Codec{},
		Log:            log,
		Codecs:         s.codecs,
		MaxBatchBytes:  func() int { return maxBatchBytes },
		MaxQueuedBytes: maxQueuedBytes,
		AnswerTimeout:  answerTimeout,
		OnServing:      onServing,
		Logger:         s.deps.Logger,
	})
}

// logOf returns the log of a shard.
func (s *Server) logOf(spec shards.Spec) *statemachine.Partition {
	return statemachine.NewPartition(statemachine.PartitionConfig{
		Topic:       internaltopic.RemoteLogMetadata,
		TopicID:     spec.TopicID,
		Partition:   spec.Number,
		WriterEpoch: spec.Epoch,
		AssignedAt:  spec.Image.Offset(),
		Images:      images{s.deps.Metadata},
		Nodes:       s.deps.Nodes,
		Codecs:      s.codecs,
		LoadSlots:   s.slots,
		FetchBytes:  fetchBytes,
		Logger:      s.deps.Logger,
	})
}

// shardOf returns the number of the shard that keeps a partition's records; false while the topic does not exist.
func shardOf(image *metadata.Image, p kafka.TopicIDPartition) (int32, bool) {
	count := shardCount(image)
	if count == 0 {
		return -1, false
	}
	return hash.RemoteLogMetadataPartition(p.TopicID, p.Partition, count), true
}

func shardCount(image *metadata.Image) int {
	if topic := image.TopicByName(internaltopic.RemoteLogMetadata); topic != nil {
		return len(topic.Partitions)
	}
	return 0
}

// find returns the owned shard of a partition.
func (s *Server) find(p kafka.TopicIDPartition) (ownedShard, error) {
	number, ok := shardOf(s.image.Load(), p)
	if o := s.shards.Find(number); ok && o != nil {
		return ownedShard{o}, nil
	}
	return ownedShard{}, errcode.NotCoordinator.Wrap(fmt.Errorf("shard %d of remote log metadata is not here", number))
}

// ask runs a command whose reply is a T.
func ask[T any](ctx context.Context, o ownedShard, c remotestate.Command) (T, error) {
	reply, err := o.Shard.Do(ctx, c)
	answer, _ := reply.(T)
	return answer, err
}

// View implements keeper.Metadata.
func (o ownedShard) View(ctx context.Context, p kafka.TopicIDPartition) (*remotestate.View, error) {
	return ask[*remotestate.View](ctx, o, remotestate.Get{Partition: p})
}

// Write implements keeper.Metadata.
func (o ownedShard) Write(ctx context.Context, r remotelog.Record) error {
	_, err := o.Shard.Do(ctx, remotestate.Write{Record: r})
	return err
}

// list returns all partitions of the shard.
func (o ownedShard) list(ctx context.Context) ([]*remotestate.View, error) {
	return ask[[]*remotestate.View](ctx, o, remotestate.List{})
}

// removed reports whether the shard has deleted all of a partition's segments.
func (o ownedShard) removed(ctx context.Context, p kafka.TopicIDPartition) (bool, error) {
	return ask[bool](ctx, o, remotestate.Removed{Partition: p})
}

// Claim implements owner.Shard.
func (o ownedShard) Claim(ctx context.Context) (remotelog.Claim, error) {
	return ask[remotelog.Claim](ctx, o, remotestate.LastClaim{})
}

// History implements owner.Shard.
func (o ownedShard) History(ctx context.Context) (remotestate.History, error) {
	return ask[remotestate.History](ctx, o, remotestate.AllClaims{})
}

// Prefixes implements owner.Shard.
func (o ownedShard) Prefixes(ctx context.Context) ([]string, error) {
	views, err := o.list(ctx)
	var prefixes []string
	for _, v := range views {
		prefixes = append(prefixes, remoteindex.Prefixes(v.Segments)...)
	}
	slices.Sort(prefixes)
	return slices.Compact(prefixes), err
}
