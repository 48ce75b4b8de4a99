package session

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cluster/config"
)

// NewStatePath returns an unused name in the user's state directory, which it creates.
func (s *Session) NewStatePath(kind, extension string) (string, error) {
	base := s.Getenv("XDG_STATE_HOME")
	home := s.Getenv("HOME")
	if base+home == "" {
		return "", errors.New("neither HOME nor XDG_STATE_HOME is set")
	}
	dir := filepath.Join(cmp.Or(base, filepath.Join(home, ".local", "state")), "chancery")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	return filepath.Join(dir, kind+time.Now().Format("-20060102-150405.000000")+extension), nil
}

// SaveJSON never replaces other contents: running a command twice would lose the way back.
func SaveJSON(path string, value any) error {
	if info, err := os.Stat(path); path == "-" || err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("cannot save to %s: expected a regular file", path)
	}
	data, err := output.Marshal(value)
	if err != nil {
		return err
	}
	old, err := config.ReadFileUpTo(path, MaxFileBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(old) > 0 && !bytes.Equal(old, data) {
		return fmt.Errorf("%s exists with other contents: delete it, or save to another file", path)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

// MaxFileBytes bounds a file of offsets or assignments.
const MaxFileBytes = 256 << 20

// ReadFile reads a text file of at most limit bytes, or standard input for "-".
func (s *Session) ReadFile(ctx context.Context, path string, limit int64) ([]byte, error) {
	data, err := s.ReadUpTo(ctx, path, limit+1)
	if err == nil && (len(data) == 0 || int64(len(data)) > limit) {
		err = fmt.Errorf("%s is empty, or larger than %s", path, phrase.SizeCell(limit))
	}
	return data, err
}

// ParseJSON reads a file of offsets or assignments. It refuses unknown fields.
func ParseJSON(path string, data []byte, into any) error {
	line := func(offset int64) int { return 1 + bytes.Count(data[:min(int(offset), len(data))], []byte("\n")) }
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	err := d.Decode(into)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("%s:%d: unexpected %s", path, line(wrong.Offset), wrong.Value)
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("%s:%d: %w", path, line(syntax.Offset), err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if d.More() {
		return fmt.Errorf("%s: text after the JSON object", path)
	}
	return checkPartitionsNamed(path, data)
}

// checkPartitionsNamed refuses an entry without a partition, which would be read as partition 0.
func checkPartitionsNamed(path string, data []byte) error {
	var file struct{ Offsets, Partitions []struct{ Partition *int32 } }
	err := json.Unmarshal(data, &file)
	for i, entry := range append(file.Offsets, file.Partitions...) {
		if entry.Partition == nil {
			return fmt.Errorf(`%s: entry %d has no "partition"`, path, i+1)
		}
	}
	return err
}

// ReadUpTo reads the first bytes of a text file, or of standard input for "-".
func (s *Session) ReadUpTo(ctx context.Context, path string, limit int64) ([]byte, error) {
	if path == "-" {
		return io.ReadAll(io.LimitReader(config.UTF8(Interruptible(ctx, s.Cmd.InOrStdin())), limit))
	}
	return ReadStart(path, limit)
}

// ReadStart reads the first bytes of a text file.
func ReadStart(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(config.UTF8(f), limit))
}
