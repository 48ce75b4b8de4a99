package testkit

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit/wait"
)

// Operator runs commands against a playground, from a directory of its own.
type Operator struct {
	*Playground
	T       *testing.T
	WorkDir string
}

// StartOperator starts a playground with quick fencing, and by default one gateway and one coordinator.
func StartOperator(t *testing.T, o PlaygroundOptions) *Operator {
	t.Helper()
	properties := QuickFencing()
	maps.Copy(properties, o.Properties)
	o.Properties = properties
	o.Gateways = cmp.Or(o.Gateways, 1)
	o.Coordinators = cmp.Or(o.Coordinators, 1)
	return &Operator{StartPlayground(t, o), t, t.TempDir()}
}

// AdminOf returns the address of a process's admin port.
func (o *Operator) AdminOf(name string) string { return o.Process(name).Addresses["admin"] }

// DataOf returns a process's data directory.
func (o *Operator) DataOf(name string) string { return filepath.Join(o.Dir(), name, "data") }

// usesAdminPort matches the commands whose port the manual leaves to the context.
var usesAdminPort = regexp.MustCompile(`^chancery (controllerd (backup|join)|tiering (fsck|status|take-over))\b`)

// Try runs a command line of the manual as if on the machine of a process. A playground may have no admin certificate, so the
// admin port is named.
func (o *Operator) Try(on, line string) (string, error) {
	file := o.Process(on).Service + ".properties"
	ownFile := filepath.Join(o.Dir(), on, file)
	adminFlag := o.AdminOf(on)
	clientFlag := o.Bootstrap[0]
	settings := "bootstrap_servers: " + o.Bootstrap[0]
	if login := LoginFor(o.Bootstrap); login != nil {
		adminFlag += " --keystore " + filepath.Join(o.Dir(), "certs", "admin.pem") + " --truststore " + login.CAFile
		clientFlag += " --command-config " + filepath.Join(o.Dir(), "clients", "admin.properties")
		settings += ", command_config: " + filepath.Join(o.Dir(), "clients", "admin.properties")
	}
	if usesAdminPort.MatchString(line) && !strings.Contains(line, " --admin ") && !strings.Contains(line, " -b ") {
		line += " --admin localhost:9644"
	}
	contexts := filepath.Join(o.T.TempDir(), "contexts.yaml")
	Must(o.T, os.WriteFile(contexts, []byte("{current: prod, contexts: {prod: {"+settings+"}}}"), 0o600))
	local := strings.NewReplacer("localhost:9640", adminFlag, "localhost:9643", adminFlag, "localhost:9644", adminFlag, "gateway:9092", clientFlag,
		"sudo -u chancery env -C /var/lib/chancery ", "", "/etc/chancery/"+file, ownFile, file, ownFile, "/tmp/pg", o.Dir())
	cmd := exec.CommandContext(o.T.Context(), Binary(o.T), strings.Fields(local.Replace(line))[1:]...)
	cmd.Dir = o.WorkDir
	cmd.Env = append(os.Environ(), "CHANCERY_CONFIG="+contexts)
	out, err := cmd.CombinedOutput()
	o.T.Logf("%s$ %s\n%.1500s", on, line, out)
	return string(out), err
}

// Run is Try for a command that must succeed.
func (o *Operator) Run(on, line string) {
	o.T.Helper()
	if _, err := o.Try(on, line); err != nil {
		o.T.Fatalf("%s: %v", line, err)
	}
}

// Refused is Try for a command that must fail with a text.
func (o *Operator) Refused(on, line, want string) {
	o.T.Helper()
	if out, err := o.Try(on, line); err == nil || !strings.Contains(out, want) {
		o.T.Fatalf("%s: got %v, %q; want a failure with %q", line, err, out, want)
	}
}

// Follow runs the commands under a heading of a runbook, on each of the machines.
func (o *Operator) Follow(page, heading string, on ...string) {
	o.T.Helper()
	for _, name := range on {
		for _, line := range ManualCommands(o.T, "docs/runbooks/"+page+".md", heading) {
			o.Run(name, line)
		}
	}
}

// Destroy kills processes and deletes their data.
func (o *Operator) Destroy(names ...string) {
	o.T.Helper()
	for _, name := range names {
		o.Kill(name)
		if err := os.RemoveAll(o.DataOf(name)); err != nil {
			o.T.Fatal(err)
		}
	}
}

// StartAll starts what is not running, and waits until everything is ready.
func (o *Operator) StartAll() {
	o.T.Helper()
	for _, p := range o.Processes() {
		if p.PID == 0 {
			o.Start(p.Name)
		}
	}
	for _, p := range o.Processes() {
		o.AwaitReady(p.Name)
	}
}

// Says waits until a text is in both /readyz and the log of a process.
func (o *Operator) Says(name, want string) {
	o.T.Helper()
	AwaitProbe(o.T, o.AdminOf(name)+"/readyz", want)
	o.Logs(name, want)
}

// Logs waits until the log of a process has a text.
func (o *Operator) Logs(name, want string) {
	o.T.Helper()
	path := filepath.Join(o.Dir(), name, o.Process(name).Service+".log")
	wait.Within(RecoveryContext(o.T), o.T, path+" to contain "+want, func() (bool, error) {
		log, err := os.ReadFile(path)
		return bytes.Contains(log, []byte(want)), err
	})
}

// AwaitProbe waits until "STATUS BODY" of an admin route contains a text.
func AwaitProbe(t *testing.T, route, want string) {
	t.Helper()
	wait.Within(RecoveryContext(t), t, route+" to say "+want, func() (bool, error) {
		resp, err := http.Get("http://" + route)
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		got := fmt.Sprintf("%d %s", resp.StatusCode, body)
		if strings.Contains(got, want) {
			t.Logf("%s: %.600s", route, got)
		}
		return strings.Contains(got, want), fmt.Errorf("got %.600q", got)
	})
}
