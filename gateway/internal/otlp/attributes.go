package otlp

import (
	"strings"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
)

// maxValueBytes truncates the names that clients choose.
const maxValueBytes = 512

// Attributes converts pairs of name and value, and leaves out empty values.
func Attributes(pairs ...string) []*commonpb.KeyValue {
	var out []*commonpb.KeyValue
	for ; len(pairs) >= 2; pairs = pairs[2:] {
		if pairs[1] != "" {
			out = append(out, &commonpb.KeyValue{Key: pairs[0], Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: Text(pairs[1])}}})
		}
	}
	return out
}

// Text bounds a string and makes it the valid UTF-8 that protobuf requires.
func Text(s string) string { return strings.ToValidUTF8(s[:min(len(s), maxValueBytes)], "\uFFFD") }
