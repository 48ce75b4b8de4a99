package log

import (
	"os"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// afterOpen runs a function once, just after a segment is opened.
type afterOpen struct {
	vfs.FS
	do func()
}

func (a *afterOpen) OpenFile(path string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := a.FS.OpenFile(path, flag, perm)
	if do := a.do; do != nil && strings.HasSuffix(path, logSuffix) {
		a.do = nil
		do()
	}
	return f, err
}

// Records that were read just before their segment went away must not pass for committed because its index is gone.
func TestReadCommittedWhileTheSegmentIsDeleted(t *testing.T) {
	for _, tt := range []struct {
		name   string
		remove func(*fixture) error
		want   errcode.Code
	}{
		{"local retention", func(f *fixture) error {
			f.SetRemoteEndOffset(2)
			_, err := f.ApplyRetention(f.clock)
			return err
		}, errcode.OffsetMovedToTieredStorage},
		{"DeleteRecords", func(f *fixture) error { return f.SetLogStartOffset(2) }, errcode.OffsetOutOfRange},
		{"reassignment", func(f *fixture) error { return f.Delete() }, errcode.NotLeaderOrFollower},
	} {
		t.Run(tt.name, func(t *testing.T) {
			fs := &afterOpen{}
			f := newFixture(t, t.TempDir(), func(o *Options) {
				fs.FS, o.FS = o.FS, fs
				o.Config.RemoteStorageEnable = true
				o.Config.LocalRetentionBytes = 0
			})
			f.append(0, spec{pid: 7, txn: true})
			f.marker(0, 7, 0, recordbatch.Abort)
			if err := f.Roll(); err != nil {
				t.Fatal(err)
			}
			f.reopen(false)
			f.SetHighWatermark(2)
			fs.do = func() {
				if err := tt.remove(f); err != nil {
					t.Error(err)
				}
			}
			records, aborted, err := f.ReadCommitted(0, 1<<20, 2, true)
			defer records.Release()
			if errcode.Of(err) != tt.want {
				t.Errorf("got %d bytes, aborted transactions %v and error %v; want %s", records.Len(), aborted, err, tt.want.Name())
			}
		})
	}
}

// A log is closed briefly when it moves to another directory. "No such record" would send a consumer to the log's end.
func TestTimeLookupInAClosedLog(t *testing.T) {
	f := segmented(t, 2, nil)
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if _, found, err := f.OffsetForTimestamp(0); errcode.Of(err) != errcode.NotLeaderOrFollower {
		t.Errorf("got found=%t and error %v, want NOT_LEADER_OR_FOLLOWER", found, err)
	}
}
