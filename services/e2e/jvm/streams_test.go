//go:build jvm

package jvm

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	streamsGroupsTool = "org.apache.kafka.tools.streams.StreamsGroupCommand"

	linesTopic  = "lines"
	countsTopic = "counts"
	// linesPerTick lines of wordsPerLine words are written each lineInterval.
	linesPerTick, wordsPerLine = 3, 3
	lineInterval               = 50 * time.Millisecond
	// differentWords is how many words there are.
	differentWords = 23
)

// TestStreamsWordCount counts words with Kafka Streams, exactly once, while instances of the application and processes of the
// cluster are killed. Each word's counts must come out one by one, without a gap or a repetition, up to the right one.
func TestStreamsWordCountInCI(t *testing.T) { testWordCount(t, "streams") }

func TestStreamsWordCountWithTheClassicProtocol(t *testing.T) { testWordCount(t, "classic") }

func testWordCount(t *testing.T, protocol string) {
	k := installTools(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Controllers: 1, Properties: map[string]string{
		// The transactions of an instance that has lost its state are nobody's, and only their time-out ends them.
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",

		"group.streams.min.session.timeout.ms": "10000", "group.streams.session.timeout.ms": "10000",
		"group.streams.min.heartbeat.interval.ms": "1000", "group.streams.heartbeat.interval.ms": "1000",
	}})
	for _, topic := range []string{linesTopic, countsTopic} {
		makeTopic(t, p.Bootstrap[0], topic, 4, 3, map[string]string{"min.insync.replicas": "2"})
	}
	bootstrap := strings.Join(p.Bootstrap, ",")
	// Each instance starts without state. Streams would wipe that of a killed one, and RocksDB cannot always open it for that.
	run := func() *program { return k.start(t, "WordCount", bootstrap, "word-count", t.TempDir(), protocol, "3") }

	writer := writeLines(t, p.Bootstrap)
	counts := newCounts(t, p.Bootstrap)
	first := run()
	second := run()
	// Every task must have committed state, whichever is restored later.
	for len(counts.last) < differentWords {
		counts.awaitMore(t, 1)
	}

	p.Kill("storage-1")
	first.kill(t)
	first = run()
	counts.awaitMore(t, 500)
	p.Restart("storage-1")

	p.Kill("coordinator-1")
	counts.awaitMore(t, 500)
	p.Restart("coordinator-1")

	// Beside another instance it might get only tasks without state, so it starts alone.
	first.kill(t)
	second.kill(t)
	second = run()
	second.awaitLine(t, `^restored word-count-words-seen-changelog-\d+ [1-9]`)
	first = run()
	counts.awaitMore(t, 500)

	p.Kill("coordinator-2")
	p.Kill("storage-2")
	p.Kill("gateway-1")
	for _, name := range []string{"coordinator-2", "storage-2", "gateway-1"} {
		p.Restart(name)
	}
	if protocol == "streams" {
		first.awaitLine(t, `^state RUNNING`)
		awaitTwoMembers(t, counts.client)
		k.run(t, "", configsTool, "--bootstrap-server", bootstrap, "--alter", "--group", "word-count", "--add-config", "streams.num.standby.replicas=1").ok()
		wait.For(t, "a standby task", func() bool { return first.count(`^standby STARTED`)+second.count(`^standby STARTED`) > 0 })
		if second.count(`^standby STARTED`) == 0 {
			first, second = second, first
		}
		k.run(t, "", streamsGroupsTool, "--bootstrap-server", bootstrap, "--describe", "--group", "word-count", "--members").ok().says(`STANDBY`)
		k.run(t, "", streamsGroupsTool, "--bootstrap-server", bootstrap, "--describe", "--group", "word-count", "--topology").ok().says(`words-seen`)
		first.kill(t)
		second.awaitLine(t, `^standby PROMOTED`)
		counts.awaitMore(t, 500)
	}
	written := writer.stop(t)
	total := 0
	for _, n := range written {
		total += n
	}
	counts.awaitTotal(t, total)
	second.stop(t)
	for word, n := range written {
		if counts.last[word] != n {
			t.Errorf("%q was counted %d times, and written %d times", word, counts.last[word], n)
		}
	}
	if len(counts.last) != len(written) {
		t.Errorf("%d words were counted, and %d written", len(counts.last), len(written))
	}
	t.Logf("%d words", total)
}

