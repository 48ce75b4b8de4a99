package mirrors

import (
	"bytes"
	"encoding/binary"
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/cutover"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func (c *linkSide) awaitWaitsFor(topic, text string) {
	c.t.Helper()
	c.awaitMirror(topic, "to wait for "+text, func(m report.Mirror) bool { return strings.Contains(m.WaitsFor, text) })
}

// ownerOf returns the process that serves a link, which alone has its metrics.
func (c *linkSide) ownerOf(link string) (name string) {
	c.t.Helper()
	wait.For(c.t, "one owner of "+link, func() bool {
		owners := 0
		for _, p := range c.playground.Processes() {
			metrics := testkit.Metrics(c.t, p.Addresses["admin"])
			if strings.Contains(metrics, `chancery_mirroring_source_reachable{link="`+link+`"} 1`) {
				name = p.Name
				owners++
			}
		}
		return owners == 1
	})
	return name
}

func TestPromotionAbortsTheTransactionOfAProducerThatHasMoved(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	target := startOne(t, nil)
	source.CreateTopic("orders", 1, -1)
	source.write("orders", 0, "a")
	open := beginTransaction(t, source, "moved")
	writeWith(t, open, "orders", 0, "open")
	target.Runf("links create old --source %s --topics orders", source.address)
	target.awaitCopy(source, "orders")
	target.Run("mirrors promote orders --execute")
	if err := open.EndTransaction(wait.Context(t), kgo.TryCommit); err == nil {
		t.Error("the source has committed a transaction that the mirror does not have")
	}
	target.write("orders", 0, "b")
	target.wantValues("orders", "a", "b")

	source.Run("mirrors resume orders")
	source.write("orders", 0, "late", "late")
	target.awaitMirror("orders", "to notice the source's writes", func(m report.Mirror) bool { return m.SourceGrewBy == 2 })
}

// withoutReports forwards requests with another tag in place of that of reports. A Chancery then answers as Apache Kafka does.
func withoutReports(to io.Writer, from io.Reader) (int64, error) {
	for {
		frame := make([]byte, 4)
		if _, err := io.ReadFull(from, frame); err != nil {
			return 0, err
		}
		frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
		if _, err := io.ReadFull(from, frame[4:]); err != nil {
			return 0, err
		}
		if kmsg.Key(binary.BigEndian.Uint16(frame[4:])) == kmsg.DescribeCluster {
			frame = bytes.Replace(frame, binary.AppendUvarint(nil, report.Tag), binary.AppendUvarint(nil, report.Tag+1), 1)
		}
		if _, err := to.Write(frame); err != nil {
			return 0, err
		}
	}
}

const authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// startOtherSource starts a source with ACLs that does not look like a Chancery.
func startOtherSource(t *testing.T) *linkSide {
	t.Helper()
	f := cutover.StartFront(t, withoutReports)
	backend := testkit.FreeAddress(t)
	f.SwitchTo(backend)
	testkit.StartAll(t, testkit.AllOptions{Properties: quick(map[string]string{
		"listeners": "PLAINTEXT://" + backend, "advertised.listeners": "PLAINTEXT://" + f.Address(),
		"authorizer.class.name": authorizer, "allow.everyone.if.no.acl.found": "true",
	})})
	return connectTo(t, f.Address())
}

func TestAPromotionFencesWhereItCan(t *testing.T) {
	slots.Parallel(t)
	source := startOtherSource(t)
	target := startOne(t, nil)
	source.CreateTopic("guarded", 1, -1)
	source.CreateTopic("open", 1, -1)
	source.Run("acls add --principal 'User:*' --topic guarded --operation all")
	target.Runf("links create old --source %s --topics '.*'", source.address)
	target.awaitCopy(source, "guarded", "open")

	for _, step := range []string{"", "--hold --execute", "--execute"} {
		target.refuses("mirrors promote --link old "+step, "add --unfenced")
	}
	target.Run("mirrors promote --link old --unfenced --hold --execute")
	target.awaitWaitsFor("guarded", "the operator")
	source.write("guarded", 0, "while it is held")
	wantOutput(t, target.Run("mirrors promote --link old --execute"), `^guarded +old +promoted `, `^open +old +promoted `,
		`not fenced for 1 topic, such as "open"`, `fences 1 topic .* --topic guarded --execute$`)
	source.refuses("produce guarded late", "AUTHORIZATION_FAILED")
	source.Run("acls delete --deny --principal 'User:*' --operation write --topic guarded --execute")
	source.write("guarded", 0, "after the fence was lifted")

	target.awaitLink("old", "to notice the record", func(l report.MirrorLink) bool { return len(l.Endings) > 0 && l.Endings[0].SourceGrewBy > 0 })
	target.refuses("links delete old", `1 offset since the promotion`)
	target.Run("links delete old --force")
}

