// Package sharestore is the state machine of a shard of __share_group_state: Kafka's share coordinator.
//
// It owns the durable state of share-partitions, the fencing of stale writers, and the decision when to snapshot and how far the log
// can be pruned. It is pure, and must never know of group members or record locks.
package sharestore

import (
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/sharestate"
)

// maxExactBatches is the size above which a state stops telling terminal records apart. A batch here is a range of offsets with one
// delivery state, and a record is terminal once it will not be delivered again. While one record is held, the start offset stands still,
// and every change of outcome behind it would add a batch until a snapshot no longer fits the log.
const maxExactBatches = 1024

// Config configures a Machine.
type Config struct {
	UpdatesPerSnapshot                  int
	ColdSnapshotInterval, PruneInterval time.Duration
	// Image returns the current metadata.
	Image func() metadata.Reader
	// Prune asks for the log below an offset to be deleted. It must not block; a failed attempt is repeated after PruneInterval.
	Prune func(offset int64)
	// Dropped, if set, is told how many share-partitions lose their state because their topics or tenants no longer exist.
	Dropped func(partitions int)
}

// Record is a record of the shard's log.
type Record struct {
	sharestate.Record
	// result is what Apply computed, kept for Commit; nil if the key has no state.
	result *partition
}

// partition is the immutable state of one key.
type partition struct {
	// snapshot is the last snapshot with all later updates merged in.
	snapshot sharestate.Record
	updates  int
}

type committed struct {
	*partition
	snapshotOffset int64
}

type effects = statemachine.Effects[*Record, Reply]

// Machine implements statemachine.Machine.
type Machine struct {
	config Config
	// latest includes records that are still being appended.
	latest    map[sharestate.Key]*partition
	committed map[sharestate.Key]committed
	endOffset int64

	nextSnapshot, nextPrune time.Time
}

// New returns an empty machine.
func New(config Config) *Machine {
	return &Machine{config: config, latest: map[sharestate.Key]*partition{}, committed: map[sharestate.Key]committed{}}
}

// Apply implements statemachine.Machine.
func (m *Machine) Apply(r *Record) {
	// An update without a state has lost its snapshot to pruning, so a later snapshot or tombstone supersedes it.
	switch old := m.latest[r.Key]; {
	case r.Kind == sharestate.Snapshot:
		r.result = &partition{snapshot: r.Record}
		r.result.snapshot.Batches = sharestate.Merge(nil, r.Batches, r.StartOffset)
		if old != nil {
			r.result.snapshot.LeaderEpoch = max(r.LeaderEpoch, old.snapshot.LeaderEpoch)
		}
	case r.Kind == sharestate.Update && old != nil:
		r.result = &partition{snapshot: old.snapshot, updates: old.updates + 1}
		r.result.snapshot.State = updated(old.snapshot.State, r.State)
	}
	m.setLatest(r.Key, r.result)
}

func (m *Machine) setLatest(key sharestate.Key, p *partition) {
	if p == nil {
		delete(m.latest, key)
	} else {
		m.latest[key] = p
	}
}

func updated(s, change sharestate.State) sharestate.State {
	s.LeaderEpoch = max(s.LeaderEpoch, change.LeaderEpoch)
	s.StartOffset = max(s.StartOffset, change.StartOffset)
	s.DeliveryCompleteCount = change.DeliveryCompleteCount
	s.Batches = sharestate.Merge(s.Batches, change.Batches, s.StartOffset)
	if len(s.Batches) > maxExactBatches {
		s.Batches = joinTerminal(s.Batches)
	}
	return s
}

// joinTerminal joins adjacent terminal batches in place. It keeps the highest count and state, so that no late write wins over them.
func joinTerminal(batches []sharestate.Batch) []sharestate.Batch {
	out := batches[:1]
	for _, b := range batches[1:] {
		last := &out[len(out)-1]
		if last.State.Terminal() && b.State.Terminal() && last.LastOffset+1 == b.FirstOffset {
			last.LastOffset = b.LastOffset
			last.State = max(last.State, b.State)
			last.DeliveryCount = max(last.DeliveryCount, b.DeliveryCount)
		} else {
			out = append(out, b)
		}
	}
	return out
}

