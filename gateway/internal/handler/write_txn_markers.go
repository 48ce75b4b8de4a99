package handler

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

// WriteTxnMarkers (27): ends transactions in partitions, whatever their coordinator says. Operators use it against transactions
// that hang. Version 2 says by which transaction.version.
//
// Each marker goes to the leaders of its partitions, and for the offsets topic to the owners of the shards.

// maxMarkersPerCall bounds the markers that a node or shard writes at a time for one request: each costs it kilobytes.
const maxMarkersPerCall = 256

// markerTarget is who writes a marker: a storage node, or the owner of a group shard.
type markerTarget struct {
	group bool
	id    int32
}

// markerPart is the markers that one target writes. places has, for each of them, the error code in the response that takes its outcome.
type markerPart struct {
	markers []kmsg.WriteTxnMarkersRequestMarker
	places  []*int16
}

func (h *Handlers) writeTxnMarkers(ctx context.Context, r *Request, q *kmsg.WriteTxnMarkersRequest) (kmsg.Response, error) {
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	resp.Markers = make([]kmsg.WriteTxnMarkersResponseMarker, len(q.Markers))
	img := h.Image()
	parts := map[markerTarget]*markerPart{}
	for i := range q.Markers {
		m := &q.Markers[i]
		out := &resp.Markers[i]
		out.Default()
		out.ProducerID = m.ProducerID
		out.Topics = make([]kmsg.WriteTxnMarkersResponseMarkerTopic, len(m.Topics))
		for j, t := range m.Topics {
			topic := &out.Topics[j]
			topic.Topic = t.Topic
			topic.Partitions = make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(t.Partitions))
			for k, p := range t.Partitions {
				place := &topic.Partitions[k]
				place.Partition = p
				target, code := markerTargetOf(img, t.Topic, p)
				place.ErrorCode = int16(code)
				if code != errcode.None {
					continue
				}
				if parts[target] == nil {
					parts[target] = &markerPart{}
				}
				parts[target].add(m, t.Topic, p, &place.ErrorCode)
			}
		}
	}
	began := h.Now()
	targets := slices.Collect(maps.Keys(parts))
	workers.Each(len(targets), maxFanOut, func(i int) { h.writeMarkersAt(ctx, r, targets[i], parts[targets[i]]) })
	r.Waited += h.Now().Sub(began)
	// As with Apache Kafka, nothing is said about markers that were for no partition.
	for i := range resp.Markers {
		m := &resp.Markers[i]
		m.Topics = slices.DeleteFunc(m.Topics, func(t kmsg.WriteTxnMarkersResponseMarkerTopic) bool { return len(t.Partitions) == 0 })
	}
	resp.Markers = slices.DeleteFunc(resp.Markers, func(m kmsg.WriteTxnMarkersResponseMarker) bool { return len(m.Topics) == 0 })
	return resp, nil
}

// markerTargetOf finds who writes a partition's markers.
func markerTargetOf(img metadata.Reader, topic string, partition int32) (markerTarget, errcode.Code) {
	if topic == internaltopic.ConsumerOffsets {
		if t := img.TopicByName(topic); t != nil && partition >= 0 && int(partition) < len(t.Partitions) {
			return markerTarget{group: true, id: partition}, errcode.None
		}
		return markerTarget{}, errcode.UnknownTopicOrPartition
	}
	leader, code := nodeOf(img, topic, partition, func(p *metadata.Partition) int32 { return p.Leader })
	if code == errcode.InvalidTopicException {
		code = errcode.UnknownTopicOrPartition
	}
	return markerTarget{id: leader}, code
}

// add adds one partition; each has a marker of its own, which keeps the responses in the order of the places.
func (p *markerPart) add(m *kmsg.WriteTxnMarkersRequestMarker, topic string, partition int32, place *int16) {
	one := *m
	one.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{partition}}}
	p.markers = append(p.markers, one)
	p.places = append(p.places, place)
}

func (h *Handlers) writeMarkersAt(ctx context.Context, r *Request, target markerTarget, part *markerPart) {
	ctx, cancel := context.WithTimeout(ctx, h.config.RequestTimeout)
	defer cancel()
	var err error
	for from := 0; from < len(part.places); from += maxMarkersPerCall {
		to := min(from+maxMarkersPerCall, len(part.places))
		var answer *kmsg.WriteTxnMarkersResponse
		if err == nil {
			answer, err = h.askForMarkers(ctx, r, target, &kmsg.WriteTxnMarkersRequest{Version: r.Version, Markers: part.markers[from:to]})
		}
		for i, place := range part.places[from:to] {
			switch {
			case err != nil:
				*place = int16(errcode.NotLeaderOrFollower)
			case i < len(answer.Markers) && len(answer.Markers[i].Topics) == 1 && len(answer.Markers[i].Topics[0].Partitions) == 1:
				*place = answer.Markers[i].Topics[0].Partitions[0].ErrorCode
			default:
				*place = int16(errcode.UnknownServerError)
			}
		}
	}
	if err != nil {
		h.Logger.Warn("cannot write transaction markers", "error", err)
	}
}

func (h *Handlers) askForMarkers(ctx context.Context, r *Request, target markerTarget, q *kmsg.WriteTxnMarkersRequest) (*kmsg.WriteTxnMarkersResponse, error) {
	answer := kmsg.NewPtrWriteTxnMarkersResponse()
	answer.Version = q.Version
	if target.group {
		reply, err := h.askShardOf(ctx, r, metadata.GroupShard, target.id, q.AppendTo(nil))
		if err != nil {
			return nil, err
		}
		return answer, answer.ReadFrom(reply)
	}
	return answer, h.callNode(ctx, r, target.id, q, answer)
}
