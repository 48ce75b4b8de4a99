package compactor

import (
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
)

// versioned is a world whose bucket keeps versions.
type versioned struct {
	*world
	// denied are the requests that the bucket refuses.
	denied []string
}

func newVersioned(t *testing.T, keep bool, denied ...string) *versioned {
	w := &versioned{newWorld(t), denied}
	bucket := &storetest.Bucket{Versioned: true, Deny: func(op, _ string) bool { return slices.Contains(w.denied, op) }}
	store := storetest.Manager(t, bucket, func(c *segmentstore.Config) { c.KeepVersions = keep })
	t.Cleanup(func() { _ = store.Close() })
	w.env.Store = store
	w.env.Indexes = remoteindex.NewCache(store, 1<<20)
	w.store = store
	return w
}

// replaceTwo has a round replace two segments, and a pass delete them.
func (w *versioned) replaceTwo() {
	w.t.Helper()
	w.segment("a", "b")
	w.segment("a")
	w.compact(1)
	if marked := w.segments().Total(remotelog.DeleteStarted).Segments; marked != 0 {
		w.t.Fatalf("got %d segments that wait for their deletion, want none", marked)
	}
}

func (w *versioned) formerVersions() []blob.Version {
	denied := w.denied
	w.denied = nil
	versions, err := w.store.Objects(objectstore.ForSegments).ListVersions(w.t.Context(), "", func(v blob.Version) bool {
		return !v.IsLatest && !v.IsDeleteMarker
	})
	w.must(err)
	w.denied = denied
	return versions
}

func TestReplacedSegmentsAreDeletedByVersion(t *testing.T) {
	for name, c := range map[string]struct {
		keep     bool
		denied   []string
		left     int
		reported bool
	}{
		"by default":                 {},
		"without the right to list":  {denied: []string{"list_versions"}},
		"unless versions are wanted": {keep: true, left: 2},
		"unless the store refuses":   {denied: []string{"delete_version"}, left: 2, reported: true},
		"unless it refuses both":     {denied: []string{"list_versions", "delete_version"}, left: 2, reported: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newVersioned(t, c.keep, c.denied...)
			w.replaceTwo()
			if got := w.formerVersions(); len(got) != c.left || (w.lag.Compaction.KeptVersions != "") != c.reported {
				t.Errorf("got the former versions %v and the report %q, want %d, reported: %t", got, w.lag.Compaction.KeptVersions, c.left, c.reported)
			}
		})
	}
}

func TestExpiredSegmentsKeepTheirVersions(t *testing.T) {
	w := newVersioned(t, false)
	w.replaceTwo()
	w.config.CleanupDelete = true
	w.config.RetentionMs = 1
	w.nowMs += 1000
	w.must(w.pass())
	if got := w.formerVersions(); len(got) != 1 {
		t.Errorf("got the former versions %v, want that of the expired segment", got)
	}
}

func TestKeptVersionsAreReportedUntilTheyAreGone(t *testing.T) {
	w := newVersioned(t, false, "delete_version")
	w.replaceTwo()
	w.denied = nil
	w.load(w.records)
	w.lag = keeper.Lag{}
	w.must(w.pass())
	if w.lag.Compaction.KeptVersions == "" {
		t.Error("got no report after a restart, want the refusal")
	}
	w.must(objectstore.FirstFailure(w.store.Objects(objectstore.ForSegments).DeleteVersions(t.Context(), w.formerVersions())))
	w.nowMs += time.Hour.Milliseconds()
	w.must(w.pass())
	if got := w.lag.Compaction.KeptVersions; got != "" {
		t.Errorf("got %q, want no report once the versions have expired", got)
	}
}
