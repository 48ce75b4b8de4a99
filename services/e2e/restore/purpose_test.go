package restore

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestARestoreSaysWhichRecordsWouldBeMissing(t *testing.T) {
	slots.Parallel(t)
	s, _, _ := newBucket(t).single("log.retention.check.interval.ms=3600000", "log.initial.task.delay.ms=3600000")
	client := s.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	fill := func(topic string, size int, ages ...time.Duration) {
		for _, age := range ages {
			r := &kgo.Record{Topic: topic, Key: []byte("k"), Value: bytes.Repeat([]byte("v"), size), Timestamp: time.Now().Add(-age)}
			testkit.Must(t, client.ProduceSync(t.Context(), r).FirstErr())
		}
	}
	const month = 30 * 24 * time.Hour
	for topic, configs := range map[string][]string{
		"own": {"retention.ms=86400000"}, "inherited": nil, "trimmed": nil, "table": {"cleanup.policy=compact"},
		"large": {"retention.bytes=1000", "segment.bytes=1048576"}, "excluded": {"recovery.points.exclude=True"},
	} {
		s.create(topic, 1, configs...)
		fill(topic, 1, map[bool]time.Duration{true: month}[topic != "large"], 0)
	}
	fill("large", 600_000, 0, 0, 0)
	// A segment expires with its newest record. Each point adds a piece.
	const day = 24 * time.Hour
	s.create("steady", 1)
	s.create("one-piece", 1)
	s.create("full", 1, "segment.bytes=1048576")
	fill("one-piece", 1, 9*day, 8*day, 6*day, 0)
	fill("full", 600_000, 8*day, 6*day)
	for _, age := range []time.Duration{9 * day, 8 * day, 6 * day} {
		fill("steady", 1, age)
		s.awaitPoint()
	}
	s.create("remote", 1, slices.Concat(tiered, []string{"retention.ms=-1"})...)
	fill("remote", 1, month, 0)
	s.awaitRemote("remote")
	s.awaitPoint()
	s.run("topics", "trim", "trimmed:0", "--before", "1", "--execute")
	s.awaitPoint()

	const loss = "the oldest records are already beyond "
	for _, row := range []struct {
		args    string
		refused bool
		want    string
	}{
		{"own --execute", true, loss + "retention.ms=1d"},
		{"own --dry-run", true, "-c retention.ms=-1"},
		{"own --dry-run", true, "let them expire with -c retention.ms=1d"},
		{"own", false, "warning: " + loss},
		{"own --dry-run -c retention.ms=1d", false, "warning: " + loss},
		{"own --dry-run -c retention.bytes=-1", true, loss},
		{"own --dry-run -c retention.ms=-1", false, ""},
		{"inherited --dry-run", true, loss + "retention.ms=7d"},
		{"steady --dry-run", false, ""},
		{"steady --dry-run -c segment.ms=2d", true, loss},
		{"one-piece --dry-run", false, ""},
		{"one-piece --dry-run -c segment.ms=2d", true, loss},
		{"full --dry-run", true, loss},
		{"full --dry-run -c segment.bytes=2097152", false, ""},
		{"trimmed --dry-run", false, ""},
		{"table --dry-run", false, ""},
		{"table --dry-run -c cleanup.policy=delete", true, loss},
		{"large --dry-run", true, loss + "retention.bytes"},
		{"remote --dry-run", false, ""},
		{"remote --dry-run -c retention.ms=2d", false, "warning: " + loss},
		{"excluded --dry-run", false, "recovery.points.exclude=true"},
		{"excluded --dry-run -c recovery.points.exclude=false", false, "recovery.points.exclude=true"},
		{"trimmed --dry-run -c recovery.points.exclude=true", false, ""},
	} {
		out, err := s.try(strings.Fields("topics restore --as copy " + row.args)...)
		if (err != nil) != row.refused || !strings.Contains(out, row.want) || row.want == "" && strings.Contains(out, "warning") {
			t.Errorf("%s: got %v and %s\nwant refused=%v and %q", row.args, err, out, row.refused, row.want)
		}
	}
	s.run("topics", "restore", "own", "--as", "copy", "--execute", "-c", "retention.ms=-1")
	s.has("copy", "0:k=v", "1:k=v")
}
