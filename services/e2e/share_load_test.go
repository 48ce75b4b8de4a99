package e2e_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/testkit"
)

const (
	queuePartitions = 3
	queueLimit      = 3
	queueLock       = 3 * time.Second
	// clockSlack covers the time between an event in a client and the test's look at the clock.
	clockSlack = 500 * time.Millisecond
)

// queueLoad produces numbered records and has share consumers accept, release and reject them at random.
type queueLoad struct {
	t         *testing.T
	bootstrap []string
	adm       *kadm.Client
	// name is that of the topic and of the group.
	name  string
	began time.Time

	ctx           context.Context
	stop          context.CancelFunc
	running       sync.WaitGroup
	stopProducing func()
	// deaths makes the next consumer that holds records die; with true its connections stay open.
	deaths          chan bool
	killFrozen      atomic.Pointer[context.CancelFunc]
	confirmed       [queuePartitions]atomic.Int64
	deadLettersRead atomic.Int64

	mu   sync.Mutex
	jobs map[string]*queuedJob
}

func startQueueLoad(t *testing.T, c clusterShape, name string) *queueLoad {
	l := &queueLoad{t: t, bootstrap: c.bootstrap, adm: testkit.AdminOf(t, c.bootstrap), name: name, began: time.Now(), deaths: make(chan bool), jobs: map[string]*queuedJob{}}
	l.ctx, l.stop = context.WithCancel(t.Context())
	testkit.CreateTopics(l.ctx, t, l.adm, queuePartitions, c.replicas, nil, name)
	testkit.CreateTopics(l.ctx, t, l.adm, 1, c.replicas, map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, "dlq."+name)
	configureGroup(t, c.bootstrap, name, "share.auto.offset.reset=earliest", fmt.Sprint("share.delivery.count.limit=", queueLimit),
		fmt.Sprint("share.record.lock.duration.ms=", queueLock.Milliseconds()),
		"errors.deadletterqueue.topic.name=dlq."+name, "errors.deadletterqueue.copy.record.enable=true")
	producer := testkit.ClientOf(t, c.bootstrap, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
	letters := testkit.ClientOf(t, c.bootstrap, kgo.ConsumeTopics("dlq."+name), kgo.MetadataMinAge(100*time.Millisecond))
	t.Cleanup(l.running.Wait)
	producing, cancel := context.WithCancel(l.ctx)
	flushed := make(chan struct{})
	l.stopProducing = func() { cancel(); <-flushed }
	l.running.Go(func() { l.produce(producing, producer); close(flushed) })
	l.running.Go(func() { l.readDeadLetters(letters) })
	return l
}

func (l *queueLoad) now() time.Duration { return time.Since(l.began) }

func (l *queueLoad) note(r *kgo.Record, change func(*queuedJob)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.jobs[string(r.Value)] == nil {
		l.jobs[string(r.Value)] = &queuedJob{}
	}
	change(l.jobs[string(r.Value)])
}

func (l *queueLoad) produce(producing context.Context, cl *kgo.Client) {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for n := 0; producing.Err() == nil; <-tick.C {
		for range 12 {
			n++
			r := &kgo.Record{Topic: l.name, Value: []byte(strconv.Itoa(n))}
			l.note(r, func(j *queuedJob) { j.sent = true })
			cl.Produce(l.ctx, r, func(r *kgo.Record, err error) {
				l.note(r, func(j *queuedJob) { j.produced = err == nil })
			})
		}
	}
	cl.Flush(l.ctx)
}

func (l *queueLoad) readDeadLetters(cl *kgo.Client) {
	for l.ctx.Err() == nil {
		cl.PollFetches(l.ctx).EachRecord(func(r *kgo.Record) {
			count, _ := strconv.ParseInt(recordHeader(r, "__dlq.errors.delivery.count"), 10, 32)
			letter := deadLetter{int32(count), strings.Contains(recordHeader(r, "__dlq.errors.message"), "rejected"), l.now()}
			l.note(r, func(j *queuedJob) { j.letters = append(j.letters, letter) })
			l.deadLettersRead.Store(r.Offset + 1)
		})
	}
}

// queueWorker observes one share consumer.
type queueWorker struct {
	alive context.Context

	mu      sync.Mutex
	fetches []fetchTime
	// confirmed says for each partition with a result whether all acknowledgements since the last poll succeeded.
	confirmed map[int32]bool
}

type fetchTime struct{ sent, answered time.Time }

// OnBrokerConnect breaks the consumer's connections when it dies, as those of a killed process do.
func (w *queueWorker) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, conn net.Conn, _ error) {
	if conn != nil {
		context.AfterFunc(w.alive, func() { conn.Close() })
	}
}

func (w *queueWorker) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if now := time.Now(); key == kmsg.ShareFetch.Int16() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.fetches = slices.DeleteFunc(w.fetches, func(f fetchTime) bool { return now.Sub(f.answered) > testkit.RecoveryTime })
		w.fetches = append(w.fetches, fetchTime{now.Add(-e.DurationE2E()), now})
	}
}

