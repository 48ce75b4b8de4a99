package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func startBanks(t *testing.T, b *bucket) (p *testkit.Playground, old *site, d *door, banks []*bank, stop func()) {
	old, d, p = b.replicated(testkit.PlaygroundOptions{Zones: 3, Coordinators: 2, Tiering: 2})
	ctx, cancel := context.WithCancel(t.Context())
	running := new(sync.WaitGroup)
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	sites, prefixes := old.tenants(p, "north", "south")
	for i, s := range sites {
		banks = append(banks, openBank(ctx, s, prefixes[i], running))
	}
	for _, bank := range banks {
		wait.For(t, "each application to have worked", func() bool {
			queue, _ := bank.AdminClient.DescribeShareGroupOffsets(t.Context(), "workers")
			credits := queue["workers"].Offsets["credits"]
			local, _ := bank.AdminClient.ListLocalLogStartOffsets(t.Context(), "debits")
			offsets, _ := bank.AdminClient.FetchOffsets(t.Context(), "counter")
			return bank.transfers() > 50 && credits[0].StartOffset > 0 && credits[1].StartOffset > 0 && local["debits"][0].Offset > 0 && len(offsets) > 0
		})
	}
	return p, old, d, banks, stop
}

func killAll(p *testkit.Playground) {
	processes := p.Processes()
	mathrand.Shuffle(len(processes), func(i, j int) { processes[i], processes[j] = processes[j], processes[i] })
	for _, process := range processes {
		if process.PID != 0 {
			p.KillIfRunning(process.Name)
		}
	}
}

func TestClusterComesBackFromTheBucketInCI(t *testing.T) {
	b := newBucket(t)
	p, old, oldDoor, banks, stop := startBanks(t, b)
	old.create("quiet", 1, "remote.storage.enable=true")
	old.write("quiet", "a=1", "b=2")
	old.create("settings", 1, compacted...)
	old.write("settings", "kept=old", "kept=new", "gone=soon")
	old.create("scratch", 1, "recovery.points.exclude=true")
	old.write("scratch", "not=copied")
	old.Commit("readers", "quiet", 1)
	salt := "salt-that-must-be-sealed"
	users, err := old.AdminClient.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{
		User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Salt: []byte(salt), SaltedPassword: bytes.Repeat([]byte{1}, 32),
	}})
	testkit.Must(t, errors.Join(err, users.Error()))
	old.awaitPoint()
	old.write("settings", "gone")

	// A drill beside the running cluster.
	drill, drillDoor, drillProcess := b.single("recovery.restore.nodes=1", "recovery.restore.at="+old.awaitPoint())
	for _, bank := range banks {
		bank.audit(drill, time.Time{})
	}
	drill.create("written-in-a-drill", 1, tiered...)
	drill.write("written-in-a-drill", "a=1")
	drill.run("topics", "delete", banks[0].prefix+"debits")
	drill.refuses([]string{"recovery", "purge", banks[0].prefix + "debits", "--execute"}, "confirmed")
	drillProcess.Stop()
	if n := drillDoor.count(changes); n > 0 {
		t.Fatalf("the drill has tried to change %d objects, want none", n)
	}

	since := time.Now()
	old.awaitPoint()
	before := banks[0].transfers() + mathrand.IntN(100)
	wait.For(t, "a random moment", func() bool { return banks[0].transfers() >= before })
	killAll(p)
	stop()

	newDoor, settings := b.open("recovery.restore.nodes=2", b.checked(), "transaction.state.log.replication.factor=3")
	newDoor.readOnly.Store(true)
	restored := siteAt(t, testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Controllers: 3, Storage: 2, Gateways: 1, Coordinators: 1, Tiering: 2, NoNodePorts: true, Properties: settings,
	}).Bootstrap...)
	if n := newDoor.count(`^get .*\.seg bytes=0-`); n > 0 {
		t.Errorf("the restore has downloaded %d remote segments, want none", n)
	}
	for _, bank := range banks {
		bank.audit(restored, since.Add(-interval))
	}
	restored.has("quiet", "0:a=1", "1:b=2")
	restored.has("scratch")
	initCtx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, _, err := restored.NewClient(kgo.TransactionalID("again")).ProducerID(initCtx); err != nil {
		t.Errorf("no transaction can begin on fewer nodes: %v", err)
	}
	if got := restored.table("settings"); !maps.Equal(got, map[string]string{"kept": "new"}) {
		t.Errorf("the compacted topic has %v, want only the new value of kept", got)
	}
	if got := restored.position("readers", "quiet", 0); got != 1 {
		t.Errorf("the group is at offset %d, want 1", got)
	}
	if out := restored.run("users", "list") + restored.run("tenants", "list"); !strings.Contains(out, "alice") || !strings.Contains(out, "south") {
		t.Errorf("got %s, want the user and the tenants", out)
	}
	if keys := slices.Concat(b.holding(salt), b.holding("alice"), b.holding("copied")); len(keys) > 0 {
		t.Errorf("%q have a credential, or a record of the excluded topic", keys)
	}
	restored.refuses([]string{"diagnose"}, "is not confirmed")
	if n := newDoor.count(changes); n > 0 {
		t.Fatalf("the restored cluster has tried to change %d objects before it was confirmed", n)
	}

	newDoor.readOnly.Store(false)
	wait.Until(t, "the old cluster to have been silent for long enough", func() error {
		_, err := restored.try("recovery", "confirm", "--execute")
		return err
	})
	restored.write("quiet", "c=3")
	restored.awaitPoint()

	// The old cluster wakes up, and deletes a tiered topic.
	changed := oldDoor.count(`^delete |^put .*/recovery/`)
	for _, process := range p.Processes() {
		p.Start(process.Name)
	}
	wait.For(t, "the old cluster to notice", func() bool { return strings.Contains(old.state().Failure, "does not own") })
	old.run("topics", "delete", banks[0].prefix+"debits")
	restored.awaitPoint()
	restored.awaitPoint()
	if n := oldDoor.count(`^delete |^put .*/recovery/`) - changed; n > 0 {
		t.Errorf("the old cluster has deleted objects or written points with %d requests, want none", n)
	}
	killAll(p)

	again, _, _ := b.single("recovery.restore.nodes=1", b.checked())
	again.has("quiet", "0:a=1", "1:b=2", "2:c=3")
	banks[0].audit(again, since.Add(-interval))
}

