package log

import (
	"errors"
	"testing"
	"time"
)

func TestACopyOfACompactedLogKeepsItsStartWhenTiered(t *testing.T) {
	for _, epoch := range []int32{0, 3} {
		f := newFixture(t, t.TempDir(), func(o *Options) {
			o.Config.RemoteStorageEnable = true
			o.Config.LocalRetentionBytes = 0
		})
		err := f.AppendAsFollowerOf(buffers(makeBatch(t, 6, epoch, spec{records: 2}), 50), epoch)
		if err := errors.Join(err, f.Roll()); err != nil {
			t.Fatal(err)
		}
		for _, localStart := range []int64{0, 8} {
			f.reopen(true)
			if f.LogStartOffset() != 0 || f.LocalLogStartOffset() != localStart || f.EpochForOffset(6) != epoch {
				t.Fatalf("got the start %d, the local start %d and the epochs %v, want 0, %d and epoch %d at offset 6",
					f.LogStartOffset(), f.LocalLogStartOffset(), f.Epochs(), localStart, epoch)
			}
			f.SetHighWatermark(8)
			f.SetRemoteEndOffset(8)
			if _, err := f.ApplyRetention(time.UnixMilli(1)); err != nil {
				t.Fatal(err)
			}
		}
	}
}
