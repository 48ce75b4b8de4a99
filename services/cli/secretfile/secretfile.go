// Package secretfile writes files that only their owner may read.
package secretfile

import (
	"path/filepath"

	"github.com/google/renameio/v2"
)

// Write replaces a file atomically. Unlike renameio.WriteFile, it does not keep the mode of the former file.
func Write(path string, data []byte) error { return WriteVia(filepath.Dir(path), path, data) }

// WriteVia is Write with its temporary file in tempDir, which must be on the same file system.
func WriteVia(tempDir, path string, data []byte) error {
	f, err := renameio.NewPendingFile(path, renameio.WithPermissions(0o600), renameio.WithTempDir(tempDir))
	if err != nil {
		return err
	}
	defer func() { _ = f.Cleanup() }() // It has work only after an error, which is returned.
	if _, err := f.Write(data); err != nil {
		return err
	}
	return f.CloseAtomicallyReplace()
}
