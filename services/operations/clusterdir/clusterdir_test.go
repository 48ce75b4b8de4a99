package clusterdir

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/configcheck"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// folder is a cluster's folder in memory.
type folder struct {
	*testing.T
	files plan.Files
	now   time.Time
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func firstRequest(t *testing.T) plan.Request {
	c, err := plan.NewCluster("kafka.test", []string{"m1", "m2", "m3", "m4"}, []string{"a", "a", "b", "c"},
		plan.Settings{plan.BucketKey: "segments", plan.EndpointKey: "http://store.test", "rsm.config.secret.key": "hush", "log.retention.ms": "30d"})
	must(t, err)
	return plan.Request{Cluster: &c}
}

func newFolder(t *testing.T) folder {
	f := folder{t, plan.Files{}, time.Now()}
	f.run(firstRequest(t))
	return f
}

func (f folder) plan(r plan.Request) (*plan.Plan, error) {
	return plan.Make(r, f.files, f.now, randomKeys())
}

func (f folder) write(writes ...plan.Write) {
	for _, w := range writes {
		f.files[w.Path] = w.Data
		if w.Remove {
			delete(f.files, w.Path)
		}
	}
}

func (f folder) run(r plan.Request) string {
	f.Helper()
	p, err := f.plan(r)
	must(f.T, err)
	f.write(append(p.Writes, p.Commit)...)
	return p.Report
}

func (f folder) edit(pattern, replacement string) {
	f.Helper()
	f.want(string(f.files[plan.ClusterFile]), pattern)
	f.files[plan.ClusterFile] = regexp.MustCompile(pattern).ReplaceAll(f.files[plan.ClusterFile], []byte(replacement))
}

func (f folder) want(text, pattern string) {
	f.Helper()
	if !regexp.MustCompile(pattern).MatchString(text) {
		f.Errorf("got %s\nwant %s", text, pattern)
	}
}

func (f folder) wantRefusal(pattern string) {
	f.Helper()
	_, err := f.plan(plan.Request{})
	if err == nil {
		f.Fatalf("got a plan, want the refusal %s", pattern)
	}
	f.want(err.Error(), pattern)
}

const (
	machineWithoutController = `  - host: m2\n.*\n.*\n`
	addMachine               = "machines:\n  - {host: m5, zone: a, services: [storaged, gateway]}\n"
)

func TestSecretsGoOnlyWhereTheyAreUsed(t *testing.T) {
	f := newFolder(t)
	line := func(name string, n int) string { return strings.Split(string(f.files["secrets/"+name]), "\n")[n] }
	for secret, places := range map[string]string{
		line("ca-key.pem", 2):     `^secrets/ca-key.pem$`,
		line("recovery.key", 0):   `^(secrets|m[134])/recovery.key$`,
		line("admin.password", 0): `admin\.|^m[134]/scram-users$`,
		line("console.key", 0):    `^secrets/|/gateway.properties$`,
		"=hush":                   `/tiering.properties$`,
	} {
		for name, data := range f.files {
			if bytes.Contains(data, []byte(secret)) {
				f.want(name, places)
			}
		}
	}
}

func TestChanges(t *testing.T) {
	for _, c := range []struct {
		from, to, says string
		restarts       int
	}{
		{"$", "# a comment", "Nothing differs", 0},
		{"machines:\n", addMachine, `(?s)m5 systemctl enable --now chancery@storaged chancery@gateway\n.*haproxy`, 0},
		{`\[storaged, coordinatord, gateway`, "[storaged, coordinatord", `m2 systemctl disable --now chancery@gateway\n`, 0},
		{"30d", "1d", `(?s)set log.retention.ms=1d, from 30d \(m1, m2, m3, m4\).*deletes data`, 19},
		{".*30d\n", "", "never deletes sooner.*'log.retention.ms: 604800000'", 19},
		{"$", "  min.insync.replicas: 3", "configs set cluster min.insync.replicas=3", 19},
		{"hush", "other", "secret.key, which is not shown", 4},
		{"host: m2", "host: m2\n    settings: {log.dirs: 'data/storaged,/disk'}", "m2 'systemctl restart chancery@storaged", 1},
		{"host: m2", "host: m2\n    settings: {proxy.protocol.sources: 10.0.0.9}", "replace haproxy.cfg", 1},
		{"$", "  super.users: User:alice", "lacks User:admin", 4},
		{"$", "  sasl.enabled.mechanisms: SCRAM-SHA-256", "lacks SCRAM-SHA-512", 4},
		{"machines:\n", addMachine, "Back up", 0},
		{"zone: c", "zone: b", "zone b has most of the controllers", 5},
		{"host: m2", "host: m2\n    settings: {log.dirs: 'data/storaged,/disk'}", "must own /disk", 1},
		{"kafka.test", "new.test", "(?s)replace certs/listener.pem.*Keep kafka.test", 4},
	} {
		f := newFolder(t)
		f.edit(c.from, c.to)
		report := f.run(plan.Request{})
		f.want(report, c.says)
		if got := strings.Count(report, "systemctl restart"); got != c.restarts {
			t.Errorf("%q: got %d restarts, want %d", c.to, got, c.restarts)
		}
	}
}

func TestRefusedChanges(t *testing.T) {
	for _, c := range []struct {
		from, to, says string
		allowedBy      *plan.Request
	}{
		{machineWithoutController, "", "nodes drain 2 ", &plan.Request{Drained: []string{"m2"}}},
		{`\[storaged`, "[controllerd, storaged", "replace-a-controller", &plan.Request{ChangeControllers: true}},
		{"host: m2", "host: m2\n    settings: {log.dirs: /disk}", "data in /var/lib/chancery/data/storaged", &plan.Request{Moved: []string{"m2"}}},
		{"store.test", "other.test", "bucket cannot change", &plan.Request{SameBucket: true}},
		{"segments", "other", "bucket cannot change", &plan.Request{UnusedBucket: true}},
		{"segments", "s3://segments", "only the bucket's name", nil},
		{"$", "  default.replication.factor: 5", "4 storage nodes", nil},
		{"$", "  min.insync.replicas: 5", "4 storage nodes", nil},
		{"$", "  log.dirs: [/a, /b]", "with commas", nil},
		{"  rsm.*\n|, tiering", "", "bucket cannot change", nil},
		{"host: m2", "host: m2\n    settings: {rsm.config.bucket: other}", "same everywhere", nil},
		{"m2", "../m2", "expected a host", nil},
		{"m2", "''", "expected a host", nil},
		{"m2", "10.0.0.256", "expected a host", nil},
		{"m2", "secrets", "needs that name", nil},
		{"m2", "M1", "twice", nil},
		{"kafka.test", "kafka.test:9092", "without a port", nil},
		{"zone: b", "", "zone for all", nil},
		{"zone: b", "rack: b", `"rack" does not belong here`, nil},
		{"gateway, tiering]", "gatway]", "unknown service", nil},
		{"$", "  gateway.config.file: /a", "write 'joined: true'", nil},
		{"machines:\n", "machines:\n  - {host: m5, zone: a, services: [gateway], joined: true}\n", "m5.*takes both", nil},
		{"host: m2", "host: m2\n    join: true", "did you mean joined", nil},
		{"$", "  node.id: 7", "cannot be set", nil},
		{"$", "  rsm.config.tls.ca.file: /etc/chancery/files/store.pem", "expected that file", nil},
	} {
		f := newFolder(t)
		f.edit(c.from, c.to)
		f.wantRefusal(c.says)
		if c.allowedBy != nil {
			f.run(*c.allowedBy)
			f.want(f.run(plan.Request{}), "Nothing differs")
		}
	}
}

func TestJoiningAndSeparatingByHand(t *testing.T) {
	f := newFolder(t)
	f.edit("host: m2", "host: m2\n    joined: true")
	f.want(f.run(plan.Request{}), "m2 'systemctl disable --now chancery@gateway && systemctl restart chancery@storaged && until .*9641.*9644")
	f.edit("    joined: true\n", "")
	f.want(f.run(plan.Request{}), "m2 'systemctl restart chancery@storaged && systemctl restart chancery@gateway && .*systemctl enable chancery@gateway")
}

func TestMachinesWithIPv6(t *testing.T) {
	f := newFolder(t)
	f.edit("machines:\n", "machines:\n  - {host: 'fd00::1', zone: a, services: [gateway]}\n")
	f.run(plan.Request{})
	f.want(string(f.files["haproxy.cfg"]), `bind \[::\]:9097`)
	f.edit("machines:\n", "machines:\n  - {host: 'fd00:0::1', zone: a, services: [gateway]}\n")
	f.wantRefusal("twice")
}

func TestEachFileLostOrEdited(t *testing.T) {
	whole := newFolder(t)
	irreplaceable := regexp.MustCompile(`^cluster.yaml|^secrets/(ca|.*\.(key|password|json))`)
	for name, data := range whole.files {
		f := folder{t, maps.Clone(whole.files), whole.now}
		if irreplaceable.MatchString(name) {
			delete(f.files, name)
			f.wantRefusal(name + " is missing")
			continue
		}
		f.files[name] = append([]byte("# mine\n"), data...)
		f.wantRefusal(name + " was edited by hand")
		delete(f.files, name)
		f.want(f.run(plan.Request{}), "(restore|replace) .*"+filepath.Base(name))
	}
}

func TestIDsAreKeptAndNeverReused(t *testing.T) {
	f := newFolder(t)
	f.edit("machines:\n", addMachine)
	f.run(plan.Request{})
	f.edit(".*m5.*\n", "")
	f.run(plan.Request{Drained: []string{"m5"}})
	f.want(string(f.files["m5/certs/storaged.pem"]), "^$")
	f.edit("machines:\n", addMachine)
	f.run(plan.Request{})
	f.want(string(f.files["m1/storaged.properties"]), "node.id=1\n")
	f.want(string(f.files["m5/storaged.properties"]), "node.id=6\n")
}

func TestAnOldStateIsNotTakenForAnEdit(t *testing.T) {
	f := newFolder(t)
	backup := f.files["secrets/state.json"]
	f.edit("machines:\n", addMachine)
	f.run(plan.Request{})
	f.files["secrets/state.json"] = backup
	f.wantRefusal("state.json does not know m5/storaged.properties")
}

func TestRenewalChangesOnlyKeyStores(t *testing.T) {
	renewed := regexp.MustCompile(`/\w{3,}\.pem$|state.json`)
	for days, request := range map[int]plan.Request{0: {Renew: true}, 300: {}} {
		f := newFolder(t)
		before := maps.Clone(f.files)
		f.now = f.now.AddDate(0, 0, days)
		f.run(request)
		for name, data := range f.files {
			if changed := !bytes.Equal(data, before[name]); changed != renewed.MatchString(name) {
				t.Errorf("after %d days: %s has changed: %t, want the opposite", days, name, changed)
			}
		}
	}
}

func TestKeysChangeOnlyInSteps(t *testing.T) {
	const key, trusted, recovery = "secrets/ca-key.pem", "secrets/ca.pem", "secrets/recovery.key"
	f := newFolder(t)
	other := newFolder(t).files
	old := maps.Clone(f.files)
	f.files[key] = other[key]
	f.files[trusted] = other[trusted]
	f.wantRefusal("would not trust")
	f.files[key] = old[key]
	f.files[trusted] = bytes.ReplaceAll(append(old[trusted], other[trusted]...), []byte("\n"), []byte("\r\n"))
	f.want(f.run(plan.Request{}), "replace certs/ca.pem")
	both := f.files[trusted]
	f.files[key] = other[key]
	f.files[trusted] = other[trusted]
	f.wantRefusal("former CA")
	f.files[trusted] = both
	f.want(f.run(plan.Request{}), "(?s)replace certs/storaged.pem.*every client must trust")
	f.files[trusted] = other[trusted]
	f.want(f.run(plan.Request{}), "replace certs/ca.pem")

	f.files[recovery] = other[recovery]
	f.wantRefusal("lacks the key")
	f.files[recovery] = append(other[recovery], old[recovery]...)
	f.want(f.run(plan.Request{}), "(?s)replace recovery.key.*Back up")
}

func TestAFolderForARestoreKeepsTheKeys(t *testing.T) {
	lost := newFolder(t)
	f := folder{t, plan.Files{}, lost.now}
	for _, name := range []string{plan.ClusterFile, "secrets/ca.pem", "secrets/ca-key.pem", "secrets/recovery.key", "secrets/admin.password"} {
		f.files[name] = lost.files[name]
	}
	f.edit("$", "  recovery.restore.nodes: 4")
	report := f.run(plan.Request{})
	f.want(report, "--no-block chancery@storaged")
	if strings.Contains(report, "Warning") {
		t.Errorf("got %s\nwant no warning", report)
	}
	f.want(string(f.files["m1/controllerd.properties"]), "rsm.config.bucket=segments")
	for _, name := range []string{"admin.properties", "m1/recovery.key"} {
		f.want(string(f.files[name]), regexp.QuoteMeta(string(lost.files[name])))
	}
}

func TestInterruptionAfterEachWrite(t *testing.T) {
	edited := newFolder(t)
	edited.edit("machines:\n", addMachine)
	edited.edit(machineWithoutController, "")
	edited.edit("30d", "40d")
	for _, c := range []struct {
		folder
		request plan.Request
	}{{folder{t, plan.Files{}, edited.now}, firstRequest(t)}, {edited, plan.Request{Drained: []string{"m2"}}}} {
		whole, err := c.plan(c.request)
		must(t, err)
		for _, w := range whole.Writes {
			c.write(w)
			f := folder{t, maps.Clone(c.files), c.now}
			steps, _, _ := strings.Cut(whole.Report, "valid until")
			f.want(f.run(c.request), regexp.QuoteMeta(steps))
			f.want(f.run(plan.Request{}), "Nothing differs")
		}
	}
}

func TestRunOnDisk(t *testing.T) {
	var refusal error
	var out strings.Builder
	o := Options{Request: firstRequest(t), Out: &out, Warnings: &out}
	o.Dir = filepath.Join(t.TempDir(), "cluster")
	o.CheckFile = func(string, string, bool) ([]configcheck.Verdict, error) { return nil, refusal }
	dry := o
	dry.DryRun = true
	must(t, Run(dry))
	refusal = errors.New("unknown key")
	if err := Run(o); err == nil {
		t.Error("got no error, want the check's")
	}
	if _, err := os.Stat(o.Dir); err == nil {
		t.Error("got a folder, want none after a dry and a refused run")
	}
	refusal = nil
	must(t, Run(o))
	for _, name := range []string{"m1", "m1/scram-users", "secrets/ca-key.pem"} { // as after a checkout
		must(t, os.Chmod(filepath.Join(o.Dir, name), 0o755)) //nolint:gosec // That is the mistake.
	}
	must(t, Run(o))
	must(t, filepath.Walk(o.Dir, func(name string, info os.FileInfo, err error) error {
		if err == nil && info.Mode()&0o077 != 0 {
			t.Errorf("%s has mode %s, want it private", name, info.Mode())
		}
		return err
	}))
	must(t, Run(o))
	folder{T: t}.want(out.String(), "Nothing differs")
	unlock, err := Lock(o.Dir)
	must(t, err)
	defer unlock()
	if err := Run(o); err == nil {
		t.Error("got no error, want one while another run writes")
	}
}

func TestKeysFromAWindowsEditor(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{plan.PasswordFile, plan.CAFile, "secrets/ca-key.pem", "secrets/recovery.key", "secrets/console.key"} {
		for _, text := range []string{"\ufeffpw", "\xff\xfep\x00w\x00"} {
			must(t, Apply(dir, plan.Write{Path: name, Data: []byte(text)}))
			files, err := Read(dir)
			must(t, err)
			if got := string(files[name]); got != "pw" {
				t.Errorf("%s with %q: got %q, want pw", name, text, got)
			}
		}
	}
}

func TestASecretThatYAMLMisreadsIsNotShown(t *testing.T) {
	f := newFolder(t)
	f.edit("hush", "*hush")
	f.wantRefusal(`^cluster.yaml: a value begins with \*: put it in quotes$`)
}

func TestCredentialsThatNoMachineCanTake(t *testing.T) {
	for _, name := range []string{"credentials/east - Copy.properties", "credentials/east/ca.pem", "credentials/*.properties"} {
		f := newFolder(t)
		f.edit("tiering]", "tiering, mirroring]")
		f.files[name] = []byte("secret")
		f.wantRefusal(regexp.QuoteMeta(name) + ".*expected")
	}
}

func TestAnEditorsBackupOfCredentialsStaysInTheFolder(t *testing.T) {
	f := newFolder(t)
	f.edit("tiering]", "tiering, mirroring]")
	f.files["credentials/east.properties"] = []byte("new")
	f.files["credentials/east.properties~"] = []byte("old")
	if report := f.run(plan.Request{}); !strings.Contains(report, "east.properties") || strings.Contains(report, "properties~") {
		t.Errorf("got %s\nwant only east.properties", report)
	}
}

func TestMistakesInAFolderForARestore(t *testing.T) {
	lost := newFolder(t)
	folderWith := func(nodes string, names ...string) folder {
		f := folder{t, plan.Files{}, lost.now}
		for _, name := range append(names, plan.ClusterFile) {
			f.files[name] = lost.files[name]
		}
		f.edit("$", "  recovery.restore.nodes: "+nodes)
		return f
	}
	folderWith("4").wantRefusal("recovery.key is missing")
	folderWith(`"4 "`).wantRefusal("recovery.key is missing")
	folderWith("5", "secrets/recovery.key").wantRefusal("recovery.restore.nodes is 5.*4 storage nodes")

	onlyTheKey := folderWith("4", "secrets/recovery.key")
	report := onlyTheKey.run(plan.Request{})
	onlyTheKey.want(report, "Warning: .*admin.password is new.*lost-password")
	onlyTheKey.want(report, "Warning: the CA .* is new")
	onlyTheKey.edit("restore.nodes: 4", "restore.nodes: 5")
	onlyTheKey.wantRefusal("recovery.restore.nodes is 5.*4 storage nodes")

	ofAMachine := folderWith("0")
	ofAMachine.edit("(host: m1\n)", "${1}    settings: {recovery.restore.nodes: 4}\n")
	ofAMachine.wantRefusal("recovery.restore.nodes must be the same everywhere")
	if report := folderWith("0").run(plan.Request{}); strings.Contains(report, "preview-restore") {
		t.Errorf("got %s\nwant no restore for the default value", report)
	}
}

func TestARecoveryKeyThatWasSummedWithItsByteOrderMark(t *testing.T) {
	const name = "secrets/recovery.key"
	f := newFolder(t)
	keys := strings.Repeat("k", 44) + "\n" + string(f.files[name])
	f.files[name] = []byte("\ufeff" + keys)
	f.run(plan.Request{})
	f.files[name] = []byte(keys)
	f.run(plan.Request{})
	f.files[name] = []byte(strings.Repeat("x", 44))
	f.wantRefusal("lacks the key of the existing recovery points")
}
