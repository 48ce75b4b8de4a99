package replicaset

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/reconcile"
)

// strays are the replicas on disk that are not assigned to this node. A stray may be the last copy of its records, as after a restore of
// older metadata. So each is judged again by every image (reconcile.Stray), and is deleted only once that dooms it.
type strays struct {
	mu  sync.Mutex
	all []stray
}

type stray struct {
	logdir.Stray
	evidence reconcile.Stray
	// doomed and reason are the verdict by the last image.
	doomed bool
	reason string
}

func (s *strays) add(found []logdir.Stray, removals metadata.Stamps) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range found {
		s.all = append(s.all, stray{Stray: f, evidence: reconcile.NewStray(f.Key, f.Fresh, f.LastEpoch, removals)})
	}
}

func (s *strays) judge(image *metadata.Image) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.all {
		one := &s.all[i]
		one.doomed, one.reason = one.evidence.Judge(image)
	}
}

// list returns the strays that are doomed, or the others, from the directories that work.
func (s *strays) list(doomed bool) []stray {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.all), func(one stray) bool { return one.doomed != doomed || one.Dir.Err() != nil })
}

func (s *strays) forget(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(one stray) bool { return one.Path == path })
}

// deleteStrays runs beside the metadata, because a large replica takes long to delete.
func (s *Set) deleteStrays() {
	for _, one := range s.strays.list(true) {
		if !s.Running() {
			return
		}
		onDisk(one.Dir, func() {
			s.strays.forget(one.Path)
			s.o.Logger.Info("deleting a stray replica", "dir", one.Path, "reason", one.reason)
			if err := one.Delete(); err != nil && !errors.Is(err, fs.ErrNotExist) {
				s.o.Logger.Warn("cannot delete a stray replica; remove it by hand", "dir", one.Path, "error", err)
			}
		})
	}
}

// Strays describes the strays that the node keeps. It looks at the disks, so that one which an operator has removed is gone at once.
func (s *Set) Strays() (kept []report.Stray) {
	for _, one := range s.strays.list(false) {
		row := report.Stray{Node: s.o.ID, Path: one.Path, Reason: one.reason}
		exists := false
		if onDisk(one.Dir, func() { row.Bytes, exists = one.Size() }) && exists {
			kept = append(kept, row)
		}
	}
	return kept
}

// checkEmptyForRestore keeps a restore from the bucket from replacing logs that have survived, and are newer than its point.
func (s *Set) checkEmptyForRestore(image *metadata.Image) error {
	if metadata.RestoreStage(image) != recovery.Filling {
		return nil
	}
	for topic, path := range s.dirs.Unclaimed() {
		if image.Topic(topic) == nil {
			return fmt.Errorf("the cluster is being restored from the bucket, which would replace %s by an older copy; to go on, empty this "+
				"node's directories; to keep them, remove recovery.restore.* from the controllers and restore only the metadata", path)
		}
	}
	return nil
}
