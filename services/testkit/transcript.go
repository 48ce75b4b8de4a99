package testkit

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// transcriptTimeout bounds a command, and the wait for a state.
const transcriptTimeout = 90 * time.Second

// Shell runs command lines in a scratch directory, with the binary under test as chancery and none of the user's contexts.
type Shell struct {
	t   testing.TB
	Dir string
	Env []string
}

// NewShell returns a shell whose commands talk to bootstrap.
func NewShell(t testing.TB, bootstrap string) *Shell {
	dir := t.TempDir()
	Must(t, os.Symlink(Binary(t), filepath.Join(dir, "chancery")))
	return &Shell{t, dir, []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "HOME=" + dir, "TZ=UTC", "LC_ALL=C", "CHANCERY_BOOTSTRAP_SERVER=" + bootstrap}}
}

// Run returns a command line's output and errors, followed by its exit status unless that is 0.
func (s *Shell) Run(line string) string {
	out, err := s.run(line)
	if err != nil {
		out = fmt.Appendf(out, "[%v]\n", err)
	}
	return string(out)
}

// MustRun returns the output and errors of a command line that has to succeed.
func (s *Shell) MustRun(line string) string {
	s.t.Helper()
	out, err := s.run(line)
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return string(out)
}

func (s *Shell) run(line string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), transcriptTimeout)
	defer cancel()
	c := exec.CommandContext(ctx, "sh", "-c", line)
	c.Dir = s.Dir
	c.Env = s.Env
	c.WaitDelay = time.Second
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }
	return c.CombinedOutput()
}

// Replay checks a transcript: command lines, each followed by its output, in which … stands for any text within a line and
// the number of spaces does not matter. A line that starts with "$ " runs once; one with "~ " waits for a state, and runs until
// it matches. With CHANCERY_UPDATE=1 the outputs that differ are rewritten instead.
func (s *Shell) Replay(path string) {
	s.t.Helper()
	data, err := os.ReadFile(path)
	Must(s.t, err)
	update := os.Getenv("CHANCERY_UPDATE") != ""
	spaces := regexp.MustCompile(` +`)
	steps := regexp.MustCompile(`(?m)^[$~] .*\n(?:[^$~#\n].*\n|\n)*`)
	updated := steps.ReplaceAllStringFunc(string(data), func(step string) string {
		line, want, _ := strings.Cut(step, "\n")
		pattern := regexp.MustCompile(`\A` + strings.ReplaceAll(spaces.ReplaceAllString(regexp.QuoteMeta(want), " +"), "…", ".*") + `\z`)
		got := s.Run(line[2:])
		wait := line[0] == '~' && !s.t.Failed() && (want != "" || !update)
		for began := time.Now(); wait && !pattern.MatchString(got) && time.Since(began) < transcriptTimeout; {
			time.Sleep(50 * time.Millisecond) //nolint:forbidigo // Unlike package wait, this returns the last output when time is up.
			got = s.Run(line[2:])
		}
		if pattern.MatchString(got) {
			return step
		}
		if !update {
			s.t.Errorf("%s: %s\ngot:\n%swant:\n%s", filepath.Base(path), line, got, want)
		}
		return line + "\n" + got
	})
	if update {
		Must(s.t, os.WriteFile(path, []byte(updated), 0o644))
	}
}
