package mirrors

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/kafka/mirror"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

func (c *cluster) awaitWaitsFor(topic, text string) {
	c.t.Helper()
	c.awaitMirror(topic, "to wait for "+text, func(m report.Mirror) bool { return strings.Contains(m.WaitsFor, text) })
}

// ownerOf returns the process that serves a link, which alone has its metrics.
func (c *cluster) ownerOf(link string) (name string) {
	c.t.Helper()
	wait.For(c.t, "one owner of "+link, func() bool {
		owners := 0
		for _, p := range c.playground.Processes() {
			resp, err := http.Get("http://" + p.Addresses["admin"] + "/metrics")
			must(c.t, err)
			metrics, _ := io.ReadAll(resp.Body)
			resp.Body.Close()
			if strings.Contains(string(metrics), `chancery_mirroring_source_reachable{link="`+link+`"} 1`) {
				name, owners = p.Name, owners+1
			}
		}
		return owners == 1
	})
	return name
}

func TestPromotionAbortsTheTransactionOfAProducerThatHasMoved(t *testing.T) {
	t.Parallel()
	source, target := startOne(t, nil), startOne(t, nil)
	source.createTopic("orders", 1)
	source.write("orders", 0, "a")
	open := beginTransaction(t, source.address, "moved")
	writeWith(t, open, "orders", 0, "open")
	target.run("links create old --source %s --topics orders", source.address)
	target.awaitCopy(source, "orders")
	target.run("mirrors promote orders --execute")
	if err := open.EndTransaction(limited(t), kgo.TryCommit); err == nil {
		t.Error("the source has committed a transaction that the mirror does not have")
	}
	target.write("orders", 0, "b")
	target.wantValues("orders", "a", "b")

	source.run("mirrors resume orders")
	source.write("orders", 0, "late", "late")
	target.awaitMirror("orders", "to notice the source's writes", func(m report.Mirror) bool { return m.SourceGrewBy == 2 })
}

// An open transaction holds the promotion in each state for as long as the test needs.
func TestEndingsSurviveCrashes(t *testing.T) {
	t.Parallel()
	source := startOne(t, nil)
	target := startProcesses(t, testkit.PlaygroundOptions{
		Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1, Mirroring: 2,
		Properties: map[string]string{"mirroring.promotion.abort.ms": "-1", "broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "300"},
	})
	crash := func() {
		t.Helper()
		names := []string{"mirroring-1", "mirroring-2", "controller-1"}
		for _, name := range names {
			target.playground.Kill(name)
		}
		for _, name := range names {
			target.playground.Start(name)
		}
		for _, name := range names {
			target.playground.AwaitReady(name)
		}
	}
	source.createTopic("promoted", 1)
	source.createTopic("failed", 1)
	open := beginTransaction(t, source.address, "open")
	writeWith(t, open, "promoted", 0, "a")
	writeWith(t, open, "failed", 0, "a")
	target.run("links create old --source %s --topics '.*'", source.address)
	target.awaitCopy(source, "promoted", "failed")

	// The instance that takes the fence back is not the one that has set it.
	target.run("mirrors promote promoted --no-wait --execute")
	target.awaitWaitsFor("promoted", "the transaction that is open")
	source.awaitState("promoted", mirror.Fenced)
	crash()
	target.run("mirrors resume promoted")
	source.write("promoted", 0, "b")
	source.commitOffset("billing", "promoted", 2, "")

	// Without its coordinator, a failover stays sealed.
	target.commitOffset("local", "failed", 1, "")
	target.run("mirrors promote promoted --no-wait --execute")
	target.playground.Kill("coordinator-1")
	target.run("mirrors failover failed --no-wait --execute")
	target.awaitState("failed", mirror.Sealed)
	crash()
	target.playground.Restart("coordinator-1")
	target.awaitState("failed", mirror.FailedOver)
	target.write("failed", 0, "c")
	target.wantValues("failed", "c")

	// The link's owner hangs, and wakes up after the other instance has finished.
	paused := target.ownerOf("old")
	target.playground.Pause(paused)
	must(t, open.EndTransaction(limited(t), kgo.TryCommit))
	target.awaitState("promoted", mirror.Promoted)
	target.awaitCommitted("billing", "promoted", 2)
	target.write("promoted", 0, "c")
	target.commitOffset("billing", "promoted", 4, "")
	target.playground.Resume(paused)
	target.playground.AwaitReady(paused)
	target.awaitRounds("old")
	target.wantValues("promoted", "a", "b", "c")
	source.awaitState("promoted", mirror.Fenced)
	if got := target.committed("billing", "promoted").At; got != 4 {
		t.Errorf("the group is at %d, want 4", got)
	}
}
