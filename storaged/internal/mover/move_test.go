package mover

import (
	"errors"
	"log/slog"
	"testing"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/base/vfs/vfstest"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/log"
)

func TestRetentionDuringACopyIsNotADiskFailure(t *testing.T) {
	config, err := configdef.NewNode(nil).Topic(nil)
	if err != nil {
		t.Fatal(err)
	}
	open := func(fsys vfs.FS) *log.Log {
		l, err := log.Open(log.Options{Dir: t.TempDir(), Topic: "t", Config: &config, FS: fsys})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(l.Abandon)
		return l
	}
	var source *log.Log
	armed := false
	source = open(vfstest.Faulty{FS: vfs.OS{}, Inject: func(op vfstest.Op, _ string) error {
		if !armed || op != vfstest.OpRead {
			return nil
		}
		armed = false
		return source.SetLogStartOffset(1)
	}})
	b := recordbatch.NewBuilder(nil, recordbatch.NewOptions())
	b.Append(1, nil, nil)
	batch, _ := b.Build()
	if err := errors.Join(source.Append([]recordbatch.Batch{recordbatch.BatchOf(batch)}), source.Roll()); err != nil {
		t.Fatal(err)
	}
	source.SetHighWatermark(1)
	armed = true
	m := &move{set: &Set{config: Config{Logger: slog.New(slog.DiscardHandler)}}, future: open(vfs.OS{})}
	for range 2 {
		if _, err := m.copy(source); err != nil {
			t.Fatalf("copy: %v, want no error", err)
		}
	}
	if got := m.future.LogStartOffset(); got != 1 {
		t.Errorf("the future replica starts at %d, want 1", got)
	}
}
