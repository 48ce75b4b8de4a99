package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/exactlyonce"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// transactionVersions are the two ways in which clients write transactions: an older client adds partitions by itself and keeps
// its epoch, a newer one does neither (KIP-890).
func transactionVersions() map[string][]kgo.Opt {
	return map[string][]kgo.Opt{
		"version 1": {kgo.MaxVersions(kversion.V3_9_0())},
		"version 2": nil,
	}
}

// TestZombieIsFencedInCI: of two producers with one transactional id the first can neither write nor commit, and nothing of its
// transaction is seen.
func TestZombieIsFencedInCI(t *testing.T) {
	slots.Parallel(t)
	onEachShape(t, func(t *testing.T, c clusterShape) {
		for name, opts := range transactionVersions() {
			t.Run(name, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), testkit.RecoveryTime)
				defer cancel()
				topic := "zombie-" + strings.ReplaceAll(name, " ", "-") + "-" + strconv.Itoa(int(rand.Int32()))
				testkit.CreateTopics(ctx, t, testkit.AdminOf(t, c.bootstrap), 3, c.replicas, nil, topic)
				opts := append([]kgo.Opt{kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic)}, opts...)
				first := testkit.ClientOf(t, c.bootstrap, opts...)
				second := testkit.ClientOf(t, c.bootstrap, opts...)
				produce := func(cl *kgo.Client, value string) error {
					if err := cl.BeginTransaction(); err != nil {
						return err
					}
					return cl.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr()
				}
				if err := produce(first, "zombie"); err != nil {
					t.Fatal(err)
				}
				if err := produce(second, "heir"); err != nil {
					t.Fatal(err)
				}
				err := first.EndTransaction(ctx, kgo.TryCommit)
				if !errors.Is(err, kerr.ProducerFenced) && !errors.Is(err, kerr.InvalidProducerEpoch) {
					t.Fatalf("the first producer's commit: %v", err)
				}
				if err := second.EndTransaction(ctx, kgo.TryCommit); err != nil {
					t.Fatal(err)
				}
				awaitStable(ctx, t, testkit.AdminOf(t, c.bootstrap), topic)
				if got := committedValues(ctx, t, c.bootstrap, topic); !slices.Equal(got, []string{"heir"}) {
					t.Fatalf("committed are %v", got)
				}
			})
		}
	})
}

// TestTransactionVersionIsAFeature: clients go by the finalized level of transaction.version, which can be changed either way.
func TestTransactionVersionIsAFeature(t *testing.T) {
	slots.Parallel(t)
	a := testkit.StartAll(t, testkit.AllOptions{})
	bootstrap := []string{a.Bootstrap}
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RecoveryTime)
	defer cancel()
	adm := testkit.AdminOf(t, bootstrap)
	testkit.CreateTopics(ctx, t, adm, 2, 1, nil, "leveled")
	epochs := func() int16 {
		described, err := adm.DescribeTransactions(ctx, "leveled")
		if err == nil {
			err = described["leveled"].Err
		}
		if err != nil {
			t.Fatal(err)
		}
		return described["leveled"].ProducerEpoch
	}
	for i, level := range []int16{2, 1, 2} {
		if i > 0 {
			setTransactionVersion(ctx, t, bootstrap, level)
		}
		cl := testkit.ClientOf(t, bootstrap, kgo.TransactionalID("leveled"), kgo.DefaultProduceTopic("leveled"))
		var first int16
		for round := range int16(3) {
			if err := cl.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			if err := cl.ProduceSync(ctx, kgo.StringRecord(fmt.Sprintf("%d-%d", level, round))).FirstErr(); err != nil {
				t.Fatal(err)
			}
			if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
				t.Fatal(err)
			}
			awaitStable(ctx, t, adm, "leveled")
			if round == 0 {
				first = epochs()
			}
		}
		want := first
		if level == 2 {
			want += 2
		}
		if got := epochs(); got != want {
			t.Errorf("at level %d the epoch went from %d to %d", level, first, got)
		}
		cl.Close()
	}
	if got := committedValues(ctx, t, bootstrap, "leveled"); len(got) != 9 {
		t.Fatalf("committed are %v", got)
	}
}

