package cli_test

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestATableKeepsAKeyThatIsCompactedDuringTheScan(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{"log.cleaner.backoff.ms": "50"}})
	shell := testkit.NewShell(t, all.Bootstrap)
	expect(t, shell, "chancery topics create t -p 1 cleanup.policy=compact segment.ms=1 min.cleanable.dirty.ratio=0", "created")
	client, err := kgo.NewClient(kgo.SeedBrokers(all.Bootstrap), kgo.DefaultProduceTopic("t"))
	check(t, err)
	defer client.Close()
	write := func(key, value string) {
		check(t, client.ProduceSync(t.Context(), kgo.KeyStringRecord(key, value)).FirstErr())
	}
	write("a", "superseded")
	write("b", "kept")
	compact := sync.OnceFunc(func() {
		wait.For(t, "the first value to be compacted", func() bool {
			write("a", "new")
			values := shell.Run("chancery consume t -o value")
			return strings.Contains(values, "kept") && !strings.Contains(values, "superseded")
		})
	})
	q := browse.Query{Topic: "t", TableBytes: 1 << 20, OnProgress: func(browse.Progress) error {
		compact()
		return nil
	}}
	var values []string
	_, err = browse.Scan(t.Context(), client, q, func(r *browse.Record) error {
		values = append(values, string(r.Value))
		return nil
	})
	if want := []string{"new", "kept"}; err != nil || !slices.Equal(values, want) {
		t.Errorf("got %v and %v, want %v", values, err, want)
	}
}

// Otherwise a slow reader would never finish beside a producer that aborts now and then.
func TestAbortedRecordsDoNotMoveTheEndOfATable(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{})
	shell := testkit.NewShell(t, all.Bootstrap)
	expect(t, shell, "chancery topics create t -p 1", "created")
	client, err := kgo.NewClient(kgo.SeedBrokers(all.Bootstrap), kgo.DefaultProduceTopic("t"), kgo.TransactionalID("x"))
	check(t, err)
	defer client.Close()
	check(t, client.BeginTransaction())
	check(t, client.ProduceSync(t.Context(), kgo.KeyStringRecord("a", "aborted")).FirstErr())
	check(t, client.EndTransaction(t.Context(), kgo.TryAbort))
	expect(t, shell, "chancery produce t -k b early", "t:0")
	wait.For(t, "the abort's marker", func() bool { return strings.Contains(shell.Run("chancery consume t -o value"), "early") })
	q := browse.Query{Topic: "t", TableBytes: 1 << 20, OnProgress: func(browse.Progress) error {
		expect(t, shell, "chancery produce t -k c late", "t:0")
		return nil
	}}
	p, err := browse.Scan(t.Context(), client, q, func(*browse.Record) error { return nil })
	if err != nil || p.Matched != 1 {
		t.Errorf("got %d rows and %v, want only the early one", p.Matched, err)
	}
}

func TestATableFailsWhenCompactionKeepsOvertakingItsReader(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{"log.cleaner.backoff.ms": "50"}})
	shell := testkit.NewShell(t, all.Bootstrap)
	expect(t, shell, "chancery topics create t -p 1 cleanup.policy=compact segment.ms=1 min.cleanable.dirty.ratio=0", "created")
	client, err := kgo.NewClient(kgo.SeedBrokers(all.Bootstrap), kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	check(t, err)
	defer client.Close()
	write := func(key, value string) {
		check(t, client.ProduceSync(t.Context(), kgo.KeyStringRecord(key, value)).FirstErr())
	}
	rounds := 0
	rewrite := func(browse.Progress) error {
		rounds++
		if rounds > 20 {
			return errors.New("the scan goes on")
		}
		large := strings.Repeat("v", 600<<10) // A fetch has room for one.
		write("a", large)
		write("b", large)
		wait.For(t, "the former values to be compacted", func() bool {
			write("roll", "v")
			keys := shell.Run("chancery consume t -o json | grep -c '\"key\": *\"[ab]\"'")
			return strings.TrimSpace(keys) == "2"
		})
		return nil
	}
	check(t, rewrite(browse.Progress{}))
	q := browse.Query{Topic: "t", TableBytes: 8 << 20, OnProgress: rewrite}
	if _, err := browse.Scan(t.Context(), client, q, func(*browse.Record) error { return nil }); !errors.Is(err, browse.ErrTableOvertaken) {
		t.Errorf("got %v, want %v", err, browse.ErrTableOvertaken)
	}
}
