package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	// smallDiskMB is the size of the file system that is filled up.
	smallDiskMB = 400
	// aMoment is how long a fault lasts that nobody is to notice.
	aMoment = time.Second
	// sessionTimeout is Kafka's default. With a shorter one, a busy machine fences nodes that no fault has struck.
	sessionTimeout = 9 * time.Second
)

// rounds is a cluster on which one fault follows the other.
type rounds struct {
	t       *testing.T
	p       *relayCluster
	network *testkit.Network
	adm     *kadm.Client
	loads   []*load
	random  *rand.Rand
	// smallDisk is the node whose log directory has a file system of its own; empty where that cannot be had.
	smallDisk string
	// committed is the offset that the groups of killCoordinators have.
	committed int64
}

// faultKind is a kind of fault. strike does it, waits until work goes on where it can, and takes it back.
type faultKind struct {
	name   string
	strike func(r *rounds)
}

func faultKinds() []faultKind {
	return []faultKind{
		{"storage node killed", (*rounds).killStorage},
		{"storage node paused, fenced", (*rounds).pauseStorage},
		{"storage node cut off, fenced", (*rounds).cutStorage},
		{"controller killed", (*rounds).killController},
		{"gateways killed", (*rounds).killGateways},
		{"coordinators killed", (*rounds).killCoordinators},
		{"log directory gone", (*rounds).loseDirectory},
		{"storage node stopped", (*rounds).stopStorage},
		{"controller paused", (*rounds).pauseController},
		{"disk full", (*rounds).fillDisk},
		{"storage node paused for a moment", (*rounds).pauseStorageBriefly},
		{"storage node cut off for a moment", (*rounds).cutStorageBriefly},
		{"controller cut off", (*rounds).cutController},
	}
}

// TestFaultsInCI strikes a cluster under load with one fault after the other: first each of the relay's, and then CHANCERY_E2E_ROUNDS of
// all kinds. CHANCERY_E2E_SEED chooses the nodes, and the version of the transactions. In the end nothing that was acknowledged may
// be missing, and no reader may have gone back: FAULTS.md has the table.
func TestFaultsInCI(t *testing.T) {
	slots.Parallel(t)
	seed := testkit.NumberFromEnv(t, "CHANCERY_E2E_SEED", 1)
	r := startRounds(t, seed)
	version := transactionVersions()[fmt.Sprintf("version %d", 2-seed%2)]
	w := startTransactions(t, r.p.Playground, append(version, kgo.ClientID("transactions,zone=b")))

	// Clients must not notice the relay's faults: even producers without idempotence, with several requests in flight, have nothing
	// doubled or reordered.
	ofRelay := r.p.faultKinds()
	r.addLoad("undisturbed", loadOptions{perSecond: 200, zoned: true, plain: true, tail: true, undisturbed: true})
	r.strike(ofRelay, len(ofRelay))
	w.awaitProgress("the relay's faults")
	r.finishLoads()
	if r.p.sum("gateway-", "chancery_gateway_relay_resent_bytes_total") == 0 {
		t.Error("no leader has failed to resolve a reference")
	}

	r.p.Stop(impatientNode)
	r.p.UnsetProperty(r.p.Process(impatientNode), "relay.timeout.ms")
	r.p.Restart(impatientNode)
	testkit.AwaitInSync(t, r.adm, "ledger")
	r.addLoad("relayed", loadOptions{perSecond: 100, zoned: true, plain: true, tail: true})
	r.addLoad("direct", loadOptions{perSecond: testkit.NumberFromEnv(t, "CHANCERY_E2E_RATE", 100), plain: true, tail: true, withoutRelay: true})
	r.strike(slices.Concat(faultKinds(), ofRelay), testkit.NumberFromEnv(t, "CHANCERY_E2E_ROUNDS", len(faultKinds())))
	w.awaitProgress("all faults")
	w.finish()
	r.finishLoads()
	r.p.awaitIdentical(r.adm, "ledger", "output")
	r.p.awaitNoObjects()
}

// impatientNode at first gives up on nearly all references that it gets. The relay's other faults strike before a reference exists.
const impatientNode = "storage-3"

