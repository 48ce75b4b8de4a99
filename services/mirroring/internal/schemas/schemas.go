// Package schemas reads the schema registry of a link's source from its topic _schemas, so that a gateway can compare the ids.
//
// It keeps nothing between two questions, and must never change the source.
package schemas

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/mirroring/internal/source"
	"chancery.example/chancery.git/services/rpc/reportrpc"
	"chancery.example/chancery.git/services/schema"
	"chancery.example/chancery.git/services/schema/registry"
)

const (
	// answerTime leaves the gateway time for its own part.
	answerTime = reportrpc.Timeout - time.Second
	fetchBytes = 8 << 20
	// maxBytes bounds the registry in memory.
	maxBytes = 128 << 20
)

// Provide adds report.SourceSchemas. Dir is the value of mirroring.credentials.dir.
func Provide(sources *reportrpc.Sources, dir string) {
	reportrpc.Provide(sources, report.SourceSchemas, func(ctx context.Context, q report.ProposedLinkQuery) (out report.Result[report.TopicSchemas]) {
		ctx, cancel := context.WithTimeout(ctx, answerTime)
		defer cancel()
		var err error
		out.Rows, err = ofTopics(ctx, dir, q.ProposedLink)
		if err != nil {
			out.Missing = []string{"the source's topic " + configdef.SchemaTopic + " cannot be read: " + err.Error()}
		}
		return out
	})
}

func ofTopics(ctx context.Context, dir string, link *mirror.Link) (rows []report.TopicSchemas, _ error) {
	if link == nil {
		return nil, errors.New("there is no link")
	}
	client, err := source.Open(dir, link, kgo.RequestRetries(2))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	state, err := read(ctx, client, link)
	if err != nil || len(state.IDs()) == 0 {
		return nil, err
	}
	selected, err := selectTopics(ctx, client, link)
	ids := state.IDsOf(func(topic string) bool { return selected[topic] })
	for _, topic := range slices.Sorted(maps.Keys(ids)) {
		if ctx.Err() != nil {
			return rows, ctx.Err()
		}
		rows = append(rows, report.TopicSchemas{Topic: topic, Meanings: state.Meanings(ids[topic])})
	}
	return rows, err
}

func selectTopics(ctx context.Context, client *kgo.Client, link *mirror.Link) (map[string]bool, error) {
	matcher, err := link.Topics.Compile()
	if err != nil {
		return nil, err
	}
	all := source.MetadataRequest()
	all.Topics = nil
	resp, err := source.Metadata(ctx, client, link, all)
	if err != nil {
		return nil, err
	}
	selected := map[string]bool{}
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		selected[*t.Topic], err = matcher.Selects(ctx, *t.Topic)
		if err != nil {
			return nil, err
		}
	}
	return selected, nil
}

// read returns an empty registry for a source without the topic.
func read(ctx context.Context, client *kgo.Client, link *mirror.Link) (*registry.State, error) {
	state := registry.New(schema.Parse)
	resp, err := source.Metadata(ctx, client, link, source.MetadataRequest(configdef.SchemaTopic))
	if err != nil || len(resp.Topics) != 1 || errcode.Code(resp.Topics[0].ErrorCode) == errcode.UnknownTopicOrPartition {
		return state, err
	}
	topic := resp.Topics[0]
	if err := source.Refusal(topic.ErrorCode); err != nil {
		return nil, err
	}
	first := slices.IndexFunc(topic.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == 0 && p.Leader >= 0 })
	if first < 0 {
		return nil, errors.New("it has no leader")
	}
	log := source.Partition{
		Leader: client.Broker(int(topic.Partitions[first].Leader)), Topic: configdef.SchemaTopic, TopicID: topic.TopicID, LeaderEpoch: -1, Compacts: true,
	}
	next, end, err := log.Bounds(ctx)
	for codecs := recordbatch.NewCodecs(); err == nil && next < end; {
		var chunk source.Chunk
		chunk, err = log.Read(ctx, next, fetchBytes)
		if err != nil || len(chunk.Batches) == 0 {
			break
		}
		next, err = apply(state, codecs, chunk.Batches, next)
	}
	return state, err
}

// apply returns the offset after the batches.
func apply(state *registry.State, codecs *recordbatch.Codecs, run []byte, from int64) (next int64, _ error) {
	for batches := recordbatch.Iterate(run); batches.Next(); {
		h := batches.Header()
		if h.Magic() != recordbatch.Magic {
			return 0, errors.New("its records are older than Kafka 0.11")
		}
		records := codecs.Records(batches.Bytes(), fetchBytes)
		for !h.IsControl() && records.Next() {
			r := records.Record()
			_ = state.Apply(registry.Record{Key: r.Key, Value: r.Value}) // A registry skips what it cannot read, too.
		}
		if err := records.Err(); err != nil {
			return 0, err
		}
		if _, bytes := state.Size(); bytes > maxBytes {
			return 0, fmt.Errorf("it has more than %d bytes of schemas", maxBytes)
		}
		next = h.NextOffset()
	}
	if next <= from {
		return 0, fmt.Errorf("its batch at offset %d is damaged", from)
	}
	return next, nil
}
