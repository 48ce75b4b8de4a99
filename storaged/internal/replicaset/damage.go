package replicaset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/scrub"
)

// This file connects the scrubbers to the replicas, to other nodes and to the remote tier.

const (
	// peerTimeout and tierTimeout bound one read of a repair.
	peerTimeout, tierTimeout = 10 * time.Second, time.Minute
	tierChunkBytes           = 1 << 20
	tierName                 = "the remote tier"
)

// scrubbers has one scrubber for each directory. It does not change after Start.
type scrubbers struct {
	byDir  map[*logdir.Dir]*scrub.Scrubber
	done   map[*logdir.Dir]chan struct{}
	cancel context.CancelFunc
}

func (s *Set) startScrubbers() {
	ctx, cancel := context.WithCancel(context.Background())
	s.scrubbers = scrubbers{byDir: map[*logdir.Dir]*scrub.Scrubber{}, done: map[*logdir.Dir]chan struct{}{}, cancel: cancel}
	for _, d := range s.dirs.Online() {
		scrubber := scrub.New(scrub.Options{
			Dir: d, FS: s.diskOf(d, never), Copies: s.copiesOf, Config: s.Config, Logger: s.o.Logger,
			Ready:    func() bool { return s.Ready() == nil },
			Replicas: func() []*replica.Replica { return byDir(s.All())[d] },
			Hosts:    func(r *replica.Replica) bool { return s.hosts(r) && r.Dir() == d },
			Failed:   func(err error) { s.LogFailed(d, err) },
		})
		s.scrubbers.byDir[d] = scrubber
		s.scrubbers.done[d] = inBackground(func() { scrubber.Run(ctx) })
	}
}

func (s *Set) stopScrubbers() {
	s.scrubbers.cancel()
	for d, done := range s.scrubbers.done {
		awaitUnless(done, func() bool { return hangs(d) })
	}
}

// Scrubber returns the scrubber of an online directory. It must not precede Start.
func (s *Set) Scrubber(d *logdir.Dir) *scrub.Scrubber { return s.scrubbers.byDir[d] }

// suspect is called by a log that has run into damage.
func (s *Set) suspect(k kafka.TopicIDPartition, d *logdir.Dir, baseOffset int64) {
	if r := s.Lookup(k); r != nil {
		s.Scrubber(d).Suspect(r, baseOffset)
	}
}

// Damage returns what the replicas cannot read.
func (s *Set) Damage() (out []scrub.Finding) {
	if !s.started.Load() {
		return nil
	}
	for _, d := range s.dirs.Online() {
		out = append(out, s.Scrubber(d).Findings()...)
	}
	return out
}

func (s *Set) damagedReplicas() (out []*replica.Replica) {
	for _, f := range s.Damage() {
		out = append(out, f.Replica)
	}
	return slices.Compact(out)
}

// Damaged describes the damage; nil if there is none. The text is shown to anonymous probes, so it names no topics.
func (s *Set) Damaged() error {
	if !s.started.Load() {
		return nil
	}
	var errs []error
	for _, d := range s.dirs.Online() {
		findings := s.Scrubber(d).Findings()
		outlook := "they are being restored"
		if slices.ContainsFunc(findings, func(f scrub.Finding) bool { return f.NoCopy }) {
			outlook = "no intact copy of some was found"
		}
		if len(findings) > 0 {
			errs = append(errs, fmt.Errorf("log directory %s has damaged records: %s; see docs/runbooks/damaged-records.md", d.Path(), outlook))
		}
	}
	return errors.Join(errs...)
}

// copiesOf lists where a repair may find a replica's records, the best first: the leader, the ISR, the other replicas, the remote tier.
func (s *Set) copiesOf(r *replica.Replica) (copies []scrub.Copy) {
	if p := s.Newest().Partition(r.Key().TopicID, r.Key().Partition); p != nil {
		listed := []int32{s.o.ID}
		for _, id := range slices.Concat([]int32{p.Leader}, p.ISR, p.Replicas) {
			if slices.Contains(p.Replicas, id) && !slices.Contains(listed, id) {
				peer := s.peerCopy(id, r.Key())
				peer.Behind = !slices.Contains(p.ISR, id)
				listed = append(listed, id)
				copies = append(copies, peer)
			}
		}
	}
	if r.Tiered() && s.o.Tiering != nil {
		copies = append(copies, s.tierCopy(r))
	}
	return copies
}

func (s *Set) peerCopy(id int32, k kafka.TopicIDPartition) scrub.Copy {
	return scrub.Copy{Name: fmt.Sprint("node ", id), Read: func(ctx context.Context, start, end int64) (scrub.Chunk, error) {
		node, err := s.o.Nodes(id)
		if err != nil {
			return scrub.Chunk{}, err
		}
		ctx, cancel := context.WithTimeout(ctx, peerTimeout)
		defer cancel()
		resp, err := node.ReadIntact(ctx, &storagev1.ReadIntactRequest{TopicId: k.TopicID[:], Partition: k.Partition, StartOffset: start, EndOffset: end})
		return scrub.Chunk{Records: resp.GetRecords(), NextOffset: resp.GetNextOffset(), Missing: resp.GetMissing(), CleanedTo: resp.GetCleanedTo()}, err
	}}
}

func (s *Set) tierCopy(r *replica.Replica) scrub.Copy {
	return scrub.Copy{Name: tierName, Read: func(ctx context.Context, start, end int64) (scrub.Chunk, error) {
		chunk, err := s.readTier(ctx, r, start, end)
		// The tier takes a reader past a gap with an empty batch, which is no copy. In a table it stands for what was compacted.
		if len(chunk.Records) == recordbatch.HeaderSize && !r.Log().Config().CleanupCompact {
			return scrub.Chunk{Missing: true, NextOffset: chunk.NextOffset}, nil
		}
		if chunk.Missing && start >= r.View().RemoteEnd {
			err = nil // Nothing says that it should have them.
		}
		return chunk, err
	}}
}

func (s *Set) readTier(ctx context.Context, r *replica.Replica, start, end int64) (scrub.Chunk, error) {
	if s.o.Tiering == nil {
		return scrub.Chunk{}, errNoTiering
	}
	ctx, cancel := context.WithTimeout(ctx, tierTimeout)
	defer cancel()
	k := r.Key()
	read, err := s.o.Tiering.Read(ctx, &tieringv1.ReadRequest{
		TopicId: k.TopicID[:], Partition: k.Partition, MetadataOffset: s.Newest().Offset(), FetchOffset: start, LimitOffset: end,
		Epoch: r.Log().EpochForOffset(start), LeaderEpoch: r.View().LeaderEpoch, MaxBytes: tierChunkBytes, MinOne: true,
	})
	if err == nil {
		defer read.Records.Release()
		read.Truncate(end)
	}
	if err != nil || read.Records.Len() == 0 {
		return scrub.Chunk{Missing: true, NextOffset: end}, err
	}
	records, err := read.Records.ReadAll()
	return scrub.Chunk{Records: records, NextOffset: read.EndOffset}, err
}
