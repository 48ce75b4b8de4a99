package tiering_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestOldHistoryIsIndexedReadAndExpiredOnAnyStore(t *testing.T) {
	slots.Parallel(t)
	store := filepath.Join(t.TempDir(), "store")
	a := testkit.StartAll(t, testkit.AllOptions{Properties: tiered.WithOneShard(store)})
	b := []string{a.Bootstrap}
	const topic = "archive"
	began := tiered.FillHistory(t, b, topic)
	tiered.AwaitTrim(t, b)
	if len(tiered.IndexObjects(store)) == 0 {
		t.Fatal("a new cluster has written no index object")
	}
	a.Stop()
	a.Start()
	tiered.ReadFrom(t, b, topic, 0, 0, tiered.HoursOfHistory+1)
	if got := tiered.OffsetAt(t, b, topic, 0, began.Add(5*time.Hour).UnixMilli()); got != 5 {
		t.Errorf("got offset %d for the fifth hour, want 5", got)
	}

	adm := testkit.AdminOf(t, b)
	var to kadm.Offsets
	to.AddOffset(topic, 0, 10, -1)
	if _, err := adm.DeleteRecords(t.Context(), to); err != nil {
		t.Fatal(err)
	}
	wait.Within(testkit.RecoveryContext(t), t, "ten segments to be deleted", func() (bool, error) {
		return strings.HasPrefix(filepath.Base(tiered.RemoteObjects(t, store)[0]), "00000000000000000010."), nil
	})
	tiered.ReadFrom(t, b, topic, 0, 10, tiered.HoursOfHistory+1)
	if _, err := adm.DeleteTopic(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	wait.Within(testkit.RecoveryContext(t), t, "all objects to be deleted", func() (bool, error) {
		return len(tiered.RemoteObjects(t, store))+len(tiered.IndexObjects(store)) == 0, nil
	})
}

func TestUpgradeKeepsTheHistory(t *testing.T) {
	testkit.FromEachRelease(t, func(t *testing.T, released string) {
		store := filepath.Join(t.TempDir(), "store")
		o := testkit.StartOperator(t, testkit.PlaygroundOptions{Storage: 1, Controllers: 1, Tiering: 2, Binary: released, Properties: tiered.WithOneShard(store)})
		exchangeIndexObjects(t, o, store)
		rollBackAfterARebuild(t, o, store)
	})
}

// exchangeIndexObjects lets an upgraded instance and a released one read the index objects of each other.
func exchangeIndexObjects(t *testing.T, o *testkit.Operator, store string) {
	fillIndexed := func(topic string) {
		tiered.FillHistory(t, o.Bootstrap, topic)
		wait.For(t, "an index object of "+topic, func() bool {
			return slices.ContainsFunc(tiered.IndexObjects(store), func(path string) bool { return strings.Contains(path, "/"+topic+"/") })
		})
	}
	fillIndexed("before")
	tiered.AwaitTrim(t, o.Bootstrap)
	o.Run("gateway-1", "chancery playground roll tiering-1 controller-1 storage-1 --data /tmp/pg --binary "+testkit.Binary(t))
	o.Stop("tiering-2")
	tiered.ReadFrom(t, o.Bootstrap, "before", 0, 0, tiered.HoursOfHistory+1)
	fillIndexed("after")

	o.Restart("tiering-2")
	o.Stop("tiering-1")
	tiered.ReadFrom(t, o.Bootstrap, "before", 0, 0, tiered.HoursOfHistory+1)
	tiered.ReadFrom(t, o.Bootstrap, "after", 0, 0, tiered.HoursOfHistory+1)
}

// rollBackAfterARebuild lets the released tiering-2 serve what the upgraded tiering-1 has rebuilt around a missing range.
func rollBackAfterARebuild(t *testing.T, o *testkit.Operator, store string) {
	const topic, from, to = "after", 10, 15
	o.Stop("tiering-2")
	segments, _ := filepath.Glob(filepath.Join(store, "v1/*", topic, "*/0/*.log"))
	aside := t.TempDir()
	for _, path := range slices.Concat(segments[from:to], tiered.IndexObjects(store)) {
		testkit.Must(t, os.Rename(path, filepath.Join(aside, filepath.Base(path))))
	}
	readIntact := func() {
		tiered.ReadFrom(t, o.Bootstrap, topic, 0, to, tiered.HoursOfHistory+1)
		tiered.ReadFrom(t, o.Bootstrap, "before", 0, 0, tiered.HoursOfHistory+1)
	}
	o.Restart("tiering-1")
	readIntact()

	o.Restart("tiering-2")
	o.Stop("tiering-1")
	readIntact()
	o.Refused("tiering-2", "chancery tiering fsck --admin localhost:9644", "/00000000000000000010.")

	for _, path := range segments[from:to] {
		testkit.Must(t, os.Rename(filepath.Join(aside, filepath.Base(path)), path))
	}
	o.Restart("tiering-1")
	o.Stop("tiering-2")
	readIntact()
	o.Run("tiering-1", "chancery tiering fsck --repair --admin localhost:9644")
	tiered.ReadFrom(t, o.Bootstrap, topic, 0, 0, tiered.HoursOfHistory+1)
}
