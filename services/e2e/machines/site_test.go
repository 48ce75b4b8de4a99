//go:build machines && linux

package machines

import (
	"errors"
	"flag"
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

var (
	tools       = flag.String("tools", "", "the folder of the Makefile's tools")
	thisPackage = flag.String("package", "", "the .deb of this tree")
	lastPackage = flag.String("last-package", "", "the .deb of the last release")
	seed        = flag.Uint64("seed", 0, "for the moments at which deploy is killed; 0 draws one")
)

// The addresses exist only in the test's own network namespace.
const (
	operatorIP   = "10.0.0.100"
	balancerIP   = "10.0.0.10"
	balancerHost = "kafka.example.com"
	storeAddress = operatorIP + ":9000"
	storeKey     = "segments-key"
)

// site is the operator's machine, which is the test's own namespace, and the machines around it.
type site struct {
	*testing.T
	// dir is the operator's working directory.
	dir      string
	machines map[string]*machine
	made     int
}

func newSite(t *testing.T) *site {
	if os.Getpid() != 1 {
		t.Fatal("run this with 'make test-machines', which gives it namespaces of its own")
	}
	s := &site{T: t, dir: t.TempDir(), machines: map[string]*machine{}}
	s.write("hosts", "127.0.0.1 localhost\n"+balancerIP+" "+balancerHost+"\n")
	s.write("ssh_config", fmt.Sprintf("IdentityFile %[1]s/key\nUserKnownHostsFile %[1]s/known_hosts\nStrictHostKeyChecking yes\nHost 10.0.0.3\n  User %s\n", s.dir, sudoer))
	s.run(
		"mount --bind hosts /etc/hosts", "mount --bind ssh_config /etc/ssh/ssh_config", "mkdir -p /run/netns", "mount -t tmpfs tmpfs /run/netns",
		"ip link set lo up", "ip link add site type bridge", "ip address add "+operatorIP+"/24 dev site", "ip link set site up",
		"ssh-keygen -q -t ed25519 -N '' -f key", "touch known_hosts", "mkdir bin", "ln -s "+testkit.Binary(t)+" bin/chancery",
		"cp "+*thisPackage+" chancery.deb", "cp "+*lastPackage+" chancery-previous.deb",
	)
	t.Cleanup(func() { s.run("umount -l /etc/hosts /etc/ssh/ssh_config") })
	s.run("mkdir -p store/segments")
	minio, _ := filepath.Glob(filepath.Join(*tools, "minio-*/bin/minio"))
	s.background("store", fmt.Sprintf("MINIO_ROOT_USER=%[1]s MINIO_ROOT_PASSWORD=%[1]s MINIO_BROWSER=off MINIO_UPDATE=off "+
		"exec %s server --quiet --certs-dir store-certs --address %s store", storeKey, minio[len(minio)-1], storeAddress))
	s.await("curl -fs http://"+storeAddress+"/minio/health/cluster", "")
	return s
}

func (s *site) write(name, text string) {
	s.Helper()
	testkit.Must(s, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o644))
}

func (s *site) read(name string) string {
	s.Helper()
	text, err := os.ReadFile(filepath.Join(s.dir, name))
	testkit.Must(s, err)
	return string(text)
}

// command is a line of the operator's shell. It has a process group of its own.
func (s *site) command(line string) *exec.Cmd {
	cmd := exec.Command("sh", "-ec", line)
	cmd.Dir = s.dir
	cmd.Env = []string{"PATH=" + s.dir + "/bin:" + os.Getenv("PATH"), "HOME=" + s.dir}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd
}

func (s *site) try(line string) (string, error) {
	out, err := s.command(line).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", line, err, out)
	}
	return string(out), err
}

// run returns the output of the last line.
func (s *site) run(lines ...string) (out string) {
	s.Helper()
	for _, line := range lines {
		var err error
		out, err = s.try(line)
		testkit.Must(s, err)
	}
	return out
}

func (s *site) want(text string, patterns ...string) {
	s.Helper()
	for _, pattern := range patterns {
		negated, isNegated := strings.CutPrefix(pattern, "!")
		if regexp.MustCompile(negated).MatchString(text) == isNegated {
			s.Fatalf("got %s\nwant %s", text, pattern)
		}
	}
}

// refused wants a line to fail, and returns its output.
func (s *site) refused(line string, patterns ...string) string {
	s.Helper()
	out, err := s.try(line)
	if err == nil {
		s.Fatalf("%s: got %s\nwant a failure", line, out)
	}
	s.want(out, patterns...)
	return out
}

func (s *site) await(line, pattern string) {
	s.Helper()
	wait.Until(s, line, func() error {
		out, err := s.try(line)
		if err == nil && !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("got %s, want %s", out, pattern)
		}
		return err
	})
}

// process runs in the background, with its output in a file.
type process struct {
	cmd  *exec.Cmd
	log  string
	done chan struct{}
	err  error
}

func (s *site) background(name, line string) *process {
	p := &process{cmd: s.command(line), log: name + ".log", done: make(chan struct{})}
	log, err := os.Create(filepath.Join(s.dir, p.log))
	testkit.Must(s, err)
	p.cmd.Stdout = log
	p.cmd.Stderr = log
	testkit.Must(s, errors.Join(p.cmd.Start(), log.Close()))
	go func() {
		p.err = p.cmd.Wait()
		close(p.done)
	}()
	s.Cleanup(p.killGroup)
	return p
}

func (p *process) hasEnded() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

func (p *process) killGroup() {
	if !p.hasEnded() {
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) // It may just have ended.
	}
	<-p.done
}
