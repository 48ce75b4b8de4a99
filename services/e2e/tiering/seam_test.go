package tiering_test

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
)

// Lookups give the same answers while segments leave the disk, also with a record from the future in the first one.
func TestLookupsWhileSegmentsMove(t *testing.T) {
	slots.Parallel(t)
	a := testkit.StartAll(t, testkit.AllOptions{Properties: tiered.Properties()})
	b := []string{a.Bootstrap}
	const topic, maxTimestamp = "moving", -3
	tiered.CreateTopic(t, b, topic, 1, 1, nil)
	cl := testkit.ClientOf(t, b)
	tiered.Fill(t, b, topic, 0, 0, 7)
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Timestamp: time.Now().Add(50 * time.Minute)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	tiered.Fill(t, b, topic, 0, 8, 3200)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for local := int64(0); local < 2900; {
		var err error
		local, err = tiered.TryOffsetAt(ctx, cl, topic, 0, tiered.EarliestLocal)
		if err != nil {
			t.Fatalf("waiting for the segments to leave the disk: %v", err)
		}
		for at, want := range map[int64]int64{1: 0, maxTimestamp: 7} {
			if got, err := tiered.TryOffsetAt(ctx, cl, topic, 0, at); got != want || err != nil {
				t.Fatalf("offset at %d with local start %d: got %d, %v; want %d", at, local, got, err, want)
			}
		}
	}
}

// After the first, a middle and the last remote segment are given up, a consumer reads exactly the rest.
func TestConsumerSkipsForgottenSegments(t *testing.T) {
	slots.Parallel(t)
	a := testkit.StartAll(t, testkit.AllOptions{Properties: tiered.Properties()})
	b := []string{a.Bootstrap}
	const topic, end = "gaps", 5500
	tiered.CreateTopic(t, b, topic, 1, 1, map[string]*string{"local.retention.ms": new("-2"), "local.retention.bytes": new("1")})
	tiered.Fill(t, b, topic, 0, 0, end)
	tiered.AwaitOffset(t, b, topic, 0, tiered.EarliestLocal, 4500)
	var bases []int64
	for i, object := range tiered.RemoteObjects(t, remoteDir(a)) {
		base, err := strconv.ParseInt(filepath.Base(object)[:20], 10, 64)
		bases = append(bases, base)
		if err == nil && i%2 == 0 {
			err = os.Remove(object)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	testkit.Run(t, "tiering", "fsck", "--admin", a.Admin, "--forget-missing")
	if start := tiered.OffsetAt(t, b, topic, 0, tiered.Earliest); len(bases) != 5 || start != bases[1] {
		t.Fatalf("log start %d, want the second of five segments %v", start, bases)
	}
	skips := map[int64]int64{bases[2]: bases[3], bases[4]: tiered.OffsetAt(t, b, topic, 0, tiered.EarliestLocal)}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	// Of all clients, kafka-go is the one that an empty batch does not take past a gap.
	reader := kafkago.NewReader(kafkago.ReaderConfig{Brokers: b, Topic: topic, MaxWait: time.Second})
	defer reader.Close()
	for want := bases[1]; want < end; want++ {
		want = max(want, skips[want])
		if got, err := reader.ReadMessage(ctx); err != nil || got.Offset != want {
			t.Fatalf("got offset %d, %v; want %d", got.Offset, err, want)
		}
	}
}