// setTransactionVersion raises transaction.version to 2 or lowers it to 1.
func setTransactionVersion(ctx context.Context, t *testing.T, bootstrap []string, level int16) {
	t.Helper()
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis = 10_000
	update := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	update.Feature = "transaction.version"
	update.MaxVersionLevel = level
	update.UpgradeType = 1
	if level < 2 {
		update.UpgradeType = 2 // a safe downgrade
	}
	req.FeatureUpdates = append(req.FeatureUpdates, update)
	resp, err := req.RequestWith(ctx, testkit.ClientOf(t, bootstrap))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		t.Fatalf("transaction.version to %d: %v", level, err)
	}
}

// committedValues reads what read_committed sees of a topic.
func committedValues(ctx context.Context, t *testing.T, bootstrap []string, topic string) []string {
	t.Helper()
	adm := testkit.AdminOf(t, bootstrap)
	ends, err := adm.ListCommittedOffsets(ctx, topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
	left := map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left[o.Partition] = o.Offset
		}
	})
	cl := testkit.ClientOf(t, bootstrap, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.KeepControlRecords())
	var values []string
	for len(left) > 0 {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("what is committed in %s cannot be read to the end, %v is missing", topic, left)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				values = append(values, string(r.Value))
			}
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
		})
	}
	cl.Close()
	return values
}

// TestTransactionsWhileServicesDie kills every kind of process in turn, while sessions read, process and write in transactions, and
// writers commit and abort transactions over several partitions. In the end each input was processed once, and readers have
// seen each committed transaction whole, and nothing of an aborted or an open one. CHANCERY_E2E_ROUNDS=100 makes it a long one (-timeout 0).
func TestTransactionsWhileServicesDie(t *testing.T) {
	slots.Parallel(t)
	for name, opts := range transactionVersions() {
		t.Run(name, func(t *testing.T) {
			slots.Parallel(t)
			properties := testkit.QuickFencing()
			properties["transaction.abort.timed.out.transaction.cleanup.interval.ms"] = "1000"
			p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Properties: properties})
			w := startTransactions(t, p, opts)
			for round := range testkit.NumberFromEnv(t, "CHANCERY_E2E_ROUNDS", 1) {
				for _, process := range []string{
					fmt.Sprintf("storage-%d", round%3+1), fmt.Sprintf("coordinator-%d", round%2+1),
					fmt.Sprintf("gateway-%d", round%2+1), fmt.Sprintf("controller-%d", round%3+1),
				} {
					p.Kill(process)
					w.awaitProgress("the kill of " + process)
					p.Restart(process)
					if strings.HasPrefix(process, "storage") {
						testkit.AwaitInSync(t, w.adm, "ledger")
						testkit.AwaitInSync(t, w.adm, "output")
					}
				}
				// Who was paused comes back in the belief that nothing has changed.
				for _, process := range []string{fmt.Sprintf("coordinator-%d", round%2+1), fmt.Sprintf("storage-%d", round%3+1)} {
					p.Pause(process)
					w.awaitProgress("the pause of " + process)
					p.Resume(process)
					testkit.AwaitInSync(t, w.adm, "ledger")
				}
			}
			w.finish()
		})
	}
}

// transactions is work in transactions.
type transactions struct {
	t       *testing.T
	p       *testkit.Playground
	opts    []kgo.Opt
	adm     *kadm.Client
	stop    context.CancelFunc
	workers errgroup.Group
	// The reader of the ledger goes on until everything has been read.
	stopReading context.CancelFunc
	readers     errgroup.Group

	mu sync.Mutex
	// sessions, writes and relays count the transactions that have ended well.
	sessions, writes, relays int
	ledger                   *ledger
	feeder                   exactlyonce.Feeder
}

type outcome int8

const (
	// open is for a transaction that its writer has not ended, unclear for one of whose end nothing is known.
	open outcome = iota
	unclear
	committed
	aborted
)

const (
	copiedPartitions = 4

	sessionsAtWork = 2
	writersAtWork  = 3
	relaysAtWork   = 2
)

