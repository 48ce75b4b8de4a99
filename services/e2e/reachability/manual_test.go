//go:build links && linux

package reachability_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// machine is a network namespace, with a folder in place of /etc/chancery and /var/lib/chancery.
type machine struct {
	t        *testing.T
	number   int
	dir      string
	holder   *exec.Cmd
	services map[string]*exec.Cmd
}

func shellOut(t *testing.T, format string, args ...any) {
	t.Helper()
	script := fmt.Sprintf(format, args...)
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// newMachine makes the manual's machine 10.0.0.NUMBER, with the packaged files.
func newMachine(t *testing.T, number int) *machine {
	m := &machine{t: t, number: number, dir: t.TempDir(), holder: exec.Command("sleep", "infinity"), services: map[string]*exec.Cmd{}}
	m.holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	testkit.Must(t, m.holder.Start())
	t.Cleanup(func() {
		m.crash()
		killAndWait(m.holder)
		if t.Failed() {
			warnings, _ := m.shell(context.Background(), "grep -m 8 -v level=INFO *.log").Output() // There may be none.
			t.Logf("machine %d:\n%s", number, warnings)
		}
	})
	shellOut(t, "ip link add manual%d type veth peer name eth0 netns %d; ip link set manual%[1]d master manual up", number, m.holder.Process.Pid)
	shellOut(t, "cp %q/deploy/*.properties %q; ln -s %q %[2]q/chancery", testkit.Root(t), m.dir, testkit.Binary(t))
	m.mustRun(fmt.Sprintf("ip address add 10.0.0.%d/24 dev eth0; ip link set eth0 up; ip link set lo up", number))
	return m
}

func killAndWait(cmd *exec.Cmd) {
	_ = cmd.Process.Kill() // It may have ended already.
	_ = cmd.Wait()         // It reports the kill.
}

func (m *machine) crash() {
	for _, cmd := range m.services {
		killAndWait(cmd)
	}
	clear(m.services)
}

func (m *machine) shell(ctx context.Context, script string) *exec.Cmd {
	script = strings.ReplaceAll(script, "/etc/chancery", m.dir)
	cmd := exec.CommandContext(ctx, "nsenter", "--net", "--target", strconv.Itoa(m.holder.Process.Pid), "sh", "-ec", script)
	cmd.Dir, cmd.WaitDelay = m.dir, time.Second
	cmd.Env = []string{"PATH=" + m.dir + ":" + os.Getenv("PATH"), "HOME=" + m.dir}
	return cmd
}

func (m *machine) mustRun(script string) string {
	m.t.Helper()
	out, err := m.shell(m.t.Context(), script).CombinedOutput()
	if err != nil {
		m.t.Fatalf("on machine %d: %s: %v\n%s", m.number, script, err, out)
	}
	return string(out)
}

func (m *machine) await(script, pattern string) {
	m.t.Helper()
	wait.Until(m.t, script, func() error {
		out, err := m.shell(m.t.Context(), script).CombinedOutput()
		if err != nil || !regexp.MustCompile(pattern).Match(out) {
			return fmt.Errorf("got %s (%s), want %s", out, fmt.Sprint(err), pattern)
		}
		return nil
	})
}

func manualStep(t *testing.T, heading string) []string {
	t.Helper()
	return testkit.ManualCommands(t, "docs/production/deploy.md", heading)
}

// edit runs steps that are written for the first machine.
func (m *machine) edit(headings ...string) {
	m.t.Helper()
	own := strings.NewReplacer("ID=1", fmt.Sprint("ID=", m.number), "ADDRESS=10.0.0.1", fmt.Sprint("ADDRESS=10.0.0.", m.number))
	for _, heading := range headings {
		m.mustRun(own.Replace(strings.Join(manualStep(m.t, heading), "\n")))
	}
}

// start stands in for systemd, with the packaged unit's command.
func (m *machine) start(heading string) {
	unit, err := os.ReadFile(filepath.Join(testkit.Root(m.t), "deploy/linux/chancery@.service"))
	testkit.Must(m.t, err)
	execStart := string(regexp.MustCompile(`ExecStart=(.*)`).FindSubmatch(unit)[1])
	for _, match := range regexp.MustCompile(`chancery@(\w+)`).FindAllStringSubmatch(strings.Join(manualStep(m.t, heading), " "), -1) {
		cmd := m.shell(context.Background(), strings.ReplaceAll("exec "+execStart+" >>%i.log 2>&1", "%i", match[1]))
		testkit.Must(m.t, cmd.Start())
		m.services[match[1]] = cmd
	}
}

func TestTheManualsClusterOnSeveralMachines(t *testing.T) {
	slots.Parallel(t)
	const addresses, otherServices = "1. Set the addresses", "4. Start the other services"
	shellOut(t, "ip link add manual type bridge; ip link set manual up")
	t.Cleanup(func() { shellOut(t, "ip link delete manual") })
	machines := []*machine{newMachine(t, 1), newMachine(t, 2), newMachine(t, 3)}
	for _, m := range machines {
		m.edit(addresses, "2. Choose the cluster's settings")
		m.start("3. Start the controllers")
	}
	for _, m := range machines {
		m.start(otherServices)
	}

	// The commands run on the machine that joins later, so all that they need must be reachable from elsewhere.
	added := newMachine(t, 4)
	verify := manualStep(t, "5. Verify the cluster")
	const healthy, settings = `(?i)no problems`, `(?s)default.replication.factor +3 .*log.retention.ms +30d .*min.insync.replicas +2 `
	wants := []string{`^$`, `(?s)(follower.*){2}`, `(?m)(^[123] +live .*\n){3}`, `(.* live .*\n){6}`, settings, healthy, ""}
	if len(verify) != len(wants) {
		t.Fatalf("the manual has %d commands to verify with, want %d", len(verify), len(wants))
	}
	connect := verify[0] + "\n"
	for i, line := range verify {
		added.await(connect+line, wants[i])
	}
	if out := added.mustRun(connect + strings.Join(manualStep(t, "6. Send a record"), "\n")); !strings.Contains(out, "hello") {
		t.Errorf("got %s, want the record", out)
	}
	added.await(connect+"chancery topics list --internal", `__consumer_offsets +50 +3 `)

	added.edit(addresses)
	added.start(otherServices)
	added.await(connect+"chancery nodes list", `(?m)^3 .*:9203\b.*\n4 .*:9204\b`)
	for _, port := range []string{"9641", "9642", "9644"} {
		added.await("curl --fail http://10.0.0.4:"+port+"/readyz", "")
	}
	added.await(connect+"chancery configs get cluster", settings)
	added.await(connect+"chancery diagnose", healthy)
}
