package status

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

func TestTrafficHistoryIsAlignedAndBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		time.Sleep(3 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var h trafficHistory
		h.record(ctx, func() objectstore.Traffic {
			n := int64(time.Since(start).Seconds())
			return objectstore.Traffic{UploadBytes: 4 * n, ReadBytes: 3 * n, Requests: 2 * n, Failures: n}
		})
		want := report.StoreSample{Time: start.Add(time.Hour).UTC(), UploadBytesPerSecond: 4, ReadBytesPerSecond: 3, RequestsPerSecond: 2, FailuresPerSecond: 1}
		if got := h.recent(); len(got) != trafficSamples || got[len(got)-1] != want {
			t.Errorf("got %+v, want %d samples that end with %+v", got, trafficSamples, want)
		}
	})
}
