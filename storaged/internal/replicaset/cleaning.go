package replicaset

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/storaged/internal/cleaner"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// newCleaner creates the cleaner of the node's logs. It is started with the other tasks.
func newCleaner(s *Set) *cleaner.Cleaner {
	return cleaner.New(cleaner.Options{
		Clock: s.o.Clock,
		Targets: func() []cleaner.Target {
			var out []cleaner.Target
			damaged := s.damagedReplicas()
			for _, r := range s.All() {
				if _, postponed := s.postponed.Load(r); !postponed && r.Log() != nil && !r.View().Failed && !r.Disk().Hung && !slices.Contains(damaged, r) {
					out = append(out, r)
				}
			}
			return out
		},
		Attend:  func(t cleaner.Target, work func()) bool { return onDisk(t.(*replica.Replica).Dir(), work) },
		Cleaned: func(cleaner.Target) { s.write(&s.checkpoints.cleanerOffsets) },
		Failed:  func(t cleaner.Target, err error) { s.cleaningFailed(t.(*replica.Replica), err) },
		Codecs:  s.env.Codecs,
		Logger:  s.o.Logger,
	})
}

// cleanerConfig is the cleaner's settings as they are now.
func cleanerConfig(c *configdef.Node) cleaner.Config {
	return cleaner.Config{
		Threads:           configdef.LogCleanerThreads.Of(c),
		DedupeBufferBytes: configdef.LogCleanerDedupeBufferSize.Of(c),
		LoadFactor:        configdef.LogCleanerIOBufferLoadFactor.Of(c),
		IOBufferBytes:     configdef.LogCleanerIOBufferSize.Of(c),
		MaxBytesPerSecond: configdef.LogCleanerIOMaxBytesPerSecond.Of(c),
		Backoff:           configdef.LogCleanerBackoffMs.Duration(c),
	}
}

// reconfigureCleaner lets the cleaner continue with new settings, if they are different.
func (s *Set) reconfigureCleaner(before, now *configdef.Node) {
	if next := cleanerConfig(now); configdef.LogCleanerEnable.Of(s.o.Static) && next != cleanerConfig(before) {
		s.cleaner.Start(next)
	}
}

// CleanerMetrics returns the log cleaner's metrics.
func (s *Set) CleanerMetrics() cleaner.Metrics {
	m := s.cleaner.Metrics()
	for _, d := range s.dirs.All() {
		m.UncleanablePartitions[d.Path()] += 0 // each directory has its count, even when it is 0
	}
	return m
}
