package replay

import (
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
)

// These bound what a Fit reads. The newest records show how producers place keys. Only a tombstone is worth a search of the topic.
const (
	sampleOffsets = 100
	sampleBytes   = 1 << 20
	searchBytes   = 64 << 20
	maxKeys       = 200_000
	lookTime      = 5 * time.Second
)

// These bound what a Fit with Sparing reads. A fetch returns a whole batch however little it asks for, so only the size of the topic
// can bound the bytes.
const (
	sparingBytes = 8 << 10
	sparingTime  = 500 * time.Millisecond
)

// A registry behind a firewall delays a command by one of these. A script may run one for each record.
const (
	registryTime        = 2 * time.Second
	sparingRegistryTime = 200 * time.Millisecond
)

// Mismatch is a way in which a record differs from what its topic has.
type Mismatch int8

// The mismatches.
const (
	// Unencoded is a key or a value without the schema that its topic has.
	Unencoded Mismatch = iota
	// OtherSchema is a copy whose schema id means another schema in its topic's registry.
	OtherSchema
	// Unreadable is a key or a value with a schema or a Protobuf message that its topic's consumers do not expect.
	Unreadable
	// RegistryState is any record for the topic of the schema registry.
	RegistryState
	// Misplaced is a key that belongs in another partition.
	Misplaced
	// Missed is a tombstone that leaves its key in a partition where it was found. It must not be sent.
	Missed
	// Futile is a tombstone that erases nothing.
	Futile
	// Uncertain is a tombstone whose key may be in a part of the topic that the search did not reach.
	Uncertain
	// Unsearched is a tombstone whose key a Sparing Fit has not looked for.
	Unsearched
	// Empty is a record in which nothing was entered.
	Empty
)

// Misfit says why a record that the cluster accepts may not do what was meant.
type Misfit struct {
	Kind   Mismatch
	Reason string
	// Part and Subject are set for Unencoded and Unreadable.
	Part    browse.Part
	Subject string
	// Partitions are where a Misplaced or Missed record belongs. Placement is set if it puts the record there.
	Partitions []int32
	Placement  Placement
}

// Fit warns of records that are sent by hand and that the cluster would accept, but that do not fit their topic. For example, if the topic's
// producers have put the key "apple" into partition 2, a tombstone for it in partition 0 erases nothing. A Fit reads from the topic only when
// a record calls for that, and changes no record.
type Fit struct {
	admin *kafkaadmin.Admin
	topic *Destination
	// registry may be nil.
	registry *browse.Registry
	// Blind keeps it from reading records.
	Blind bool
	// Sparing is for scripts, which may send each record with a command of its own, and whose reads count against the user's quota.
	// It reads only a tiny topic, and only for a tombstone whose partition nobody has chosen. It hardly waits for the registry.
	Sparing bool

	// subjects may be read once the channel answered is closed. asked is when the lookup in the registry began.
	subjects map[browse.Part]string
	answered chan struct{}
	asked    time.Time

	schemas       map[browse.Part]*browse.TopicSchemas
	newestRecords []*kgo.Record
	hasNewest     bool

	sampled, searched bool
	recordsRead       int64
	// whole means that holders has every key of the topic.
	whole  bool
	census KeyCensus
	// holders has the partitions in which a key has a value, by the key's hash.
	holders map[uint64][]int32
	seed    maphash.Seed
}

// NewFit begins to look up the topic's schemas. The registry may be nil.
func NewFit(ctx context.Context, admin *kafkaadmin.Admin, registry *browse.Registry, topic *Destination) *Fit {
	f := &Fit{admin: admin, topic: topic, holders: map[uint64][]int32{}, seed: maphash.MakeSeed(), answered: make(chan struct{}), asked: time.Now()}
	f.registry = registry
	f.schemas = map[browse.Part]*browse.TopicSchemas{}
	go func() {
		defer close(f.answered)
		f.subjects = subjectsOf(ctx, registry, topic.Topic)
	}()
	return f
}

func subjectsOf(ctx context.Context, registry *browse.Registry, topic string) map[browse.Part]string {
	ctx, cancel := context.WithTimeout(ctx, registryTime)
	defer cancel()
	ofKeys := make(chan string, 1)
	go func() { ofKeys <- registry.SubjectOf(ctx, topic, browse.KeyPart) }()
	subjects := map[browse.Part]string{browse.ValuePart: registry.SubjectOf(ctx, topic, browse.ValuePart)}
	subjects[browse.KeyPart] = <-ofKeys
	maps.DeleteFunc(subjects, func(_ browse.Part, subject string) bool { return subject == "" })
	return subjects
}

