package crosszone

import (
	"context"
	"slices"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Node returns a storage node that counts the records sent to it and read from it, or the node itself if they cross no zone.
// A batch that goes through the relay counts as the size of its reference.
func (m *Meter) Node(node storage.Node, zone string) storage.Node {
	if !m.Crosses(zone) {
		return node
	}
	return &countedNode{Node: node, meter: m, zone: zone}
}

type countedNode struct {
	storage.Node
	meter *Meter
	zone  string
}

// keepsState reports whether the process appends and fetches only its own state.
func (n *countedNode) keepsState() bool {
	kind := n.meter.config.Self.Kind
	return kind == metadata.Coordinator || kind == metadata.Tiering
}

// Append implements storage.Node.
func (n *countedNode) Append(req *storage.AppendRequest, done func(*storage.AppendResult)) {
	purpose := report.ZoneProduce
	if n.keepsState() {
		purpose = report.ZoneInternal
	}
	for i := range req.Partitions {
		p := &req.Partitions[i]
		bytes := p.Records.Len()
		if p.Reference != nil {
			bytes += storage.ReferenceSize
		}
		n.meter.Add(purpose, n.zone, p.TopicID, bytes)
	}
	n.Node.Append(req, done)
}

// Fetch implements storage.Node.
func (n *countedNode) Fetch(ctx context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	res, err := n.Node.Fetch(ctx, req)
	if err != nil {
		return nil, err
	}
	for i := range res.Partitions {
		p := &res.Partitions[i]
		if bytes := req.UncountedBytes(i, p.Records.Len()+len(p.Relayed)*storage.RelayedBatchSize); bytes > 0 {
			n.meter.AddRead(ctx, n.purposeOf(req, p), n.zone, p.TopicID, bytes)
		}
	}
	return res, nil
}

func (n *countedNode) purposeOf(req *storage.FetchRequest, res *storage.FetchPartitionResult) report.ZonePurpose {
	switch {
	case n.keepsState():
		return report.ZoneInternal
	case req.Share != nil:
		return report.ZoneShare
	case req.ReplicaID < 0:
		return report.ZoneConsume
	}
	if p := n.meter.config.Image().Partition(res.TopicID, res.Partition); p != nil && slices.Contains(p.AddingReplicas, req.ReplicaID) {
		return report.ZoneMove
	}
	return report.ZoneReplication
}

// ReadSegment implements storage.Node.
func (n *countedNode) ReadSegment(ctx context.Context, req *storagev1.ReadSegmentRequest) (*storagev1.ReadSegmentResponse, error) {
	resp, err := n.Node.ReadSegment(ctx, req)
	topic, _ := uuid.FromBytes(req.GetTopicId())
	n.meter.Add(report.ZoneCopy, n.zone, topic, len(resp.GetData()))
	return resp, err
}

// ReadHeld implements storage.Node.
func (n *countedNode) ReadHeld(ctx context.Context, req *storagev1.ReadHeldRequest) (*storagev1.ReadHeldResponse, error) {
	resp, err := n.Node.ReadHeld(ctx, req)
	topic, _ := uuid.FromBytes(req.GetTopicId())
	n.meter.Add(report.ZoneInternal, n.zone, topic, len(resp.GetRecords()))
	return resp, err
}

// ReadIntact implements storage.Node.
func (n *countedNode) ReadIntact(ctx context.Context, req *storagev1.ReadIntactRequest) (*storagev1.ReadIntactResponse, error) {
	resp, err := n.Node.ReadIntact(ctx, req)
	topic, _ := uuid.FromBytes(req.GetTopicId())
	n.meter.Add(report.ZoneRepair, n.zone, topic, len(resp.GetRecords()))
	return resp, err
}
