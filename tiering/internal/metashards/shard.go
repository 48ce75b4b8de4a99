package metashards

import (
	"context"
	"slices"

	"chancery.example/chancery.git/services/cluster/statemachine/shards"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Shard is one that the instance owns; passes over its partitions run in its context.
type Shard struct {
	*shards.Owned[remotestate.Command, remotelog.Record, remotestate.Reply]
}

// ask runs a command whose reply is a T.
func ask[T any](ctx context.Context, o Shard, c remotestate.Command) (T, error) {
	reply, err := o.Shard.Do(ctx, c)
	answer, _ := reply.(T)
	return answer, err
}

// View implements keeper.Metadata.
func (o Shard) View(ctx context.Context, p kafka.TopicIDPartition) (*remotestate.View, error) {
	return ask[*remotestate.View](ctx, o, remotestate.Get{Partition: p})
}

// Write implements keeper.Metadata.
func (o Shard) Write(ctx context.Context, r remotelog.Record) error {
	_, err := o.Shard.Do(ctx, remotestate.Write{Record: r})
	return err
}

// List returns all partitions of the shard.
func (o Shard) List(ctx context.Context) ([]*remotestate.View, error) {
	return ask[[]*remotestate.View](ctx, o, remotestate.List{})
}

// Removed reports whether the shard has deleted all of a partition's segments.
func (o Shard) Removed(ctx context.Context, p kafka.TopicIDPartition) (bool, error) {
	return ask[bool](ctx, o, remotestate.Removed{Partition: p})
}

// Claim implements ownership.Shard.
func (o Shard) Claim(ctx context.Context) (remotelog.Claim, error) {
	return ask[remotelog.Claim](ctx, o, remotestate.LastClaim{})
}

// History implements ownership.Shard.
func (o Shard) History(ctx context.Context) (remotestate.History, error) {
	return ask[remotestate.History](ctx, o, remotestate.AllClaims{})
}

// Prefixes implements ownership.Shard.
func (o Shard) Prefixes(ctx context.Context) ([]string, error) {
	views, err := o.List(ctx)
	var prefixes []string
	for _, v := range views {
		prefixes = append(prefixes, remoteindex.Prefixes(v.Segments)...)
	}
	slices.Sort(prefixes)
	return slices.Compact(prefixes), err
}

// Segments returns what the shard has of a partition now.
func (o Shard) Segments(ctx context.Context, p kafka.TopicIDPartition) (remotestate.Segments, error) {
	view, err := o.View(ctx, p)
	if view == nil {
		return remotestate.Segments{}, err
	}
	return view.Segments, err
}
