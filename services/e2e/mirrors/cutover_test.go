package mirrors

import (
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit/cutover"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestCutoverUnderLoadInCI(t *testing.T) {
	slots.Parallel(t)
	front := cutover.StartFront(t, io.Copy)
	source := startProcesses(t, small)
	target := startProcesses(t, small)
	front.SwitchTo(front.Attach(t, source.playground))
	backend := front.Attach(t, target.playground)
	source.CreateTopic(cutover.Topic, cutover.Partitions, -1)
	target.Runf("links create old --source %s --topics %s", source.address, cutover.Topic)
	clients := cutover.StartClients(t, front.Address(), cutover.Families())

	target.Runf("mirrors promote %s --hold --execute", cutover.Topic)
	front.SwitchTo(backend)
	clients.Restart()
	target.awaitWaitsFor(cutover.Topic, "the operator")
	if result, err := report.Mirrors.Get(wait.Context(t), source.Client, report.MirrorsQuery{}); err != nil || len(result.Rows) > 0 {
		t.Errorf("the source has %+v (%v), want no fence while the promotion is held", result.Rows, err)
	}
	target.Runf("mirrors promote %s --execute", cutover.Topic)
	clients.Check(func() []string { return target.ReadCommitted(cutover.Topic) })
}

func TestAQueueGoesOnAfterItsFinishedJobs(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	target := startOne(t, nil)
	source.CreateTopic("jobs", 1, -1)
	source.write("jobs", 0, "a", "b", "c")
	source.Run("configs set group workers share.auto.offset.reset=earliest")
	worker := source.NewClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	for _, r := range worker.PollFetches(wait.Context(t)).Records() {
		r.Ack(kgo.AckAccept)
	}
	must(t, worker.FlushAcks(wait.Context(t)))
	worker.Close()
	target.Runf("links create old --source %s --topics jobs", source.address)
	target.awaitLink("old", "to follow the queue", func(l report.MirrorLink) bool { return l.GroupsFollowed == 1 })
	source.write("jobs", 0, "new")
	target.Run("mirrors promote --link old --execute")
	if got := readValues(t, target.NewClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs")), 1); got[0] != "new" {
		t.Errorf("got %v, want only the new job", got)
	}
}