// awaitTwoMembers waits until the killed instances have left the group, which would otherwise move standby tasks about.
func awaitTwoMembers(t *testing.T, client *kgo.Client) {
	t.Helper()
	wait.Until(t, "a stable group of two instances", func() error {
		resp, err := (&kmsg.StreamsGroupDescribeRequest{Groups: []string{"word-count"}}).RequestWith(t.Context(), client)
		if err != nil {
			return err
		}
		if g := resp.Groups[0]; g.State != "Stable" || len(g.Members) != 2 {
			return fmt.Errorf("the group is %q with %d members, and the error code %d", g.State, len(g.Members), g.ErrorCode)
		}
		return nil
	})
}

// lineWriter writes lines until it is told to stop.
type lineWriter struct {
	quit    chan struct{}
	done    chan error
	written map[string]int
}

func writeLines(t *testing.T, bootstrap []string) *lineWriter {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.DefaultProduceTopic(linesTopic))
	if err != nil {
		t.Fatal(err)
	}
	w := &lineWriter{quit: make(chan struct{}), done: make(chan error, 1), written: map[string]int{}}
	ctx := t.Context()
	go func() {
		defer client.Close()
		w.done <- w.write(ctx, client)
	}()
	return w
}

func (w *lineWriter) write(ctx context.Context, client *kgo.Client) error {
	tick := time.NewTicker(lineInterval)
	defer tick.Stop()
	for n := 0; ; {
		select {
		case <-w.quit:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		var records []*kgo.Record
		for range linesPerTick {
			var words []string
			for range wordsPerLine {
				word := fmt.Sprintf("word-%d", n%differentWords)
				n++
				words = append(words, word)
				w.written[word]++
			}
			records = append(records, &kgo.Record{Key: strconv.AppendInt(nil, int64(n), 10), Value: []byte(strings.Join(words, " "))})
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
	}
}

// stop returns how often each word was written.
func (w *lineWriter) stop(t *testing.T) map[string]int {
	t.Helper()
	close(w.quit)
	if err := <-w.done; err != nil {
		t.Fatalf("write lines: %v", err)
	}
	return w.written
}

// counts reads what the application has committed.
type counts struct {
	client *kgo.Client
	total  int
	last   map[string]int
}

func newCounts(t *testing.T, bootstrap []string) *counts {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.ConsumeTopics(countsTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return &counts{client: client, last: map[string]int{}}
}

// awaitMore reads n more counts.
func (c *counts) awaitMore(t *testing.T, n int) {
	t.Helper()
	c.awaitTotal(t, c.total+n)
}

// awaitTotal reads until there were so many counts, and says when one is not its word's next.
func (c *counts) awaitTotal(t *testing.T, total int) {
	t.Helper()
	for c.total < total {
		// The limit is on progress: a busy machine may need long for the backlog.
		ctx, cancel := context.WithTimeout(t.Context(), stateTime)
		fetches := c.client.PollFetches(ctx)
		cancel()
		if err := fetches.Err(); err != nil {
			t.Fatalf("%d counts of %d: %v", c.total, total, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			c.total++
			n, err := strconv.Atoi(string(r.Value))
			if word := string(r.Key); err != nil || n != c.last[word]+1 {
				t.Errorf("%s at offset %d of partition %d: %q after %d", word, r.Offset, r.Partition, r.Value, c.last[word])
			}
			c.last[string(r.Key)] = n
		})
	}
}
