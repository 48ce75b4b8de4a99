package compactor

import (
	"errors"
	"fmt"
	"os"
)

// scratch is a file without a name, so that a crash leaves neither space in use nor records on the disk.
type scratch struct {
	file *os.File
	size int64
}

// newScratch creates a scratch file in dir, or in the system's temporary directory if dir is empty.
func newScratch(dir string) (*scratch, error) {
	if dir == "" {
		dir = os.TempDir()
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, scratchError(err)
	}
	file, err := os.CreateTemp(dir, "compaction-")
	if err != nil {
		return nil, scratchError(err)
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, scratchError(errors.Join(err, file.Close()))
	}
	return &scratch{file: file}, nil
}

func scratchError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("remote.log.compaction.dir must be a writable directory with room for a segment: %w", err)
}

// Write implements io.Writer.
func (s *scratch) Write(b []byte) (int, error) {
	n, err := s.file.WriteAt(b, s.size)
	s.size += int64(n)
	return n, scratchError(err)
}

// Append implements compaction.Scratch.
func (s *scratch) Append(b []byte) (int64, error) {
	position := s.size
	_, err := s.Write(b)
	return position, err
}

// Fill implements compaction.Scratch.
func (s *scratch) Fill(b []byte, position int64) error {
	_, err := s.file.ReadAt(b, position)
	return scratchError(err)
}

// Remove implements compaction.Scratch.
func (s *scratch) Remove() {
	_ = s.file.Close() // Its contents are not needed any more.
}
