package log

import (
	"bytes"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// tieredLog has ten segments of one record each, of which the newest is active.
func tieredLog(t *testing.T) *fixture {
	f := newFixture(t, t.TempDir(), func(o *Options) {
		o.Config.SegmentBytes = 200
		o.Config.RemoteStorageEnable = true
		o.Config.LocalRetentionMs = 10_000
		o.Config.LocalRetentionBytes = -2
	})
	if err := f.AssignEpochStart(1, 0); err != nil {
		t.Fatal(err)
	}
	for i := range 10 {
		f.append(int32(1+i/4), spec{bytes: 100, timestamp: int64(1000 * (i + 1))})
	}
	f.SetHighWatermark(10)
	return f
}

func TestLocalRetention(t *testing.T) {
	for _, tt := range []struct {
		name              string
		edit              func(f *fixture)
		start, localStart int64
	}{
		{"nothing is remote", func(*fixture) {}, 0, 0},
		{"some is remote", func(f *fixture) { f.SetRemoteEndOffset(4) }, 0, 4},
		{"a part of a segment is not enough", func(f *fixture) { f.append(4, spec{records: 3}); f.SetRemoteEndOffset(9) }, 0, 9},
		{"all is remote", func(f *fixture) { f.SetRemoteEndOffset(10) }, 0, 10},
		{"no cleanup policy", func(f *fixture) { f.SetRemoteEndOffset(4); f.config.CleanupDelete = false }, 0, 4},
		{"local time", func(f *fixture) { f.SetRemoteEndOffset(9); f.clock = time.UnixMilli(13_001) }, 0, 3},
		{"local size", func(f *fixture) {
			f.SetRemoteEndOffset(9)
			f.config.LocalRetentionMs, f.config.LocalRetentionBytes = -1, f.Size()-f.Segments()[0].SizeBytes
		}, 0, 1},
		{"a table that exceeds the local size goes whole", func(f *fixture) {
			f.SetRemoteEndOffset(9)
			f.config.CleanupCompact = true
			f.config.LocalRetentionMs = -1
			f.config.LocalRetentionBytes = f.Size() - 1
			f.confirmation.locallyCleaned = func() int64 { return 7 }
		}, 0, 7},
		{"whole retention", func(f *fixture) {
			f.SetRemoteEndOffset(9)
			f.config.LocalRetentionMs = -2
			f.config.RetentionMs = 10_000
			f.clock = time.UnixMilli(12_001)
		}, 0, 2},
		{"copying is off", func(f *fixture) {
			f.config.RemoteLogCopyDisable = true
			f.config.RetentionMs = 10_000
			f.clock = time.UnixMilli(12_001)
		}, 2, 2},
		{"deleted records", func(f *fixture) {
			if err := f.SetLogStartOffset(3); err != nil {
				t.Fatal(err)
			}
		}, 3, 3},
		{"the log begins in the remote tier", func(f *fixture) {
			f.SetRemoteEndOffset(9)
			if _, err := f.ApplyRetention(f.clock); err != nil {
				t.Fatal(err)
			}
			if err := f.SetLogStartOffset(5); err != nil {
				t.Fatal(err)
			}
		}, 5, 9},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := tieredLog(t)
			tt.edit(f)
			if _, err := f.ApplyRetention(f.clock); err != nil {
				t.Fatal(err)
			}
			check := func() {
				t.Helper()
				if s, l := f.LogStartOffset(), f.LocalLogStartOffset(); s != tt.start || l != tt.localStart {
					t.Fatalf("the log begins at %d, locally at %d", s, l)
				}
				if e := f.EpochForOffset(tt.start); e != int32(1+tt.start/4) {
					t.Fatalf("epoch %d at the start", e)
				}
			}
			check()
			if tt.localStart > tt.start {
				if _, err := f.Read(tt.start, 100, 10, true); errcode.Of(err) != errcode.OffsetMovedToTieredStorage {
					t.Fatalf("got %v, want %v", err, errcode.OffsetMovedToTieredStorage.Name())
				}
			}
			f.reopen(false)
			check()
			// A crash before the start was checkpointed.
			f.Abandon()
			f.o.CleanShutdown = false
			f.o.LogStartOffset = 0
			f.open()
			check()
		})
	}
}

func TestActiveSegmentRollsForTheTier(t *testing.T) {
	f := tieredLog(t)
	for range 3 { // while segments before it wait to be copied, it grows
		if _, err := f.ApplyRetention(f.clock); err != nil || len(f.Segments()) != 10 {
			t.Fatalf("ApplyRetention left %v with error %v, want 10 segments", f.Segments(), err)
		}
	}
	f.SetRemoteEndOffset(9)
	if _, err := f.ApplyRetention(f.clock); err != nil {
		t.Fatal(err)
	}
	if s := f.Segments(); len(s) != 2 || s[0].BaseOffset != 9 || s[1].BaseOffset != 10 {
		t.Fatalf("got %v, want segments at 9 and 10", s)
	}
}

