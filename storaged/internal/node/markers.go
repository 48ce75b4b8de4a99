package node

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// WriteTxnMarkers (27), versions 1 and 2: ends transactions in partitions that this node leads. Version 2 adds the
// transaction.version.

// takesMarkers reports whether the node would take an append to every partition of a request, without a newer image.
func (n *Node) takesMarkers(req *kmsg.WriteTxnMarkersRequest) bool {
	for _, m := range req.Markers {
		for _, t := range m.Topics {
			if !n.takesAppends(t.Topic, t.Partitions) {
				return false
			}
		}
	}
	return true
}

func (n *Node) takesAppends(name string, partitions []int32) bool {
	topic := n.replicas.Applied().TopicByName(name)
	if topic == nil {
		return false
	}
	for _, p := range partitions {
		r := n.replicas.Lookup(kafka.TopicIDPartition{TopicID: topic.ID, Partition: p})
		if r == nil || !r.View().Leads() || r.View().Mirror.RefusesClients() {
			return false
		}
	}
	return true
}

// writeTxnMarkers answers when every marker has reached all in-sync replicas, or has failed.
func (n *Node) writeTxnMarkers(ctx context.Context, req *kmsg.WriteTxnMarkersRequest) *kmsg.WriteTxnMarkersResponse {
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	resp.Markers = make([]kmsg.WriteTxnMarkersResponseMarker, len(req.Markers))
	var written sync.WaitGroup
	for i := range req.Markers {
		m := &req.Markers[i]
		out := &resp.Markers[i]
		out.ProducerID = m.ProducerID
		var parts []storage.PartitionAppend
		var places []*int16
		for _, t := range m.Topics {
			topic := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic}
			topic.Partitions = make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(t.Partitions))
			known := n.replicas.Applied().TopicByName(t.Topic)
			for j, p := range t.Partitions {
				place := &topic.Partitions[j]
				place.Partition = p
				switch {
				case known == nil || n.replicas.Lookup(kafka.TopicIDPartition{TopicID: known.ID, Partition: p}) == nil:
					place.ErrorCode = int16(errcode.UnknownTopicOrPartition)
				case m.ProducerID < 0 || m.ProducerEpoch == recordbatch.NoProducerEpoch:
					// The id is invalid. Apache Kafka fails to build a batch with it and returns only this generic error.
					place.ErrorCode = int16(errcode.UnknownServerError)
				case m.ProducerEpoch < 0:
					place.ErrorCode = int16(errcode.InvalidProducerEpoch)
				default:
					parts = append(parts, storage.PartitionAppend{TopicID: known.ID, Partition: p})
					places = append(places, &place.ErrorCode)
				}
			}
			out.Topics = append(out.Topics, topic)
		}
		if len(parts) == 0 {
			continue
		}
		written.Add(1)
		n.appendMarkers(ctx, m, parts, func(result *storage.AppendResult) {
			for k := range result.Partitions {
				*places[k] = int16(result.Partitions[k].Error)
			}
			written.Done()
		})
	}
	written.Wait()
	return resp
}

// appendMarkers writes one marker to several partitions.
func (n *Node) appendMarkers(ctx context.Context, m *kmsg.WriteTxnMarkersRequestMarker, parts []storage.PartitionAppend, done func(*storage.AppendResult)) {
	marker := replica.Marker{
		EndTxnMarker:       recordbatch.EndTxnMarker{Type: recordbatch.Abort, CoordinatorEpoch: m.CoordinatorEpoch},
		TransactionVersion: int16(m.TransactionVersion),
	}
	if m.Committed {
		marker.Type = recordbatch.Commit
	}
	now := n.replicas.Env().Clock.Now()
	for i := range parts {
		batch := recordbatch.MarkerBatch(m.ProducerID, m.ProducerEpoch, marker.EndTxnMarker, now.UnixMilli())
		parts[i].Records = storage.Buffers{mem.SliceBuffer(batch)}
	}
	timeout := configdef.RequestTimeoutMs.Duration(n.o.Static)
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, deadline.Sub(now))
	}
	op := replica.NewMarkerOp(&storage.AppendRequest{
		Acks: storage.AcksAll, TimeoutMs: int32(timeout.Milliseconds()), WriterEpoch: storage.NoWriterEpoch,
		APIVersion: newestProduce, Partitions: parts,
	}, marker, done)
	for i := range parts {
		n.place(op, i, nil)
	}
	n.timeouts.Watch(op, time.Now(), timeout)
}

// newestProduce is the Produce version passed with markers, on which it has no effect.
const newestProduce = 13
