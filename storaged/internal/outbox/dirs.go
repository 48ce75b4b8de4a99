package outbox

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const assignReplicasVersion = 0

type assignment struct {
	dir  uuid.UUID
	done func()
}

// AssignDir reports a replica's log directory, retrying until the controller accepts it, and then calls done, which may
// be nil. A later assignment of the same replica supersedes this one, whose done may then never be called.
func (o *Outbox) AssignDir(k kafka.TopicIDPartition, dir uuid.UUID, done func()) {
	o.assignments.Add(k, assignment{dir, done})
}

func (o *Outbox) sendAssignments(ctx context.Context, batch map[kafka.TopicIDPartition]assignment) error {
	if err := o.assignReplicas(ctx, batch); err != nil {
		o.config.Logger.Warn("cannot report log directory assignments to the controller", "replicas", len(batch), "error", err)
		for k, a := range batch {
			if o.config.Hosts(k) {
				o.assignments.Retry(k, a)
			}
		}
		return err
	}
	for _, a := range batch {
		if a.done != nil {
			a.done()
		}
	}
	return nil
}

func (o *Outbox) assignReplicas(ctx context.Context, batch map[kafka.TopicIDPartition]assignment) error {
	req := kmsg.NewPtrAssignReplicasToDirsRequest()
	req.Version = assignReplicasVersion
	req.BrokerID = o.config.NodeID
	req.BrokerEpoch = o.config.Epoch()
	byDir := map[uuid.UUID]map[uuid.UUID][]int32{}
	for k, p := range batch {
		if byDir[p.dir] == nil {
			byDir[p.dir] = map[uuid.UUID][]int32{}
		}
		byDir[p.dir][k.TopicID] = append(byDir[p.dir][k.TopicID], k.Partition)
	}
	for dir, topics := range byDir {
		d := kmsg.AssignReplicasToDirsRequestDirectory{ID: dir}
		for id, partitions := range topics {
			t := kmsg.AssignReplicasToDirsRequestDirectoryTopic{TopicID: id}
			for _, p := range partitions {
				t.Partitions = append(t.Partitions, kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{Partition: p})
			}
			d.Topics = append(d.Topics, t)
		}
		req.Directories = append(req.Directories, d)
	}
	r, err := request[*kmsg.AssignReplicasToDirsResponse](ctx, o, req)
	if err != nil {
		return err
	}
	return assignmentErrors(r)
}

// assignmentErrors returns the rejections, except those of replicas that have left this node.
func assignmentErrors(r *kmsg.AssignReplicasToDirsResponse) error {
	errs := []error{errcode.Code(r.ErrorCode).Err()}
	for _, d := range r.Directories {
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				switch code := errcode.Code(p.ErrorCode); code {
				case errcode.None, errcode.NotLeaderOrFollower, errcode.UnknownTopicId, errcode.UnknownTopicOrPartition:
				default:
					errs = append(errs, code.Err())
				}
			}
		}
	}
	return errors.Join(errs...)
}
