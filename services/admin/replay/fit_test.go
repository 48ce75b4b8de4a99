package replay

import (
	"hash/maphash"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/schema"
)

func TestATombstoneThatIsKnownToMissIsRefused(t *testing.T) {
	key := []byte("k")
	home := Java.Of(key, 4)
	other := (home + 1) % 4
	const byKey = browse.AnyPartition
	for name, row := range map[string]struct {
		whole, sparing bool
		holders        []int32
		partition      int32
		want           []Mismatch
	}{
		"it hits":                               {true, false, []int32{home}, byKey, nil},
		"it hits in a part of the topic":        {false, false, []int32{home}, byKey, []Mismatch{Uncertain}},
		"a chosen partition hits in a part":     {false, false, []int32{home}, home, []Mismatch{Uncertain}},
		"a chosen partition was not read whole": {false, false, []int32{home}, other, []Mismatch{Misplaced, Uncertain}},
		"a chosen partition misses":             {true, false, []int32{home}, other, []Mismatch{Missed}},
		"it misses":                             {true, false, []int32{other}, byKey, []Mismatch{Missed}},
		"it misses in a part of the topic":      {false, false, []int32{other}, byKey, []Mismatch{Missed}},
		"it misses in a script's short search":  {false, true, []int32{other}, byKey, []Mismatch{Missed}},
		"a script has found nothing":            {false, true, nil, byKey, []Mismatch{Unsearched}},
		"it hits one of two":                    {true, false, []int32{home, other}, byKey, []Mismatch{Missed}},
		"one of two was chosen":                 {true, false, []int32{home, other}, other, []Mismatch{Misplaced}},
		"the key is gone already":               {true, false, nil, byKey, []Mismatch{Futile}},
	} {
		f := &Fit{
			topic: &Destination{Partitions: 4, compacted: true}, Sparing: row.sparing, searched: true, whole: row.whole,
			holders: map[uint64][]int32{}, seed: maphash.MakeSeed(),
		}
		for _, p := range row.holders {
			f.note(&kgo.Record{Key: key, Value: key}, p)
		}
		misfits := f.CheckKey(t.Context(), &kgo.Record{Key: key, Partition: row.partition})
		if got := lists.Map(misfits, func(m Misfit) Mismatch { return m.Kind }); !slices.Equal(got, row.want) {
			t.Errorf("%s: got %v, want the kinds %v", name, misfits, row.want)
		}
	}
}

// slowRegistry has every subject.
type slowRegistry time.Duration

func (delay slowRegistry) RoundTrip(req *http.Request) (*http.Response, error) {
	select {
	case <-time.After(time.Duration(delay)):
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"schema":"\"int\""}`))}, nil
	case <-req.Context().Done():
		return nil, req.Context().Err()
	}
}

func TestAScriptHardlyWaitsForTheRegistry(t *testing.T) {
	const ms = time.Millisecond
	plain := []byte("x")
	encoded := schema.Frame(1)
	for name, row := range map[string]struct {
		script          bool
		data            []byte
		delay, waits    time.Duration
		warnings, later int
	}{
		"an answer in time": {true, plain, 150 * ms, 150 * ms, 2, 2},
		"a late answer":     {true, plain, 900 * ms, 200 * ms, 0, 2},
		"no answer":         {true, plain, time.Hour, 200 * ms, 0, 0},
		"an encoded record": {true, encoded, time.Hour, 0, 0, 0},
		"a person":          {false, plain, 900 * ms, 900 * ms, 2, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			registry, err := browse.NewRegistry(browse.RegistryConfig{URL: "http://registry", Transport: slowRegistry(row.delay)})
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			record := &kgo.Record{Key: row.data, Value: row.data}
			f := NewFit(t.Context(), nil, registry, &Destination{Topic: "orders"})
			f.Sparing = row.script
			f.CheckSchemas(t.Context(), record)
			warnings := len(f.CheckSchemas(t.Context(), record))
			waits := time.Since(began)
			<-f.answered
			if later := len(f.CheckSchemas(t.Context(), record)); waits != row.waits || warnings != row.warnings || later != row.later {
				t.Errorf("%s: got %d warnings after %v and %d later, want %+v", name, warnings, waits, later, row)
			}
		})
	}
}

func TestAScriptDoesNotSearchATieredTable(t *testing.T) {
	topic := NewDestination("t", 2, map[string]string{"cleanup.policy": "compact", "remote.storage.enable": "true"})
	f := NewFit(t.Context(), nil, nil, topic) // It has no cluster to ask.
	f.Sparing = true
	got := f.checkTombstone(t.Context(), &kgo.Record{Key: []byte("k"), Partition: browse.AnyPartition}, 0)
	if len(got) != 1 || got[0].Kind != Unsearched {
		t.Errorf("got %+v, want a tombstone that was not checked", got)
	}
}
