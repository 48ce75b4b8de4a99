package testkit

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// logTailBytes is how much of a log is shown when a test fails.
const logTailBytes = 256 << 10

// Logger is a logger whose lines are shown when the test fails.
func Logger(t testing.TB) *slog.Logger { return newLogger(t, &logBuffer{}) }

func newLogger(t testing.TB, buffer *logBuffer) *slog.Logger {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of the test's own process:\n%s", buffer)
		}
	})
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

// reportLogFiles prints the tails of the log files under a directory if the test has failed, or copies the files to keepIn if that is set.
func reportLogFiles(t testing.TB, dir, keepIn string) {
	if !t.Failed() {
		return
	}
	paths, err := filepath.Glob(filepath.Join(dir, "*", "*.log"))
	if keepIn != "" {
		err = errors.Join(err, os.RemoveAll(keepIn), os.MkdirAll(keepIn, 0o755))
		t.Logf("the logs are in %s", keepIn)
	}
	t.Logf("the last warnings and errors:\n%s", lastWarnings(paths))
	for _, path := range paths {
		name := filepath.Base(filepath.Dir(path))
		data, readErr := os.ReadFile(path)
		err = errors.Join(err, readErr)
		if keepIn == "" {
			t.Logf("log %s:\n%s", name, lastLines(data))
		} else {
			err = errors.Join(err, os.WriteFile(filepath.Join(keepIn, name+".log"), data, 0o644))
		}
	}
	if err != nil {
		t.Error(err)
	}
}

// lastWarnings merges some of those in log files by their time. They come before the whole logs, of which a viewer may show only
// the first.
func lastWarnings(paths []string) string {
	const most = 30
	var lines []string
	for _, path := range paths {
		data, _ := os.ReadFile(path) // The caller reports a log that cannot be read.
		for line := range strings.SplitSeq(string(data), "\n") {
			at, rest, _ := strings.Cut(line, " level=")
			if strings.HasPrefix(rest, "WARN") || strings.HasPrefix(rest, "ERROR") {
				lines = append(lines, at+" "+filepath.Base(filepath.Dir(path))+" "+rest)
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines[max(0, len(lines)-most):], "\n")
}
