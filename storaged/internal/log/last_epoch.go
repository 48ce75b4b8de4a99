package log

import (
	"path/filepath"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/storaged/internal/leaderepoch"
)

// ReadLastEpoch returns the last leader epoch of a log that is not open, or -1 if it has none.
func ReadLastEpoch(fsys vfs.FS, partitionDir string) (int32, error) {
	data, err := fsys.ReadFile(filepath.Join(partitionDir, epochCheckpointName))
	if err != nil {
		return 0, err
	}
	history, err := leaderepoch.Parse(data)
	return history.Latest(), err
}