// TestActiveSegmentRollsWhereNothingIsToStay keeps nothing here: the active segment rolls although it is young.
func TestActiveSegmentRollsWhereNothingIsToStay(t *testing.T) {
	f := tieredLog(t)
	f.config.LocalRetentionMs = -1
	f.config.RetentionMs = -1
	f.SetRemoteEndOffset(9)
	for _, tt := range []struct {
		bytes    int64
		segments int
	}{{1, 1}, {0, 2}} {
		f.config.LocalRetentionBytes = tt.bytes
		if _, err := f.ApplyRetention(f.clock); err != nil || len(f.Segments()) != tt.segments {
			t.Fatalf("%+v: ApplyRetention left %v with error %v, want %d segments", tt, f.Segments(), err, tt.segments)
		}
	}
}

func TestBetweenChecksOnlyAnIdleSegmentRollsAgain(t *testing.T) {
	f := tieredLog(t)
	f.SetRemoteEndOffset(9)
	if _, err := f.ApplyRetention(f.clock); err != nil {
		t.Fatal(err)
	}
	f.SetRemoteEndOffset(10)
	f.append(4, spec{bytes: 100, timestamp: 1000})
	f.SetHighWatermark(11)
	for _, tt := range []struct {
		idle   time.Duration
		active int64
	}{{5 * time.Second, 10}, {time.Minute, 11}} {
		written := f.clock.Add(-tt.idle)
		if err := os.Chtimes(f.active().path(logSuffix), written, written); err != nil {
			t.Fatal(err)
		}
		if _, err := f.ReapplyRetention(f.clock); err != nil || f.active().base != tt.active {
			t.Errorf("%+v: got the segments %v and error %v", tt, f.Segments(), err)
		}
	}
}

func TestLeaveTheTier(t *testing.T) {
	f := tieredLog(t)
	f.SetRemoteEndOffset(5)
	if _, err := f.ApplyRetention(f.clock); err != nil {
		t.Fatal(err)
	}
	f.config.RemoteStorageEnable = false
	if moved, err := f.DropRemote(); !moved || err != nil || f.LogStartOffset() != 5 {
		t.Fatalf("got %v, %v, %v, want the log start moved to 5", moved, err, f.LogStartOffset())
	}
	if moved, err := f.DropRemote(); moved || err != nil {
		t.Fatalf("got %v, %v, want no further move", moved, err)
	}
}

// TestLoadWithoutTiering is a node that starts with metadata from before the topic became tiered, or from after it has ceased to be.
func TestLoadWithoutTiering(t *testing.T) {
	for deleteOnDisable, want := range map[bool]int64{false: 0, true: 5} {
		f := tieredLog(t)
		f.SetRemoteEndOffset(5)
		if _, err := f.ApplyRetention(f.clock); err != nil {
			t.Fatal(err)
		}
		f.o.Config.RemoteStorageEnable = false
		f.o.Config.RemoteLogDeleteOnDisable = deleteOnDisable
		for _, crash := range []bool{false, true} {
			f.reopen(crash)
			if f.LogStartOffset() != want || f.Epochs()[0].StartOffset != want {
				t.Errorf("with remote.log.delete.on.disable=%t the log starts at %d with the epochs %v, want %d",
					deleteOnDisable, f.LogStartOffset(), f.Epochs(), want)
			}
		}
	}
}

func TestStartLocallyAt(t *testing.T) {
	leader := newFixture(t, t.TempDir(), func(o *Options) { o.Config.SegmentBytes = 200; o.Config.RemoteStorageEnable = true })
	for i := range 6 {
		leader.append(int32(1+i/2), spec{bytes: 100, timestamp: 1_700_000_000_000, pid: 7, sequence: int32(i)})
	}
	producers, err := leader.ProducersAt(4)
	if err != nil || len(producers) == 0 {
		t.Fatalf("got %v, want a producer snapshot", err)
	}
	f := newFixture(t, t.TempDir(), func(o *Options) { o.Config.RemoteStorageEnable = true })
	f.append(9, spec{})
	if err := f.StartLocallyAt(LocalStart{LogStart: 1, LocalStart: 4, Epochs: leader.Epochs(), Producers: producers}); err != nil {
		t.Fatal(err)
	}
	check := func() {
		t.Helper()
		if f.LogStartOffset() != 1 || f.LocalLogStartOffset() != 4 || f.LogEndOffset() != 4 || f.LatestEpoch() != 2 {
			t.Fatalf("got %v, %v, %v, %v, want start 1, local start 4, end 4, epoch 2", f.LogStartOffset(), f.LocalLogStartOffset(), f.LogEndOffset(), f.LatestEpoch())
		}
		if got := f.Epochs(); !slices.Equal(got, []kafka.EpochStart{{Epoch: 1, StartOffset: 1}, {Epoch: 2, StartOffset: 2}}) {
			t.Fatalf("got %v, want epoch 1 at 1 and epoch 2 at 2", got)
		}
		if p := f.Producers().Active(); len(p) != 1 || p[0].LastSequence != 3 {
			t.Fatalf("got %v, want one producer at sequence 3", p)
		}
	}
	check()
	f.reopen(false)
	check()
	f.reopen(true)
	check()
	if err := f.StartLocallyAt(LocalStart{LogStart: 1, LocalStart: 4, Producers: []byte("no snapshot")}); errcode.Of(err) != errcode.CorruptMessage {
		t.Fatalf("got %v, want %v", err, errcode.CorruptMessage.Name())
	}
	// Cut below what is here, the log still begins in the remote tier.
	if err := f.TruncateTo(2); err != nil {
		t.Fatal(err)
	}
	if f.LogStartOffset() != 1 || f.LogEndOffset() != 2 || f.LatestEpoch() != 1 {
		t.Fatalf("got %v, %v, %v, want start 1, end 2, epoch 1", f.LogStartOffset(), f.LogEndOffset(), f.LatestEpoch())
	}
}

