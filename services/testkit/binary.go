package testkit

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// BinaryEnv names a binary to test instead of one that is built for the tests.
const BinaryEnv = "CHANCERY_BINARY"

// buildBinary builds at most once in a test process.
var buildBinary = sync.OnceValues(build)

// Binary is the path of the program under test.
func Binary(t testing.TB) string {
	t.Helper()
	path, err := buildBinary()
	Must(t, err)
	return path
}

// Root returns the module's root directory.
func Root(t testing.TB) string {
	t.Helper()
	root, err := moduleRoot()
	Must(t, err)
	return root
}

func moduleRoot() (string, error) {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	return filepath.Dir(strings.TrimSpace(string(out))), nil
}

// build writes the binary to a directory shared by all test processes of one user and checkout: processes that a test starts
// later must come from the same sources. Go's build cache makes rebuilds cheap, and a final rename keeps a running test's
// binary intact.
func build() (string, error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	if err := dependOnModule(root); err != nil {
		return "", err
	}
	if path := os.Getenv(BinaryEnv); path != "" {
		return filepath.Abs(path)
	}
	dir := filepath.Join(os.TempDir(), fmt.Sprintf("chancery-testkit-%d", os.Getuid()), fmt.Sprintf("%x", sha256.Sum256([]byte(root)))[:16])
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	building := filepath.Join(dir, fmt.Sprintf("building-%d", os.Getpid()))
	cmd := exec.Command("go", "build", "-o", building, "./services/cmd/chancery")
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build chancery: %w\n%s", err, out)
	}
	path := filepath.Join(dir, "chancery")
	return path, os.Rename(building, path)
}

// dependOnModule keeps a test of the binary from passing from Go's cache after a change. The cache knows nothing of a build in another
// process, but it does compare the directories that a test has listed.
func dependOnModule(root string) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && path != root && (strings.HasPrefix(entry.Name(), ".") || path == filepath.Join(root, "data")) {
			return fs.SkipDir
		}
		return err
	})
}

// Run runs chancery, which must succeed, and returns what it has printed on both streams.
func Run(t testing.TB, args ...string) []byte {
	t.Helper()
	out, err := exec.Command(Binary(t), args...).CombinedOutput() // No context: cleanups run commands, too.
	if err != nil {
		t.Fatalf("chancery %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}
