//go:build deploy && linux

package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit/wait"
)

// container is a process that sees only a root directory, by default read-only, and its mounts.
type container struct {
	Root, Dir string
	Args, Env []string
	UID, GID  int
	Groups    []int
	Writable  bool
	// Mounts maps paths in the container to paths outside.
	Mounts map[string]string
}

func (c container) command() *exec.Cmd {
	spec, _ := json.Marshal(c)
	return isolated(asContainer, string(spec))
}

func (c container) run(t *testing.T, args ...string) string {
	t.Helper()
	c.Args = args
	out, err := output(c.command())
	check(t, err)
	return out
}

func (c container) try(args ...string) error {
	c.Args = args
	_, err := output(c.command())
	return err
}

func enterContainer(spec string) error {
	var c container
	if err := json.Unmarshal([]byte(spec), &c); err != nil {
		return err
	}
	err := errors.Join(syscall.Mount(c.Root, c.Root, "", syscall.MS_BIND, ""),
		os.MkdirAll(c.Root+"/proc", 0o755), syscall.Mount("proc", c.Root+"/proc", "proc", 0, ""))
	for inside, outside := range c.Mounts {
		err = errors.Join(err, os.MkdirAll(c.Root+inside, 0o755), syscall.Mount(outside, c.Root+inside, "", syscall.MS_BIND, ""))
	}
	if !c.Writable {
		err = errors.Join(err, syscall.Mount("", c.Root, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	}
	err = errors.Join(err, syscall.Chroot(c.Root), os.Chdir(c.Dir), syscall.Setgroups(c.Groups), syscall.Setgid(c.GID), syscall.Setuid(c.UID),
		os.Setenv("PATH", "/usr/local/bin:/usr/bin"))
	if err != nil {
		return err
	}
	path, err := exec.LookPath(c.Args[0])
	if err != nil {
		return err
	}
	return syscall.Exec(path, c.Args, c.Env)
}

// setHosts makes these lines of /etc/hosts the only source of names in a root directory.
func setHosts(root, hosts string) error {
	return errors.Join(writeFile(root+"/etc/nsswitch.conf", "hosts: files\n", 0o644), writeFile(root+"/etc/hosts", "127.0.0.1 localhost\n"+hosts, 0o644))
}

// copyProgram copies a program and its shared libraries into a root directory.
func copyProgram(t *testing.T, root, from, to string) {
	t.Helper()
	run(t, "install", "-D", from, root+to)
	libraries, _ := exec.Command("ldd", from).Output() // It fails for static programs.
	for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
		run(t, "install", "-D", library, root+library)
	}
}

type process struct {
	cmd    *exec.Cmd
	log    string
	exited chan struct{}
	err    error
}

func spawn(cmd *exec.Cmd, log string) (*process, error) {
	f, err := os.Create(log)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	cmd.Stdout = f
	cmd.Stderr = f
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &process{cmd: cmd, log: log, exited: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

// start runs a process until the test ends. With -artifacts, its log is kept.
func start(t *testing.T, name string, cmd *exec.Cmd) *process {
	t.Helper()
	p, err := spawn(cmd, filepath.Join(t.ArtifactDir(), name+".log"))
	check(t, err)
	t.Cleanup(func() {
		p.kill()
		if t.Failed() {
			t.Log(p.tail())
		}
	})
	return p
}

func (p *process) tail() string {
	log, _ := os.ReadFile(p.log)
	return fmt.Sprintf("%s ends with:\n%s", filepath.Base(p.log), log[max(0, len(log)-1200):])
}

func (p *process) kill() {
	p.cmd.Process.Kill()
	<-p.exited
}

// stop sends SIGTERM, and wants exit status 0 within the grace period.
func (p *process) stop(grace time.Duration) error {
	p.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-p.exited:
	case <-time.After(grace):
		p.kill()
	}
	return expect(p.err == nil, "after SIGTERM: got %v, want exit status 0 within %v; %s", p.err, grace, p.tail())
}

func (p *process) awaitReady(t *testing.T) {
	t.Helper()
	p.awaitLog(t, " is ready: ")
}

func (p *process) awaitLog(t *testing.T, pattern string) {
	t.Helper()
	wait.Until(t, "a line with "+pattern, func() error {
		select {
		case <-p.exited:
			t.Fatalf("exited before it was ready: %v; %s", p.err, p.tail())
		default:
		}
		return expect(regexp.MustCompile(pattern).MatchString(readFile(t, p.log)), "%s", p.tail())
	})
}
