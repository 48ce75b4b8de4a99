package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// maxFileBytes is far above the metadata of the largest cluster.
const maxFileBytes = 2 << 30

// Content is a Metadata or an Inventory.
type Content interface{ format() string }

// file wraps the content, so that a damaged file or one of the wrong kind is refused.
type file struct {
	Format  string          `json:"format"`
	CRC32   uint32          `json:"crc32"`
	Content json.RawMessage `json:"content"`
}

// Encode returns the bytes of a file.
func Encode(c Content) ([]byte, error) {
	content, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	return json.Marshal(file{c.format(), crc32.ChecksumIEEE(content), content})
}

// Write replaces a file atomically and durably. Only its owner can read it.
func Write(path string, c Content) error {
	data, err := Encode(c)
	if err != nil {
		return err
	}
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s exists and is not a regular file", path)
	}
	if err := vfs.WriteSecret(path, data); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(filepath.Dir(path))
}

// Read verifies a file and decodes it.
func Read(path string, into Content) error {
	data, err := config.ReadFileUpTo(path, maxFileBytes)
	if err != nil {
		return err
	}
	if err := decode(data, into); err != nil {
		return fmt.Errorf("%s is not an intact %s: %w", path, into.format(), err)
	}
	return nil
}

// ReadImage reads a backup of the metadata and replays it.
func ReadImage(path string) (*metadata.Image, error) {
	var m Metadata
	if err := Read(path, &m); err != nil {
		return nil, err
	}
	return m.Image()
}

func decode(data []byte, into Content) error {
	var f file
	switch err := json.Unmarshal(data, &f); {
	case err != nil:
		return err
	case f.Format != into.format():
		return fmt.Errorf("its format is %.40q", f.Format)
	case f.CRC32 != crc32.ChecksumIEEE(f.Content):
		return errors.New("its checksum does not match")
	}
	return json.Unmarshal(f.Content, into)
}
