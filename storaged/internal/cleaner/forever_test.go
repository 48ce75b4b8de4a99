package cleaner

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/log"
)

func TestTombstonesKeptForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := fill(t, "t", 0, func(o *log.Options) {
			o.Config.DeleteRetentionMs = math.MaxInt64
			o.Config.MinCleanableDirtyRatio = 0
		})
		_, cleaned := start(t, testCleanerConfig, x)
		// Each new tombstone triggers a pass. The result is the first offset that survives three passes.
		firstAfterPasses := func() int64 {
			for range 3 {
				synctest.Wait()
				o := recordbatch.NewOptions()
				o.BaseOffset = x.log.LogEndOffset()
				b := recordbatch.NewBuilder(nil, o)
				b.Append(time.Now().UnixMilli(), fmt.Append(nil, o.BaseOffset), nil)
				batch, _ := b.Build()
				if err := errors.Join(x.log.Append([]recordbatch.Batch{recordbatch.BatchOf(batch)}), x.log.Roll()); err != nil {
					t.Fatal(err)
				}
				x.log.SetHighWatermark(x.log.LogEndOffset())
				<-cleaned
			}
			first, _, err := x.log.OffsetForTimestamp(0)
			if err != nil {
				t.Fatal(err)
			}
			return first.Offset
		}
		if got := firstAfterPasses(); got != 0 {
			t.Errorf("first surviving tombstone is at %d, want 0", got)
		}
		config := *x.log.Config()
		config.DeleteRetentionMs = 1
		x.log.SetConfig(&config)
		if got := firstAfterPasses(); got != 5 {
			t.Errorf("after lowering delete.retention.ms the first tombstone is at %d, want 5", got)
		}
	})
}
