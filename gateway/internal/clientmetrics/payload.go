package clientmetrics

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"chancery.example/chancery.git/gateway/internal/otlp"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// Limits of a decompressed push. Two bytes can encode a message that takes a hundred times that once decoded, and every resource
// gets a copy of the labels.
const (
	maxPayloadBytes = 8 << 20
	maxMessages     = 250_000
	maxDepth        = 16
	maxResources    = 64
)

// forward exports a push with the labels, which are pairs of name and value.
func (r *Receiver) forward(q *kmsg.PushTelemetryRequest, owner string, labels []string) error {
	release, err := r.decoding.Acquire(context.Background(), owner)
	if err != nil {
		return err
	}
	defer release()
	payload, err := r.codecs.Decompress(nil, recordbatch.Compression(q.CompressionType), q.Metrics, maxPayloadBytes)
	if errcode.Of(err) == errcode.InvalidRecord {
		return fmt.Errorf("more than %d bytes once decompressed; subscribe to fewer metrics", maxPayloadBytes)
	}
	if err != nil {
		return err
	}
	payload, err = relabel(payload, labels)
	if err == nil && len(payload) > 0 {
		r.config.Export(payload)
	}
	return err
}

// relabel adds the labels to each resource of a MetricsData, in place of any that the client set itself. Decoding all of it also
// keeps one client's garbage from spoiling a batch.
func relabel(payload []byte, labels []string) ([]byte, error) {
	var in, out metricspb.MetricsData
	if _, err := countMessages(payload, in.ProtoReflect().Descriptor(), 0); err != nil {
		return nil, err
	}
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(payload, &in); err != nil {
		return nil, err
	}
	// Java's client repeats its resource for every metric.
	byResource := map[string]*metricspb.ResourceMetrics{}
	for _, m := range in.ResourceMetrics {
		key, err := proto.Marshal(m.GetResource())
		if err != nil {
			return nil, err
		}
		if same := byResource[string(key)]; same != nil {
			same.ScopeMetrics = append(same.ScopeMetrics, m.ScopeMetrics...)
			continue
		}
		if len(byResource) == maxResources {
			return nil, fmt.Errorf("more than %d different resources", maxResources)
		}
		own := m.GetResource().GetAttributes()
		for label := range slices.Chunk(labels, 2) {
			own = slices.DeleteFunc(own, func(a *commonpb.KeyValue) bool { return a.GetKey() == label[0] })
		}
		m.Resource = &resourcepb.Resource{Attributes: append(own, otlp.Attributes(labels...)...)}
		byResource[string(key)] = m
		out.ResourceMetrics = append(out.ResourceMetrics, m)
	}
	return proto.Marshal(&out)
}

// countMessages counts a message and those nested in it without decoding them, and fails at the limits.
func countMessages(b []byte, kind protoreflect.MessageDescriptor, depth int) (int, error) {
	if depth > maxDepth {
		return 0, fmt.Errorf("messages nested deeper than %d", maxDepth)
	}
	count := 1
	for len(b) > 0 {
		number, wireType, size := protowire.ConsumeField(b)
		if size < 0 {
			return 0, fmt.Errorf("not protobuf: %w", protowire.ParseError(size))
		}
		if field := kind.Fields().ByNumber(number); field != nil && field.Message() != nil && wireType == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(b)
			value, _ := protowire.ConsumeBytes(b[tagSize:])
			nested, err := countMessages(value, field.Message(), depth+1)
			if err != nil {
				return 0, err
			}
			count += nested
			if count > maxMessages {
				return 0, fmt.Errorf("more than %d protobuf messages; subscribe to fewer metrics", maxMessages)
			}
		}
		b = b[size:]
	}
	return count, nil
}
