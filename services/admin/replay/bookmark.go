package replay

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/base/lifecycle"
)

// A copy of records must be able to go on after an interruption, without duplicates. So it stores its progress, the bookmark, in the
// same transaction as the records. The only state that a transaction can carry beside records is a group's offset, so the bookmark is
// JSON in the metadata of such an offset. That metadata is small, so a source with many partitions takes several groups.

// bookmark is how far a copy has come. The offset that carries it is -1, and belongs to partition 0 of a topic in the target cluster,
// where the source topic may not exist.
type bookmark struct {
	Placement Placement `json:"placement"`
	// Next has the next offset of each of the source's partitions.
	Next []int64 `json:"next"`
	// From and Choice tell other copies which records were sent. Releases up to 0.6 did not store them.
	From   []int64 `json:"from,omitempty"`
	Choice choice  `json:"choice,omitzero"`
	filter *browse.Filter
	// More says that the bookmark goes on in the next group.
	More bool `json:"more,omitempty"`
}

// choice is a copy's source and target, as a hash, and how it selects records.
type choice struct {
	Route, Filter, Grep string
	Registry            bool
}

// These keep the metadata within the default of offset.metadata.max.bytes.
const offsetsPerGroup, maxChoiceBytes = 70, 1000

// shelf is where a copy keeps its bookmark: the groups, and the topic whose offset they commit.
type shelf struct {
	client *kgo.Client
	// id is the transactional id, and the name of the first group.
	id, topic string
}

func (s shelf) group(index int) string {
	if index == 0 {
		return s.id
	}
	return fmt.Sprintf("%s-%d", s.id, index)
}

// load returns a zero bookmark if there is none. With stable it waits until the group has heard of the end of every transaction;
// without, it may return the bookmark before the last.
func (s shelf) load(ctx context.Context, stable bool) (all bookmark, err error) {
	for i, more := 0, true; more; i++ {
		text, err := s.fetch(ctx, s.group(i), stable)
		for errors.Is(err, kerr.UnstableOffsetCommit) && lifecycle.Sleep(ctx, 50*time.Millisecond) == nil {
			text, err = s.fetch(ctx, s.group(i), stable)
		}
		if i == 0 && text == "" && err == nil {
			break
		}
		var part bookmark
		if err == nil {
			err = json.Unmarshal([]byte(text), &part)
		}
		if err != nil {
			return all, fmt.Errorf("read the progress from group %q: %w", s.group(i), err)
		}
		all.Placement = part.Placement
		all.Next = append(all.Next, part.Next...)
		more = part.More
		all.From = append(all.From, part.From...)
		all.Choice = part.Choice
	}
	return all, nil
}

// fetch asks for the partition by name, because a group's list leaves out an offset that is only in an open transaction.
func (s shelf) fetch(ctx context.Context, group string, stable bool) (metadata string, err error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = stable
	req.Groups = []kmsg.OffsetFetchRequestGroup{{
		Group: group, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: s.topic, Partitions: []int32{0}}},
	}}
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil {
		return "", err
	}
	for _, g := range resp.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return "", err
		}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				return *cmp.Or(p.Metadata, new("")), kerr.ErrorForCode(p.ErrorCode)
			}
		}
	}
	return "", nil
}

// save adds a bookmark to the client's open transaction.
func (s shelf) save(ctx context.Context, b bookmark) error {
	id, epoch, err := s.client.ProducerID(ctx)
	parts := slices.Collect(slices.Chunk(b.Next, offsetsPerGroup))
	from := slices.Collect(slices.Chunk(b.From, offsetsPerGroup))
	if text, _ := json.Marshal(b.Choice); len(text) > maxChoiceBytes {
		b.Choice = choice{}
	}
	for i := 0; err == nil && i < len(parts); i++ {
		text, _ := json.Marshal(bookmark{b.Placement, parts[i], from[i], b.Choice, nil, i+1 < len(parts)}) // It holds only strings and numbers.
		err = s.commit(ctx, id, epoch, s.group(i), string(text))
		if err != nil {
			err = fmt.Errorf("save the progress in group %q: %w", s.group(i), err)
		}
	}
	return err
}

func (s shelf) commit(ctx context.Context, id int64, epoch int16, group, metadata string) error {
	add := kmsg.AddOffsetsToTxnRequest{TransactionalID: s.id, ProducerID: id, ProducerEpoch: epoch, Group: group}
	added, err := add.RequestWith(ctx, s.client)
	if err == nil {
		err = kerr.ErrorForCode(added.ErrorCode)
	}
	if err != nil {
		return err
	}
	commit := kmsg.NewPtrTxnOffsetCommitRequest()
	commit.TransactionalID = s.id
	commit.ProducerID = id
	commit.ProducerEpoch = epoch
	commit.Group = group
	commit.Topics = []kmsg.TxnOffsetCommitRequestTopic{{
		Topic: s.topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: -1, LeaderEpoch: -1, Metadata: &metadata}},
	}}
	committed, err := commit.RequestWith(ctx, s.client)
	if err != nil {
		return err
	}
	if len(committed.Topics) != 1 || len(committed.Topics[0].Partitions) != 1 {
		return errors.New("the response does not name the partition")
	}
	return kerr.ErrorForCode(committed.Topics[0].Partitions[0].ErrorCode)
}

// end commits the transaction in which a bookmark was saved.
func (s shelf) end(ctx context.Context) error {
	id, epoch, err := s.client.ProducerID(ctx)
	if err != nil {
		return err
	}
	req := kmsg.EndTxnRequest{TransactionalID: s.id, ProducerID: id, ProducerEpoch: epoch, Commit: true}
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}