// Without the hold on markers, some of these points have a debit without its credit.
func TestEveryAtomicPointHasWholeTransactions(t *testing.T) {
	b := newBucket(t)
	p, old, d, banks, stop := startBanks(t, b)
	var times []string
	for round := range 6 {
		d.failing.Store(round%2 == 1)
		if round == 3 {
			// The next cut begins about now.
			due := old.state().Newest.Add(interval)
			wait.For(t, "the next cut", func() bool { return time.Now().After(due) })
			p.Kill("storage-2")
			p.Kill("coordinator-1")
			p.Restart("storage-2")
			p.Restart("coordinator-1")
		}
		times = append(times, old.awaitPoint())
	}
	stop()
	killAll(p)
	for _, at := range times {
		restored, _, process := b.single("recovery.restore.nodes=1", "recovery.restore.at="+at)
		for _, bank := range banks {
			bank.audit(restored, time.Time{})
		}
		process.Stop()
	}
}

func TestAPointThatIsNotAtomicSaysSo(t *testing.T) {
	b := newBucket(t)
	s, _, p := b.replicated(testkit.PlaygroundOptions{Coordinators: 1, Gateways: 1, Tiering: 1}, "broker.session.timeout.ms=3000")
	s.create("safe", 1)
	s.CreateTopic("single", 3, 1)
	s.write("single", "a=1")
	s.awaitPoint()
	p.Stop("storage-1")
	s.write("safe", "b=2")
	written := time.Now()
	wait.For(t, "points that are not atomic", func() bool {
		state := s.state()
		return state.Newest.After(written) && state.Newest.Sub(state.NewestAtomic) > 3*interval && strings.Contains(state.Doubt, "single-")
	})
	s.refuses([]string{"diagnose"}, "atomic recovery point is old")
	page := testkit.Metrics(t, p.Process("tiering-1").Addresses["admin"])
	if !regexp.MustCompile(`chancery_recovery_atomic_point_age_seconds\S* ([3-9]|\d\d)`).MatchString(page) {
		t.Error("no metric has an age of the atomic point of 3 s or more")
	}
	s.refuses(b.preview(), "is not atomic", "single-", "the newest one that is atomic is that of")
	killAll(p)
	restored, _, _ := b.single("recovery.restore.nodes=1", "recovery.restore.partial=true")
	restored.has("safe", "0:b=2")
	restored.has("single", "0:a=1")
}

