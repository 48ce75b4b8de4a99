package metashards

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

const (
	// topicRetry is the pause between attempts to create the topic: usually there are too few storage nodes yet.
	topicRetry = time.Second
	// topicTimeout bounds one attempt.
	topicTimeout = 30 * time.Second
)

// EnsureTopic creates __remote_log_metadata where it is not there, also when somebody deletes it.
func (s *Set) EnsureTopic(ctx context.Context) {
	told := false
	for ctx.Err() == nil {
		image := s.deps.View.Newest()
		waits := image.Offset() < 0 || metadata.RestoreStage(image) == recovery.Filling
		if waits || image.TopicByName(internaltopic.RemoteLogMetadata) != nil || !enoughNodes(image, s.spec().ReplicationFactor) {
			s.pause(ctx, image)
			continue
		}
		if err := s.createTopic(ctx); err != nil && ctx.Err() == nil {
			if !told {
				s.deps.Logger.Warn("cannot create __remote_log_metadata yet", "error", err)
			}
			told = true
			s.pause(ctx, image)
		}
	}
}

// pause waits for newer metadata, with a short minimum delay.
func (s *Set) pause(ctx context.Context, image *metadata.Image) {
	wait, cancel := context.WithTimeout(ctx, topicRetry)
	defer cancel()
	if s.deps.View.Await(wait, image.Offset()+1) == nil {
		_ = lifecycle.Sleep(ctx, 10*time.Millisecond) // The caller checks the context.
	}
}

func enoughNodes(image *metadata.Image, replicas int16) bool {
	n := int16(0)
	for _, b := range metadata.NodesIn(image, metadata.InternalTopicsPool(image)) {
		if !b.Fenced {
			n++
		}
	}
	return n >= max(1, replicas)
}

func (s *Set) spec() internaltopic.Spec {
	spec, _ := internaltopic.For(internaltopic.RemoteLogMetadata, s.deps.View.Configs())
	return spec
}

func (s *Set) createTopic(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, topicTimeout)
	defer cancel()
	spec := s.spec()
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = spec.Name
	t.NumPartitions = spec.Partitions
	t.ReplicationFactor = spec.ReplicationFactor
	for _, name := range slices.Sorted(maps.Keys(spec.Configs)) {
		value := spec.Configs[name]
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version = 7
	req.TimeoutMillis = int32(topicTimeout.Milliseconds())
	req.Topics = append(req.Topics, t)
	resp, err := s.deps.View.Request(ctx, req, s.deps.View.Newest().Offset())
	if err != nil {
		return err
	}
	answer, ok := resp.(*kmsg.CreateTopicsResponse)
	if !ok || len(answer.Topics) != 1 {
		return fmt.Errorf("the controller's answer to CreateTopics is %T", resp)
	}
	switch code := errcode.Code(answer.Topics[0].ErrorCode); code {
	case errcode.None, errcode.TopicAlreadyExists:
		return nil
	default:
		return code.Err()
	}
}