func TestDescribeClosed(t *testing.T) {
	f := newFixture(t, t.TempDir(), func(o *Options) {
		o.Config.SegmentBytes = 2000
		o.Config.IndexIntervalBytes = 100
	})
	for i := range 20 {
		f.append(int32(1+i/7), spec{records: 2, bytes: 100, timestamp: int64(1000 * (i + 1)), pid: 5, sequence: int32(2 * i), txn: true})
	}
	f.marker(3, 5, 0, recordbatch.Abort)
	segments, err := f.TierSegments(0)
	if err != nil || len(segments) < 3 {
		t.Fatalf("got %v, %v, want at least 3 segments", segments, err)
	}
	if later, err := f.TierSegments(segments[1].BaseOffset); err != nil || len(later) != len(segments)-1 {
		t.Fatalf("got %v, %v, want all segments but the first", later, err)
	}
	first := segments[0]
	got, err := f.DescribeClosed(first.BaseOffset)
	if err != nil || got.TierSegment != first || len(got.OffsetIndex) == 0 || len(got.TimeIndex) == 0 || len(got.ProducerSnapshot) == 0 {
		t.Fatalf("got %v, %v, want %v with its indexes and snapshot", got, err, first)
	}
	log := readFile(t, f, "00000000000000000000.log")
	if got.CRC32C != crc32.Checksum(log, castagnoli) {
		t.Fatal("checksum")
	}
	part := make([]byte, 50)
	if err := f.ReadClosed(first.BaseOffset, 30, part); err != nil || !bytes.Equal(part, log[30:80]) {
		t.Fatalf("got %v, want bytes 30 to 80 of the log", err)
	}
	for _, base := range []int64{1, segments[len(segments)-1].BaseOffset, 99} {
		if _, err := f.DescribeClosed(base); !errors.Is(err, ErrNoSegment) {
			t.Fatalf("got %v, %v, want %v", base, err, ErrNoSegment)
		}
	}
	if err := f.ReadClosed(first.BaseOffset, first.SizeBytes-10, part); !errors.Is(err, ErrNoSegment) {
		t.Fatalf("got %v, want %v", err, ErrNoSegment)
	}

	// Indexes that do not fit are found, and rebuilt.
	want := got.OffsetIndex
	f.unloadIdle()
	index := filepath.Join(f.Dir(), "00000000000000000000.index")
	broken := bytes.Clone(want)
	broken[7]++
	if err := os.WriteFile(index, broken, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := f.DescribeClosed(first.BaseOffset); !errors.Is(err, ErrDamaged) {
		t.Fatalf("got %v, want %v", err, ErrDamaged)
	}
	f.restore(first.BaseOffset, log)
	got, err = f.DescribeClosed(first.BaseOffset)
	if err != nil || !bytes.Equal(got.OffsetIndex, want) {
		t.Fatalf("got %v, %v, %v, want both indexes equal", err, got.OffsetIndex, want)
	}

	// A flipped bit in a record is not handed out as good.
	log[first.SizeBytes-5] ^= 1
	if err := os.WriteFile(filepath.Join(f.Dir(), "00000000000000000000.log"), log, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := f.DescribeClosed(first.BaseOffset); errcode.Of(err) != errcode.CorruptMessage {
		t.Fatalf("got %v, want %v", err, errcode.CorruptMessage.Name())
	}
}

func TestFutureTimestampDoesNotPinTheLocalLog(t *testing.T) {
	for copyDisabled, want := range map[bool]int64{false: 11, true: 10} {
		f := tieredLog(t)
		f.config.RemoteLogCopyDisable = copyDisabled
		f.config.RetentionMs = 10_000
		f.append(4, spec{bytes: 100, timestamp: time.Now().AddDate(50, 0, 0).UnixMilli()})
		f.SetHighWatermark(11)
		f.SetRemoteEndOffset(11)
		if _, err := f.ApplyRetention(time.Now().Add(time.Hour)); err != nil || f.LocalLogStartOffset() != want {
			t.Errorf("copy disabled %v: local start %d, error %v; want %d", copyDisabled, f.LocalLogStartOffset(), err, want)
		}
	}
}