func TestADrillIsNotConfirmedBetweenTwoPoints(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	old, _, process := b.single()
	old.create("orders", 1)
	old.awaitPoint()
	process.Stop()
	drill, _, _ := b.single("recovery.restore.nodes=1", "recovery.points.interval.ms=60000")
	drill.refuses([]string{"recovery", "confirm", "--execute"}, "may still be running")
}

func TestAnOlderPointWarnsOfRightsThatComeBack(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, _, process := b.single("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	s.run("tenants", "create", "acme", "super.users=User:eve")
	at := s.awaitPoint()
	s.run("tenants", "alter", "acme", "super.users=")
	_, err := s.AdminClient.CreateACLs(t.Context(), kadm.NewACLs().Deny("User:bob").Topics("orders").Operations(kadm.OpRead).
		ResourcePatternType(kadm.ACLPatternLiteral))
	testkit.Must(t, err)
	s.awaitPoint()
	process.Stop()
	if out := s.run(b.preview("recovery.restore.at=" + at)...); !strings.Contains(out, "User:bob") || !strings.Contains(out, "User:eve") {
		t.Errorf("got %s, want warnings of the denial and of the super user", out)
	}
}

func TestOneProcessKeepsTheAuthorizerAndRetentionOfSeparateServices(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	const superUser = "super.users=User:ANONYMOUS"
	old, _, processes := b.replicated(testkit.PlaygroundOptions{Tiering: 1}, superUser, "log.retention.ms=90d", "num.partitions=5",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	old.run("acls", "add", "--principal", "alice", "--producer", "--topic", "orders")
	old.awaitPoint()
	killAll(processes)

	var dir string
	for _, c := range []struct{ line, want string }{
		{"num.partitions=2", `(?s)authorizer.class.name +\S+StandardAuthorizer .*log.retention.ms +90d .*num.partitions +2 `},
		{"log.retention.ms=1d", `(?s)authorizer.class.name +\S+StandardAuthorizer .*log.retention.ms +1d `},
	} {
		restored, _, process := b.single("recovery.restore.nodes=1", superUser, c.line)
		if got := restored.run("configs", "get", "cluster"); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("with %s: got\n%s\nwant %s", c.line, got, c.want)
		}
		if got := restored.run("acls", "list"); !strings.Contains(got, "User:alice") {
			t.Errorf("with %s: got %s, want alice's ACLs", c.line, got)
		}
		if got, _ := restored.try("diagnose"); strings.Count(got, "[setting") != 1 || !strings.Contains(got, "[setting-kept") {
			t.Errorf("with %s: got %s, want only the kept settings among the findings about settings", c.line, got)
		}
		process.Stop()
		dir = process.Dir()
	}

	_, settings := b.open(superUser) // The settings of the restore are gone.
	log := testkit.StartAll(t, testkit.AllOptions{Properties: settings, Dir: dir}).Log()
	if strings.Contains(log, "key=super.users") || strings.Contains(log, "super.users is set") {
		t.Errorf("got %s, want no warning about super.users", log)
	}
}

func TestADrillKeepsATopicThatTheOriginalHasPurged(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	old, _, process := b.single()
	old.create("orders", 1)
	old.write("orders", "a=1")
	at := old.awaitPoint()
	drill, _, drillProcess := b.single("recovery.restore.nodes=1", "recovery.restore.at="+at)
	old.run("topics", "delete", "orders", "--purge")
	process.Stop()
	drill.awaitRefusedConfirmation("topic orders has been purged")
	if out := drill.run("recovery", "confirm", "--force", "--execute"); !strings.Contains(out, "has been purged") {
		t.Errorf("got %s, want a warning of the purge", out)
	}
	drill.write("orders", "b=2")
	drill.awaitPoint()
	if out := drill.run("recovery", "list"); !strings.Contains(out, "orders") {
		t.Errorf("got %s, want the topic", out)
	}
	drill.refuses([]string{"topics", "restore", "orders", "--at", at, "--as", "purged"}, "has no topic orders")
	drillProcess.Stop()
	restored, _, _ := b.single("recovery.restore.nodes=1", b.checked())
	restored.has("orders", "0:a=1", "1:b=2")
	wait.For(t, "the bucket to be read", func() bool { return !restored.state().Newest.IsZero() })
	if out := restored.run("recovery", "confirm", "--force"); strings.Contains(out, "has been purged") {
		t.Errorf("got %s, want no warning of a purge from before the restored point", out)
	}
}

func TestARestoredLinkDoesNotCopyAPurgedTopicAgain(t *testing.T) {
	slots.Parallel(t)
	source := siteAt(t, testkit.StartAll(t, testkit.AllOptions{}).Bootstrap)
	source.create("patients", 1)
	source.write("patients", "a=1")
	b := newBucket(t)
	old, _, process := b.single()
	old.run("links", "create", "east", "--source", source.bootstrap[0], "--topics", "patients|later")
	wait.For(t, "the mirror", func() bool { return strings.Contains(old.run("topics", "list"), "patients") })
	at := old.awaitPoint()
	old.run("links", "alter", "east", "--topics", "later")
	old.run("topics", "delete", "patients", "--purge")
	process.Stop()

	source.create("later", 1)
	restored, _, _ := b.single("recovery.restore.nodes=1", "recovery.restore.at="+at)
	wait.For(t, "the bucket to be read", func() bool { return !restored.state().Newest.IsZero() })
	if out := restored.run("recovery", "confirm", "--force", "--execute"); !strings.Contains(out, "link east will copy") {
		t.Errorf("got %s, want a warning of the link", out)
	}
	wait.For(t, "the link to run", func() bool { return strings.Contains(restored.run("topics", "list"), "later") })
	restored.awaitPoint()
	if out := restored.run("topics", "list"); strings.Contains(out, "patients") {
		t.Errorf("got %s, want no purged topic", out)
	}
}

// awaitRefusedConfirmation waits until the old cluster's silence is no longer the reason of a refusal, and wants another.
func (s *site) awaitRefusedConfirmation(reason string) {
	s.t.Helper()
	wait.For(s.t, "the old cluster to have been silent for long enough", func() bool {
		state := s.state()
		return state.IsOld(state.SilenceSeconds)
	})
	s.refuses([]string{"recovery", "confirm", "--execute"}, reason)
}

func TestARestoreLeavesSurvivingDisksAlone(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, _, process := b.single()
	s.create("orders", 1)
	s.awaitPoint()
	process.Stop()
	testkit.Must(t, os.RemoveAll(filepath.Join(process.Dir(), "metadata")))
	args := []string{"all", "--data", process.Dir(), "--kafka-listen", process.Bootstrap}
	_, settings := b.open("recovery.restore.nodes=1", "admin.listeners="+process.Admin)
	for key, value := range settings {
		args = append(args, "--set", key+"="+value)
	}
	s.refuses(args, "is being restored from the bucket")
	if kept, _ := filepath.Glob(filepath.Join(process.Dir(), "*", "orders-0")); len(kept) != 1 {
		t.Errorf("got %q, want the replica where it was", kept)
	}
}

func TestATieredMirrorHidesWhatTheRestoreOfItsSourceHasAborted(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	old, _, process := b.single()
	old.create("orders", 1)
	old.write("orders", "a=1")
	producer := old.NewClient(kgo.TransactionalID("open-at-the-point"), kgo.TransactionTimeout(10*time.Minute))
	testkit.Must(t, producer.BeginTransaction())
	testkit.Must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: []byte("aborted")}).FirstErr())
	at := old.awaitPoint()
	old.write("orders", "lost=2")
	testkit.Must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))

	standby, _, _ := newBucket(t).single()
	standby.run("links", "create", "east", "--source", old.bootstrap[0], "--topics", "orders",
		"-c", "remote.storage.enable=true", "-c", "local.retention.ms=500")
	awaitEnd := func(want int64) {
		wait.For(t, fmt.Sprint("the mirror to end at ", want), func() bool {
			ends, _ := standby.AdminClient.ListEndOffsets(t.Context(), "orders")
			return ends["orders"][0].Offset == want
		})
	}
	awaitEnd(4)
	standby.awaitRemote("orders")
	process.Stop()

	restored, _, _ := b.single("recovery.restore.nodes=1", "recovery.restore.at="+at)
	standby.run("links", "alter", "east", "--source", restored.bootstrap[0])
	wait.For(t, "the mirror to stop", func() bool { return strings.Contains(standby.run("mirrors", "list", "-o", "json"), "diverged") })
	standby.run("mirrors", "resync", "orders", "--discard", "--execute")
	awaitEnd(3)
	standby.has("orders", "0:a=1")
}