func TestPromotionFromASourceThatIsNotChancery(t *testing.T) {
	slots.Parallel(t)
	source := startOtherSource(t)
	target := startOne(t, map[string]string{"authorizer.class.name": authorizer, "super.users": "User:ANONYMOUS"})
	source.CreateTopic("fenced", 1, -1)
	source.CreateTopic("unfenced", 1, -1)
	moved := beginTransaction(t, source, "moved")
	slow := beginTransaction(t, source, "slow")
	writeWith(t, moved, "fenced", 0, "open")
	writeWith(t, slow, "unfenced", 0, "open")
	target.Runf("links create old --source %s --topics '.*' --acls '.*'", source.address)
	target.awaitCopy(source, "fenced", "unfenced")

	target.Run("mirrors promote fenced --fence --no-wait --execute")
	target.awaitWaitsFor("fenced", "the topic has no ACL")
	source.Run("acls add --principal 'User:*' --topic fenced --operation all")
	target.awaitState("fenced", mirror.Promoted)
	if moved.EndTransaction(wait.Context(t), kgo.TryCommit) == nil {
		t.Error("the source has committed a transaction that the mirror does not have")
	}
	target.write("fenced", 0, "b")
	target.wantValues("fenced", "b")
	if there, here := source.aclNames(), target.aclNames(); there != "User:*/fenced User:*/fenced" || here != "User:*/fenced" {
		t.Errorf("the ACLs are %q at the source and %q here, want the fence only at the source", there, here)
	}

	// The link may not abort this transaction, which holds the promotion.
	source.Run("acls add --principal 'User:*' --topic unfenced --operation all")
	source.Run("acls add --principal ANONYMOUS --transactional-id slow --operation describe")
	target.Run("mirrors promote unfenced --fence --no-wait --execute")
	target.awaitWaitsFor("unfenced", "the link cannot abort it")
	target.Run("mirrors resume unfenced")
	awaitValue(t, "the fence to be taken back", 1, func() int { return strings.Count(source.aclNames(), "/unfenced") })

	source.Run("acls add --principal ANONYMOUS --transactional-id slow --operation write")
	target.Run("mirrors promote unfenced --fence=false --no-wait --execute")
	target.awaitWaitsFor("unfenced", "the transaction that is open")
	must(t, slow.EndTransaction(wait.Context(t), kgo.TryCommit))
	target.awaitState("unfenced", mirror.Promoted)
	target.wantValues("unfenced", "open")
}

func TestEndingsSurviveCrashes(t *testing.T) {
	slots.Parallel(t)
	// At first no promotion can end.
	const quiet = "mirroring.promotion.quiet.ms"
	source := startOne(t, nil)
	target := startProcesses(t, testkit.PlaygroundOptions{
		Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1, Mirroring: 2,
		Properties: map[string]string{
			quiet: "3600000", "mirroring.offsets.max.wait.ms": "0", "broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "300",
		},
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
	for _, topic := range []string{"promoted", "interrupted", "failed"} {
		source.CreateTopic(topic, 1, -1)
		source.write(topic, 0, "a")
	}
	writeWith(t, beginTransaction(t, source, "open"), "failed", 0, "open")
	target.Runf("links create old --source %s --topics '.*'", source.address)
	target.awaitCopy(source, "promoted", "interrupted", "failed")

	// The process that takes the fence back is not the one that has set it.
	target.Run("mirrors promote promoted interrupted --no-wait --execute")
	source.awaitState("promoted", mirror.Fenced)
	crash()
	target.Run("mirrors resume promoted")
	source.write("promoted", 0, "b")
	source.commitOffset("billing", "promoted", 1, "")
	target.awaitCommitted("billing", "promoted", 1)

	// Without its coordinator, a failover stays sealed.
	target.Run("mirrors promote promoted --hold --execute")
	target.playground.Kill("coordinator-1")
	target.Run("mirrors failover failed --no-wait --execute")
	target.awaitState("failed", mirror.Sealed)
	for _, name := range []string{"mirroring-1", "mirroring-2"} {
		target.playground.SetProperty(target.playground.Process(name), quiet, "200")
	}
	crash()
	target.playground.Restart("coordinator-1")
	target.awaitState("failed", mirror.FailedOver)
	target.write("failed", 0, "c")
	target.wantValues("failed", "a", "c")
	target.awaitState("interrupted", mirror.Promoted)
	target.wantValues("interrupted", "a")

	// The link's owner hangs, and wakes up after the other instance has finished.
	paused := target.ownerOf("old")
	target.playground.Pause(paused)
	source.commitOffset("billing", "promoted", 2, "")
	target.Run("mirrors promote promoted --execute")
	target.awaitState("promoted", mirror.Promoted)
	target.awaitCommitted("billing", "promoted", 2)
	target.write("promoted", 0, "c")
	target.commitOffset("billing", "promoted", 4, "")
	target.playground.Resume(paused)
	target.playground.AwaitReady(paused)
	target.awaitRounds("old")
	target.wantValues("promoted", "a", "b", "c")
	source.awaitState("promoted", mirror.Fenced)
	if got := target.Committed("billing", "promoted").At; got != 4 {
		t.Errorf("the group is at %d, want 4", got)
	}
}