// startRounds starts a cluster that relays topics by default, with both clients of S3.
func startRounds(t *testing.T, seed int) *rounds {
	p := startRelayCluster(t, testkit.PlaygroundOptions{Properties: map[string]string{
		"log.relay.enable": "true", "transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
		"broker.session.timeout.ms": fmt.Sprint(sessionTimeout.Milliseconds()), "broker.heartbeat.interval.ms": "1000",
		"replica.lag.time.max.ms": "6000",
	}})
	p.Stop("tiering-2")
	p.SetProperty(p.Process("tiering-2"), "remote.log.storage.manager.class.name", "minio")
	p.Restart("tiering-2")
	p.SetProperty(p.Process(impatientNode), "relay.timeout.ms", "1") // Intercept restarts the node.
	r := &rounds{t: t, p: p, network: testkit.Intercept(t, p.Playground), random: rand.New(rand.NewPCG(uint64(seed), 0))}
	r.mountSmallDisk("storage-3")
	r.adm = testkit.AdminOf(t, p.Bootstrap)
	return r
}

func (r *rounds) addLoad(name string, options loadOptions) {
	r.loads = append(r.loads, startLoad(r.t, r.p.Playground, name, options))
	r.awaitInSync()
}

func (r *rounds) finishLoads() {
	for _, l := range r.loads {
		l.finish(r.p.Bootstrap)
		r.p.awaitIdentical(l.adm, l.topic, l.topic+"-plain")
	}
	r.loads = nil
}

// strike goes through the kinds of fault in turn. Before and after each, the replicas are in sync and the relay works.
func (r *rounds) strike(kinds []faultKind, count int) {
	if testing.Short() {
		count = 3
	}
	r.p.awaitRelaying()
	for round := range count {
		kind := kinds[round%len(kinds)]
		began := time.Now()
		r.t.Logf("round %d: %s", round+1, kind.name)
		kind.strike(r)
		r.awaitInSync()
		r.p.awaitRelaying()
		r.t.Logf("round %d took %s", round+1, time.Since(began).Round(time.Millisecond))
	}
}

func (r *rounds) awaitProgress(after string) {
	for _, l := range r.loads {
		l.awaitProgress(after)
	}
}

func (r *rounds) awaitInSync() {
	for _, l := range r.loads {
		testkit.AwaitInSync(r.t, r.adm, l.topic)
	}
}

func (r *rounds) awaitNoLeader(node int32) {
	for _, l := range r.loads {
		testkit.AwaitNoLeader(r.t, r.adm, l.topic, node)
	}
}

// killGateways kills one gateway after the other: clients go on through the rest.
func (r *rounds) killGateways() {
	for i := range r.p.Bootstrap {
		name := fmt.Sprintf("gateway-%d", i+1)
		r.p.Kill(name)
		r.awaitProgress("the kill of " + name)
		r.p.Restart(name)
		r.awaitProgress("the return of " + name)
	}
	r.adm = testkit.AdminOf(r.t, r.p.Bootstrap) // The idle connections of the old one are dead.
}

// killCoordinators kills one coordinator after the other: groups move to the other one with all that was committed.
func (r *rounds) killCoordinators() {
	const groups = 20
	topic := r.loads[0].topic
	for _, name := range []string{"coordinator-1", "coordinator-2"} {
		r.committed++
		var offsets kadm.Offsets
		offsets.AddOffset(topic, 0, r.committed, -1)
		for group := range groups {
			testkit.Must(r.t, r.adm.CommitAllOffsets(testkit.RecoveryContext(r.t), fmt.Sprint("idle-", group), offsets))
		}
		r.p.Kill(name)
		for group := range groups {
			r.wantCommitted(fmt.Sprint("idle-", group), topic)
		}
		r.awaitProgress("the kill of " + name)
		r.p.Restart(name)
	}
}

