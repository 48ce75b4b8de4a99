package outbox

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/partition"
)

const alterPartitionVersion = 3

// Leader is a replica that proposes ISR changes.
type Leader interface {
	Key() kafka.TopicIDPartition
	Altered(*partition.AlterPartition, partition.Altered)
	AlterFailed(*partition.AlterPartition, errcode.Code)
}

// ProposeISR sends a proposal once and reports the outcome to the leader, which decides whether to try again.
func (o *Outbox) ProposeISR(leader Leader, p *partition.AlterPartition) { o.proposals.Add(leader, p) }

// sendProposals reports an outcome to every leader. It returns an error if the request as a whole failed.
func (o *Outbox) sendProposals(ctx context.Context, batch map[Leader]*partition.AlterPartition) error {
	req := kmsg.NewPtrAlterPartitionRequest()
	req.Version = alterPartitionVersion
	req.BrokerID = o.config.NodeID
	req.BrokerEpoch = o.config.Epoch()
	topics := map[uuid.UUID]int{}
	byKey := map[kafka.TopicIDPartition]Leader{}
	for r, p := range batch {
		k := r.Key()
		byKey[k] = r
		at, ok := topics[k.TopicID]
		if !ok {
			at = len(req.Topics)
			topics[k.TopicID] = at
			req.Topics = append(req.Topics, kmsg.AlterPartitionRequestTopic{TopicID: k.TopicID})
		}
		req.Topics[at].Partitions = append(req.Topics[at].Partitions, alterRequest(k.Partition, p))
	}
	resp, err := request[*kmsg.AlterPartitionResponse](ctx, o, req)
	if err == nil {
		err = errcode.Code(resp.ErrorCode).Err()
	}
	if err != nil {
		// The replicas propose again; returning the error makes that wait for a back-off.
		o.config.Logger.Warn("cannot change in-sync replicas", "partitions", len(batch), "error", err)
		code := errcode.Of(err)
		if code == errcode.UnknownServerError {
			code = errcode.NetworkException
		}
		for r, p := range batch {
			r.AlterFailed(p, code)
		}
		return err
	}
	answers := map[kafka.TopicIDPartition]kmsg.AlterPartitionResponseTopicPartition{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			answers[kafka.TopicIDPartition{TopicID: t.TopidID, Partition: p.Partition}] = p
		}
	}
	for k, r := range byKey {
		a, ok := answers[k]
		switch {
		case !ok:
			r.AlterFailed(batch[r], errcode.UnknownServerError)
		case a.ErrorCode != 0:
			r.AlterFailed(batch[r], errcode.Code(a.ErrorCode))
		default:
			r.Altered(batch[r], partition.Altered{LeaderEpoch: a.LeaderEpoch, PartitionEpoch: a.PartitionEpoch, ISR: a.ISR})
		}
	}
	return nil
}

func alterRequest(id int32, p *partition.AlterPartition) kmsg.AlterPartitionRequestTopicPartition {
	out := kmsg.AlterPartitionRequestTopicPartition{Partition: id, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch}
	for _, m := range p.ISR {
		e := kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{BrokerID: m.ID, BrokerEpoch: m.BrokerEpoch}
		out.NewEpochISR = append(out.NewEpochISR, e)
	}
	return out
}