func startTransactions(t *testing.T, p *testkit.Playground, opts []kgo.Opt) *transactions {
	w := &transactions{t: t, p: p, opts: opts, adm: testkit.AdminOf(t, p.Bootstrap), feeder: exactlyonce.Feeder{Topic: "input", Partitions: copiedPartitions}}
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RecoveryTime)
	defer cancel()
	two := map[string]*string{"min.insync.replicas": kadm.StringPtr("2")}
	testkit.CreateTopics(ctx, t, w.adm, copiedPartitions, 3, two, "input", "output")
	testkit.CreateTopics(ctx, t, w.adm, ledgerPartition, 3, two, "ledger")
	var work context.Context
	work, w.stop = context.WithCancel(context.WithoutCancel(t.Context()))
	w.ledger = newLedger(w)
	w.workers.Go(func() error { return w.feed(work) })
	var reading context.Context
	reading, w.stopReading = context.WithCancel(context.WithoutCancel(t.Context()))
	w.readers.Go(func() error { return w.again(reading, func() error { return w.ledger.read(reading, "the reader") }) })
	for n := range sessionsAtWork {
		w.workers.Go(func() error { return w.again(work, func() error { return w.session(work, n) }) })
	}
	for n := range writersAtWork {
		w.workers.Go(func() error {
			return w.again(work, func() error { return w.ledger.write(work, fmt.Sprintf("writer-%d", n)) })
		})
	}
	for n := range relaysAtWork {
		w.workers.Go(func() error {
			return w.again(work, func() error { return w.ledger.relay(work, fmt.Sprintf("relay-%d", n)) })
		})
	}
	t.Cleanup(func() {
		w.stop()
		w.stopReading()
		_ = w.workers.Wait()
		_ = w.readers.Wait()
	})
	w.awaitProgress("the start")
	return w
}

// again recreates a worker after each failure: its client then does not know what became of its last transaction.
func (w *transactions) again(ctx context.Context, work func() error) error {
	for ctx.Err() == nil {
		if err := work(); err != nil && ctx.Err() == nil {
			w.t.Logf("a worker begins again: %v", err)
		}
	}
	return nil
}

func (w *transactions) client(opts ...kgo.Opt) (*kgo.Client, error) {
	return testkit.Dial(w.p.Bootstrap, append(append([]kgo.Opt{kgo.MetadataMinAge(testkit.QuickMetadata)}, w.opts...), opts...)...)
}

// feed writes the input, each record once.
func (w *transactions) feed(ctx context.Context) error {
	cl, err := testkit.Dial(w.p.Bootstrap, kgo.MetadataMinAge(testkit.QuickMetadata), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer cl.Close()
	for testkit.NextTick(ctx, 2*time.Millisecond) {
		if err := w.feeder.Feed(context.WithoutCancel(ctx), cl); err != nil {
			return fmt.Errorf("feed the input: %w", err)
		}
	}
	return nil
}

// session reads the input and writes it to the output, in transactions with its offsets. Every fifth one is aborted.
func (w *transactions) session(ctx context.Context, n int) error {
	opts := append(testkit.ClientOptions(w.p.Bootstrap,
		kgo.MetadataMinAge(testkit.QuickMetadata), kgo.TransactionalID(fmt.Sprintf("session-%d", n)), kgo.ConsumerGroup("processors"),
		kgo.ConsumeTopics("input"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.TransactionTimeout(5*time.Second), kgo.SessionTimeout(6*time.Second),
	), w.opts...)
	s, err := kgo.NewGroupTransactSession(opts...)
	if err != nil {
		return err
	}
	defer s.Close()
	copier := exactlyonce.Copier{Session: s, Output: "output", AbortEvery: 5}
	for ctx.Err() == nil {
		fetches := s.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		done, err := copier.Copy(context.WithoutCancel(ctx), fetches.Records())
		if err != nil && !errors.Is(err, exactlyonce.ErrAborted) {
			return err
		}
		if done {
			w.count(&w.sessions)
		}
	}
	return nil
}

// count counts a transaction that has ended well.
func (w *transactions) count(n *int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	*n++
}

func (w *transactions) counts() (inputs, sessions, writes, relays int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.feeder.Acknowledged()), w.sessions, w.writes, w.relays
}

// awaitProgress waits until everything has gone on.
func (w *transactions) awaitProgress(after string) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), testkit.RecoveryTime)
	defer cancel()
	begin := time.Now()
	inputs, sessions, writes, relays := w.counts()
	defer func() {
		if w.t.Failed() {
			w.explain()
		}
	}()
	wait.Within(ctx, w.t, "progress after "+after, func() (bool, error) {
		i, s, wr, r := w.counts()
		if i > inputs+5 && s > sessions+2 && wr > writes+5 && r > relays+2 {
			return true, nil
		}
		return false, fmt.Errorf("inputs %d to %d, sessions %d to %d, writes %d to %d, relays %d to %d",
			inputs, i, sessions, s, writes, wr, relays, r)
	})
	w.t.Logf("everything goes on %s after %s", time.Since(begin).Round(time.Millisecond), after)
}

