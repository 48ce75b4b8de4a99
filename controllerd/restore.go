package controllerd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/rpc/controllerclient"
)

// restoredFile in metadata.log.dir marks a restore from a backup that is not completed yet. An operator creates it, or the
// controller does when a follower is ahead of the log.
const restoredFile = "restored"

// restore tracks the completion of a restore. There is at most one per run, since restoring takes a restart.
type restore struct {
	once    sync.Once
	noticed chan struct{}
	pending atomic.Bool
}

func (s *Server) restoredPath() string { return filepath.Join(s.config.Dir, restoredFile) }

func markRestored(dir string) error {
	return vfs.WriteFileAtomically(vfs.OS{}, filepath.Join(dir, restoredFile), nil, true)
}

func (s *Server) noticeRestore() {
	s.restore.once.Do(func() {
		if err := markRestored(s.config.Dir); err != nil {
			s.deps.Logger.Warn("cannot mark the metadata as restored", "error", err)
		}
		s.restore.pending.Store(true)
		close(s.restore.noticed)
	})
}

// completeRestore has the active controller raise the epochs once a restore is noticed.
func (s *Server) completeRestore(ctx context.Context) {
	select {
	case <-s.restore.noticed:
	case <-ctx.Done():
		return
	}
	client, err := controllerclient.New(controllerclient.Config{Targets: []string{s.config.Address}, Dialer: s.deps.Dialer, Logger: s.deps.Logger})
	if err != nil {
		s.fail(err)
		return
	}
	defer client.Close()
	for err := client.RaiseEpochs(ctx); err != nil; err = client.RaiseEpochs(ctx) {
		s.deps.Logger.Warn("cannot complete the restore of the metadata yet", "error", err)
		if lifecycle.Sleep(ctx, time.Second) != nil {
			return
		}
	}
	if err := errors.Join(os.RemoveAll(filepath.Join(s.config.Dir, backupFile)), os.Remove(s.restoredPath())); err != nil {
		s.deps.Logger.Warn("cannot remove the restore marker", "error", err)
	}
	s.restore.pending.Store(false)
}