// wantCommitted waits for a group's coordinator, whose first answer must be right.
func (r *rounds) wantCommitted(group, topic string) {
	ctx := testkit.RecoveryContext(r.t)
	var offsets kadm.OffsetResponses
	wait.Within(ctx, r.t, "the offsets of "+group, func() (_ bool, err error) {
		offsets, err = r.adm.FetchOffsets(ctx, group)
		return err == nil, err
	})
	if got, ok := offsets.Lookup(topic, 0); !ok || got.At != r.committed {
		r.t.Fatalf("group %s had committed %d and has %d", group, r.committed, got.At)
	}
}

// node draws a storage node.
func (r *rounds) node() (id int32, name string) {
	id = 1 + r.random.Int32N(3)
	return id, fmt.Sprintf("storage-%d", id)
}

func (r *rounds) killStorage() {
	_, name := r.node()
	r.p.Kill(name)
	r.awaitProgress("the kill of " + name)
	r.p.Restart(name)
}

func (r *rounds) stopStorage() {
	_, name := r.node()
	r.p.Stop(name)
	r.awaitProgress("the stop of " + name)
	r.p.Restart(name)
}

func (r *rounds) pauseStorage() {
	id, name := r.node()
	r.p.Pause(name)
	r.awaitNoLeader(id)
	r.awaitProgress("the pause of " + name)
	r.p.Resume(name)
}

func (r *rounds) pauseStorageBriefly() {
	_, name := r.node()
	r.p.Pause(name)
	r.hold(aMoment)
	r.p.Resume(name)
	r.awaitProgress("a moment's pause of " + name)
}

func (r *rounds) cutStorage() {
	id, name := r.node()
	r.network.Cut(name)
	r.awaitNoLeader(id)
	r.awaitProgress("the cut of " + name)
	r.network.Mend(name)
}

func (r *rounds) cutStorageBriefly() {
	_, name := r.node()
	r.network.Cut(name)
	r.hold(aMoment)
	r.network.Mend(name)
	r.awaitProgress("a moment's cut of " + name)
}

// loseDirectory has a node come back with an empty log directory: everything comes from the others.
func (r *rounds) loseDirectory() {
	id, name := r.node()
	r.p.Kill(name)
	r.awaitNoLeader(id)
	data := filepath.Join(r.p.Dir(), name, "data")
	remove := []string{data}
	if name == r.smallDisk {
		// The directory itself is where the file system is mounted.
		entries, err := filepath.Glob(filepath.Join(data, "*"))
		if err != nil {
			r.t.Fatal(err)
		}
		remove = entries
	}
	for _, path := range remove {
		if err := os.RemoveAll(path); err != nil {
			r.t.Fatal(err)
		}
	}
	r.awaitProgress("the loss of the log directory of " + name)
	r.p.Restart(name)
}

func (r *rounds) killController() {
	name := r.activeController()
	r.p.Kill(name)
	r.awaitProgress("the kill of " + name)
	r.awaitOtherController(name)
	r.p.Restart(name)
}

func (r *rounds) pauseController() {
	name := r.activeController()
	r.p.Pause(name)
	r.awaitOtherController(name)
	r.awaitProgress("the pause of " + name)
	r.p.Resume(name)
}

// cutController takes the active controller away from everybody but the other controllers, so that it stays the active one, and
// takes all storage nodes for silent.
func (r *rounds) cutController() {
	name := r.activeController()
	r.network.Cut(name)
	r.hold(sessionTimeout + 2*aMoment)
	r.network.Mend(name)
	r.awaitProgress("the cut of " + name)
}

func (r *rounds) activeController() string {
	ctx, cancel := context.WithTimeout(r.t.Context(), testkit.RecoveryTime)
	defer cancel()
	return fmt.Sprintf("controller-%d", testkit.ActiveController(ctx, r.t, r.p.Bootstrap)-testkit.ControllerIDs)
}

// awaitOtherController waits until another controller can make topics.
func (r *rounds) awaitOtherController(than string) {
	ctx, cancel := context.WithTimeout(r.t.Context(), testkit.RecoveryTime)
	defer cancel()
	topic := fmt.Sprintf("made-without-%s-%d", than, time.Now().UnixNano())
	wait.Within(ctx, r.t, "a topic to be made without "+than, func() (bool, error) { return tryCreateTopic(ctx, r.adm, topic) })
}

