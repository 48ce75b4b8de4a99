package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestFrozenController(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Coordinators: 1})
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RecoveryTime)
	defer cancel()
	name := fmt.Sprintf("controller-%d", testkit.ActiveController(ctx, t, p.Bootstrap)-testkit.ControllerIDs)
	p.Pause(name)
	defer p.Resume(name)
	begin := time.Now()
	testkit.CreateTopics(ctx, t, testkit.AdminOf(t, p.Bootstrap), 1, 1, nil, "at-the-first-attempt")
	t.Logf("CreateTopics took %s with %s frozen", time.Since(begin).Round(time.Millisecond), name)
}

func TestRestoredMetadata(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, Properties: testkit.QuickFencing()})
	ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.RecoveryTime)
	defer cancel()
	awaitBothInSync := func() {
		testkit.AwaitPartitions(t, testkit.AdminOf(t, p.Bootstrap), "before", "two replicas in sync", func(d kadm.PartitionDetail) bool { return len(d.ISR) == 2 })
	}
	write := func(topic string, want int64) {
		t.Helper()
		if r, err := testkit.ClientOf(t, p.Bootstrap).ProduceSync(ctx, &kgo.Record{Topic: topic}).First(); err != nil || r.Offset != want {
			t.Fatalf("produce to %s: got offset %d, error %v; want offset %d", topic, r.Offset, err, want)
		}
	}
	testkit.CreateTopics(ctx, t, testkit.AdminOf(t, p.Bootstrap), 1, 2, nil, "before")
	write("before", 0)
	data := filepath.Join(p.Dir(), "controller-1", "data")
	backup := filepath.Join(p.Dir(), "backup")
	p.Stop("controller-1")
	if err := errors.Join(os.RemoveAll(filepath.Join(data, "quorum", "ballast")), os.CopyFS(backup, os.DirFS(data))); err != nil {
		t.Fatal(err)
	}
	p.Restart("controller-1")
	testkit.CreateTopics(ctx, t, testkit.AdminOf(t, p.Bootstrap), 1, 2, nil, "after")
	write("after", 0)
	// Leader changes take the logs' epochs well past those of the backup.
	for round := range 6 {
		name := fmt.Sprint("storage-", 1+round%2)
		p.Stop(name)
		p.Restart(name)
		awaitBothInSync()
	}
	write("before", 1)
	p.Stop("controller-1")
	if err := errors.Join(os.RemoveAll(data), os.Rename(backup, data)); err != nil {
		t.Fatal(err)
	}
	p.Restart("controller-1")

	for _, name := range []string{"storage-1", "storage-2", "coordinator-1", "gateway-1"} {
		wait.Within(ctx, t, name+" to exit", func() (bool, error) { return p.HasFailed(name), nil })
		log, _ := os.ReadFile(filepath.Join(p.Dir(), name, p.Process(name).Service+".log"))
		if want := "restored from a backup"; !strings.Contains(string(log), want) {
			t.Errorf("the log of %s lacks %q", name, want)
		}
		p.Restart(name)
	}
	if strays, _ := filepath.Glob(filepath.Join(p.Dir(), "storage-1", "data", "after-0.*-stray")); len(strays) != 1 {
		t.Errorf("got stray directories %v, want the partition that the backup lacks", strays)
	}
	testkit.CreateTopics(ctx, t, testkit.AdminOf(t, p.Bootstrap), 1, 1, nil, "new")
	write("new", 0)
	write("before", 2)
	awaitBothInSync()
}

