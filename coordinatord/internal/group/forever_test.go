package group

import (
	"math"
	"testing"
	"time"
)

func TestCommitRetainedForever(t *testing.T) {
	w := newWorld(t)
	commit := (&client{w: w, group: "g", generation: -1}).commitCommand("t", 0, 7)
	commit.RetentionMs = math.MaxInt64
	commit.APIVersion = 4
	w.Do(commit)
	w.After(3 * time.Hour)
	if got := w.fetch("g", "t", 0, false).Offset; got != 7 {
		t.Errorf("committed offset is %d, want 7", got)
	}
}
