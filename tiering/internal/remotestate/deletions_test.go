package remotestate

import (
	"testing"

	"chancery.example/chancery.git/services/kafka"
)

func TestOneOffsetKeepsAnOrphan(t *testing.T) {
	// The offsets 10 to 19 are lacking, and those from 40 on are only local.
	log := &Log{Epochs: []kafka.EpochStart{ep(1, 0)}, Start: 10, LocalStart: 40, End: 100}
	line := LineageOf(SegmentsOf([]Entry{finished(segment(1, 20, 39, ep(1, 20)))}), log)
	for offsets, want := range map[[2]int64]Fate{{0, 9}: Delete, {0, 10}: Adopt, {19, 39}: Adopt, {20, 39}: Delete, {20, 40}: Keep} {
		if got := line.JudgeOrphan(segment(2, offsets[0], offsets[1], ep(1, offsets[0])), log); got.Fate != want {
			t.Errorf("the offsets %v: got %+v, want the fate %d", offsets, got, want)
		}
	}
	for start, want := range map[int64]Fate{19: Keep, 20: Delete, 39: Delete, 40: Keep} {
		if got := line.JudgeDamagedOrphan(start, log); got.Fate != want {
			t.Errorf("damaged, from %d on: got %+v, want the fate %d", start, got, want)
		}
	}
}

func TestOnlyALogThatBeganAfterARestoreShadowsSegments(t *testing.T) {
	segments := SegmentsOf([]Entry{finished(segment(1, 0, 9, ep(1, 0)))})
	for name, c := range map[string]struct {
		log  Log
		want bool
	}{
		"it reuses one offset": {Log{Epochs: []kafka.EpochStart{ep(7, 0)}, Start: 9, LocalStart: 9, End: 20, RestoreEpoch: 7}, true},
		"it is empty":          {Log{RestoreEpoch: 7}, true},
		"it is older":          {Log{Epochs: []kafka.EpochStart{ep(6, 0)}, End: 20, RestoreEpoch: 7}, false},
		"without a restore":    {Log{Epochs: []kafka.EpochStart{ep(7, 0)}, End: 20}, false},
	} {
		line := LineageOf(segments, &c.log)
		if got := line.Shadowed(&c.log); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
