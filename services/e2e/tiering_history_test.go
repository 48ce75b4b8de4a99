package e2e_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

const hoursOfHistory = 70

// withOneShard returns the settings of a cluster whose remote log metadata is in one log, and whose store is a directory.
func withOneShard(store string) map[string]string {
	properties := maps.Clone(tieringOn)
	maps.Copy(properties, map[string]string{
		"rlmm.config.remote.log.metadata.topic.num.partitions": "1", "rlmm.config.remote.log.metadata.topic.replication.factor": "1",
		"remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": store,
	})
	return properties
}

// fillHistory creates a topic with a remote segment of one record for each past hour, and returns the time of the first.
func fillHistory(t *testing.T, bootstrap []string, topic string) time.Time {
	t.Helper()
	tieredTopic(t, bootstrap, topic, 1, 1, map[string]*string{"segment.ms": set("60000"), "retention.ms": set("-1")})
	cl := newClient(t, bootstrap)
	began := time.Now().Add(-hoursOfHistory * time.Hour)
	for hour := range int64(hoursOfHistory + 1) {
		record := &kgo.Record{Topic: topic, Value: tieredValue(hour), Timestamp: began.Add(time.Duration(hour) * time.Hour)}
		if err := cl.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	awaitOffset(t, bootstrap, topic, 0, earliestLocal, hoursOfHistory)
	return began
}

func indexObjects(store string) []string {
	found, _ := filepath.Glob(filepath.Join(store, "v1/*/*/*/*/*.idx")) // The pattern is valid.
	return found
}

// awaitTrim returns when the shard's log no longer has the records that first listed the history.
func awaitTrim(t *testing.T, bootstrap []string) {
	t.Helper()
	awaitOffset(t, bootstrap, "__remote_log_metadata", 0, earliest, hoursOfHistory)
}

func TestOldHistoryIsIndexedReadAndExpiredOnAnyStore(t *testing.T) {
	slots.Parallel(t)
	store := filepath.Join(t.TempDir(), "store")
	a := testkit.StartAll(t, testkit.AllOptions{Properties: withOneShard(store)})
	b := []string{a.Bootstrap}
	const topic = "archive"
	began := fillHistory(t, b, topic)
	awaitTrim(t, b)
	if len(indexObjects(store)) == 0 {
		t.Fatal("a new cluster has written no index object")
	}
	a.Stop()
	a.Start()
	readFrom(t, b, topic, 0, 0, hoursOfHistory+1)
	if got := offsetAt(t, b, topic, 0, began.Add(5*time.Hour).UnixMilli()); got != 5 {
		t.Errorf("got offset %d for the fifth hour, want 5", got)
	}

	adm := admin(t, b)
	var to kadm.Offsets
	to.AddOffset(topic, 0, 10, -1)
	if _, err := adm.DeleteRecords(t.Context(), to); err != nil {
		t.Fatal(err)
	}
	wait.Within(recoveryContext(t), t, "ten segments to be deleted", func() (bool, error) {
		return strings.HasPrefix(filepath.Base(remoteObjects(t, store)[0]), "00000000000000000010."), nil
	})
	readFrom(t, b, topic, 0, 10, hoursOfHistory+1)
	if _, err := adm.DeleteTopic(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	wait.Within(recoveryContext(t), t, "all objects to be deleted", func() (bool, error) {
		return len(remoteObjects(t, store))+len(indexObjects(store)) == 0, nil
	})
}

func TestUpgradeKeepsTheHistory(t *testing.T) {
	testkit.FromEachRelease(t, func(t *testing.T, released string) {
		store := filepath.Join(t.TempDir(), "store")
		o := startOperator(t, testkit.PlaygroundOptions{Storage: 1, Controllers: 1, Tiering: 2, Binary: released, Properties: withOneShard(store)})
		exchangeIndexObjects(t, o, store)
		rollBackAfterARebuild(t, o, store)
	})
}

// exchangeIndexObjects lets an upgraded instance and a released one read the index objects of each other.
func exchangeIndexObjects(t *testing.T, o *operator, store string) {
	fillIndexed := func(topic string) {
		fillHistory(t, o.Bootstrap, topic)
		wait.For(t, "an index object of "+topic, func() bool {
			return slices.ContainsFunc(indexObjects(store), func(path string) bool { return strings.Contains(path, "/"+topic+"/") })
		})
	}
	fillIndexed("before")
	awaitTrim(t, o.Bootstrap)
	o.run("gateway-1", "chancery playground roll tiering-1 controller-1 storage-1 --data /tmp/pg --binary "+testkit.Binary(t))
	o.Stop("tiering-2")
	readFrom(t, o.Bootstrap, "before", 0, 0, hoursOfHistory+1)
	fillIndexed("after")

	o.Restart("tiering-2")
	o.Stop("tiering-1")
	readFrom(t, o.Bootstrap, "before", 0, 0, hoursOfHistory+1)
	readFrom(t, o.Bootstrap, "after", 0, 0, hoursOfHistory+1)
}

// rollBackAfterARebuild lets the released tiering-2 serve what the upgraded tiering-1 has rebuilt around a missing range.
func rollBackAfterARebuild(t *testing.T, o *operator, store string) {
	const topic, from, to = "after", 10, 15
	o.Stop("tiering-2")
	segments, _ := filepath.Glob(filepath.Join(store, "v1/*", topic, "*/0/*.log"))
	aside := t.TempDir()
	for _, path := range slices.Concat(segments[from:to], indexObjects(store)) {
		testkit.Must(t, os.Rename(path, filepath.Join(aside, filepath.Base(path))))
	}
	readIntact := func() {
		readFrom(t, o.Bootstrap, topic, 0, to, hoursOfHistory+1)
		readFrom(t, o.Bootstrap, "before", 0, 0, hoursOfHistory+1)
	}
	o.Restart("tiering-1")
	readIntact()

	o.Restart("tiering-2")
	o.Stop("tiering-1")
	readIntact()
	o.refused("tiering-2", "chancery tiering fsck --admin localhost:9644", "/00000000000000000010.")

	for _, path := range segments[from:to] {
		testkit.Must(t, os.Rename(filepath.Join(aside, filepath.Base(path)), path))
	}
	o.Restart("tiering-1")
	o.Stop("tiering-2")
	readIntact()
	o.run("tiering-1", "chancery tiering fsck --repair --admin localhost:9644")
	readFrom(t, o.Bootstrap, topic, 0, 0, hoursOfHistory+1)
}
