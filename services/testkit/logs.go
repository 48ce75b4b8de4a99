package testkit

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// logTailBytes is how much of a log is shown when a test fails.
const logTailBytes = 256 << 10

// Logger is a logger whose lines are shown when the test fails.
func Logger(t testing.TB) *slog.Logger {
	buffer := &logBuffer{}
	showOnFailure(t, "log of the test's own process", buffer.String)
	return slog.New(slog.NewTextHandler(buffer, &slog.HandlerOptions{Level: slog.LevelInfo}))
}

// logBuffer keeps the tail of a log.
type logBuffer struct {
	mu   sync.Mutex
	data bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.data.Len() > 2*logTailBytes {
		b.data.Next(b.data.Len() - logTailBytes)
	}
	return b.data.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return lastLines(b.data.Bytes())
}

// showOnFailure prints text when the test has failed, after everything that was registered later has been cleaned up.
func showOnFailure(t testing.TB, title string, text func() string) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s:\n%s", title, text())
		}
	})
}

// fileTail returns the tail of a log file.
func fileTail(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > logTailBytes {
		if _, err := f.Seek(-logTailBytes, io.SeekEnd); err != nil {
			return err.Error()
		}
	}
	data, err := io.ReadAll(f)
	if err != nil {
		return err.Error()
	}
	return lastLines(data)
}

// lastLines trims data to a readable length, at a line boundary.
func lastLines(data []byte) string {
	if len(data) > logTailBytes {
		data = data[len(data)-logTailBytes:]
		if i := bytes.IndexByte(data, '\n'); i >= 0 {
			data = data[i+1:]
		}
	}
	return strings.TrimSpace(string(data))
}

// showLogFiles prints the tails of the log files under a directory when the test has failed.
func showLogFiles(t testing.TB, dir string) {
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		paths, err := filepath.Glob(filepath.Join(dir, "*", "*.log"))
		if err != nil {
			t.Log(err)
		}
		for _, path := range paths {
			t.Logf("log %s:\n%s", filepath.Base(filepath.Dir(path)), fileTail(path))
		}
	})
}

// keepLogFiles copies the log files under a directory to another when the test has failed.
func keepLogFiles(t testing.TB, dir, to string) {
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		paths, err := filepath.Glob(filepath.Join(dir, "*", "*.log"))
		err = errors.Join(err, os.RemoveAll(to), os.MkdirAll(to, 0o755))
		for _, path := range paths {
			data, readErr := os.ReadFile(path)
			err = errors.Join(err, readErr, os.WriteFile(filepath.Join(to, filepath.Base(filepath.Dir(path))+".log"), data, 0o644))
		}
		t.Logf("the logs are in %s", to)
		if err != nil {
			t.Error(err)
		}
	})
}
