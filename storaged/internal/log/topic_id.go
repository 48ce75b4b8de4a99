package log

import (
	"fmt"
	"path/filepath"
	"strings"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func encodeTopicID(id uuid.UUID) []byte { return []byte("version: 0\ntopic_id: " + id.String()) }

// loadMetadata reads partition.metadata, or writes it.
func (l *Log) loadMetadata() error {
	id, err := ReadTopicID(l.dir.fs, l.dir.path)
	switch {
	case err != nil && !isNotExist(err):
		return err
	case l.topicID.IsZero() || id == l.topicID:
		l.topicID = id
		return nil
	case !MayBeTopic(id, l.topicID):
		return fmt.Errorf("%w: %s has topic id %s, expected %s", ErrTopicID, l.dir.path, id, l.topicID)
	case err == nil:
		l.logger.Warn("a file is damaged; writing it again", "file", partitionMetadataName)
	}
	l.metadataDirty = true
	return vfs.WriteFileAtomically(l.dir.fs, l.dir.file(partitionMetadataName), encodeTopicID(l.topicID), false)
}

// ReadTopicID reads a partition directory's partition.metadata. A file that is torn or damaged beyond reading yields the zero id.
func ReadTopicID(fsys vfs.FS, partitionDir string) (uuid.UUID, error) {
	data, err := fsys.ReadFile(filepath.Join(partitionDir, partitionMetadataName))
	// The first line does not matter: there is only one version, and the id may have survived its damage.
	_, text, _ := strings.Cut(string(data), "topic_id:")
	if id, invalid := uuid.Parse(strings.TrimSpace(text)); invalid == nil {
		return id, err
	}
	return uuid.Zero, err
}

// MayBeTopic reports whether a directory with the id that ReadTopicID has found belongs to a topic. Ids are random, so one that shares
// half of its bytes with the topic's is that id, damaged: two topics do so less than once in 10^15 times.
func MayBeTopic(found, topic uuid.UUID) bool {
	shared := 0
	for i, b := range found {
		if b == topic[i] && b != 0 {
			shared++
		}
	}
	return found.IsZero() || found == topic || shared >= len(topic)/2
}
