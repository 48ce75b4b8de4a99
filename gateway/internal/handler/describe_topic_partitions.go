package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

// DescribeTopicPartitions (75): partitions page by page, with eligible leader replicas (KIP-966).
//
// Topics come in the order of their names; no topics means all. The cursor is where the next page begins.

func (h *Handlers) describeTopicPartitions(_ context.Context, r *Request, req *kmsg.DescribeTopicPartitionsRequest) (kmsg.Response, error) {
	img := r.Topics(h.Image())
	from := ""
	names := make([]string, 0, len(req.Topics))
	if req.Cursor != nil {
		from = req.Cursor.Topic
	}
	all := len(req.Topics) == 0
	if all {
		for t := range img.TopicsOf(r.Conn.Tenant) {
			names = append(names, t.Name)
		}
	}
	for _, t := range req.Topics {
		names = append(names, t.Topic)
	}
	names = slices.DeleteFunc(names, func(n string) bool { return n < from || n != "" && !r.Conn.Tenant.Owns(n) })
	slices.Sort(names)
	names = slices.Compact(names)
	if req.Cursor != nil && (req.Cursor.Partition < 0 || !all && !slices.Contains(names, from)) {
		return api.ErrorResponse(req, errcode.InvalidRequest.Err()), nil
	}
	page := partitionsPage{
		img:  img,
		left: max(1, int(min(req.ResponsePartitionLimit, h.config.MaxRequestPartitionSizeLimit))),
		resp: kmsg.NewPtrDescribeTopicPartitionsResponse(),
	}
	for _, name := range slices.DeleteFunc(names, r.Access.Hides) {
		first := int32(0)
		if req.Cursor != nil && name == from {
			first = req.Cursor.Partition
		}
		if !page.add(name, first, all) {
			break
		}
	}
	return page.resp, nil
}

// partitionsPage builds one page.
type partitionsPage struct {
	img  metadata.Reader
	left int
	resp *kmsg.DescribeTopicPartitionsResponse
}

// add puts a topic's partitions from first on into the page; false when the page is full.
func (p *partitionsPage) add(name string, first int32, onlyExisting bool) bool {
	if p.left == 0 {
		p.resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name}
		return false
	}
	out := kmsg.NewDescribeTopicPartitionsResponseTopic()
	out.Topic = &name
	out.IsInternal = internaltopic.Is(name)
	out.AuthorizedOperations = acl.TopicOperations
	t := p.img.TopicByName(name)
	if t == nil {
		if onlyExisting {
			return true
		}
		out.ErrorCode = int16(errcode.UnknownTopicOrPartition)
		if kafka.CheckTopicName(name) != nil {
			out.ErrorCode = int16(errcode.InvalidTopicException)
		}
		p.resp.Topics = append(p.resp.Topics, out)
		return true
	}
	out.TopicID = t.ID
	end := min(len(t.Partitions), int(first)+p.left)
	for i := int(first); i < end; i++ {
		out.Partitions = append(out.Partitions, p.describe(t.Partitions[i], int32(i)))
	}
	p.left -= len(out.Partitions)
	p.resp.Topics = append(p.resp.Topics, out)
	if end < len(t.Partitions) {
		p.resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name, Partition: int32(end)}
		return false
	}
	return true
}

func (p *partitionsPage) describe(part *metadata.Partition, i int32) kmsg.DescribeTopicPartitionsResponseTopicPartition {
	d := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
	d.Partition = i
	d.LeaderID = part.Leader
	d.LeaderEpoch = part.LeaderEpoch
	if p.img.Broker(part.Leader) == nil {
		d.LeaderID = -1
	}
	d.Replicas = part.Replicas
	d.ISR = part.ISR
	// These two may be null in the schema; Kafka gives empty ones.
	d.EligibleLeaderReplicas = append([]int32{}, part.ELR...)
	d.LastKnownELR = append([]int32{}, part.LastKnownELR...)
	d.OfflineReplicas = offlineReplicas(p.img, part)
	return d
}
