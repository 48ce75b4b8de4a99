package trace

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
)

func TestChoose(t *testing.T) {
	for _, c := range []struct {
		thresholdMs, ratio string
		tookMs, waitMs     int64
		want               Reason
	}{
		{"250", "0", 249, 0, ""}, {"250", "0", 250, 0, Slow}, {"250", "0", 749, 500, ""}, {"250", "0", 750, 500, Slow},
		{"250", "1", 1, 0, Sampled}, {"250", "1", 250, 0, Slow}, {"-1", "0", 9000, 0, ""},
	} {
		tr := New(configdef.NewNode(map[string]string{"trace.slow.request.ms": c.thresholdMs, "trace.sample.ratio": c.ratio}), 1, time.Now, nil)
		trace := tr.Begin()
		trace.ExpectWait(time.Duration(c.waitMs) * time.Millisecond)
		if got, keep := tr.Choose(trace, time.UnixMilli(0), time.UnixMilli(c.tookMs)); got != c.want || keep != (c.want != "") {
			t.Errorf("%+v: got %q, %v", c, got, keep)
		}
	}
}

func TestSlowTracesAreLimitedPerSecond(t *testing.T) {
	tr := New(configdef.NewNode(map[string]string{"trace.max.per.second": "5"}), 1, time.Now, nil)
	kept := 0
	for ms := range int64(3000) {
		if _, keep := tr.Choose(tr.Begin(), time.UnixMilli(0), time.UnixMilli(1000+ms)); keep {
			kept++
		}
	}
	if kept != 15 {
		t.Errorf("kept %d traces in three seconds, want 15", kept)
	}
}

func TestSpans(t *testing.T) {
	var data tracepb.TracesData
	at := time.UnixMilli
	tr := New(configdef.NewNode(nil), 1, func() time.Time { return at(22) }, func(b []byte) { proto.Unmarshal(b, &data) })
	trace := tr.Begin()
	trace.Add(at(2), Call{Service: Storage, Append: storage.AppendTimes{QueueUs: 1000, WriteUs: 2000, ReplicateUs: 13000}})
	trace.Add(at(3), Call{Service: Storage, Err: errors.New("lost\xff")})
	tr.Export(trace, Request{API: "Produce", Attributes: []string{"client", "\xff"}, Arrived: at(0), Begun: at(1), Ended: at(23), Written: at(25)})
	var got []string
	for _, resource := range data.ResourceSpans {
		for _, s := range resource.ScopeSpans[0].Spans {
			got = append(got, fmt.Sprintf("%s %d-%d%s", s.Name, s.StartTimeUnixNano/1e6, s.EndTimeUnixNano/1e6, s.Status.GetMessage()))
		}
	}
	want := []string{
		"Produce 0-25", "queue 0-1", "call storaged 2-22", "call storaged 3-22lost\uFFFD", "send 23-25",
		"Produce 4-20", "queue 4-5", "write 5-7", "replicate 7-20",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAllocationsOfARequestThatIsNotKept(t *testing.T) {
	for want, tr := range []*Tracer{nil, New(configdef.NewNode(nil), 1, time.Now, nil)} {
		got := testing.AllocsPerRun(100, func() {
			trace := tr.Begin()
			trace.Add(trace.Now(), Call{Service: Storage})
		})
		if int(got) > want {
			t.Errorf("tracing %v: got %v allocations, want %d", tr != nil, got, want)
		}
	}
}
