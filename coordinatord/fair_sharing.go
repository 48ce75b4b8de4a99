package coordinatord

import (
	"context"
	"slices"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/coordinatord/internal/txn"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/fairqueue"
)

// This file keeps a tenant that floods a coordinator, for example with commits, from delaying the other tenants.
//
// A shard's log has one order, and a reply waits for all records before it. So a tenant's backlog must wait before its commands are
// decided. A command that writes first takes a turn in a fairqueue.Queue, which lets each tenant have only so many bytes in flight, its
// window. The shards whose logs one node leads share that node's link and disks, and therefore one queue.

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

// queueFor returns the queue of the node that leads a write's log, and the request for a turn in it. The queue is nil if the write takes
// no turn.
func (s *Server) queueFor(w write) (*fairqueue.Queue, fairqueue.Request) {
	request := fairqueue.Request{Tenant: tenant.PrefixOf(w.id), Bytes: int64(w.bytes)}
	image := s.image.Load()
	var partition *metadata.Partition
	if topic := image.TopicByName(w.kind.Topic()); topic != nil {
		partition = image.Partition(topic.ID, w.shard)
	}
	if w.bytes == 0 || partition == nil {
		return nil, request
	}
	request.Path.AddDisk(partition, partition.Leader)
	request.Path.AddFollowers(partition)
	return s.queues.Commands(partition.Leader), request
}

// awaitTurn returns when a tenant may write. end must be called after the reply.
func (s *Server) awaitTurn(ctx context.Context, w write) (end func(), _ error) {
	queue, request := s.queueFor(w)
	if queue == nil {
		return func() {}, nil
	}
	turn := queue.Wait(ctx, request)
	if err := ctx.Err(); err != nil {
		turn.End(0)
		return nil, err
	}
	return func() { turn.End(request.Bytes) }, nil
}

// nextRun returns those of some commits that take the next turn together.
func nextRun(commits []group.Command) []group.Command {
	total := 0
	for i, commit := range commits {
		_, bytes := group.EstimateWrite(commit)
		total += bytes
		if i > 0 && total > commitRunBytes {
			return commits[:i]
		}
	}
	return commits
}

// doInTurn executes the first run of some commits, and as many more as the window has room for. They reach the shard together, and so
// share one append. It returns an outcome for each commit that it has dealt with.
func (s *Server) doInTurn(ctx context.Context, number int32, commits []group.Command) ([]group.Reply, []error) {
	run := nextRun(commits)
	endTurn, err := s.awaitTurn(ctx, groupWrite(number, run...))
	if err != nil {
		return failAll(commits, err)
	}
	defer endTurn()
	admitted := len(run)
	for admitted < len(commits) {
		run = nextRun(commits[admitted:])
		queue, request := s.queueFor(groupWrite(number, run...))
		turn := queue.Try(request)
		if turn == nil {
			break
		}
		defer turn.End(request.Bytes)
		admitted += len(run)
	}
	commits = commits[:admitted]
	if !slices.ContainsFunc(commits, s.tenantGroups.limited) {
		return s.groups.DoEach(ctx, number, commits)
	}
	return s.doEachWithinLimit(ctx, number, commits)
}

func failAll(commands []group.Command, err error) ([]group.Reply, []error) {
	return make([]group.Reply, len(commands)), slices.Repeat([]error{err}, len(commands))
}