// Subjects returns the registry's subjects for the topic's keys and values, where it has any. With Sparing it returns nil if the registry has
// not answered in time, and a later call may still get the answer.
func (f *Fit) Subjects() map[browse.Part]string {
	select {
	case <-f.answered:
		return f.subjects
	default:
	}
	var impatient <-chan time.Time
	if f.Sparing {
		impatient = time.After(sparingRegistryTime - time.Since(f.asked))
	}
	select {
	case <-f.answered:
		return f.subjects
	case <-impatient:
		return nil
	}
}

// CheckKey finds out whether a record joins the others of its key. Without a partition, it is placed as by Java's producer.
func (f *Fit) CheckKey(ctx context.Context, r *kgo.Record) []Misfit {
	if len(r.Key) == 0 {
		return nil
	}
	partition := r.Partition
	if partition == browse.AnyPartition {
		partition = Java.Of(r.Key, f.topic.Partitions)
	}
	defer f.note(r, partition) // A later tombstone of the same input must know that this record was sent.
	if r.Value == nil {
		return f.checkTombstone(ctx, r, partition)
	}
	if f.Sparing || r.Partition != browse.AnyPartition || f.topic.Partitions == 1 {
		return nil
	}
	f.sample(ctx, partition)
	if slices.Contains(f.holdersOf(r.Key), partition) {
		return nil
	}
	return f.misplaced(r.Key, partition, "record")
}

// checkTombstone searches the topic for the tombstone's key, and says whether the tombstone will erase it in the given partition.
func (f *Fit) checkTombstone(ctx context.Context, r *kgo.Record, partition int32) []Misfit {
	key := r.Key
	futile := func(reason string) []Misfit { return []Misfit{{Kind: Futile, Reason: reason}} }
	if !f.topic.compacted && !f.topic.Unchecked {
		return futile("the tombstone erases nothing, because the topic's cleanup.policy lacks compact")
	}
	if f.Sparing && (r.Partition != browse.AnyPartition || f.topic.Partitions == 1) {
		return nil
	}
	f.search(ctx)
	misfits := f.misplaced(key, partition, "tombstone")
	if f.misses(r, partition) {
		misfits[0].Kind = Missed
		return misfits
	}
	if f.Sparing && !f.whole {
		return []Misfit{{Kind: Unsearched, Reason: fmt.Sprintf("not checked whether key %.100q is in the tombstone's partition", key)}}
	}
	isFound := len(f.holdersOf(key)) > 0
	if f.whole && !isFound {
		return futile(fmt.Sprintf("the tombstone erases nothing, because key %.100q has no value in the topic", key))
	}
	if f.whole || f.topic.Partitions == 1 {
		return misfits
	}
	// Neither the placement nor one value proves that there is no other, since the key may be older than some partitions.
	reason := fmt.Sprintf("only a part of the topic was searched, so key %.100q may have values in other partitions", key)
	if !isFound && misfits == nil {
		reason = fmt.Sprintf("the tombstone may erase nothing: it could not be found out whether key %.100q is in partition %d", key, partition)
	}
	return append(misfits, Misfit{Kind: Uncertain, Reason: reason})
}

// misses reports whether a tombstone is known not to do what was meant. If the user has chosen no partition, it misses if the key has a value
// in any other partition. If the user has chosen one, it misses only if the key is elsewhere and certainly not there. Otherwise a key with
// values in two partitions could never be erased, since each of its two tombstones would be refused.
func (f *Fit) misses(tombstone *kgo.Record, partition int32) bool {
	homes := f.holdersOf(tombstone.Key)
	isElsewhere := slices.ContainsFunc(homes, func(home int32) bool { return home != partition })
	if tombstone.Partition == browse.AnyPartition {
		return isElsewhere
	}
	return isElsewhere && f.whole && !slices.Contains(homes, partition)
}

