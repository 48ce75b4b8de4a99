package heartbeat

import (
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func sampleLogs() []Log {
	return []Log{
		{TopicIDPartition: kafka.TopicIDPartition{TopicID: uuid.UUID{1}, Partition: 7}, LeaderEpoch: 3, LastEpoch: 2, HighestEpoch: 9, EndOffset: math.MaxInt64},
		{LeaderEpoch: -1, LastEpoch: -1, HighestEpoch: -1, Lost: true},
		{Offline: true},
	}
}

func TestLogs(t *testing.T) {
	var req kmsg.BrokerHeartbeatRequest
	if _, ok := Logs(&req); ok {
		t.Error("a heartbeat without the field reports logs, want none")
	}
	for _, want := range [][]Log{nil, sampleLogs()} {
		SetLogs(&req, want)
		if got, ok := Logs(&req); !ok || !slices.Equal(got, want) {
			t.Errorf("got %+v, %t; want %+v", got, ok, want)
		}
	}
}

func FuzzLogs(f *testing.F) {
	var seed kmsg.BrokerHeartbeatRequest
	SetLogs(&seed, sampleLogs())
	field := value(&seed.UnknownTags, logsTag)
	f.Add(field)
	f.Add(field[:len(field)-1])
	f.Fuzz(func(t *testing.T, field []byte) {
		var req kmsg.BrokerHeartbeatRequest
		req.UnknownTags.Set(logsTag, field)
		want, _ := Logs(&req)
		SetLogs(&req, want)
		if got, _ := Logs(&req); !slices.Equal(got, want) {
			t.Errorf("after encoding again: got %+v, want %+v", got, want)
		}
	})
}
