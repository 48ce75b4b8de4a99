//go:build links && linux

package reachability_test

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

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/need"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	// balancerHost takes the place of kafka.example.com. The test's own namespace has a route to nothing else of the site.
	balancerHost = "10.0.1.1"
	// operatorHost has the operator's shell and MinIO.
	operatorHost = "10.0.0.20"
	storeURL     = "http://" + operatorHost + ":9000"
	storeKey     = "scratch-key"
)

// site is the manual's machines, each a network namespace and a folder. testdata/commands has its ssh and systemctl.
type site struct {
	t   *testing.T
	dir string
	env []string
}

func newSite(t *testing.T) *site {
	for _, program := range []string{"haproxy", "minio"} {
		_, err := exec.LookPath(program)
		need.Met(t, program+", which make test-links installs", err)
	}
	s := &site{t: t, dir: t.TempDir()}
	// A missing stand-in must end the test, or the machine's own program would run.
	for _, name := range []string{"ssh", "systemctl"} {
		testkit.Must(t, exec.Command("install", filepath.Join("testdata/commands", name), s.dir).Run())
	}
	s.env = []string{
		"PATH=" + s.dir + ":" + os.Getenv("PATH"), "HOME=" + s.dir, "MACHINES=" + s.dir,
		"UNIT=" + testkit.Root(t) + "/deploy/linux/chancery@.service",
	}
	s.outside("ln -s %q chancery; ip link add manual type bridge; ip link set manual up", testkit.Binary(t))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.outside(`for log in */*.log; do grep -HEv 'level=INFO|etcd: |^The ' $log | tail -2; done`))
		}
		s.outside("ip link delete manual")
	})
	s.addMachine(balancerHost, 10)
	s.outside(`ip link add public type veth peer name eth1 netns $(cat %s/namespace)
		ip address add 10.0.1.2/24 dev public; ip link set public up
		ssh %[1]s 'ip address add %[1]s/24 dev eth1; ip link set eth1 up'`, balancerHost)
	for _, number := range []int{1, 2, 3, 4, 20} {
		host := fmt.Sprint("10.0.0.", number)
		s.addMachine(host, number)
		s.outside("ssh %s ip route add %s via 10.0.0.10", host, balancerHost)
	}
	s.run(fmt.Sprintf(`mkdir -p store/segments
		MINIO_ROOT_USER=%s MINIO_ROOT_PASSWORD=%[1]s MINIO_BROWSER=off MINIO_UPDATE=off minio server --quiet store >minio.log 2>&1 &
		echo $! >minio.pid`, storeKey))
	s.await("curl -fsS "+storeURL+"/minio/health/cluster", "")
	return s
}

// addMachine makes 10.0.0.NUMBER, with the packaged files.
func (s *site) addMachine(name string, number int) {
	holder := exec.Command("sleep", "infinity")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	testkit.Must(s.t, holder.Start())
	s.t.Cleanup(func() {
		// The id of a process that has ended may be another's by now, so each is checked against the namespace.
		s.outside(`cd %s
			for pid in $(cat *.pid); do [ /proc/$pid/ns/net -ef /proc/%d/ns/net ] && kill -9 $pid || true; done
			for lock in *.lock; do flock "$lock" true; done`, name, holder.Process.Pid)
		_ = holder.Process.Kill() // It may have ended already.
		_ = holder.Wait()         // It reports the kill.
	})
	s.outside(`mkdir -p %[1]s/etc/chancery %[1]s/etc/haproxy; cp %[4]q/deploy/*.properties %[1]s/etc/chancery; echo %[3]d >%[1]s/namespace
		ip link add manual%[2]d type veth peer name eth0 netns %[3]d; ip link set manual%[2]d master manual up
		ssh %[1]s 'ip address add 10.0.0.%[2]d/24 dev eth0; ip link set eth0 up; ip link set lo up'`, name, number, holder.Process.Pid, testkit.Root(s.t))
}

// shell has a context of its own, because cleanups use it too.
func (s *site) shell(script string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), wait.DefaultLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = s.dir
	cmd.Env = s.env
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", script, args, err, out)
	}
	return string(out), nil
}

// outside runs a script where the tenant's clients are.
func (s *site) outside(format string, args ...any) string {
	s.t.Helper()
	out, err := s.shell(fmt.Sprintf(format, args...))
	testkit.Must(s.t, err)
	return out
}

func (s *site) asOperator(script string) (string, error) {
	const enter = `cd ` + operatorHost + `; exec nsenter --net --target $(cat namespace) sh -ec "$1"`
	return s.shell(enter, strings.ReplaceAll(script, "kafka.example.com", balancerHost))
}

func (s *site) run(lines ...string) string {
	s.t.Helper()
	out, err := s.asOperator(strings.Join(lines, "\n"))
	testkit.Must(s.t, err)
	return out
}

func (s *site) await(script, pattern string) {
	s.t.Helper()
	wait.Until(s.t, script, func() error {
		out, err := s.asOperator(script)
		if err == nil && !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("got %s, want %s", out, pattern)
		}
		return err
	})
}