// misplaced returns one Misplaced if a key belongs in another partition, or nil. It goes by the partitions in which the key was seen, or else
// by where the topic's producers would put it.
func (f *Fit) misplaced(key []byte, partition int32, what string) []Misfit {
	placement := f.placement()
	homes := f.holdersOf(key)
	verb := "is"
	if len(homes) == 0 && placement != "" {
		homes = []int32{placement.Of(key, f.topic.Partitions)}
		verb = "belongs"
	}
	other, found := lists.Find(homes, func(home int32) bool { return home != partition })
	if !found {
		return nil
	}
	if slices.Contains(homes, partition) { // As after partitions were added.
		verb = "is also"
	}
	reason := fmt.Sprintf("key %.100q %s in partition %d, but the %s goes to partition %d", key, verb, other, what, partition)
	if placement != "" && !slices.Equal(homes, []int32{placement.Of(key, f.topic.Partitions)}) {
		placement = ""
	}
	return []Misfit{{Kind: Misplaced, Reason: reason, Partitions: slices.Sorted(slices.Values(homes)), Placement: placement}}
}

// placement returns the partitioner that the topic's producers seem to use: one that explains the partitions of nine in ten of the keys that
// were read. It is empty if none does, or if there are so few keys that one could do so by chance.
func (f *Fit) placement() Placement {
	const enoughKeys = 10
	if p, explains := f.census.placementBut(f.census.Keys / 10); explains && f.census.Keys >= enoughKeys {
		return p
	}
	return ""
}

// search reads the topic from its start, once.
func (f *Fit) search(ctx context.Context) {
	if f.searched {
		return
	}
	f.searched = true
	if f.Sparing {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, sparingTime)
		defer cancel()
		// The disks show the size of a topic only if it is not tiered.
		if !f.topic.compacted || f.topic.tiered || !f.admin.HasAtMost(ctx, f.topic.Topic, sparingBytes) {
			return
		}
	}
	f.whole = f.read(ctx, browse.Query{From: kafkaadmin.AtOffset(0), MaxBytes: searchBytes})
}

// sample reads the newest records of one partition, whose keys show the placement. If it has few, the topic may be small enough to read whole.
func (f *Fit) sample(ctx context.Context, partition int32) {
	if f.sampled || f.searched {
		return
	}
	f.sampled = true
	newest := browse.Query{Partitions: []int32{partition}, From: kafkaadmin.BeforeEnd(sampleOffsets), MaxBytes: sampleBytes}
	if f.read(ctx, newest) && f.recordsRead < sampleOffsets/2 { // Markers of transactions can take every other offset.
		f.whole = f.read(ctx, browse.Query{From: kafkaadmin.AtOffset(0), MaxBytes: sampleBytes})
	}
}

func (f *Fit) mayRead(ctx context.Context) bool {
	return !f.Blind && len(f.admin.TopicsWithout(ctx, kmsg.ACLOperationRead, f.topic.Topic)) == 0
}

// read notes the keys of the records that a query selects, and reports whether it has noted all of them.
func (f *Fit) read(ctx context.Context, q browse.Query) bool {
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	if !f.mayRead(ctx) {
		return false
	}
	q.Topic = f.topic.Topic
	progress, err := browse.Scan(ctx, f.admin.Client(), q, func(r *browse.Record) error {
		// Tombstones do not count, since earlier ones may have gone astray.
		if r.Value != nil && !slices.Contains(f.holdersOf(r.Key), r.Partition) {
			f.census.Add(r.Key, r.Partition, f.topic.Partitions)
		}
		f.note(r.Record, r.Partition)
		return nil
	})
	f.recordsRead += progress.Scanned
	return err == nil && len(progress.Rest) == 0 && progress.Unstable == 0 && len(f.holders) < maxKeys
}

func (f *Fit) holdersOf(key []byte) []int32 { return f.holders[maphash.Bytes(f.seed, key)] }

// note updates holders for a record in a partition: a value adds the partition to those of its key, and a tombstone removes it.
func (f *Fit) note(r *kgo.Record, partition int32) {
	hash := maphash.Bytes(f.seed, r.Key)
	holders, known := f.holders[hash]
	if !known && len(f.holders) >= maxKeys {
		f.whole = false
		return
	}
	holders = slices.DeleteFunc(holders, func(p int32) bool { return p == partition })
	if r.Value != nil {
		holders = append(holders, partition)
	}
	f.holders[hash] = holders
}
