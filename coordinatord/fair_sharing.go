package coordinatord

import (
	"context"
	"slices"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/coordinatord/internal/txn"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/fairqueue"
	"chancery.example/chancery.git/services/lib/metadata"
)

// A shard's log has one order, and a reply waits for all records before it. So a tenant's backlog must wait before its commands are
// decided. The shards whose logs one node leads share that node's link and disks, and therefore one queue.

// commitRunBytes is how much of a connection's pipelined commits takes one turn.
const commitRunBytes = 16 << 10

// write is what a command will append for a group or a transactional id. Without bytes it takes no turn.
type write struct {
	kind  metadata.ShardKind
	shard int32
	id    string
	bytes int
}

func groupWrite(shard int32, commands ...group.Command) write {
	w := write{kind: metadata.GroupShard, shard: shard}
	for _, command := range commands {
		id, bytes := group.EstimateWrite(command)
		w.id = id
		w.bytes += bytes
	}
	return w
}

// transactionWrite leaves out the adding of partitions, which storage nodes ask for several tenants in one request.
func transactionWrite(shard int32, command txn.Command) write {
	w := write{kind: metadata.TransactionShard, shard: shard}
	switch c := command.(type) {
	case *txn.Init:
		w.id = c.ID
	case *txn.End:
		w.id = c.ID
	}
	w.bytes = len(w.id)
	return w
}

// awaitTurn returns when a tenant may write. end must be called after the reply.
func (s *Server) awaitTurn(ctx context.Context, w write) (end func(), _ error) {
	image := s.image.Load()
	var partition *metadata.Partition
	if topic := image.TopicByName(w.kind.Topic()); topic != nil {
		partition = image.Partition(topic.ID, w.shard)
	}
	if w.bytes == 0 || partition == nil {
		return func() {}, nil
	}
	request := fairqueue.Request{Tenant: tenant.PrefixOf(w.id), Bytes: int64(w.bytes)}
	request.Path.AddDisk(partition, partition.Leader)
	request.Path.AddFollowers(partition)
	turn := s.queues.Commands(partition.Leader).Wait(ctx, request)
	if err := ctx.Err(); err != nil {
		turn.End(0)
		return nil, err
	}
	return func() { turn.End(request.Bytes) }, nil
}

// nextRun returns how many of some commits take the next turn together.
func (s *Server) nextRun(commits []group.Command) int {
	if len(s.image.Load().Tenants().All()) == 0 {
		return len(commits)
	}
	total := 0
	for i, commit := range commits {
		_, bytes := group.EstimateWrite(commit)
		total += bytes
		if i > 0 && total > commitRunBytes {
			return i
		}
	}
	return len(commits)
}

func (s *Server) doRun(ctx context.Context, number int32, commits []group.Command) ([]group.Reply, []error) {
	endTurn, err := s.awaitTurn(ctx, groupWrite(number, commits...))
	if err != nil {
		return failAll(commits, err)
	}
	defer endTurn()
	if !slices.ContainsFunc(commits, s.tenantGroups.limited) {
		return s.groups.DoEach(ctx, number, commits)
	}
	return s.doEachWithinLimit(ctx, number, commits)
}

func failAll(commands []group.Command, err error) ([]group.Reply, []error) {
	return make([]group.Reply, len(commands)), slices.Repeat([]error{err}, len(commands))
}