// hold lets a fault last.
func (r *rounds) hold(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-r.t.Context().Done():
	}
}

// mountSmallDisk gives a node's log directory a file system of its own, where the system and its rights allow it.
func (r *rounds) mountSmallDisk(name string) {
	r.p.Stop(name)
	if err := mountDisk(r.t, filepath.Join(r.p.Dir(), name, "data"), smallDiskMB); err != nil {
		r.t.Logf("no disk will be full: %v", err)
	} else {
		r.smallDisk = name
	}
	r.p.Restart(name)
}

// fillDisk leaves no room on a node's only log directory, and makes room again.
func (r *rounds) fillDisk() {
	name := r.smallDisk
	if name == "" {
		r.t.Log("skipped, because no node has a small disk")
		return
	}
	filler := filepath.Join(r.p.Dir(), name, "data", "filler")
	if err := fillUp(filler); err != nil {
		r.t.Fatal(err)
	}
	testkit.AwaitProbe(r.t, r.p.Process(name).Addresses["admin"]+"/readyz", "is full")
	r.awaitProgress("the disk of " + name + " is full")
	if err := os.Remove(filler); err != nil {
		r.t.Fatal(err)
	}
}

// fillUp writes a file until there is no more room.
func fillUp(name string) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	block := make([]byte, 1<<20)
	for err == nil {
		_, err = f.Write(block)
	}
	// The rest of the room is less than a block.
	for err = nil; err == nil; {
		_, err = f.Write(block[:512])
	}
	return f.Close()
}

// TestCheckerFindsLoss sees to it that the checker finds what a topic loses that prefers lost records to none: it acknowledges what
// one replica has, and elects any other one.
func TestCheckerFindsLoss(t *testing.T) {
	slots.Parallel(t)
	properties := map[string]string{"replica.lag.time.max.ms": "1500"}
	for k, v := range testkit.QuickFencing() {
		properties[k] = v
	}
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, Properties: properties})
	adm := testkit.AdminOf(t, p.Bootstrap)
	ctx, cancel := context.WithTimeout(t.Context(), 3*testkit.RecoveryTime)
	defer cancel()
	testkit.CreateTopics(ctx, t, adm, 1, 2, map[string]*string{"min.insync.replicas": kadm.StringPtr("1"), "unclean.leader.election.enable": kadm.StringPtr("true")}, "lossy")
	topics, err := adm.ListTopics(ctx, "lossy")
	if err != nil {
		t.Fatal(err)
	}
	leader := topics["lossy"].Partitions[0].Leader
	other := 3 - leader
	h := clients.NewHistory()
	s := clients.Source{Topic: "lossy", Producer: 1}
	h.Add(s)
	write := func(from, to int) {
		h.Sending(s, to)
		cl := testkit.ClientOf(t, p.Bootstrap, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		for seq := from; seq < to; seq++ {
			record, err := cl.ProduceSync(ctx, &kgo.Record{Topic: s.Topic, Value: s.Value(seq)}).First()
			if err != nil {
				t.Fatal(err)
			}
			h.Acked(s, seq, clients.Position{Partition: record.Partition, Offset: record.Offset})
		}
	}
	write(0, 5)
	p.Kill(fmt.Sprintf("storage-%d", other))
	write(5, 10)
	p.Kill(fmt.Sprintf("storage-%d", leader))
	p.Restart(fmt.Sprintf("storage-%d", other))
	testkit.AwaitPartitions(t, adm, "lossy", "a leader that was out of sync", func(d kadm.PartitionDetail) bool { return d.Leader == other })
	write(10, 12)
	reads := int64(0)
	total := endOffsets(ctx, t, adm, "lossy")[clients.Partition{Topic: "lossy", Index: 0}]
	if err := (clients.Franz{}).ReadAll(ctx, p.Bootstrap, []string{"lossy"}, 1, func(c clients.Consumed) bool {
		h.Read(c)
		reads++
		return reads < total
	}); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
	complaints := h.Check(clients.Rules{})
	if len(complaints) == 0 {
		t.Fatalf("%d records are in the log, and nothing is missing", total)
	}
	t.Logf("as it should be: %v", complaints)
}
