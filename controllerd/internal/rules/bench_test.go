package rules

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// BenchmarkFenceNode decides what follows when a node of ten is silent that is in the ISR of 30,000 of 100,000 partitions and
// leads a third of those.
func BenchmarkFenceNode(b *testing.B) {
	w := newWorld(b, nil)
	w.up(1, 2, 3, 4, 5, 6, 7, 8, 9, 10)
	for i := range 100 {
		w.mustCreate(newTopic(fmt.Sprintf("topic-%d", i), 1000, 3))
	}
	w.advance(10 * time.Second)
	changed := 0
	b.ResetTimer()
	for b.Loop() {
		d, found := w.m.FenceSilent()
		if !found {
			b.Fatal("nobody is silent")
		}
		changed = len(d.Records)
	}
	b.ReportMetric(float64(changed), "records")
}

// BenchmarkCreatePartitions decides on the creation of 100,000 partitions on ten nodes.
func BenchmarkCreatePartitions(b *testing.B) {
	for _, perTopic := range []int{10, 1000} {
		b.Run(fmt.Sprintf("%d per topic", perTopic), func(b *testing.B) {
			w := newWorld(b, nil)
			w.up(1, 2, 3, 4, 5, 6, 7, 8, 9, 10)
			req := &kmsg.CreateTopicsRequest{}
			for i := range 5000 / perTopic {
				req.Topics = append(req.Topics, newTopic(fmt.Sprintf("topic-%d", i), int32(perTopic), 3))
			}
			for b.Loop() {
				for range 20 {
					if d := w.m.createTopics(request{}, req); len(d.Records) < 5000 {
						b.Fatalf("got %+v, want 5,000 partitions", d.Reply)
					}
				}
			}
		})
	}
}
