package flags

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/cli/output"
)

func TestDurationFlagsTakeWhatTablesPrint(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"180d": 180 * day, output.Age(int64(90_000)): 25 * time.Hour, "1.5ms": 1500 * time.Microsecond, "0": 0,
	} {
		if got, err := parseDuration(text); err != nil || got != want {
			t.Errorf("%s: got %v and %v, want %v", text, got, err, want)
		}
	}
}
