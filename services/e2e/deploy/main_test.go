//go:build deploy && linux

package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The test binary runs itself under these names.
const (
	asSandbox   = "sandbox"
	asContainer = "container"
)

const (
	repository = "../../.."
	patience   = 5 * time.Minute
)

func TestMain(m *testing.M) {
	var err error
	switch os.Args[0] {
	case asContainer:
		err = enterContainer(os.Args[1])
	case asSandbox:
		err = errors.Join(syscall.Mount("proc", "/proc", "proc", 0, ""), exec.Command("ip", "link", "set", "lo", "up").Run())
		if err == nil {
			os.Exit(m.Run())
		}
	default:
		runtime.LockOSThread() // Pdeathsig is tied to the thread.
		cmd := isolated(asSandbox, os.Args[1:]...)
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWNET
		cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
		cmd.Stdout = os.Stdout
		cmd.Stderr = os.Stderr
		err = cmd.Run()
		if errors.Is(err, syscall.EPERM) {
			err = fmt.Errorf("these tests need root to create namespaces: %w", err)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// isolated runs the test binary in new PID and mount namespaces, so that its children and mounts disappear with it.
func isolated(name string, args ...string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", args...)
	cmd.Args[0] = name
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS}
	return cmd
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// output returns a command's standard output, or an error with everything it printed.
func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &stderr)
	}
	return string(out), nil
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := output(exec.Command(name, args...))
	check(t, err)
	return out
}

// expect returns an error unless ok.
func expect(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func contains(t *testing.T, what, got string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %.2000q, want it to contain %q", what, got, want)
		}
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	check(t, err)
	return string(data)
}

// writeFile replaces a file atomically, and creates its directory.
func writeFile(path, text string, mode os.FileMode) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path+".new", []byte(text), mode), os.Rename(path+".new", path))
}

func decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	check(t, json.Unmarshal([]byte(text), &v))
	return v
}

// get returns the body of a response with status 200.
func get(client *http.Client, url string) (string, error) {
	resp, err := client.Get(url)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return string(body), errors.Join(err, expect(resp.StatusCode == http.StatusOK, "%s: %s: %s", url, resp.Status, body))
}