// explain logs what is known of the transactions and the group's offsets when the work does not go on.
func (w *transactions) explain() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.t.Context()), 10*time.Second)
	defer cancel()
	listed, err := w.adm.ListTransactions(ctx, nil, nil)
	w.t.Logf("transactions: %v", err)
	for _, x := range listed.Sorted() {
		described, err := w.adm.DescribeTransactions(ctx, x.TxnID)
		w.t.Logf("%+v, %v", described[x.TxnID], err)
	}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = true
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = "processors"
	req.Groups = append(req.Groups, g)
	cl, err := w.client()
	if err != nil {
		return
	}
	defer cl.Close()
	resp, err := req.RequestWith(ctx, cl)
	w.t.Logf("offsets of the group: %+v, %v", resp, err)
	producers, err := w.adm.DescribeProducers(ctx, kadm.TopicsSet{"input": {0: {}}, "output": {0: {}, 1: {}, 2: {}, 3: {}}, "__consumer_offsets": {15: {}}})
	w.t.Logf("producers: %+v, %v", producers, err)
}

// finish ends the work, has what is left of the input processed, and looks at what there is.
func (w *transactions) finish() {
	t := w.t
	t.Helper()
	w.stop()
	if err := w.workers.Wait(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.RecoveryTime)
	defer cancel()
	w.drain(ctx)
	inputs, sessions, writes, relays := w.counts()
	t.Logf("%d inputs, %d transactions of sessions, %d of writers, %d of relays", inputs, sessions, writes, relays)

	var output exactlyonce.Inputs
	for _, value := range committedValues(ctx, t, w.p.Bootstrap, "output") {
		in, err := exactlyonce.ParseResult([]byte(value))
		testkit.Must(t, err)
		output = append(output, in)
	}
	if err := w.feeder.Acknowledged().Judge(output); err != nil {
		t.Errorf("the output: %v", err)
	}
	// The one has read while everything was written, the other reads what there is in the end.
	const again = "who reads again"
	reading, stop := context.WithCancel(ctx)
	w.readers.Go(func() error { return w.ledger.read(reading, again) })
	w.ledger.awaitRead(ctx, t, "the reader")
	w.ledger.awaitRead(ctx, t, again)
	stop()
	w.stopReading()
	if err := w.readers.Wait(); err != nil {
		t.Error(err)
	}
	w.ledger.check(t)
}

// drain waits until the sessions that follow have processed the whole input, and nothing is open.
func (w *transactions) drain(ctx context.Context) {
	w.t.Helper()
	work, stop := context.WithCancel(ctx)
	var last errgroup.Group
	last.Go(func() error { return w.again(work, func() error { return w.session(work, 0) }) })
	inputs := endOffsets(ctx, w.t, w.adm, "input")
	wait.Within(ctx, w.t, "the whole input to be processed", func() (bool, error) {
		got, err := w.adm.FetchOffsets(ctx, "processors")
		if err != nil {
			return false, err
		}
		for p, end := range inputs {
			if o, ok := got.Lookup(p.Topic, p.Index); end > 0 && (!ok || o.At < end) {
				return false, fmt.Errorf("%v is processed to %d of %d", p, o.At, end)
			}
		}
		return true, nil
	})
	stop()
	_ = last.Wait()
	awaitStable(ctx, w.t, w.adm, "output", "ledger")
}

// awaitStable waits until no transaction is open in topics: EndTxn is answered before the markers are written.
func awaitStable(ctx context.Context, t *testing.T, adm *kadm.Client, topics ...string) {
	t.Helper()
	wait.Within(ctx, t, "all transactions to end", func() (bool, error) {
		stable, err := adm.ListCommittedOffsets(ctx, topics...)
		if err != nil {
			return false, err
		}
		ends, err := adm.ListEndOffsets(ctx, topics...)
		if err != nil {
			return false, err
		}
		var open error
		ends.Each(func(o kadm.ListedOffset) {
			if s, ok := stable.Lookup(o.Topic, o.Partition); !ok || s.Offset != o.Offset {
				open = fmt.Errorf("%s-%d is stable to %d of %d", o.Topic, o.Partition, s.Offset, o.Offset)
			}
		})
		return open == nil, open
	})
}
