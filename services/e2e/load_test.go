package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/testkit"
)

const (
	// loadTopicPartitions is the number of partitions that a load goes to.
	loadTopicPartitions = 6
	// loadProducers is how many producers a load has.
	loadProducers = 3
	// loadWindow is how many records of a producer are under way at once.
	loadWindow = 200
	// loadBurst is how many records a producer sends at a time. Bursts keep several requests in flight at a low rate.
	loadBurst = 20
)

// load is idempotent producers with acks=all and a group of two members, who work while parts of the cluster die.
type load struct {
	t       *testing.T
	adm     *kadm.Client
	topic   string
	group   string
	history *clients.History
	// grouped is what the group's members have read.
	grouped *clients.History
	// log takes what the clients say.
	log     *slog.Logger
	stop    context.CancelFunc
	workers errgroup.Group
	sources []clients.Source
	options loadOptions
	// plain is what producers without idempotence wrote, tailed what one reader has read of all, without a group.
	plain, tailed *clients.History
	// errs are the failures of single records, which clients report when they cannot know the outcome.
	mu   sync.Mutex
	errs []error
}

// loadOptions say what a load does beside the rest.
type loadOptions struct {
	// perSecond is how many records each producer writes; 0 for CHANCERY_E2E_RATE.
	perSecond int
	// plain adds producers without idempotence on a topic of their own, tail a reader without a group.
	plain, tail bool
	// undisturbed says that no fault will make a client retry. Producers without idempotence then keep several requests in flight,
	// and nothing of theirs may be doubled or reordered.
	undisturbed bool
	// zoned keeps each producer with the gateway of one zone, so that most of its leaders are in others.
	zoned bool
	// withoutRelay keeps the topics off the relay, whatever the cluster's default is.
	withoutRelay bool
}

func (o loadOptions) topicConfigs() map[string]*string {
	configs := map[string]*string{"min.insync.replicas": new("2")}
	if o.withoutRelay {
		configs["relay.enable"] = new("false")
	}
	return configs
}

// startLoad makes a topic with three replicas, of which two must be in sync, and starts the work on it.
func startLoad(t *testing.T, p *testkit.Playground, name string, options ...loadOptions) *load {
	t.Helper()
	l := &load{t: t, adm: testkit.AdminOf(t, p.Bootstrap), topic: name, group: name + "-readers", history: clients.NewHistory(), grouped: clients.NewHistory(), log: testkit.Logger(t)}
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RecoveryTime)
	defer cancel()
	for _, o := range options {
		l.options = o
	}
	testkit.CreateTopics(ctx, t, l.adm, loadTopicPartitions, 3, l.options.topicConfigs(), l.topic)

	if l.options.perSecond == 0 {
		l.options.perSecond = testkit.NumberFromEnv(t, "CHANCERY_E2E_RATE", 400)
	}
	workCtx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	l.stop = stop
	t.Cleanup(stop)
	for i := range loadProducers {
		s := clients.Source{Topic: l.topic, Producer: i, Keys: 20}
		l.sources = append(l.sources, s)
		l.history.Add(s)
		l.grouped.Add(s)
		l.workers.Go(func() error { return l.produce(workCtx, p.Bootstrap, s) })
	}
	for number := range 2 {
		l.workers.Go(func() error { return l.consume(workCtx, p.Bootstrap, number) })
	}
	if l.options.plain {
		l.startPlain(ctx, workCtx, p.Bootstrap)
	}
	if l.options.tail {
		l.tailed = clients.NewHistory()
		for _, s := range l.sources {
			l.tailed.Add(s)
		}
		l.workers.Go(func() error { return l.tail(workCtx, p.Bootstrap) })
	}
	l.awaitProgress("the start")
	return l
}

// producerView decides which gateways a producer is shown.
func (l *load) producerView(number int) []kgo.Opt {
	if l.options.zoned {
		return append(foldedView(number), kgo.ClientID(fmt.Sprintf("producer,zone=%c", 'a'+number%3)))
	}
	return foldedView(number)
}

func (l *load) produce(ctx context.Context, bootstrap []string, s clients.Source) error {
	cl, err := testkit.Dial(bootstrap, append(l.producerView(s.Producer), kgo.ProducerLinger(time.Millisecond), kgo.RecordDeliveryTimeout(2*testkit.RecoveryTime),
		kgo.MetadataMinAge(testkit.QuickMetadata), kgo.ProduceRequestTimeout(5*time.Second), kgo.RequestTimeoutOverhead(5*time.Second), kgo.WithLogger(clientLog{l.log.With("producer", s.Producer)}))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	window := make(chan struct{}, loadWindow)
	pace := time.NewTicker(loadBurst * time.Second / time.Duration(l.options.perSecond))
	defer pace.Stop()
	for seq := 0; ; seq++ {
		select {
		case window <- struct{}{}:
			if seq%loadBurst == 0 {
				<-pace.C
			}
		case <-ctx.Done():
			flushCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), testkit.RecoveryTime)
			defer cancel()
			return cl.Flush(flushCtx)
		}
		l.history.Sending(s, seq+1)
		l.grouped.Sending(s, seq+1)
		record := &kgo.Record{Topic: s.Topic, Key: s.Key(seq), Value: s.Value(seq)}
		cl.Produce(context.WithoutCancel(ctx), record, func(r *kgo.Record, err error) {
			<-window
			if err != nil {
				l.mu.Lock()
				l.errs = append(l.errs, fmt.Errorf("record %d of producer %d: %w", seq, s.Producer, err))
				l.mu.Unlock()
				return
			}
			l.history.Acked(s, seq, clients.Position{Partition: r.Partition, Offset: r.Offset})
			l.grouped.Acked(s, seq, clients.Position{Partition: r.Partition, Offset: r.Offset})
		})
	}
}

