package vfs

import (
	"path/filepath"

	"github.com/google/renameio/v2"
)

// WriteSecret replaces a file atomically with one that only its owner can read, whatever the mode of the old one was. The data
// never touches another folder. The file is synced, and its folder is not.
func WriteSecret(path string, data []byte) error {
	f, err := renameio.NewPendingFile(path, renameio.WithStaticPermissions(0o600), renameio.WithTempDir(filepath.Dir(path)))
	if err != nil {
		return err
	}
	defer f.Cleanup() //nolint:errcheck // It has something to remove only after another error.
	if _, err := f.Write(data); err != nil {
		return err
	}
	return f.CloseAtomicallyReplace()
}
