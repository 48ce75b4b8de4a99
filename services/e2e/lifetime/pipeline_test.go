package lifetime

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit/exactlyonce"
)

const (
	inputTopic       = "input"
	outputTopic      = "output"
	inputPartitions  = 3
	outputPartitions = 2
	pipelineGroup    = "pipeline"
	// memberSession is short, because the group waits that long for the members from before a restore.
	memberSession = 4 * time.Second

	feedInterval    = 400 * time.Millisecond
	hurriedInterval = 2 * time.Millisecond
	trimInterval    = time.Second
	restartPause    = 200 * time.Millisecond
	// Each member aborts one transaction in abortEvery, and the first one leaves and joins again after rejoinAfter.
	abortEvery  = 7
	rejoinAfter = 10 * time.Second
)

// pipeline is an exactly-once application that runs beside all steps. A producer feeds its input. A group with a member in each zone
// copies each record to every partition of its output, and commits the offsets in the same transaction. Like Kafka Streams, it then
// trims the input. Its topics are not mirrored, because a failover keeps no transaction whole; it waits for its site to return.
type pipeline struct {
	site *site
	// stop ends all its clients as a crash would, and waits for them.
	stop func()
	// hurried makes it commit as often as it can.
	hurried atomic.Bool
	feeder  exactlyonce.Feeder

	mu sync.Mutex
	// processed has the offsets that the members have committed since the last start.
	processed [inputPartitions]int64
	commits   int
	// lastError explains why a wait for the pipeline has failed.
	lastError error
}

func startPipeline(s *site) *pipeline {
	l := s.l
	configs := map[string]*string{"min.insync.replicas": new("2"), "retention.ms": new("-1"), "segment.ms": new("5000")}
	for name, partitions := range map[string]int32{inputTopic: inputPartitions, outputTopic: outputPartitions} {
		_, err := kadm.NewClient(s.gateways["a"]).CreateTopic(l.context(), partitions, 3, configs, name)
		l.must("create topic "+name, err)
	}
	if l.has(consumerProtocol) {
		s.mustRun("configs", "set", "group", s.prefix+pipelineGroup, "consumer.session.timeout.ms="+millis(memberSession),
			"consumer.heartbeat.interval.ms=1000")
	}
	p := &pipeline{site: s, feeder: exactlyonce.Feeder{Topic: inputTopic, Partitions: inputPartitions}}
	p.start()
	l.t.Cleanup(func() {
		p.stop()
		l.t.Logf("the pipeline has committed %d transactions", p.commits)
	})
	return p
}

func (p *pipeline) start() {
	s := p.site
	ctx, cancel := context.WithCancel(s.l.t.Context())
	var running sync.WaitGroup
	p.stop = func() {
		cancel()
		running.Wait()
	}
	clear(p.processed[:])
	feeder := s.application(0, append(producerOptions(0), kgo.WithContext(ctx))...)
	running.Go(func() { p.feed(ctx, feeder) })
	if s.l.has(recoverable) {
		// From the end, so that its offsets only grow.
		reader := s.application(2, kgo.WithContext(ctx), kgo.ConsumeTopics(inputTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		running.Go(func() { p.readPlainly(ctx, reader) })
	}
	if s.l.has(trimming) {
		trimmer := s.application(1, kgo.WithContext(ctx))
		running.Go(func() { p.trim(ctx, trimmer) })
	}
	for n := range zones {
		options := append(p.memberOptions(n), kgo.WithContext(ctx))
		running.Go(func() { p.keepMember(ctx, options, n == 0) })
	}
}

// pause spaces out the rounds of a loop, and reports whether it should go on.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

func (p *pipeline) feedPause() time.Duration {
	if p.hurried.Load() {
		return hurriedInterval
	}
	return feedInterval
}

// feed fails the life at the first error: an idempotent producer must outlast every fault.
func (p *pipeline) feed(ctx context.Context, client *kgo.Client) {
	context.AfterFunc(ctx, client.Close) // An idempotent producer does not give up on a batch that it has sent.
	for pause(ctx, p.feedPause()) {
		err := p.feeder.Feed(ctx, client)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			p.site.l.t.Errorf("%s: feed the pipeline: %v", ruleStuck, err)
			return
		}
	}
}

func (p *pipeline) trim(ctx context.Context, client *kgo.Client) {
	defer client.Close()
	for pause(ctx, trimInterval) {
		var offsets kadm.Offsets
		for number, offset := range p.progress() {
			offsets.AddOffset(inputTopic, int32(number), offset, -1)
		}
		// The next round makes up for one that fails, and each check wants the input trimmed.
		deleted, err := kadm.NewClient(client).DeleteRecords(ctx, offsets)
		p.note(errors.Join(err, deleted.Error()))
	}
}

func (p *pipeline) memberOptions(n int) []kgo.Opt {
	s := p.site
	options := slices.Concat(s.clientOptions(s.ZoneBootstrap(zones[n])), producerOptions(n+2), []kgo.Opt{
		kgo.TransactionalID(fmt.Sprint(pipelineGroup, "-", n)), kgo.TransactionTimeout(10 * time.Minute),
		kgo.ConsumerGroup(pipelineGroup), kgo.SessionTimeout(memberSession), kgo.HeartbeatInterval(time.Second),
		kgo.ConsumeTopics(inputTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(2 * time.Second),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
	})
	if s.l.has(consumerProtocol) {
		options = append(options, kgo.Balancers(kgo.StickyBalancer()), kgo.ServerSideBalancer())
	}
	return options
}

// keepMember starts a member again whenever it ends. After an error, that is the only way to learn what became of its transaction.
func (p *pipeline) keepMember(ctx context.Context, options []kgo.Opt, rejoins bool) {
	for pause(ctx, restartPause) {
		err := p.runMember(ctx, options, rejoins)
		if err != nil && ctx.Err() == nil {
			p.note(err)
			p.site.l.excuses.add(excuseMemberFailed)
		}
	}
}

func (p *pipeline) runMember(ctx context.Context, options []kgo.Opt, rejoins bool) error {
	session, err := kgo.NewGroupTransactSession(options...)
	if err != nil {
		return err
	}
	defer session.Close()
	defer context.AfterFunc(ctx, session.Close)()
	// This ends the transaction of the member's predecessor. Until then, nobody gets the offsets that it has pending.
	if _, _, err := session.Client().ProducerID(ctx); err != nil {
		return fmt.Errorf("get a producer id: %w", err)
	}
	began := time.Now()
	copier := exactlyonce.Copier{Session: session, Output: outputTopic, FanOut: outputPartitions, AbortEvery: abortEvery}
	for {
		fetches := session.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read the input: %w", err)
		}
		if err := p.process(ctx, &copier, fetches.Records()); err != nil {
			return err
		}
		if rejoins && time.Since(began) > rejoinAfter && !p.hurried.Load() {
			return nil
		}
	}
}

func (p *pipeline) process(ctx context.Context, copier *exactlyonce.Copier, records []*kgo.Record) error {
	isCommitted, err := copier.Copy(ctx, records)
	if !isCommitted {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.commits++
	for _, r := range records {
		p.processed[r.Partition] = max(p.processed[r.Partition], r.Offset+1)
	}
	return nil
}

func (p *pipeline) progress() [inputPartitions]int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.processed
}

func (p *pipeline) note(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.lastError = fmt.Errorf("the pipeline's last error, at %s: %w", time.Now().Format(time.TimeOnly), err)
	}
}

func (p *pipeline) explain(err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return errors.Join(err, p.lastError)
}