// Commit implements statemachine.Machine.
func (m *Machine) Commit(_ time.Time, offset int64, r *Record, _ *effects) {
	m.endOffset = offset + 1
	switch {
	case r.result == nil:
		delete(m.committed, r.Key)
	case r.Kind == sharestate.Snapshot:
		m.committed[r.Key] = committed{r.result, offset}
	default:
		m.committed[r.Key] = committed{r.result, m.committed[r.Key].snapshotOffset}
	}
}

// Rollback implements statemachine.Machine.
func (m *Machine) Rollback(_ time.Time, records []*Record, _ []errcode.Code, _ *effects) {
	for _, r := range records {
		m.setLatest(r.Key, m.committed[r.Key].partition)
	}
}

// Loaded implements statemachine.Machine.
func (m *Machine) Loaded(now time.Time, _ *effects) {
	m.nextSnapshot = now.Add(m.config.ColdSnapshotInterval)
	m.nextPrune = now.Add(m.config.PruneInterval)
}

// Due implements statemachine.Machine.
func (m *Machine) Due() time.Time {
	if m.nextSnapshot.Before(m.nextPrune) {
		return m.nextSnapshot
	}
	return m.nextPrune
}

// Tick implements statemachine.Machine.
func (m *Machine) Tick(now time.Time, out *effects) {
	if !now.Before(m.nextSnapshot) {
		m.nextSnapshot = now.Add(m.config.ColdSnapshotInterval)
		m.snapshotCold(now, out)
	}
	if !now.Before(m.nextPrune) {
		m.nextPrune = now.Add(m.config.PruneInterval)
		m.dropDeletedTopics(out) // those deleted while the shard had no owner
		if offset := m.firstNeededOffset(); offset > 0 {
			m.config.Prune(offset)
		}
	}
}

// firstNeededOffset is the offset of the oldest snapshot that is still some key's last. What lies below stays redundant whatever is
// written later, so even a deposed owner may prune it.
func (m *Machine) firstNeededOffset() int64 {
	offset := m.endOffset
	for _, c := range m.committed {
		offset = min(offset, c.snapshotOffset)
	}
	return offset
}

// snapshotCold repeats old snapshots, which would otherwise keep the log from being pruned.
func (m *Machine) snapshotCold(now time.Time, out *effects) {
	if m.endOffset-m.firstNeededOffset() == int64(len(m.committed)) {
		return // the log holds nothing but one snapshot for each key
	}
	out.Split()
	for _, p := range m.latest {
		if r := p.snapshot; now.Sub(time.UnixMilli(r.WriteTimestampMs)) >= m.config.ColdSnapshotInterval {
			r.SnapshotEpoch++
			r.WriteTimestampMs = now.UnixMilli()
			out.Append(&Record{Record: r})
		}
	}
}

func (m *Machine) dropDeletedTopics(out *effects) {
	image := m.config.Image()
	out.Split()
	dropped := 0
	for key := range m.latest {
		if image.Topic(key.TopicID) == nil || metadata.OfDeletedTenant(image, key.Group) {
			out.Append(tombstone(key))
			dropped++
		}
	}
	if dropped > 0 && m.config.Dropped != nil {
		m.config.Dropped(dropped)
	}
}

func tombstone(key sharestate.Key) *Record {
	return &Record{Record: sharestate.Record{Kind: sharestate.Tombstone, Key: key}}
}

// Codec implements statemachine.Codec.
type Codec struct{}

// Encode implements statemachine.Codec.
func (Codec) Encode(dst []byte, r *Record) (out []byte, valueAt int, hasValue bool) {
	dst = r.AppendKey(dst)
	return r.AppendValue(dst), len(dst), r.Kind != sharestate.Tombstone
}

// Decode implements statemachine.Codec.
func (Codec) Decode(batch recordbatch.Header, record *recordbatch.Record) (*Record, bool, error) {
	if batch.IsControl() {
		return nil, false, nil
	}
	r, known, err := sharestate.DecodeRecord(record.Key, record.Value)
	return &Record{Record: r}, known, err
}
