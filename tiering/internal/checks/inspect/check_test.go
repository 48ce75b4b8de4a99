package inspect

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

const (
	segmentCount = 1000
	segmentBytes = 100 << 20
)

// bucket is a store with one partition's segments of ten offsets, whose logs are zeros. It counts its requests.
type bucket struct {
	blob.Store
	entries []remotestate.Entry
	keys    []string
	objects map[string]*object
	zeros   []byte
	// onList is called before each listing, and may fail it.
	onList      func() error
	lists, gets int
	readBytes   int64

	check Check
	state *State
	now   time.Time
}

type object struct {
	tail     []byte
	class    string
	unlisted bool
	failure  error
}

func newBucket(t *testing.T) *bucket {
	b := &bucket{objects: map[string]*object{}, zeros: make([]byte, objectstore.BlockBytes), onList: func() error { return nil }, now: time.Unix(1e9, 0)}
	config, err := stores.Parse(map[string]string{"rsm.config.bucket": "b"}, "rsm.config.", "c")
	if err != nil {
		t.Fatal(err)
	}
	store, err := segmentstore.New(b, config.Store, segmentstore.Deps{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	indexes := &objectstore.Indexes{BlockCRCs: slices.Repeat([]uint32{segmentobject.Checksum(b.zeros)}, segmentBytes/objectstore.BlockBytes)}
	for i := range int64(segmentCount) {
		s := &remotelog.Segment{
			Partition: kafka.TopicIDPartition{TopicID: uuid.UUID{1}}, ID: uuid.UUID{1, byte(i), byte(i >> 8)}, StartOffset: 10 * i, EndOffset: 10*i + 9,
			SizeBytes: segmentBytes, LeaderEpochs: []kafka.EpochStart{{}},
		}
		tail, _ := segmentobject.EncodeTail(s.ID, segmentBytes, indexes)
		custom := segmentobject.Custom{TailBytes: uint32(len(tail))}
		e := remotestate.Entry{Segment: s, State: remotelog.CopyFinished, CustomMetadata: custom.Encode()}
		key, _ := store.ObjectKey(keeper.SegmentMetadata(&e))
		b.entries = append(b.entries, e)
		b.keys = append(b.keys, key)
		b.objects[key] = &object{tail: tail}
	}
	b.check = Check{
		Judge: Judge{Reader: Reader{Store: store, Quota: ratelimit.NewLimiter(ratelimit.Unlimited, time.Second)}},
		Segments: func(context.Context) (remotestate.Segments, error) {
			return remotestate.SegmentsOf(slices.Clone(b.entries)), nil
		},
		Replicas: func(context.Context) keeper.Logs { return nil },
		Needed:   func(markedMs int64) bool { return markedMs > 0 },
	}
	interval := configdef.RemoteLogCheckIntervalMs.Duration(configdef.NewNode(nil))
	b.state = NewState(Schedule{Interval: interval, Retry: backoff.Policy{Base: 30 * time.Second, Max: time.Hour}}, b.now, 0)
	return b
}

func (b *bucket) Get(_ context.Context, key string, start, end int64) (io.ReadCloser, int64, error) {
	b.gets++
	o := b.objects[key]
	if o == nil {
		return nil, 0, &objectstore.Error{Kind: objectstore.ErrNotFound}
	}
	if o.failure != nil {
		return nil, 0, &objectstore.Error{Kind: o.failure}
	}
	b.readBytes += end - start
	data := b.zeros
	if start >= segmentBytes {
		data = o.tail[start-segmentBytes:]
	}
	return io.NopCloser(bytes.NewReader(data[:end-start])), segmentBytes + int64(len(o.tail)), nil
}

func (b *bucket) Head(_ context.Context, key string) (blob.Info, error) {
	b.gets++ // It has the same price.
	o := b.objects[key]
	if o == nil {
		return blob.Info{}, &objectstore.Error{Kind: objectstore.ErrNotFound}
	}
	isArchived := errors.Is(o.failure, objectstore.ErrArchived)
	return blob.Info{Bytes: segmentBytes + int64(len(o.tail)), StorageClass: o.class, InArchiveTier: isArchived}, nil
}

// List has pages of 990 objects, as if index objects and expired segments took the other places.
func (b *bucket) List(_ context.Context, prefix, token string) (page blob.Page, _ error) {
	b.lists++
	if err := b.onList(); err != nil {
		return page, &objectstore.Error{Kind: err}
	}
	for i, _ := strconv.Atoi(token); i < len(b.keys); i++ {
		if len(page.Objects) == 990 {
			page.Next = strconv.Itoa(i)
			break
		}
		if o := b.objects[b.keys[i]]; o != nil && !o.unlisted && strings.HasPrefix(b.keys[i], prefix) {
			page.Objects = append(page.Objects, blob.Info{Key: b.keys[i], Bytes: segmentBytes + int64(len(o.tail)), StorageClass: o.class})
		}
	}
	return page, nil
}

// runFor makes the checks that are due within a time, and counts them.
func (b *bucket) runFor(t *testing.T, d time.Duration, sampleBytes float64) (checks int) {
	for end := b.now.Add(d); !b.state.Due().After(end); checks++ {
		b.now = b.state.Due()
		c := b.check
		c.Plan = b.state.Begin(b.now, sampleBytes)
		b.state.End(b.now, c.Plan, c.Run(t.Context()))
	}
	return checks
}

func TestRequestsCostAtMostTwoPercentOfTheBytes(t *testing.T) {
	const (
		listDollars, getDollars = 0.005 / 1000, 0.0004 / 1000
		days                    = 2
		storedDollars           = 0.023 * segmentCount * segmentBytes / (1 << 30) * days / 30
	)
	for name, change := range map[string]func(*bucket){
		"intact":            func(*bucket) {},
		"one is lost":       func(b *bucket) { delete(b.objects, b.keys[5]) },
		"all are lost":      func(b *bucket) { clear(b.objects) },
		"unlistable prefix": (*bucket).leavePrefix,
	} {
		b := newBucket(t)
		change(b)
		checks := b.runFor(t, days*day, math.MaxInt64)
		// A converted cluster also reads the index object, at most twice in a check. The sweep lists and reads it once a day.
		lists := b.lists + 2*days
		gets := b.gets + 2*checks + days
		percent := 100 * (float64(lists)*listDollars + float64(gets)*getDollars) / storedDollars
		t.Logf("%s: %d listings and %d GETs in %d days cost %.2f %% of the bytes", name, lists, gets, days, percent)
		if percent > 2 || b.state.Report(b.now).Unchecked != "" {
			t.Errorf("%s: got %.2f %% and %+v, want at most 2 %% for checks that end", name, percent, b.state.Report(b.now))
		}
	}
}

func TestTheCostIsAtMostTwoPercentInEachStorageClass(t *testing.T) {
	const days = 4
	// The prices are dollars for a GiB in a month, for a thousand GETs, and for a GiB that is read.
	for class, price := range map[string]struct{ stored, gets, read float64 }{
		"STANDARD_IA": {0.0125, 0.001, 0.01}, "ONEZONE_IA": {0.01, 0.001, 0.01}, "GLACIER_IR": {0.004, 0.01, 0.03},
		blob.IntelligentTiering: {0.004, 0.0004, 0},
	} {
		b := newBucket(t)
		b.change(0, segmentCount, func(o *object) { o.class = class })
		checks := b.runFor(t, days*day, math.MaxInt64)
		readGiB := 1.5 * float64(b.readBytes) / (1 << 30) // Real indexes add half a MiB to each block.
		requests := float64(b.lists+2*days)*0.005 + float64(b.gets)*price.gets + float64(checks+days)*0.0004
		percent := 100 * (requests/1000 + readGiB*price.read) / (price.stored * segmentCount * segmentBytes / (1 << 30) * days / 30)
		t.Logf("%s: the check costs %.2f %% of the bytes", class, percent)
		if percent > 2 {
			t.Errorf("%s: got %.2f %%, want at most 2 %%", class, percent)
		}
		if class != blob.IntelligentTiering && b.readBytes < objectstore.BlockBytes {
			t.Errorf("%s: got %d bytes read, want a sample", class, b.readBytes)
		}
	}
}

func TestIntelligentTieringIsCheckedWithoutReads(t *testing.T) {
	for _, isListed := range []bool{true, false} {
		b := newBucket(t)
		if !isListed {
			b.leavePrefix()
		}
		b.change(0, segmentCount, func(o *object) { o.class = blob.IntelligentTiering })
		b.keepFirst(10)
		b.change(9, 10, func(o *object) { o.failure = objectstore.ErrArchived })
		for checks := 0; checks <= sampleRounds && len(b.state.Report(b.now).Faults) == 0; {
			checks += b.runFor(t, day, math.MaxInt64)
		}
		if got := b.state.Report(b.now).Faults; b.readBytes > 0 || len(got) != 1 || got[0].Kind != report.ObjectArchived {
			t.Errorf("listed %t: got %v after %d bytes were read, want the archived segment and no byte", isListed, got, b.readBytes)
		}
	}
}

// leavePrefix makes the segments' prefix a former one, which may not be listed.
func (b *bucket) leavePrefix() {
	b.check.Prefix = "next"
	b.onList = func() error { return objectstore.ErrRejected }
}

// keepFirst drops the later segments, for a test whose result does not depend on their number.
func (b *bucket) keepFirst(segments int) {
	b.entries = b.entries[:segments]
	b.keys = b.keys[:segments]
}

func (b *bucket) change(from, to int, change func(*object)) {
	for _, key := range b.keys[from:to] {
		change(b.objects[key])
	}
}

func TestWhatADayOfChecksFinds(t *testing.T) {
	markAndLose := func(b *bucket, i int, markedMs int64) {
		b.entries[i].State = remotelog.DeleteStarted
		b.entries[i].EventTimestampMs = markedMs
		delete(b.objects, b.keys[i])
	}
	// loseTwo loses the offsets 0 to 19, of a log that starts at some offset and is on a replica's disk from another.
	loseTwo := func(start, localStart int64) func(*bucket) {
		return func(b *bucket) {
			b.keepFirst(10)
			delete(b.objects, b.keys[0])
			delete(b.objects, b.keys[1])
			b.check.Replicas = func(context.Context) keeper.Logs {
				return keeper.Logs{{}, {Start: start, LocalStart: localStart, End: 10 * segmentCount}}
			}
		}
	}
	// replace loses a segment that points need, and adds a living one with some of its offsets.
	replace := func(first, last int64) func(*bucket) {
		return func(b *bucket) {
			b.keepFirst(10)
			markAndLose(b, 0, 1)
			segment := &remotelog.Segment{ID: uuid.UUID{2}, StartOffset: first, EndOffset: last, LeaderEpochs: []kafka.EpochStart{{}}}
			b.entries = append(b.entries, remotestate.Entry{Segment: segment, State: remotelog.CopyFinished})
		}
	}
	for name, tt := range map[string]struct {
		change func(*bucket)
		want   string
	}{
		"an empty bucket":       {func(b *bucket) { clear(b.objects) }, "[missing 0-9999]"},
		"a listing that omits":  {func(b *bucket) { b.change(0, 50, func(o *object) { o.unlisted = true }) }, "[]"},
		"another's footer":      {func(b *bucket) { b.objects[b.keys[0]] = b.objects[b.keys[1]] }, "[damaged 0-9]"},
		"restored from archive": {func(b *bucket) { b.change(0, 50, func(o *object) { o.class = "GLACIER" }) }, "[]"},
		"archived": {func(b *bucket) {
			b.change(100, 600, func(o *object) {
				o.class = "GLACIER"
				o.failure = objectstore.ErrArchived
			})
		}, "[archived 1000-5999]"},
		"archived unseen": {func(b *bucket) { b.change(0, 100, func(o *object) { o.failure = objectstore.ErrArchived }) }, "[archived 0-999]"},
		"a revoked key":   {func(b *bucket) { b.change(0, 3, func(o *object) { o.failure = objectstore.ErrRejected }) }, "[unreadable 0-29]"},
		"under an unlistable prefix": {func(b *bucket) {
			b.leavePrefix()
			delete(b.objects, b.keys[77])
		}, "[missing 770-779]"},
		"being deleted":    {func(b *bucket) { markAndLose(b, 0, 0) }, "[]"},
		"needed by points": {func(b *bucket) { markAndLose(b, 0, 1) }, "[missing 0-9 of points]"},

		"a log that starts within it":  {loseTwo(15, 50), "[missing 10-19]"},
		"a log that starts at its end": {loseTwo(19, 50), "[missing 10-19]"},
		"a log that starts behind it":  {loseTwo(20, 50), "[]"},
		"a replica with what is left":  {loseTwo(15, 15), "[missing 10-19 local]"},
		"a replica with less":          {loseTwo(15, 16), "[missing 10-19]"},
		"a repair of its beginning":    {replace(0, 8), "[missing 0-9 of points]"},
		"a repair of its end":          {replace(9, 9), "[]"},
	} {
		b := newBucket(t)
		tt.change(b)
		b.runFor(t, day, 0)
		var got []string
		for _, f := range b.state.Report(b.now).Faults {
			remarks := map[bool]string{true: " of points"}[f.PointsOnly] + map[bool]string{true: " local"}[f.Local]
			got = append(got, fmt.Sprintf("%s %d-%d%s", f.Kind, f.FirstOffset, f.LastOffset, remarks))
		}
		if fmt.Sprint(got) != tt.want {
			t.Errorf("%s: got %v, want %s", name, got, tt.want)
		}
	}
}

func TestWhatAPassDeletesDuringACheckIsNoFinding(t *testing.T) {
	b := newBucket(t)
	b.onList = func() error {
		b.entries[0].State = remotelog.DeleteStarted
		delete(b.objects, b.keys[0])
		return nil
	}
	if got := b.check.Run(t.Context()); len(got.Findings) > 0 || got.Unchecked != nil {
		t.Errorf("got %+v, want nothing", got)
	}
}

func TestScatteredFaultsTakeBoundedMemory(t *testing.T) {
	b := newBucket(t)
	for i := 0; i < segmentCount; i += 2 {
		delete(b.objects, b.keys[i])
	}
	b.runFor(t, 0, 0)
	faults := b.state.Report(b.now).Faults
	segments := map[report.FaultKind]int{}
	for _, f := range faults {
		segments[f.Kind] += f.Segments
	}
	if want := (map[report.FaultKind]int{report.ObjectMissing: 500}); len(faults) != maxRanges || !maps.Equal(segments, want) || len(b.state.suspects) > 0 {
		t.Errorf("got %d ranges with %v and %d suspects, want %d with %v and none", len(faults), segments, len(b.state.suspects), maxRanges, want)
	}
}

func TestTheSampleReachesEveryBlockWithinItsBudget(t *testing.T) {
	const blocks = segmentBytes / objectstore.BlockBytes
	total := remotestate.Total{Segments: segmentCount, Bytes: segmentCount * segmentBytes}
	e := &remotestate.Entry{Segment: &remotelog.Segment{ID: uuid.UUID{9}, SizeBytes: segmentBytes}}
	// One read takes a block and half a MiB of indexes.
	for maxBytes, stride := range map[float64]uint64{math.MaxInt64: sampleRounds, 3 << 20: 500} {
		reads := 0
		seen := map[Part]bool{}
		for round := range blocks * stride {
			if block, ok := NewSample(round, total, maxBytes).block(e); ok {
				reads++
				seen[block] = true
			}
		}
		if reads != blocks || len(seen) != blocks {
			t.Errorf("with %.0f bytes: got %d reads of %d blocks, want each of %d once", maxBytes, reads, len(seen), blocks)
		}
	}
}
