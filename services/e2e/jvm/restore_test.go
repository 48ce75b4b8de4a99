//go:build jvm

package jvm

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestStreamsGoesOnInARestoredCluster restores a point that was cut while Kafka Streams counted words, on fewer nodes. Each word that the
// point has must then be counted exactly once.
func TestStreamsGoesOnInARestoredCluster(t *testing.T) {
	k := installTools(t)
	key := filepath.Join(t.TempDir(), "key")
	testkit.Must(t, os.WriteFile(key, []byte(rand.Text()+rand.Text()), 0o600))
	shape := testkit.PlaygroundOptions{Controllers: 1, Gateways: 1, Tiering: 1, NoNodePorts: true, Properties: map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": t.TempDir(),
		"recovery.points.enable": "true", "recovery.points.key.file": key, "recovery.points.interval.ms": "1000",
	}}
	run := func(p *testkit.Playground) *program {
		return k.start(t, "WordCount", p.Bootstrap[0], "word-count", t.TempDir(), "classic", fmt.Sprint(cmp.Or(shape.Storage, 3)))
	}

	old := testkit.StartPlayground(t, shape)
	for _, topic := range []string{linesTopic, countsTopic} {
		makeTopic(t, old.Bootstrap[0], topic, 4, 3, map[string]string{"min.insync.replicas": "2"})
	}
	writer := writeLines(t, old.Bootstrap)
	before := newCounts(t, old.Bootstrap)
	application := run(old)
	before.awaitMore(t, 1000)
	since := time.Now()
	cut := time.Time{}
	wait.For(t, "an atomic recovery point", func() bool {
		result, _ := report.Recovery.Get(t.Context(), before.client, report.Query{})
		cut = cmp.Or(result.Rows...).NewestAtomic
		return cut.After(since)
	})
	writer.stop(t)
	application.kill(t)
	for _, process := range old.Processes() {
		old.KillIfRunning(process.Name)
	}

	shape.Storage = 2
	shape.Properties["recovery.restore.nodes"] = "2"
	shape.Properties["recovery.restore.at"] = cut.Format(time.RFC3339Nano)
	restored := testkit.StartPlayground(t, shape)
	written, total := wordsIn(t, restored.Bootstrap)
	if total < before.total {
		t.Fatalf("got %d words back, want at least the %d that were counted before the point", total, before.total)
	}
	// New words show that the restored state is right, also where the application had no backlog.
	writer = writeLines(t, restored.Bootstrap)
	after := newCounts(t, restored.Bootstrap)
	application = run(restored)
	after.awaitTotal(t, total+500)
	for word, n := range writer.stop(t) {
		written[word] += n
		total += n
	}
	after.awaitTotal(t, total)
	application.stop(t)
	for word, n := range written {
		if after.last[word] != n {
			t.Errorf("%q was counted %d times, and written %d times", word, after.last[word], n)
		}
	}

	restored.Stop("storage-1")
	logs := glob(t, restored.Dir(), "storage-1/*/[a-z]*", "*.log")
	k.run(t, "", dumpLogTool, "--files", strings.Join(logs, ","), "--deep-iteration").ok().never(complaints...).says(`endTxnMarker: COMMIT`)
}

// wordsIn returns how often the topic of lines has each word, and the sum.
func wordsIn(t *testing.T, bootstrap []string) (words map[string]int, total int) {
	ctx, cancel := context.WithTimeout(t.Context(), stateTime)
	defer cancel()
	client := testkit.NewClient(t, kgo.SeedBrokers(bootstrap...), kgo.ConsumeTopics(linesTopic))
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, linesTopic)
	testkit.Must(t, cmp.Or(err, ends.Error()))
	lines := 0
	words = map[string]int{}
	ends.Each(func(end kadm.ListedOffset) { lines += int(end.Offset) })
	for total < lines*wordsPerLine {
		fetches := client.PollFetches(ctx)
		testkit.Must(t, fetches.Err())
		for _, r := range fetches.Records() {
			for word := range strings.FieldsSeq(string(r.Value)) {
				words[word]++
				total++
			}
		}
	}
	return words, total
}
