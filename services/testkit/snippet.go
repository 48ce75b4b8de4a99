package testkit

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Snippet is a program of docs/start/developers.md.
type Snippet struct {
	// Language is the name after the fence that opens the program.
	Language string
	// File is the name under which the program is saved.
	File string
	// Dir is where it is saved and run; by default a new directory.
	Dir string
	// Command runs it.
	Command []string
}

// Run runs the program with the binary under test on the PATH. It must print the record that it has produced, and leave nothing in
// its temporary directory.
func (s Snippet) Run(t *testing.T) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(Root(t), "docs/start/developers.md"))
	Must(t, err)
	_, program, _ := strings.Cut(string(page), "\n```"+s.Language+"\n")
	program, _, found := strings.Cut(program, "```\n")
	if !found {
		t.Fatalf("docs/start/developers.md has no program in %s", s.Language)
	}
	if s.Dir == "" {
		s.Dir = t.TempDir()
	}
	Must(t, os.WriteFile(filepath.Join(s.Dir, s.File), []byte(program), 0o644))
	bin := t.TempDir()
	temp := t.TempDir()
	Must(t, os.Symlink(Binary(t), filepath.Join(bin, "chancery")))

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, s.Command[0], s.Command[1:]...)
	cmd.Dir = s.Dir
	cmd.Env = append(cmd.Environ(), "PATH="+bin+string(os.PathListSeparator)+os.Getenv("PATH"), "TMPDIR="+temp, "JDK_JAVA_OPTIONS=-Djava.io.tmpdir="+temp)
	// A program that hangs is ended together with its broker.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.CombinedOutput()
	if err != nil || !slices.Contains(strings.Split(string(out), "\n"), "alice hello") {
		t.Fatalf("%s ended with %v, and must print \"alice hello\":\n%s", s.File, err, out)
	}
	t.Logf("%s", out)
	if left, err := os.ReadDir(temp); err != nil || len(left) > 0 {
		t.Errorf("%s has left %v in its temporary directory (%v)", s.File, left, err)
	}
}
