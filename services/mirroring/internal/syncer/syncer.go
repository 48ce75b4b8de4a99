// Package syncer does everything for a link except copying records: it creates the mirror topics, lets configs, group offsets, ACLs
// and quotas follow, and drives promotions and failovers to their end.
//
// It owns one connection to each source. It must never rely on being a link's only instance, or on what it has in memory: every
// step can be repeated, and begins from the metadata. The decisions are in package plan.
package syncer

import (
	"context"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/mirroring/internal/jobs"
	"chancery.example/chancery.git/services/mirroring/internal/local"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

const (
	// stepTimeout bounds one step of a round, so that a broker that does not answer holds up the others only so long.
	stepTimeout = 15 * time.Second
	// fastPoll is the shortest pause between two attempts.
	fastPoll = 50 * time.Millisecond
)

type settings struct {
	interval, configsInterval time.Duration
	offsetsMaxWait            time.Duration
	// quiet and abortAfter are those of plan.Promotions. watch is how long a source is watched after a promotion.
	quiet, abortAfter, watch time.Duration
}

// Syncer serves the links that this instance owns.
type Syncer struct {
	cluster  *local.Cluster
	settings settings
	open     func(*mirror.Link) (connection, error)
	// checks are the dry runs in progress, by link.
	checks *jobs.Set[string, report.Round]

	mu      sync.Mutex
	workers map[string]*worker
}

// New creates a syncer, which does nothing until it runs.
func New(cluster *local.Cluster) *Syncer {
	node := cluster.Node
	open := func(link *mirror.Link) (connection, error) {
		return openClient(configdef.MirroringCredentialsDir.Of(node), link)
	}
	checks := jobs.New[string, report.Round](abandonTime, maxChecks)
	return &Syncer{cluster: cluster, open: open, workers: map[string]*worker{}, checks: checks, settings: settings{
		interval:        configdef.MirroringSyncIntervalMs.Duration(node),
		configsInterval: configdef.MirroringConfigsIntervalMs.Duration(node),
		offsetsMaxWait:  configdef.MirroringOffsetsMaxWaitMs.Duration(node),
		quiet:           configdef.MirroringPromotionQuietMs.Duration(node),
		abortAfter:      configdef.MirroringPromotionAbortMs.Duration(node),
		watch:           configdef.MirroringPromotionWatchMs.Duration(node),
	}}
}

// Run works until the context ends.
func (s *Syncer) Run(ctx context.Context) {
	// A publisher runs before Image shows its image, so the offset is passed on and awaited.
	changed := make(chan int64, 1)
	s.cluster.Metadata.Subscribe(metadata.PublisherFunc(func(_ context.Context, delta *metadata.Delta, image *metadata.Image) {
		if image.Mirrors() == nil && delta.Base().Mirrors() == nil {
			return
		}
		select {
		case <-changed:
		default:
		}
		changed <- image.Offset()
	}))
	var running sync.WaitGroup
	defer running.Wait()
	defer s.checks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case offset := <-changed:
			if s.cluster.Metadata.Await(ctx, offset) == nil {
				s.assign(ctx, &running)
			}
		}
	}
}

// assign gives each link of this instance a worker, and tells the workers that the metadata has changed.
func (s *Syncer) assign(ctx context.Context, running *sync.WaitGroup) {
	image := s.cluster.Metadata.Image()
	live := source.Live(image)
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, w := range s.workers {
		if link := image.Mirrors().Link(name); link == nil || live.LinkOwner(name) != s.cluster.ID || !sameEndpoints(link, w.first) {
			w.cancel()
			delete(s.workers, name)
		}
	}
	for _, link := range metadata.ActiveLinks(image) {
		if live.LinkOwner(link.Name) != s.cluster.ID {
			continue
		}
		if s.workers[link.Name] == nil {
			running.Go(func() { s.warnOfUnusedCredentials(link) }) // No file is read under the lock.
			s.workers[link.Name] = startWorker(ctx, s, link, running)
		}
		s.workers[link.Name].notify(image)
	}
}

func sameEndpoints(a, b *mirror.Link) bool {
	return slices.Equal(a.Source, b.Source) && a.Credentials == b.Credentials && a.Prefix == b.Prefix
}

// signal wakes one goroutine. Several sends before it looks count as one.
type signal chan struct{}

func (s signal) send() { lifecycle.Wake(s) }

// wait returns after a pause or a send, and reports whether the context is still live.
func (s signal) wait(ctx context.Context, pause time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-s:
	case <-time.After(pause):
	}
	return ctx.Err() == nil
}

// pollAfter is the pause for something that has been waited for since a time: short at first, and never above a limit.
func pollAfter(since time.Time, limit time.Duration) time.Duration {
	return min(max(time.Since(since)/10, fastPoll), limit)
}

func (s *Syncer) warnOfUnusedCredentials(link *mirror.Link) {
	unused := source.UnusedCredentials(configdef.MirroringCredentialsDir.Of(s.cluster.Node), link)
	if len(unused) > 0 {
		s.cluster.Logger.Warn("ignoring properties in a link's credentials", "link", link.Name, "properties", unused)
	}
}
