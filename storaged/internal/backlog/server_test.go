package backlog

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/configdef"
)

func TestCountsOfCompactedRecordsExpire(t *testing.T) {
	type expiry struct{ withSize, withTime bool }
	now := time.Unix(1_800_000_000, 0)
	for name, c := range map[string]struct {
		compact, tiered, isRemote bool
		want                      expiry
	}{
		"tiered":                 {tiered: true, isRemote: true},
		"compacted on the disk":  {compact: true, want: expiry{withSize: true}},
		"compacted in the store": {compact: true, tiered: true, isRemote: true, want: expiry{withTime: true}},
		"its local part":         {compact: true, tiered: true},
	} {
		config := &configdef.Topic{CleanupCompact: c.compact, RemoteStorageEnable: c.tiered}
		version := func(size int64, after time.Duration) int64 {
			return compactedVersion(config, c.isRemote, func() int64 { return size }, now.Add(after))
		}
		first := version(1, 0)
		if got := (expiry{version(2, 0) != first, version(1, remoteCountLifetime) != first}); got != c.want {
			t.Errorf("%s: a count expires %+v, want %+v", name, got, c.want)
		}
		if isSparse := first > 0; isSparse != (c.want != expiry{}) {
			t.Errorf("%s: got version %d, want one exactly if counts expire", name, first)
		}
	}
}
