package past_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"chancery.example/chancery.git/controllerd/internal/past"
	"chancery.example/chancery.git/services/cluster/metadata"
)

func add(t *testing.T, image *metadata.Image, second int64, names ...string) *metadata.Delta {
	t.Helper()
	delta, err := image.Apply(image.Offset()+1, 1, past.Add(image, metadata.DeletedTopics, time.Unix(1e9+second, 0), names...)...)
	if err != nil {
		t.Fatal(err)
	}
	return delta
}

// full returns a full list, whose oldest names are z and then y.
func full(t *testing.T) *metadata.Image {
	names := make([]string, metadata.MaxPastNames-2)
	for i := range names {
		names[i] = fmt.Sprint("n", i)
	}
	image := add(t, metadata.Empty("c"), 0, "z").Image()
	image = add(t, image, 1, "y").Image()
	return add(t, image, 2, names...).Image()
}

func TestAFullListDropsOnlyItsOldest(t *testing.T) {
	before := full(t)
	delta := add(t, before, 3, "a", "b", "c")
	for name, want := range map[string]bool{"z": false, "y": false, "n0": false, "n1": true, "a": true} {
		if got := delta.Image().PastTime(metadata.DeletedTopics, name) != ""; got != want {
			t.Errorf("%s is listed: got %v, want %v", name, got, want)
		}
	}
	if got := delta.Image().PastCount(metadata.DeletedTopics); got != metadata.MaxPastNames {
		t.Errorf("got %d names, want %d", got, metadata.MaxPastNames)
	}
	if before.PastTime(metadata.DeletedTopics, "z") == "" {
		t.Error("the earlier image has lost a name, want it unchanged")
	}
	for _, d := range []*metadata.Delta{delta, metadata.Diff(before, delta.Image())} {
		if !d.ChangesPast(metadata.DeletedTopics) || d.ChangesPast(metadata.DeletedTenants) {
			t.Error("the delta does not name exactly the list that has changed")
		}
	}
}

func TestANameCostsNoCopyOfTheList(t *testing.T) {
	image := full(t)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	add(t, image, 3, "a")
	runtime.ReadMemStats(&after)
	if got := after.TotalAlloc - before.TotalAlloc; got > 64<<10 {
		t.Errorf("got %d bytes of allocations, want at most 64 KiB", got)
	}
}
