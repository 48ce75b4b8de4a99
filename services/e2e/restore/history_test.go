package restore

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// hasHours wants a topic to have the records of some hours, up to but excluding the last.
func (s *site) hasHours(topic string, first, end int) {
	s.t.Helper()
	var got, want []string
	for _, r := range s.read(topic) {
		got = append(got, fmt.Sprintf("%d:%s", r.Offset, r.Key))
	}
	for hour := first; hour < end; hour++ {
		want = append(want, fmt.Sprintf("%d:hour %d", hour, hour))
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("%s has %q, want %q", topic, got, want)
	}
}

func TestOldHistoryIsReadExpiredAndRestoredOnAnyStore(t *testing.T) {
	slots.Parallel(t)
	const (
		hours   = 30
		expired = 11
		indexed = "remote.log.metadata.index.segments=2" // An index object then has up to eight segments.
	)
	b := newBucket(t)
	old, _, process := b.single(indexed)
	old.create("archive", 1, "remote.storage.enable=true", "retention.ms=-1", "local.retention.ms=500", "segment.ms=1800000")
	began := time.Now().Add(-hours * time.Hour)
	for hour := range hours { // Each record begins a segment.
		record := &kgo.Record{Topic: "archive", Key: fmt.Append(nil, "hour ", hour), Timestamp: began.Add(time.Duration(hour) * time.Hour)}
		testkit.Must(t, old.Client.ProduceSync(t.Context(), record).FirstErr())
	}
	wait.For(t, "the closed segments to be remote and indexed", func() bool { return len(b.objects(".seg")) >= hours-1 && len(b.objects(".idx")) >= 3 })
	old.hasHours("archive", 0, hours)
	found, err := old.AdminClient.ListOffsetsAfterMilli(t.Context(), began.Add(270*time.Minute).UnixMilli(), "archive")
	if got := found["archive"][0].Offset; err != nil || got != 5 {
		t.Errorf("got offset %d and %v for a time in the fifth hour, want 5", got, err)
	}
	old.run("tiering", "fsck", "--admin", process.Admin, "--verify")

	whole := old.awaitPoint()
	retention := time.Since(began) - expired*time.Hour + 30*time.Minute
	old.run("configs", "set", "topic", "archive", fmt.Sprint("retention.ms=", retention.Milliseconds()))
	wait.For(t, "the oldest hours to expire", func() bool {
		starts, _ := old.AdminClient.ListStartOffsets(t.Context(), "archive")
		return starts["archive"][0].Offset == expired
	})
	old.hasHours("archive", expired, hours)
	old.run("topics", "restore", "archive", "--at", whole, "--as", "before", "--execute")
	old.hasHours("before", 0, hours)
	old.run("topics", "delete", "before", "--purge")
	at := old.awaitPoint()
	process.Stop()

	s, d, process := b.single(indexed, "recovery.restore.nodes=1", "recovery.restore.at="+at)
	if got := d.count(`^get .*\.idx`); got > 1 {
		t.Errorf("the cluster's restore has read %d index objects, want at most that of the last segment", got)
	}
	s.hasHours("archive", expired, hours)
	process.Stop()

	// Index objects hold no records, so losing all of them costs none.
	for _, o := range b.objects(".idx") {
		b.remove(o.Key)
	}
	s.run(b.preview(indexed, "recovery.restore.at="+at)...)
	s, _, process = b.single(indexed, "recovery.restore.nodes=1", "recovery.restore.at="+at, "recovery.points.retention.ms=5000")
	s.run("topics", "restore", "archive", "--at", whole, "--as", "again", "--execute")
	s.hasHours("again", 0, hours)
	s.run("recovery", "confirm", "--force", "--execute")
	s.run("topics", "delete", "again", "--purge")
	wait.Until(t, "fsck to find nothing more to repair", func() error {
		if out, err := s.try("tiering", "fsck", "--admin", process.Admin, "--repair", "--older-than", "1s"); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	s.hasHours("archive", expired, hours)
	wait.For(t, "the expired segments to leave the bucket", func() bool { return len(b.objects("/00000000000000000010-")) == 0 })

	s.run("topics", "delete", "archive", "--purge")
	for _, o := range b.objects("/v1/") {
		if strings.HasSuffix(o.Key, ".idx") || strings.HasSuffix(o.Key, ".seg") {
			t.Errorf("the purge has left %s", o.Key)
		}
	}
}
