package mirrors

import (
	"io"
	"testing"

	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/testkit/cutover"
)

func TestCutoverUnderLoad(t *testing.T) {
	t.Parallel()
	front := cutover.StartFront(t, io.Copy)
	source, target := startProcesses(t, small), startProcesses(t, small)
	front.SwitchTo(front.Attach(t, source.playground))
	backend := front.Attach(t, target.playground)
	source.createTopic(cutover.Topic, cutover.Partitions)
	target.run("links create old --source %s --topics %s", source.address, cutover.Topic)
	clients := cutover.StartClients(t, front.Address(), cutover.Families())

	target.run("mirrors promote %s --hold --execute", cutover.Topic)
	front.SwitchTo(backend)
	clients.Restart()
	target.awaitWaitsFor(cutover.Topic, "the operator")
	if result, err := report.Mirrors.Get(limited(t), source.client, report.Query{}); err != nil || len(result.Rows) > 0 {
		t.Errorf("the source has %+v (%v), want no fence while the promotion is held", result.Rows, err)
	}
	target.run("mirrors promote %s --execute", cutover.Topic)
	clients.Check(func() []string { return target.readCommitted(cutover.Topic) })
}
