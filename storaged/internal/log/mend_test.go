package log

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// harms returns a file's contents after each kind of damage; nil is a missing file.
func harms(whole []byte) map[string][]byte {
	out := map[string][]byte{"missing": nil}
	for at := range whole {
		out[fmt.Sprint("cut at byte ", at)] = whole[:at:at]
		for _, bit := range []byte{1, 16} {
			flipped := bytes.Clone(whole)
			flipped[at] ^= bit
			out[fmt.Sprint("bit ", bit, " of byte ", at)] = flipped
		}
	}
	return out
}

func (r *rotting) put(name string, data []byte) {
	r.t.Helper()
	path := filepath.Join(r.Dir(), name)
	err := removeIfExists(r.disk, path)
	if err == nil && data != nil {
		err = writeSynced(r.disk, path, data)
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rotting) get(name string) []byte {
	r.t.Helper()
	data, err := r.disk.ReadFile(filepath.Join(r.Dir(), name))
	if err != nil {
		r.t.Fatal(err)
	}
	return data
}

func (r *rotting) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rotting) mend() []string {
	r.t.Helper()
	mended, err := r.Mend(func(f func() error) error { return f() })
	r.must(err)
	return mended
}

// newRottingTiered has its first segment only in the remote tier, has purged, and has a transaction index in its active segment.
func newRottingTiered(t *testing.T) *rotting {
	r := newRotting(t)
	r.o.Config.RemoteStorageEnable = true
	r.o.Config.LocalRetentionBytes = 1
	r.o.Config.LocalRetentionMs = -1
	r.append(3, spec{pid: 9, txn: true})
	r.marker(3, 9, 0, recordbatch.Abort)
	r.SetHighWatermark(r.LogEndOffset())
	r.SetRemoteEndOffset(r.Segments()[2].BaseOffset)
	r.must(r.SetLogStartOffset(2))
	r.must(r.Purges().Inherit(12))
	_, err := r.ApplyRetention(r.clock)
	r.must(err)
	r.reopen(false)
	if r.LogStartOffset() != 2 || r.EpochForOffset(r.LocalLogStartOffset()) == 0 {
		t.Fatalf("the log starts at %d and locally at %d, want a whole epoch in the remote tier", r.LogStartOffset(), r.LocalLogStartOffset())
	}
	return r
}

// story is what a log tells its readers and followers.
func (r *rotting) story() string {
	aborted, err := r.AbortedTransactions(0, r.LogEndOffset())
	r.must(err)
	return fmt.Sprint(r.topicID, r.LogStartOffset(), r.LogEndOffset(), r.Epochs(), aborted, r.Producers().OpenTransactions(),
		r.Purges().Last().Below >= 12, len(r.all(r.LocalLogStartOffset())))
}

func TestALogOpensOnAnyDamagedFileNoRace(t *testing.T) {
	whole := newRottingTiered(t)
	want := whole.story()
	entries, err := whole.disk.ReadDir(whole.Dir())
	whole.must(err)
	for _, e := range entries {
		name := e.Name()
		if strings.HasSuffix(name, logSuffix) || strings.HasSuffix(name, indexSuffix) || strings.HasSuffix(name, timeIndexSuffix) {
			continue // The scrubber restores these.
		}
		t.Run(name, func(t *testing.T) {
			for how, data := range harms(whole.get(name)) {
				if name == purgedName && data == nil {
					continue // The cleaner's checkpoint stands in for it.
				}
				r := newRottingTiered(t)
				r.must(r.Close())
				r.put(name, data)
				r.open()
				if got := r.story(); got != want {
					t.Fatalf("%s: got %s, want %s", how, got, want)
				}
			}
		})
	}
}

func TestMendRewritesWhatIsDamaged(t *testing.T) {
	r := newRottingTiered(t)
	want := r.story()
	if mended := r.mend(); len(mended) > 0 {
		t.Fatalf("an intact log has %v rewritten", mended)
	}
	snapshot := filepath.Base(segmentPath(r.Dir(), r.active().base, snapshotSuffix))
	for _, name := range []string{partitionMetadataName, epochCheckpointName, epochCopyName, purgedName, snapshot} {
		for how, data := range harms(r.get(name)) {
			r.put(name, data)
			if mended := r.mend(); !slices.Equal(mended, []string{name}) || len(r.mend()) > 0 {
				t.Fatalf("%s, %s: %v were rewritten, want that file, once", name, how, mended)
			}
		}
	}
	r.o.RecoveryPoint = 0
	r.o.CleanShutdown = false
	r.Abandon()
	r.open()
	if got := r.story(); got != want {
		t.Errorf("after a recovery from the rewritten files: got %s, want %s", got, want)
	}
}

// An earlier release writes no checksums, and leaves the files that it does not know as they were.
func TestFilesOfARollbackAreNotDamage(t *testing.T) {
	r := newRottingTiered(t)
	sums := r.get(txnSumsName)
	epochCopy := r.get(epochCopyName)
	r.append(4, spec{pid: 10, txn: true})
	r.marker(4, 10, 0, recordbatch.Abort)
	r.must(r.SetLogStartOffset(4))
	want := r.story()
	r.must(r.Close())
	r.put(txnSumsName, sums)
	r.put(epochCopyName, epochCopy)
	r.put(epochCheckpointName, append(bytes.TrimSpace(r.get(epochCheckpointName)), '\n'))
	r.open()
	if got := r.story(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestDamagedIndexesOfTheActiveSegmentAreFound(t *testing.T) {
	for _, suffix := range []string{indexSuffix, timeIndexSuffix, txnIndexSuffix} {
		r := newRottingTiered(t)
		r.base = r.active().base
		r.edit(suffix, func(b []byte) []byte { b[3] ^= 1; return b })
		if v, err := r.Check(r.base, unpaced); err != nil || !strings.Contains(v.IndexFault, suffix+" ") {
			t.Errorf("got %+v, %v, want a fault of the %s", v, err, suffix)
		}
	}
}
