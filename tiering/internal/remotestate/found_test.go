package remotestate

import (
	"fmt"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
)

func TestTheNewestObjectsOfACopyAreChosen(t *testing.T) {
	log := &Log{Epochs: []kafka.EpochStart{{}}, LocalStart: 300, End: 300}
	// object has the offsets from start up to end. A round has written it unless clean is 0.
	object := func(start, end, clean int64) Found {
		s := &remotelog.Segment{StartOffset: start, EndOffset: end - 1, LeaderEpochs: []kafka.EpochStart{{StartOffset: start}}}
		return Found{Entry: Entry{Segment: s}, Stamp: remotelog.Stamp{CleanOffset: clean, Reliance: remotelog.Reliance{Offset: clean}}}
	}
	for name, c := range map[string]struct {
		found []Found
		want  string
	}{
		"two rounds":            {[]Found{object(0, 100, 100), object(0, 100, 200), object(100, 200, 0), object(100, 200, 200)}, "[0:200 100:200]"},
		"a merge":               {[]Found{object(0, 100, 0), object(100, 200, 0), object(0, 200, 200), object(200, 300, 0)}, "[0:200 200:0]"},
		"an unchanged segment":  {[]Found{object(0, 100, 0), object(100, 300, 300)}, "[0:0 100:300]"},
		"an abandoned round":    {[]Found{object(0, 300, 400), object(0, 100, 100), object(100, 300, 0)}, "[0:100 100:0]"},
		"nothing but that":      {[]Found{object(0, 300, 400)}, "[0:400]"},
		"overlapping originals": {[]Found{object(0, 200, 0), object(150, 300, 0)}, "[0:0 150:0]"},
	} {
		var got []string
		for _, f := range Newest(c.found, log) {
			got = append(got, fmt.Sprint(f.StartOffset, ":", f.Stamp.CleanOffset))
		}
		slices.Sort(got)
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}