func (w *queueWorker) onAcks(_ *kgo.Client, results kgo.ShareAckResults) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range results {
		ok, seen := w.confirmed[r.Partition]
		w.confirmed[r.Partition] = r.Err == nil && (ok || !seen)
	}
}

// askedAt returns when the earliest fetch that may have brought a record was sent.
func (w *queueWorker) askedAt(r *kgo.Record) time.Time {
	arrived := r.AcquisitionDeadline().Add(-queueLock - clockSlack)
	asked := arrived
	for _, f := range w.fetches {
		if f.answered.After(arrived) && f.sent.Before(asked) {
			asked = f.sent
		}
	}
	return asked
}

// startWorker runs a consumer, and another in its place when it dies.
func (l *queueLoad) startWorker() {
	alive, kill := context.WithCancel(l.ctx)
	w := &queueWorker{alive: alive, confirmed: map[int32]bool{}}
	cl, err := testkit.Dial(l.bootstrap, shareOptions(l.name, l.name, kgo.WithHooks(w), kgo.ShareAckCallback(w.onAcks),
		kgo.WithContext(alive), kgo.ShareMaxRecords(100), kgo.RequestTimeoutOverhead(3*time.Second))...)
	if err != nil {
		kill()
		l.t.Errorf("create a share consumer: %v", err)
		return
	}
	l.running.Go(func() {
		defer cl.Close()
		defer kill()
		for l.ctx.Err() == nil {
			records := cl.PollFetches(l.ctx).Records()
			if len(records) == 0 {
				continue
			}
			select {
			case frozen := <-l.deaths:
				l.record(w, records, make([]kgo.AckStatus, len(records)), l.now())
				l.startWorker()
				if frozen {
					l.freeze(alive, kill)
				}
				return
			default:
				l.work(w, cl, records)
			}
		}
	})
}

// freeze blocks a consumer until the next one freezes. It goes on sending heartbeats, and so keeps its partitions. Each partition has
// two members, as in Kafka, so two frozen ones could have one to themselves.
func (l *queueLoad) freeze(alive context.Context, kill context.CancelFunc) {
	if previous := l.killFrozen.Swap(&kill); previous != nil {
		(*previous)()
	}
	<-alive.Done()
}

func (l *queueLoad) work(w *queueWorker, cl *kgo.Client, records []*kgo.Record) {
	received := l.now()
	outcomes := make([]kgo.AckStatus, len(records))
	for i, r := range records {
		switch n := rand.IntN(100); {
		case n < 5:
			outcomes[i] = kgo.AckReject
		case n < 15*int(r.DeliveryCount()):
			outcomes[i] = kgo.AckRelease
		default:
			outcomes[i] = kgo.AckAccept
		}
		r.Ack(outcomes[i])
	}
	cl.FlushAcks(l.ctx)
	l.record(w, records, outcomes, received)
}

func (l *queueLoad) record(w *queueWorker, records []*kgo.Record, outcomes []kgo.AckStatus, received time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, r := range records {
		d := shareDelivery{count: r.DeliveryCount(), asked: w.askedAt(r).Sub(l.began), received: received, outcome: outcomes[i]}
		if d.outcome != abandoned && w.confirmed[r.Partition] {
			d.confirmed = l.now()
			l.confirmed[r.Partition].Add(1)
		}
		l.note(r, func(j *queuedJob) { j.deliveries = append(j.deliveries, d) })
	}
	clear(w.confirmed)
}

// awaitProgress waits for more confirmed acknowledgements on every partition.
func (l *queueLoad) awaitProgress(after string) {
	l.t.Helper()
	var goal [queuePartitions]int64
	for p := range goal {
		goal[p] = l.confirmed[p].Load() + 50
	}
	for p := range goal {
		awaitWithin(l.t, fmt.Sprintf("acknowledgements on partition %d after %s", p, after), func(context.Context) (bool, error) {
			return l.confirmed[p].Load() >= goal[p], nil
		})
	}
}

// finish drains the queue, and returns the histories of the offending records by violation.
func (l *queueLoad) finish() map[string][]string {
	l.stopProducing()
	awaitShareLag(l.t, l.adm, l.name, 0)
	end := endOffsets(l.ctx, l.t, l.adm, "dlq."+l.name)[clients.Partition{Topic: "dlq." + l.name, Index: 0}]
	awaitWithin(l.t, "all dead letters to be read", func(context.Context) (bool, error) { return l.deadLettersRead.Load() >= end, nil })
	l.stop()
	l.running.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	found := map[string][]string{}
	deliveries := 0
	longestHold := time.Duration(0)
	for value, j := range l.jobs {
		for _, v := range j.violations(queueLimit) {
			found[v] = append(found[v], fmt.Sprintf("record %q: %+v", value, *j))
		}
		for _, d := range j.deliveries {
			deliveries++
			longestHold = max(longestHold, j.heldFor(d))
		}
	}
	l.t.Logf("%d records, %d deliveries, %d dead letters; a dead consumer held a record for at most %s", len(l.jobs), deliveries, end, longestHold)
	return found
}
