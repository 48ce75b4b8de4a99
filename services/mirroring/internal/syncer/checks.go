package syncer

import (
	"context"
	"errors"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka/mirror"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/lib/reportrpc"
)

const (
	// answerTime lets an answer reach the gateway before that gives up.
	answerTime = reportrpc.Timeout - time.Second/2
	// abandonTime ends a check for which nobody asks any more.
	abandonTime = 2 * reportrpc.Timeout
	maxChecks   = 16
)

// checks are the dry runs in progress, by link. One of a distant or busy source takes longer than a report may, so its client asks
// again until it has ended.
type checks struct {
	mu      sync.Mutex
	byLink  map[string]*check
	stopped bool
	running sync.WaitGroup
}

type check struct {
	cancel  context.CancelFunc
	abandon *time.Timer
	// done is closed when round and err are set.
	done  chan struct{}
	round report.Round
	err   error
}

// join returns the check with a key, which it starts if there is none.
func (all *checks) join(key string, run func(context.Context) (report.Round, error)) (*check, error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if c := all.byLink[key]; c != nil {
		c.abandon.Reset(abandonTime)
		return c, nil
	}
	if all.stopped || len(all.byLink) >= maxChecks {
		return nil, errors.New("the mirroring instance is stopping, or busy with other checks; try again")
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &check{cancel: cancel, done: make(chan struct{})}
	c.abandon = time.AfterFunc(abandonTime, func() { all.drop(key, c) })
	all.byLink[key] = c
	all.running.Go(func() {
		defer close(c.done)
		c.round, c.err = run(ctx)
	})
	return c, nil
}

func (all *checks) drop(key string, c *check) {
	all.mu.Lock()
	defer all.mu.Unlock()
	c.abandon.Stop()
	c.cancel()
	if all.byLink[key] == c {
		delete(all.byLink, key)
	}
}

func (all *checks) stop() {
	all.mu.Lock()
	all.stopped = true
	for _, c := range all.byLink {
		c.abandon.Stop()
		c.cancel()
	}
	all.mu.Unlock()
	all.running.Wait()
}

// proposed returns a worker for dry runs of a query's link.
func (s *Syncer) proposed(q report.Query) (*worker, error) {
	if q.ProposedLink == nil {
		return nil, errors.New("there is no link to check")
	}
	link := *q.ProposedLink
	if link.Prefix = ""; link.Tenant != "" {
		t := s.cluster.Metadata.Image().Tenants().Named(link.Tenant)
		if t == nil {
			return nil, errors.New("the mirroring instance does not know the tenant yet")
		}
		link.Prefix = t.Prefix
	}
	w := newWorker(s, &link)
	w.home.dry = true
	return w, nil
}

func unusable[T any](err error) report.Result[T] {
	return report.Result[T]{Missing: []string{"The source cannot be used: " + err.Error() + "."}}
}

func (s *Syncer) check(ctx context.Context, q report.Query) report.Result[report.Round] {
	w, err := s.proposed(q)
	if err != nil {
		return unusable[report.Round](err)
	}
	key := mirror.Encode(w.first)
	c, err := s.checks.join(key, w.dryRun)
	if err != nil {
		return unusable[report.Round](err)
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	select {
	case <-c.done:
		s.checks.drop(key, c)
	case <-ctx.Done():
		return report.Result[report.Round]{Rows: []report.Round{{Link: w.first.Name, Unfinished: true}}}
	}
	if c.err != nil {
		return unusable[report.Round](c.err)
	}
	return report.Result[report.Round]{Rows: []report.Round{c.round}}
}

func (s *Syncer) preview(ctx context.Context, q report.Query) report.Result[report.SourceTopic] {
	w, err := s.proposed(q)
	if err != nil {
		return unusable[report.SourceTopic](err)
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	defer w.disconnect()
	_, round, err := w.tryTopics(ctx, reasons{})
	if err != nil {
		return unusable[report.SourceTopic](err)
	}
	return report.Result[report.SourceTopic]{Rows: round.Topics}
}
