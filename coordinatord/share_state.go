package coordinatord

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/sharestore"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/cluster/statemachine/shards"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/sharestate"
)

// This file runs the share coordinator: the shards of __share_group_state, which store how far each share group is in each partition.
// Package sharestore has their rules.

type shareStateShards = shards.Set[sharestore.Command, *sharestore.Record, sharestore.Reply]

func (s *Server) newShareStateShards() *shareStateShards {
	return shards.New(shards.Config[sharestore.Command, *sharestore.Record, sharestore.Reply]{
		NodeID: s.config.NodeID, Kind: metadata.ShareShard, Image: s.image.Load, Build: s.newShareStateShard,
	})
}

func (s *Server) newShareStateShard(spec shards.Spec) *statemachine.Shard[sharestore.Command, *sharestore.Record, sharestore.Reply] {
	node := s.settings.node
	log := s.logOf(internaltopic.ShareGroupState, spec, configdef.ShareCoordinatorLoadBufferSize)
	config := sharestore.Config{
		UpdatesPerSnapshot:   configdef.ShareCoordinatorSnapshotUpdateRecordsPerSnapshot.Of(node),
		ColdSnapshotInterval: configdef.ShareCoordinatorColdPartitionSnapshotIntervalMs.Duration(node),
		PruneInterval:        configdef.ShareCoordinatorStateTopicPruneIntervalMs.Duration(node),
		Image:                func() metadata.Reader { return s.image.Load() },
		Dropped: func(partitions int) {
			s.deps.Logger.Info("deleting the share state of topics that no longer exist", "shard", log.String(), "partitions", partitions)
		},
		Prune: func(offset int64) {
			s.background.Go(func() {
				if err := log.Prune(s.life, offset); err != nil && s.life.Err() == nil {
					s.deps.Logger.Warn("cannot prune share state", slog.String("shard", log.String()), slog.Any("error", err))
				}
			})
		},
	}
	return statemachine.NewShard(statemachine.Config[sharestore.Command, *sharestore.Record, sharestore.Reply]{
		Name:  log.String(),
		Clock: s.deps.Clock,
		New: func() statemachine.Machine[sharestore.Command, *sharestore.Record, sharestore.Reply] {
			return sharestore.New(config)
		},
		Codec:          sharestore.Codec{},
		Log:            log,
		Compression:    recordbatch.Compression(configdef.ShareCoordinatorStateTopicCompressionCodec.Of(node)),
		Codecs:         s.codecs,
		MaxBatchBytes:  s.maxBatchBytes(internaltopic.ShareGroupState),
		MaxQueuedBytes: maxQueuedBytes,
		AnswerTimeout:  configdef.ShareCoordinatorWriteTimeoutMs.Duration(node),
		Logger:         s.deps.Logger,
	})
}

// handleShareState serves the five share state APIs for the partitions of one shard, or with -1 for those of any shards.
func (s *Server) handleShareState(ctx context.Context, shard int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	req, err := api.Decode(e.GetApiKey(), e.GetApiVersion(), e.GetBody())
	if err != nil {
		return nil, err
	}
	op := kmsg.Key(req.Key())
	group, entries := sharestate.ParseRequest(req)
	if group == "" {
		return nil, errcode.InvalidRequest.Errorf("%s is not a share state request that names a group.", op.Name())
	}
	if err := s.catchUp(ctx, e.GetMetadataOffset()); err != nil {
		return nil, err
	}
	replies, errs := s.doShareState(ctx, shard, op, group, entries)
	var superseded []*sharestate.Entry
	for i, reply := range replies {
		if errs[i] != nil && (ctx.Err() != nil || shard >= 0 && errcode.Of(errs[i]) == errcode.NotCoordinator) {
			return nil, errs[i] // every one of these APIs may be repeated at the next owner
		}
		entries[i].State = reply.State
		entries[i].Err = errors.Join(errs[i], reply.Err)
		if reply.Superseded {
			superseded = append(superseded, &entries[i])
		}
	}
	s.forgetAtLeaders(ctx, group, superseded)
	resp := sharestate.NewResponse(op, entries)
	resp.SetVersion(req.GetVersion())
	return &commonv1.EnvelopeReply{Body: api.AppendResponse(nil, resp)}, nil
}

// doShareState executes one command for each entry: on the given shard, or with -1 on the shard that each entry's group and partition
// hash to.
func (s *Server) doShareState(ctx context.Context, shard int32, op kmsg.Key, group string, entries []sharestate.Entry) ([]sharestore.Reply, []error) {
	requests := make([]sharestore.Request, len(entries))
	commands := make([]sharestore.Command, len(entries))
	for i := range entries {
		requests[i] = sharestore.Request{Op: op, Key: sharestate.Key{Group: group, TopicIDPartition: entries[i].TopicIDPartition}, State: entries[i].State}
		commands[i] = &requests[i]
	}
	topic := s.image.Load().TopicByName(internaltopic.ShareGroupState)
	if shard >= 0 || topic == nil {
		return s.shareStates.DoEach(ctx, shard, commands)
	}
	hashed := hash.OfShareGroup(group)
	numbers := make([]int32, len(entries))
	for i := range entries {
		numbers[i] = hashed.Partition(entries[i].TopicID, entries[i].Partition, len(topic.Partitions))
	}
	return s.shareStates.DoAcross(ctx, numbers, commands)
}

// forgetAtLeaders makes a reset or deletion take effect before it is answered. A partition's leader serves share consumers from its own
// copy of the state, so it is told to drop that. Entries whose leader cannot be reached fail with a retriable error; a leader that is
// elected later loads the new state anyway.
func (s *Server) forgetAtLeaders(ctx context.Context, group string, entries []*sharestate.Entry) {
	image := s.image.Load()
	byLeader := map[int32][]*sharestate.Entry{}
	for _, e := range entries {
		if p := image.Partition(e.TopicID, e.Partition); p != nil && p.Leader != metadata.NoLeader {
			byLeader[p.Leader] = append(byLeader[p.Leader], e)
		}
	}
	for leader, led := range byLeader {
		req := &storagev1.ShareForgetRequest{Group: []byte(group)}
		for _, e := range led {
			req.Partitions = append(req.Partitions, &storagev1.PartitionKey{TopicId: e.TopicID[:], Partition: e.Partition})
		}
		node, err := s.deps.Nodes(leader)
		if err == nil {
			_, err = node.ShareForget(ctx, req)
		}
		if err == nil {
			continue
		}
		for _, e := range led {
			e.Err = &errcode.Error{
				Code: errcode.CoordinatorNotAvailable, Cause: err,
				Text: fmt.Sprintf("The change is stored, but the partition's leader, node %d, could not be reached. Retry.", leader),
			}
		}
	}
}
