package api

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// withOneEntry gives each list in v one entry.
func withOneEntry(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for _, field := range v.Fields() {
			withOneEntry(field)
		}
	case reflect.Slice:
		v.Set(ofLength(v.Type(), 1))
		withOneEntry(v.Index(0))
	}
}

// The lists are found by name, so this is what notices that a new kmsg has renamed one.
func TestErrorResponseHasAnEntryForEachOfTheRequest(t *testing.T) {
	for s := range On(Broker | Controller) {
		req := kmsg.RequestForKey(s.Key)
		withOneEntry(reflect.ValueOf(req).Elem())
		req.SetVersion(s.Max)
		resp := reflect.ValueOf(ErrorResponse(req, errcode.PolicyViolation.Err())).Elem()
		if _, list := echoedList(req); list != "" && resp.FieldByName(list).Len() != 1 {
			t.Errorf("%s: got %+v, want one entry in %s", s.Name, resp, list)
		}
	}
}

func TestErrorResponseRepeatsNames(t *testing.T) {
	code := int16(errcode.PolicyViolation)
	message := new("no")
	for _, tt := range []struct {
		req  kmsg.Request
		want kmsg.Response
	}{
		{
			&kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
				{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: 3, Offset: 7}}},
			}},
			&kmsg.DeleteRecordsResponse{Topics: []kmsg.DeleteRecordsResponseTopic{
				{Topic: "t", Partitions: []kmsg.DeleteRecordsResponseTopicPartition{{Partition: 3, LowWatermark: -1, ErrorCode: code}}},
			}},
		},
		{
			&kmsg.DeleteTopicsRequest{TopicNames: []string{"t"}},
			&kmsg.DeleteTopicsResponse{Topics: []kmsg.DeleteTopicsResponseTopic{{Topic: new("t"), ErrorCode: code, ErrorMessage: message}}},
		},
		{
			&kmsg.OffsetFetchRequest{Version: 8, Groups: []kmsg.OffsetFetchRequestGroup{
				{Group: "g", Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t"}}},
			}},
			&kmsg.OffsetFetchResponse{Version: 8, ErrorCode: code, Groups: []kmsg.OffsetFetchResponseGroup{{Group: "g", ErrorCode: code}}},
		},
	} {
		if got := ErrorResponse(tt.req, errcode.PolicyViolation.Errorf("no")); !reflect.DeepEqual(got, tt.want) {
			t.Errorf("got %+v, want %+v", got, tt.want)
		}
	}
}
