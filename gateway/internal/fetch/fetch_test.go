package fetch

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"chancery.example/chancery.git/gateway/internal/fetchsession"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func FuzzDecodeFetch(f *testing.F) {
	for v := int16(4); v <= 18; v++ {
		req := kmsg.NewPtrFetchRequest()
		req.Version = v
		req.MaxWaitMillis = 1
		req.MinBytes = 2
		req.MaxBytes = 3
		req.SessionID = 4
		req.SessionEpoch = 5
		req.Rack = "r"
		req.Topics = []kmsg.FetchRequestTopic{{Topic: "a", Partitions: []kmsg.FetchRequestTopicPartition{
			{Partition: 1, CurrentLeaderEpoch: 2, FetchOffset: 3, LastFetchedEpoch: 4, LogStartOffset: 5, PartitionMaxBytes: 6},
		}}}
		req.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "b", Partitions: []int32{1, 2}}}
		f.Add(v, req.AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, v int16, body []byte) {
		if v < 4 || v > 18 {
			t.Skip()
		}
		r := &inbound.Request{Version: v, Body: body, Conn: &inbound.Conn{}}
		independent := Independent(r)
		got, ok := decodeFetch(r)
		if !ok {
			return
		}
		q := kmsg.NewPtrFetchRequest()
		q.Version = v
		if err := q.ReadFrom(body); err != nil {
			if v >= 12 {
				return // tagged fields that we skip may be broken inside
			}
			t.Fatalf("decoded, but: %v", err)
		}
		if got.maxWaitMs != q.MaxWaitMillis || got.minBytes != q.MinBytes || got.maxBytes != q.MaxBytes || got.isolation != q.IsolationLevel ||
			got.sessionID != q.SessionID || got.sessionEpoch != q.SessionEpoch || got.rack != q.Rack {
			t.Fatalf("%+v, want %+v", got, q)
		}
		if independent != (q.SessionEpoch == fetchsession.FinalEpoch) {
			t.Fatalf("independent is %v with session epoch %d", independent, q.SessionEpoch)
		}
		at := 0
		for _, x := range q.Topics {
			for _, y := range x.Partitions {
				w := got.wanted[at]
				at++
				if w.Topic != x.Topic || w.TopicID != x.TopicID || w.Partition != y.Partition || w.FetchOffset != y.FetchOffset || w.MaxBytes != y.PartitionMaxBytes ||
					w.LeaderEpoch != y.CurrentLeaderEpoch || w.LastFetchedEpoch != y.LastFetchedEpoch {
					t.Fatalf("%+v, want %+v", w, y)
				}
			}
		}
		if at != len(got.wanted) {
			t.Fatalf("%d partitions, want %d", len(got.wanted), at)
		}
		at = 0
		for _, x := range q.ForgottenTopics {
			for _, p := range x.Partitions {
				if w := got.forgotten[at]; w.Topic != x.Topic || w.TopicID != x.TopicID || w.Partition != p {
					t.Fatalf("%+v, want %+v %d", w, x, p)
				}
				at++
			}
		}
	})
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestTopicAskedByName: a node does not know the id of a deleted topic. A client that has named the topic is told so in its own words.
func TestTopicAskedByName(t *testing.T) {
	for version, want := range map[int16]errcode.Code{12: errcode.UnknownTopicOrPartition, 13: errcode.UnknownTopicId} {
		f := &fetching{r: &inbound.Request{Version: version}, places: []place{{node: 1}}, results: make([]storage.FetchPartitionResult, 1)}
		f.takeAnswer(nodeCall{partitions: []int{0}, res: &storage.FetchResult{Partitions: []storage.FetchPartitionResult{{Error: errcode.UnknownTopicId}}}})
		if got := f.results[0].Error; got != want {
			t.Errorf("version %d: %s, want %s", version, got.Name(), want.Name())
		}
	}
}
