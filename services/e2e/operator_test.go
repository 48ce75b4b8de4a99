package e2e_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// operator runs commands against a playground, from a directory of its own.
type operator struct {
	*testkit.Playground
	t   *testing.T
	dir string
}

func startOperator(t *testing.T, o testkit.PlaygroundOptions) *operator {
	t.Helper()
	properties := maps.Clone(quickFencing)
	maps.Copy(properties, o.Properties)
	o.Properties = properties
	o.Gateways = cmp.Or(o.Gateways, 1)
	o.Coordinators = cmp.Or(o.Coordinators, 1)
	return &operator{testkit.StartPlayground(t, o), t, t.TempDir()}
}

func (o *operator) adminOf(name string) string { return o.Process(name).Addresses["admin"] }
func (o *operator) dataOf(name string) string  { return filepath.Join(o.Dir(), name, "data") }

// usesAdminPort matches the commands whose port the manual leaves to the context.
var usesAdminPort = regexp.MustCompile(`^chancery (controllerd (backup|join)|tiering (fsck|status|take-over))\b`)

// try runs a command line of the manual as if on the machine of a process. A playground may have no admin certificate, so the
// admin port is named.
func (o *operator) try(on, line string) (string, error) {
	file := o.Process(on).Service + ".properties"
	ownFile := filepath.Join(o.Dir(), on, file)
	adminFlag := o.adminOf(on)
	clientFlag := o.Bootstrap[0]
	settings := "bootstrap_servers: " + o.Bootstrap[0]
	if login := testkit.LoginFor(o.Bootstrap); login != nil {
		adminFlag += " --keystore " + filepath.Join(o.Dir(), "certs", "admin.pem") + " --truststore " + login.CAFile
		clientFlag += " --command-config " + filepath.Join(o.Dir(), "clients", "admin.properties")
		settings += ", command_config: " + filepath.Join(o.Dir(), "clients", "admin.properties")
	}
	if usesAdminPort.MatchString(line) && !strings.Contains(line, " --admin ") && !strings.Contains(line, " -b ") {
		line += " --admin localhost:9644"
	}
	contexts := filepath.Join(o.t.TempDir(), "contexts.yaml")
	testkit.Must(o.t, os.WriteFile(contexts, []byte("{current: prod, contexts: {prod: {"+settings+"}}}"), 0o600))
	local := strings.NewReplacer("localhost:9640", adminFlag, "localhost:9643", adminFlag, "localhost:9644", adminFlag, "gateway:9092", clientFlag,
		"sudo -u chancery env -C /var/lib/chancery ", "", "/etc/chancery/"+file, ownFile, file, ownFile, "/tmp/pg", o.Dir())
	cmd := exec.CommandContext(o.t.Context(), testkit.Binary(o.t), strings.Fields(local.Replace(line))[1:]...)
	cmd.Dir = o.dir
	cmd.Env = append(os.Environ(), "CHANCERY_CONFIG="+contexts)
	out, err := cmd.CombinedOutput()
	o.t.Logf("%s$ %s\n%.1500s", on, line, out)
	return string(out), err
}

func (o *operator) run(on, line string) {
	o.t.Helper()
	if _, err := o.try(on, line); err != nil {
		o.t.Fatalf("%s: %v", line, err)
	}
}

func (o *operator) refused(on, line, want string) {
	o.t.Helper()
	if out, err := o.try(on, line); err == nil || !strings.Contains(out, want) {
		o.t.Fatalf("%s: got %v, %q; want a failure with %q", line, err, out, want)
	}
}

// follow runs the commands under a heading of a runbook, on each of the machines.
func (o *operator) follow(page, heading string, on ...string) {
	o.t.Helper()
	for _, name := range on {
		for _, line := range testkit.ManualCommands(o.t, "docs/runbooks/"+page+".md", heading) {
			o.run(name, line)
		}
	}
}

// destroy kills processes and deletes their data.
func (o *operator) destroy(names ...string) {
	o.t.Helper()
	for _, name := range names {
		o.Kill(name)
		if err := os.RemoveAll(o.dataOf(name)); err != nil {
			o.t.Fatal(err)
		}
	}
}

// startAll starts what is not running, and waits until everything is ready.
func (o *operator) startAll() {
	o.t.Helper()
	for _, p := range o.Processes() {
		if p.PID == 0 {
			o.Start(p.Name)
		}
	}
	for _, p := range o.Processes() {
		o.AwaitReady(p.Name)
	}
}

// says waits until a text is in both /readyz and the log of a process.
func (o *operator) says(name, want string) {
	o.t.Helper()
	awaitProbe(o.t, o.adminOf(name)+"/readyz", want)
	o.logs(name, want)
}

func (o *operator) logs(name, want string) {
	o.t.Helper()
	path := filepath.Join(o.Dir(), name, o.Process(name).Service+".log")
	wait.Within(recoveryContext(o.t), o.t, path+" to contain "+want, func() (bool, error) {
		log, err := os.ReadFile(path)
		return bytes.Contains(log, []byte(want)), err
	})
}

func recoveryContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), recoveryTime)
	t.Cleanup(cancel)
	return ctx
}

// awaitProbe waits until "STATUS BODY" of an admin route contains a text.
func awaitProbe(t *testing.T, route, want string) {
	t.Helper()
	wait.Within(recoveryContext(t), t, route+" to say "+want, func() (bool, error) {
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

// mountDisk puts a small file system over a directory until the test ends: tmpfs, or the type in CHANCERY_E2E_FILESYSTEM on a loop
// device. That takes Linux and the right to mount.
func mountDisk(t *testing.T, dir string, megabytes int) error {
	args := []string{"-t", "tmpfs", "-o", fmt.Sprintf("size=%dm", megabytes), "tmpfs", dir}
	if kind := os.Getenv("CHANCERY_E2E_FILESYSTEM"); kind != "" {
		image := filepath.Join(t.TempDir(), "disk")
		// Blocks as on a large volume, and an eighth more for the journal and the inodes.
		if out, err := exec.Command("mke2fs", "-t", kind, "-b", "4096", "-m", "0", image, fmt.Sprint(megabytes*9/8, "m")).CombinedOutput(); err != nil {
			t.Fatalf("mke2fs: %v: %s", err, out)
		}
		args = []string{"-o", "loop", image, dir}
	}
	if out, err := exec.Command("mount", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("mount: %w: %s", err, out)
	}
	t.Cleanup(func() {
		// Lazily, because the processes may still be running.
		if out, err := exec.Command("umount", "-l", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	return nil
}

// produceOnce sends one record with acks=all to partition 0, and returns the first response instead of retrying.
func produceOnce(t *testing.T, cl *kgo.Client, topic string, value []byte) kmsg.ProduceResponseTopicPartition {
	t.Helper()
	ctx := recoveryContext(t)
	topics, err := kadm.NewClient(cl).ListTopics(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	record := kmsg.Record{Key: []byte("key"), Value: value}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: 1, Records: record.AppendTo(nil)}
	raw := batch.AppendTo(nil)
	batch.Length = int32(len(raw) - 12)
	batch.CRC = int32(crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, TopicID: topics[topic].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.AppendTo(nil)}}},
	}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Topics[0].Partitions[0]
}