// Nothing that saw the newer metadata is running here. A reused producer id would have its first record dropped as a duplicate.
func TestRestoreMarker(t *testing.T) {
	slots.Parallel(t)
	a := testkit.StartAll(t, testkit.AllOptions{})
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RecoveryTime)
	defer cancel()
	testkit.CreateTopics(ctx, t, testkit.AdminOf(t, []string{a.Bootstrap}), 1, 1, nil, "kept")
	a.Stop()
	data := filepath.Join(a.Dir(), "metadata")
	backup := filepath.Join(a.Dir(), "backup")
	if err := errors.Join(os.RemoveAll(filepath.Join(data, "quorum", "ballast")), os.CopyFS(backup, os.DirFS(data))); err != nil {
		t.Fatal(err)
	}
	write := func(want int64) {
		a.Start()
		defer a.Stop()
		if r, err := testkit.ClientOf(t, []string{a.Bootstrap}).ProduceSync(ctx, &kgo.Record{Topic: "kept"}).First(); err != nil || r.Offset != want {
			t.Fatalf("got offset %d, error %v; want offset %d", r.Offset, err, want)
		}
	}
	write(0)
	if err := errors.Join(os.RemoveAll(data), os.Rename(backup, data), os.WriteFile(filepath.Join(data, "restored"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	write(1)
}

// startProcess runs the binary until the test ends.
func startProcess(t *testing.T, env []string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), testkit.Binary(t), append(args, "--set", "log.level=warn")...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	return cmd
}

func awaitReadyz(t *testing.T, address string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RecoveryTime)
	defer cancel()
	wait.Within(ctx, t, address+" to be ready", func() (bool, error) {
		resp, err := http.Get("http://" + address + "/readyz")
		if err != nil {
			return false, err
		}
		return resp.StatusCode == http.StatusOK, resp.Body.Close()
	})
}

// With sessions of an hour, a process that waited for its old registration would never get ready.
func TestAllAfterKill(t *testing.T) {
	slots.Parallel(t)
	dir := t.TempDir()
	kafka := testkit.FreeAddress(t)
	adminPort := testkit.FreeAddress(t)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RecoveryTime)
	defer cancel()
	for round := range int64(3) {
		cmd := startProcess(t, nil, "all", "--data", dir, "--kafka-listen", kafka,
			"--set", "admin.listeners="+adminPort, "--set", "broker.session.timeout.ms=3600000")
		begin := time.Now()
		awaitReadyz(t, adminPort)
		t.Logf("start %d: ready after %s", round, time.Since(begin).Round(time.Millisecond))
		adm := testkit.AdminOf(t, []string{kafka})
		if round == 0 {
			testkit.CreateTopics(ctx, t, adm, 1, 1, nil, "kept")
		}
		if r, err := testkit.ClientOf(t, []string{kafka}).ProduceSync(ctx, &kgo.Record{Topic: "kept"}).First(); err != nil || r.Offset != round {
			t.Fatalf("got offset %d, error %v; want offset %d", r.Offset, err, round)
		}
		if _, err := adm.FetchOffsets(ctx, "group"); err != nil {
			t.Fatalf("start %d: the coordinator answers %v, want no error", round, err)
		}
		cmd.Process.Kill()
		cmd.Wait()
	}
}

func TestQuorumIgnoresHTTPProxy(t *testing.T) {
	slots.Parallel(t)
	proxy := httptest.NewServer(http.NotFoundHandler())
	defer proxy.Close()
	quorum := []string{testkit.FreeAddress(t), testkit.FreeAddress(t)}
	adminPorts := []string{testkit.FreeAddress(t), testkit.FreeAddress(t)}
	// Go never proxies "localhost", but does not recognize it in upper case.
	voters := strings.ReplaceAll("0@"+quorum[0]+",1@"+quorum[1], "127.0.0.1", "LOCALHOST")
	for id := range 2 {
		startProcess(t, []string{"HTTP_PROXY=" + proxy.URL, "NO_PROXY=", "no_proxy="}, "controllerd", "--set", fmt.Sprint("node.id=", id),
			"--set", "controller.quorum.voters="+voters, "--set", "controller.quorum.listener="+quorum[id], "--set", "metadata.log.dir="+t.TempDir(),
			"--set", "grpc.listeners="+testkit.FreeAddress(t), "--set", "admin.listeners="+adminPorts[id])
	}
	awaitReadyz(t, adminPorts[0])
}
