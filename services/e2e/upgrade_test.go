package e2e_test

import (
	"cmp"
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// refusals is a client log that collects the error codes of produce responses, which the client hides by retrying.
type refusals struct {
	mu    sync.Mutex
	codes map[string]int
}

func (*refusals) Level() kgo.LogLevel { return kgo.LogLevelInfo }

func (r *refusals) Log(_ kgo.LogLevel, message string, keyValues ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, v := range keyValues {
		if err, ok := v.(*kerr.Error); ok && strings.Contains(message, "produce request") {
			r.codes[err.Message]++
		}
	}
}

// rollUnderLoad runs a rolling restart. A producer with default settings must get no refusal; the load must lose nothing.
func rollUnderLoad(t *testing.T, o *testkit.Operator, roll func()) {
	l := startLoad(t, o.Playground, "rolled")
	testkit.CreateTopics(t.Context(), t, l.adm, loadTopicPartitions, 3, map[string]*string{"min.insync.replicas": new("2")}, "timed")
	seen := &refusals{codes: map[string]int{}}
	cl := testkit.ClientOf(t, o.Bootstrap, kgo.WithLogger(seen), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var slowest time.Duration
	var failure error
	var producing sync.WaitGroup
	producing.Go(func() {
		for testkit.NextTick(ctx, 10*time.Millisecond) {
			cl.Produce(t.Context(), &kgo.Record{Topic: "timed"}, func(r *kgo.Record, err error) {
				if took := time.Since(r.Timestamp); took > max(slowest, time.Second) {
					t.Logf("a record sent at %s took %s", r.Timestamp.Format(time.StampMilli), took)
				}
				slowest = max(slowest, time.Since(r.Timestamp))
				failure = cmp.Or(failure, err)
			})
		}
	})
	roll()
	l.awaitProgress("the last restart")
	stop()
	producing.Wait()
	if err := cl.Flush(testkit.RecoveryContext(t)); err != nil {
		t.Fatal(err)
	}
	t.Logf("the slowest record took %s; error codes: %v", slowest.Round(time.Millisecond), seen.codes)
	delete(seen.codes, kerr.NotLeaderForPartition.Message) // That is how Kafka redirects a producer.
	if failure != nil || len(seen.codes) > 0 {
		t.Errorf("got the failure %v and the refusals %v, want none", failure, seen.codes)
	}
	l.finish(o.Bootstrap)
}

var rolledCluster = testkit.PlaygroundOptions{Gateways: 2, Coordinators: 2, Tiering: 1}

func TestRollingRestart(t *testing.T) {
	slots.Parallel(t)
	o := testkit.StartOperator(t, rolledCluster)
	o.Refused("gateway-1", "chancery playground roll storage-9 --data /tmp/pg", "no process is called")
	o.Refused("gateway-1", "chancery playground roll --binary missing --data /tmp/pg", "not a chancery binary")
	before := o.Processes()
	rollUnderLoad(t, o, func() {
		o.Run("gateway-1", testkit.ManualCommands(t, "docs/production/upgrade.md", "Rehearse it")[0]+" --gateway-pause 0s")
	})
	o.Logs("gateway-1", "moving clients to other gateways")
	for i, p := range o.Processes() {
		if p.PID == 0 || p.PID == before[i].PID {
			t.Errorf("%s has pid %d, and had %d; want a new one", p.Name, p.PID, before[i].PID)
		}
	}
}

// TestUpgradeInCI starts a cluster of an earlier release, replaces its processes one by one under load, in an order that
// CHANCERY_E2E_SEED chooses, and then rolls them back.
func TestUpgradeInCI(t *testing.T) { testkit.FromEachRelease(t, upgradeAndBack) }

func upgradeAndBack(t *testing.T, released string) {
	options := rolledCluster
	options.Binary = released
	o := testkit.StartOperator(t, options)
	random := rand.New(rand.NewPCG(uint64(testkit.NumberFromEnv(t, "CHANCERY_E2E_SEED", 1)), 0))
	processes := o.Processes()
	rollUnderLoad(t, o, func() {
		for _, build := range []string{testkit.Binary(t), released} {
			line := strings.Replace(testkit.ManualCommands(t, "docs/production/upgrade.md", "Rehearse it")[1], "./chancery-new", build, 1)
			line += " --gateway-pause 0s"
			for _, i := range random.Perm(len(processes)) {
				line += " " + processes[i].Name
			}
			o.Run("gateway-1", line)
		}
	})
}

// A gateway of an earlier release must pass on the refusal of an upgraded storage node.
func TestUpgradeWithAFullDisk(t *testing.T) { testkit.FromEachRelease(t, upgradeWithAFullDisk) }

func upgradeWithAFullDisk(t *testing.T, released string) {
	o := startOnSmallDisk(t, testkit.PlaygroundOptions{Storage: 1, Binary: released})
	o.Run("gateway-1", "chancery playground roll storage-1 --data /tmp/pg --binary "+testkit.Binary(t))
	cl := testkit.ClientOf(t, o.Bootstrap)
	testkit.CreateTopics(t.Context(), t, kadm.NewClient(cl), 1, 1, nil, "scratch", "kept")
	produceUntilFull(t, cl, "scratch")
	commitOffset(t, cl, "kept", 0)
	o.Follow("disk-full", "Delete a topic", "storage-1")
	awaitWritable(t, cl, "kept", "deleting a topic")
}
