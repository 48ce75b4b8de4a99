package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/log"
)

const (
	// straySuffix marks directories that hold stray replicas, and deletedSuffix those whose removal the next start finishes.
	straySuffix   = "-stray"
	deletedSuffix = "-delete"
	// maxStrayTopicBytes leaves room for the rest of a directory's name.
	maxStrayTopicBytes = 210
)

// Stray is a replica that was set aside, because the metadata does not assign it to this node.
type Stray struct {
	Dir  *Dir
	Path string
	// Key has no topic id if the directory does not say which partition it holds.
	Key kafka.TopicIDPartition
	// Fresh means that it was set aside in this run. LastEpoch is then the last leader epoch in its log.
	Fresh     bool
	LastEpoch int32
}

// earlierStray describes a stray of an earlier run. One that cannot be read is just kept, and fails no log directory.
func earlierStray(d *Dir, path string) Stray {
	stray := Stray{Dir: d, Path: path}
	name := filepath.Base(path)
	_, partition, ok := log.ParseDirName(strings.TrimSuffix(name, filepath.Ext(name)))
	if id, err := log.ReadTopicID(vfs.OS{}, path); ok && err == nil {
		stray.Key = kafka.TopicIDPartition{TopicID: id, Partition: partition}
	}
	return stray
}

// Unclaimed returns the paths of the replicas that were found on disk, and that no assignment in the metadata has claimed yet, by their
// topics' ids.
func (s *Set) Unclaimed() map[uuid.UUID]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	paths := map[uuid.UUID]string{}
	for _, f := range s.found {
		paths[f.TopicID] = f.Path
	}
	return paths
}

// Strays sets aside the replicas that the metadata has not claimed, by renaming their directories, and returns all strays. The only thing
// that it deletes is a future replica, the unfinished copy of a move between directories, whose original is on disk too.
func (s *Set) Strays() []Stray {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.found {
		f.dir.replicas.Add(-1)
		s.giveUp(f)
	}
	for _, f := range s.futures {
		s.giveUp(f)
	}
	for _, twins := range s.twins {
		for _, f := range twins {
			s.giveUp(f)
		}
	}
	clear(s.twins)
	clear(s.found)
	clear(s.futures)
	return s.strays
}

func (s *Set) giveUp(f foundIn) {
	var err error
	switch {
	case !f.dir.works():
	case f.isCopy:
		s.logger.Info("deleting a future replica", "dir", f.Path, "reason", "its move has ended, and its original was found")
		err = os.RemoveAll(f.Path)
	default:
		err = s.markStray(f)
	}
	if err != nil {
		s.fail(f.dir, err)
	}
}

func (s *Set) markStray(f foundIn) error {
	id := strings.ReplaceAll(uuid.Random().String(), "-", "_")
	path := f.dir.file(fmt.Sprintf("%.*s-%d.%s%s", maxStrayTopicBytes, f.Replica.Topic, f.Replica.Partition, id, straySuffix))
	s.logger.Warn("renaming a stray replica that is not assigned to this node", "from", f.Path, "to", path, "topic_id", f.TopicID)
	if err := os.Rename(f.Path, path); err != nil {
		return err
	}
	lastEpoch, err := log.ReadLastEpoch(vfs.OS{}, path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		lastEpoch = math.MaxInt32 // It may be newer than any metadata.
	}
	key := kafka.TopicIDPartition{TopicID: f.TopicID, Partition: f.Replica.Partition}
	s.strays = append(s.strays, Stray{Dir: f.dir, Path: path, Key: key, Fresh: true, LastEpoch: lastEpoch})
	return nil
}

// Delete removes the stray. It is renamed first, so that a crash leaves no part of it that nothing accounts for.
func (s Stray) Delete() error {
	doomed := strings.TrimSuffix(s.Path, straySuffix) + deletedSuffix
	if err := os.Rename(s.Path, doomed); err != nil {
		return err
	}
	return os.RemoveAll(doomed)
}

// Size returns the bytes of the stray's files, and false if somebody has removed it.
func (s Stray) Size() (bytes int64, exists bool) {
	entries, err := os.ReadDir(s.Path)
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			bytes += info.Size()
		}
	}
	return bytes, !errors.Is(err, fs.ErrNotExist)
}
