// Package site makes machines for `chancery deploy`. Each is a container with systemd and sshd, in a network that the test has made.
//
// It must never know what runs on them, and needs a test that is the first process of namespaces of its own.
package site

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// OperatorIP is the test's own address. Like those of the machines, which are 10.0.0.1 to 10.0.0.99, it exists only in the test's namespace.
const OperatorIP = "10.0.0.100"

// Options are what the operator begins with.
type Options struct {
	// Dir is an empty working directory.
	Dir string
	// Package and LastPackage become its chancery.deb and chancery-previous.deb.
	Package, LastPackage string
	// Balancers has the IP address of each host that is known by a name, and has HAProxy.
	Balancers map[string]string
}

// Site is the operator's machine, which is the test's own namespace, and the machines around it.
type Site struct {
	testing.TB
	Options
	*inventory
}

type inventory struct {
	// machines has those that exist, by host. made has the destroyed ones too.
	machines map[string]*machine
	made     []*machine
}

// PrepareNamespaces fails unless the test has its own, and gives it a loopback interface.
func PrepareNamespaces(t testing.TB) {
	if os.Getpid() != 1 {
		t.Fatal("run this with make, which gives it namespaces of its own")
	}
	testkit.Must(t, exec.CommandContext(t.Context(), "ip", "link", "set", "lo", "up").Run())
}

// New returns a site without machines.
func New(t testing.TB, o Options) *Site {
	PrepareNamespaces(t)
	s := &Site{TB: t, Options: o, inventory: &inventory{machines: map[string]*machine{}}}
	var hosts strings.Builder
	for name, ip := range o.Balancers {
		fmt.Fprintln(&hosts, ip, name)
	}
	s.Write("hosts", "127.0.0.1 localhost\n"+hosts.String())
	s.Write("ssh_config", fmt.Sprintf("IdentityFile %[1]s/key\nUserKnownHostsFile %[1]s/known_hosts\nStrictHostKeyChecking yes\nHost 10.0.0.3\n  User %s\n", s.Dir, sudoer))
	s.Run(
		"mount --bind hosts /etc/hosts", "mount --bind ssh_config /etc/ssh/ssh_config", "mkdir -p /run/netns", "mount -t tmpfs tmpfs /run/netns",
		"ip link add site type bridge", "ip address add "+OperatorIP+"/24 dev site", "ip link set site address 02:00:00:00:01:00 up",
		"ssh-keygen -q -t ed25519 -N '' -f key", "touch known_hosts", "mkdir bin", "ln -s "+testkit.Binary(t)+" bin/chancery",
		"cp "+o.Package+" chancery.deb", "cp "+o.LastPackage+" chancery-previous.deb",
	)
	t.Cleanup(func() { s.Run("umount -l /etc/hosts /etc/ssh/ssh_config") })
	return s
}

// For returns the same site for a part of the test, which gets the failures.
func (s *Site) For(t testing.TB) *Site {
	return &Site{TB: t, Options: s.Options, inventory: s.inventory}
}

// Write makes a file in the operator's directory.
func (s *Site) Write(name, text string) {
	s.Helper()
	testkit.Must(s, os.WriteFile(filepath.Join(s.Dir, name), []byte(text), 0o644))
}

// Read returns such a file.
func (s *Site) Read(name string) string {
	s.Helper()
	text, err := os.ReadFile(filepath.Join(s.Dir, name))
	testkit.Must(s, err)
	return string(text)
}

// command is a line of the operator's shell. It has a process group of its own.
func (s *Site) command(line string) *exec.Cmd {
	cmd := exec.Command("sh", "-ec", line)
	cmd.Dir = s.Dir
	cmd.Env = []string{"PATH=" + s.Dir + "/bin:" + os.Getenv("PATH"), "HOME=" + s.Dir}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd
}

// Try returns the output of a line, and its failure.
func (s *Site) Try(line string) (string, error) {
	out, err := s.command(line).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", line, err, out)
	}
	return string(out), err
}

// Run returns the output of the last line.
func (s *Site) Run(lines ...string) (out string) {
	s.Helper()
	for _, line := range lines {
		var err error
		out, err = s.Try(line)
		testkit.Must(s, err)
	}
	return out
}

// Want demands that a text matches each pattern, and none that begins with "!".
func (s *Site) Want(text string, patterns ...string) {
	s.Helper()
	for _, pattern := range patterns {
		negated, isNegated := strings.CutPrefix(pattern, "!")
		if regexp.MustCompile(negated).MatchString(text) == isNegated {
			s.Fatalf("got %s\nwant %s", text, pattern)
		}
	}
}

// Refused wants a line to fail, and returns its output.
func (s *Site) Refused(line string, patterns ...string) string {
	s.Helper()
	out, err := s.Try(line)
	if err == nil {
		s.Fatalf("%s: got %s\nwant a failure", line, out)
	}
	s.Want(out, patterns...)
	return out
}

// Await repeats a line until it succeeds, with output that matches a pattern.
func (s *Site) Await(line, pattern string) {
	s.Helper()
	wait.Until(s, line, func() error {
		out, err := s.Try(line)
		if err == nil && !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("got %s, want %s", out, pattern)
		}
		return err
	})
}

// Process runs in the background.
type Process struct {
	Cmd *exec.Cmd
	// Log is the file in the operator's directory that has its output.
	Log string
	// Err is set when Done is closed.
	Done chan struct{}
	Err  error
}

// Background starts a line, which runs at most until the test ends.
func (s *Site) Background(name, line string) *Process {
	p := &Process{Cmd: s.command(line), Log: name + ".log", Done: make(chan struct{})}
	log, err := os.Create(filepath.Join(s.Dir, p.Log))
	testkit.Must(s, err)
	p.Cmd.Stdout = log
	p.Cmd.Stderr = log
	testkit.Must(s, errors.Join(p.Cmd.Start(), log.Close()))
	go func() {
		p.Err = p.Cmd.Wait()
		close(p.Done)
	}()
	s.Cleanup(p.KillGroup)
	return p
}

// HasEnded does not wait.
func (p *Process) HasEnded() bool {
	select {
	case <-p.Done:
		return true
	default:
		return false
	}
}

// KillGroup ends the process with all that it has started.
func (p *Process) KillGroup() {
	if !p.HasEnded() {
		_ = syscall.Kill(-p.Cmd.Process.Pid, syscall.SIGKILL) // It may just have ended.
	}
	<-p.Done
}
