package log

import (
	"errors"
	"os"

	"chancery.example/chancery.git/services/base/vfs"
)

// scratchName has a suffix by which both this package and Kafka remove the file after a crash.
const scratchName = "cleaner-scratch" + deletedSuffix

// Scratch is a cleaning's temporary file, in the partition's directory.
type Scratch struct {
	log  *Log
	file vfs.File
	size int64
}

// NewScratch creates the file. The caller must Remove it before creating another.
func (c *Cleaning) NewScratch() (*Scratch, error) {
	s := &Scratch{log: c.log}
	return s, s.log.dir.unlessClosed(func() (err error) {
		s.file, err = c.log.dir.fs.OpenFile(c.log.dir.file(scratchName), os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o644)
		return err
	})
}

// Append writes bytes and returns their position.
func (s *Scratch) Append(b []byte) (int64, error) {
	position := s.size
	s.size += int64(len(b))
	return position, s.log.dir.unlessClosed(func() error {
		_, err := s.file.WriteAt(b, position)
		return err
	})
}

// Fill reads all of b from a position.
func (s *Scratch) Fill(b []byte, position int64) error {
	return s.log.dir.unlessClosed(func() error { return readFull(s.file, b, position) })
}

// Remove deletes the file.
func (s *Scratch) Remove() {
	_ = s.file.Close() // Its contents are no longer needed.
	err := s.log.dir.unlessClosed(func() error { return removeIfExists(s.log.dir.fs, s.log.dir.file(scratchName)) })
	if err != nil && !errors.Is(err, ErrCleaningAborted) {
		s.log.logger.Warn("the cleaner's scratch file could not be removed", "error", err)
	}
}
