package api

import (
	"math"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAMessageThatQuotesALongNameIsShortened(t *testing.T) {
	name := strings.Repeat("é", math.MaxInt16/2)
	for _, version := range []int16{2, 7} {
		resp := &kmsg.CreateTopicsResponse{Version: version, Topics: []kmsg.CreateTopicsResponseTopic{
			{Topic: "a"}, {Topic: name, ErrorMessage: new("Invalid: " + name)},
		}}
		got := kmsg.CreateTopicsResponse{Version: version}
		if err := got.ReadFrom(AppendResponse(nil, resp)); err != nil {
			t.Fatalf("version %d: %v", version, err)
		}
		if topic := got.Topics[1]; topic.Topic != name || !strings.HasSuffix(*topic.ErrorMessage, "é...") || !utf8.ValidString(*topic.ErrorMessage) {
			t.Errorf("version %d: got a name of %d bytes and a message of %d", version, len(topic.Topic), len(*topic.ErrorMessage))
		}
		resp.Topics[0].Topic = name + name
		if frame := AppendResponse([]byte("header"), resp); string(frame) != "header" {
			t.Errorf("version %d: got %d bytes for a name that is too long, want only the header", version, len(frame))
		}
	}
}
