package coordinatord

import (
	"context"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/coordinatord/internal/handler"
	"chancery.example/chancery.git/coordinatord/internal/txn"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

var (
	_ handler.Shards            = (*Server)(nil)
	_ handler.TransactionShards = (*Server)(nil)
)

// maxQueuedBytes bounds the records of one shard that wait for its log.
const maxQueuedBytes = 16 << 20

// maxBatchBytes follows the largest batch that an internal topic takes. The result belongs to one shard's goroutine.
func (s *Server) maxBatchBytes(topic string) func() int {
	var limit int
	var asOf int64
	return func() int {
		if image := s.image.Load(); limit == 0 || image.Offset() != asOf {
			layers := metadata.Configs(image, s.settings.node).Layers(image.Config(metadata.ResourceTopic, topic))
			limit = max(configdef.MaxMessageBytes.Of(layers), internaltopic.MinMessageBytes)
			asOf = image.Offset()
		}
		return limit
	}
}

// Do executes a command on a shard. It first catches up with the sender's metadata: the shard may have just become ours, or
// have moved away and back, in which case our state would miss commits.
func (s *Server) Do(ctx context.Context, number int32, metadataOffset int64, command group.Command) (group.Reply, error) {
	if err := s.catchUp(ctx, metadataOffset); err != nil {
		return nil, err
	}
	endTurn, err := s.awaitTurn(ctx, groupWrite(number, command))
	if err != nil {
		return nil, err
	}
	defer endTurn()
	return s.doWithinLimit(ctx, number, command)
}

// DoEach is Do for commands that follow one another.
func (s *Server) DoEach(ctx context.Context, number int32, metadataOffset int64, commands []group.Command) ([]group.Reply, []error) {
	if err := s.catchUp(ctx, metadataOffset); err != nil {
		return failAll(commands, err)
	}
	var replies []group.Reply
	var errs []error
	for len(commands) > 0 {
		done, failed := s.doInTurn(ctx, number, commands)
		replies = append(replies, done...)
		errs = append(errs, failed...)
		commands = commands[len(done):]
	}
	return replies, errs
}

func (s *Server) catchUp(ctx context.Context, metadataOffset int64) error {
	if s.deps.Metadata.Image().Offset() >= metadataOffset {
		return nil
	}
	return s.deps.Metadata.Await(ctx, metadataOffset)
}

// DoAll executes a command on all shards that are ours.
func (s *Server) DoAll(ctx context.Context, metadataOffset int64, command group.Command) ([]group.Reply, error) {
	if err := s.catchUp(ctx, metadataOffset); err != nil {
		return nil, err
	}
	return s.groups.DoAll(ctx, command)
}

// DoTransaction is Do for a shard of transactions.
func (s *Server) DoTransaction(ctx context.Context, number int32, metadataOffset int64, command txn.Command) (txn.Reply, error) {
	if err := s.catchUp(ctx, metadataOffset); err != nil {
		return nil, err
	}
	endTurn, err := s.awaitTurn(ctx, transactionWrite(number, command))
	if err != nil {
		return nil, err
	}
	defer endTurn()
	return s.transactions.Do(ctx, number, command)
}

// DoAllTransactions is DoAll for the shards of transactions.
func (s *Server) DoAllTransactions(ctx context.Context, metadataOffset int64, command txn.Command) ([]txn.Reply, error) {
	if err := s.catchUp(ctx, metadataOffset); err != nil {
		return nil, err
	}
	return s.transactions.DoAll(ctx, command)
}