func (l *load) consume(ctx context.Context, bootstrap []string, number int) error {
	cl, err := testkit.Dial(bootstrap, append(foldedView(number), kgo.ConsumerGroup(l.group),
		kgo.ConsumeTopics(l.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.MetadataMinAge(testkit.QuickMetadata), kgo.AutoCommitInterval(200*time.Millisecond), kgo.HeartbeatInterval(500*time.Millisecond), kgo.WithLogger(clientLog{l.log.With("member", number)}))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	for {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		// Errors of fetches are what the faults are about; the client goes on by itself.
		fetches.EachRecord(func(r *kgo.Record) {
			l.grouped.Read(clients.Consumed{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Key: r.Key, Value: r.Value})
		})
	}
}

// clientLog takes the log of a client.
type clientLog struct{ log *slog.Logger }

// Level is part of kgo.Logger.
func (clientLog) Level() kgo.LogLevel { return kgo.LogLevelInfo }

// Log is part of kgo.Logger.
func (c clientLog) Log(level kgo.LogLevel, message string, keyValues ...any) {
	c.log.Info(message, append([]any{"severity", level.String()}, keyValues...)...)
}

// progressRecords is how many records must be acknowledged, and read, for work to count as going on.
const progressRecords = 300

// awaitProgress waits until both the producers and the group have done more since now, and tells how long each took.
func (l *load) awaitProgress(after string) {
	l.t.Helper()
	begin := time.Now()
	acks0, _, _ := l.history.Counts()
	_, reads0, _ := l.grouped.Counts()
	timer := time.NewTimer(testkit.RecoveryTime)
	defer timer.Stop()
	var acksAfter, readsAfter time.Duration
	for {
		acks, _, moved := l.history.Counts()
		_, reads, read := l.grouped.Counts()
		if acks >= acks0+progressRecords && acksAfter == 0 {
			acksAfter = time.Since(begin)
		}
		if reads >= reads0+progressRecords && readsAfter == 0 {
			readsAfter = time.Since(begin)
		}
		if acksAfter > 0 && readsAfter > 0 {
			l.t.Logf("after %s: writing goes on in %s, reading in %s", after, acksAfter.Round(time.Millisecond), readsAfter.Round(time.Millisecond))
			return
		}
		select {
		case <-moved:
		case <-read:
		case <-timer.C:
			l.t.Fatalf("%s after %s only %d records were acknowledged and %d read", testkit.RecoveryTime, after, acks-acks0, reads-reads0)
		}
	}
}

// finish ends the work, reads everything, and holds the cluster to its promises.
func (l *load) finish(bootstrap []string) {
	l.t.Helper()
	// The idle connections of the old admin client may lead to gateways that have since been stopped.
	l.adm = testkit.AdminOf(l.t, bootstrap)
	l.stop()
	if err := l.workers.Wait(); err != nil {
		l.t.Errorf("the load: %v", err)
	}
	// The time for reading begins only now, because a consumer that is closed during a rebalance may wait out its own timeouts.
	ctx, cancel := context.WithTimeout(l.t.Context(), 2*testkit.RecoveryTime)
	defer cancel()
	// A producer with a sequence number gets through a fault of this kind without an error.
	if err := errors.Join(l.errs...); err != nil {
		l.t.Errorf("%d records failed: %.2000s", len(l.errs), err.Error())
	}
	total := int64(0)
	for _, end := range endOffsets(ctx, l.t, l.adm, l.topic) {
		total += end
	}
	reads := int64(0)
	err := clients.Franz{}.ReadAll(ctx, bootstrap, []string{l.topic}, loadTopicPartitions, func(r clients.Consumed) bool {
		l.history.Read(r)
		reads++
		return reads < total
	})
	if err != nil {
		l.t.Errorf("read everything: %v", err)
	}
	l.history.MustHold(l.t, clients.Rules{})
	l.finishOthers(ctx, bootstrap)
	acks, _, _ := l.history.Counts()
	l.t.Logf("%d records acknowledged, %d in the log", acks, total)
	l.checkGroup(ctx)
}

// checkGroup sees to it that the group has skipped nothing below what it has committed.
func (l *load) checkGroup(ctx context.Context) {
	l.t.Helper()
	committed, err := l.adm.FetchOffsets(ctx, l.group)
	if err != nil {
		l.t.Errorf("fetch offsets: %v", err)
		return
	}
	read := map[clients.Place]bool{}
	for _, r := range l.grouped.Reads {
		read[clients.Place{Partition: clients.Partition{Topic: r.Topic, Index: r.Partition}, Offset: r.Offset}] = true
	}
	committed.Each(func(o kadm.OffsetResponse) {
		for offset := range o.At {
			if at := (clients.Place{Partition: clients.Partition{Topic: o.Topic, Index: o.Partition}, Offset: offset}); !read[at] {
				l.t.Errorf("%s: the group has committed %d and never read offset %d", at.Partition, o.At, offset)
				return
			}
		}
	})
}
