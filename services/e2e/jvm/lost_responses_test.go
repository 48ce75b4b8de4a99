//go:build jvm

package jvm

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/cutover"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestLostResponses runs applications of three client libraries, which each lose a response of every API that they depend on.
// None may end, and their copies of a topic must be exact.
func TestLostResponses(t *testing.T) {
	c := startCopiers(t, 2)
	c.copyThroughDrops()
	c.finish()
}

// TestLostResponsesAgainAndAgain goes on to drop responses of running applications, and those to their repeats, before and after
// a restart of the coordinator.
func TestLostResponsesAgainAndAgain(t *testing.T) {
	for _, version := range []int{1, 2} {
		t.Run(fmt.Sprint("transaction.version ", version), func(t *testing.T) {
			c := startCopiers(t, version)
			c.copyThroughDrops()
			c.dropTwiceMore()
			c.cluster.Stop("coordinator-1")
			c.cluster.Restart("coordinator-1")
			c.dropTwiceMore()
			c.finish()
		})
	}
}

// A copier is an application that copies the values of the topic "in" to "out", with its name as their key. That name lists its
// library and traits, such as "java.consumer.static", and is its client id, group id and transactional id.
// It prints "NAME copied VALUE", and at its end "NAME closed" or "NAME failed: ERROR". A transactional one begins with an abort.
type copier string

func (c copier) is(trait string) bool { return slices.Contains(strings.Split(string(c), "."), trait) }

// copierSteps are the requests of a copier, as stepOf names them.
type copierSteps struct{ starting, running, closing []string }

func (c copier) steps(transactionVersion int) (s copierSteps) {
	add := func(starting, running, closing string) {
		s.starting = append(s.starting, strings.Fields(starting)...)
		s.running = append(s.running, strings.Fields(running)...)
		s.closing = append(s.closing, strings.Fields(closing)...)
	}
	heartbeats := func(api string) { add(api+"/join", api, api+"/leave") }
	add("ApiVersions Metadata FindCoordinator InitProducerID", "Produce", "")
	switch {
	case c.is("share"):
		heartbeats("ShareGroupHeartbeat")
		add("", "ShareFetch ShareAcknowledge", "")
		return s
	case c.is("streams"):
		heartbeats("StreamsGroupHeartbeat")
	case c == "franz.consumer.static":
		// Its leave never succeeds, because franz-go omits the instance id.
		add("ConsumerGroupHeartbeat/join", "ConsumerGroupHeartbeat", "")
	case c.is("consumer"):
		heartbeats("ConsumerGroupHeartbeat")
	case c.is("static"):
		add("JoinGroup SyncGroup", "Heartbeat", "")
	default:
		add("JoinGroup SyncGroup", "Heartbeat", "LeaveGroup")
	}
	add("OffsetFetch ListOffsets", "Fetch", "")
	switch {
	case c.is("streams"):
		add("", "TxnOffsetCommit EndTxn", "")
	case c.is("transactional"):
		add("EndTxn/abort", "TxnOffsetCommit EndTxn", "")
	default:
		add("", "OffsetCommit", "")
		return s
	}
	// librdkafka has only the first version of transactions.
	if transactionVersion == 1 || c.is("librdkafka") {
		add("", "AddPartitionsToTxn AddOffsetsToTxn", "")
	}
	return s
}

// copiers are all copiers, and the cluster that they reach through a dropper.
type copiers struct {
	t                  *testing.T
	cluster            *testkit.Playground
	dropper            *dropper
	transactionVersion int
	programs           map[copier]*program
	written            []string
}

func startCopiers(t *testing.T, transactionVersion int) *copiers {
	k := installTools(t)
	c := &copiers{t: t, transactionVersion: transactionVersion, programs: map[copier]*program{}}
	properties := map[string]string{"group.streams.initial.rebalance.delay.ms": "0"}
	for _, protocol := range []string{"consumer", "share", "streams"} {
		properties["group."+protocol+".heartbeat.interval.ms"] = "500"
		properties["group."+protocol+".min.heartbeat.interval.ms"] = "500"
	}
	c.cluster = testkit.StartPlayground(t, testkit.PlaygroundOptions{Controllers: 1, Storage: 1, Coordinators: 1, Gateways: 1, Properties: properties})
	c.dropper = &dropper{t: t, due: map[string][]string{}, recovering: map[string]bool{}}
	front := cutover.StartFilteringFront(t, c.dropper.filters)
	front.SwitchTo(front.Attach(t, c.cluster))
	bootstrap := c.cluster.Bootstrap[0]
	if transactionVersion == 1 {
		k.run(t, "", featureTool, "--bootstrap-server", bootstrap, "downgrade", "--feature", "transaction.version=1").ok()
	}
	makeTopic(t, bootstrap, "in", 1, 1, nil)
	makeTopic(t, bootstrap, "out", 1, 1, nil)

	kinds := []string{"classic", "classic.static", "classic.transactional", "consumer", "consumer.static", "consumer.transactional", "share"}
	c.start("java", append(kinds, "streams", "streams.static"), func(names []string) *program {
		return k.start(t, "Copiers", append([]string{front.Address(), t.TempDir()}, names...)...)
	})
	c.start("librdkafka", kinds, func(names []string) *program {
		return startProgram(t, "copiers.py", exec.Command(python, append([]string{"programs/copiers.py", front.Address()}, names...)...))
	})
	c.start("franz", kinds, func(names []string) *program { return startFranzCopiers(t, front.Address(), names) })
	return c
}

// start runs the copiers of one library.
func (c *copiers) start(library string, kinds []string, run func(names []string) *program) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.cluster.Bootstrap...))
	testkit.Must(c.t, err)
	defer client.Close()
	testkit.StartShareGroupAt(c.t, client, library+".share", "in", 0)
	var names []string
	for _, kind := range kinds {
		name := library + "." + kind
		steps := copier(name).steps(c.transactionVersion)
		c.dropper.dropNext(name, slices.Concat(steps.starting, steps.running))
		names = append(names, name)
	}
	p := run(names)
	for _, name := range names {
		c.programs[copier(name)] = p
	}
}

// await waits until all copiers pass a check. The test ends as soon as one has failed.
func (c *copiers) await(what string, check func(copier) error) {
	c.t.Helper()
	wait.Until(c.t, what, func() error {
		var errs []error
		for name, p := range c.programs {
			for _, line := range p.output() {
				if strings.HasPrefix(line, string(name)+" failed") {
					c.t.Fatalf("%s; it had yet to lose %v", line, c.dropper.pending(string(name)))
				}
			}
			if err := check(name); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", name, err))
			}
		}
		return errors.Join(errs...)
	})
}

func (c *copiers) awaitLine(text string) {
	c.t.Helper()
	c.await(strconv.Quote(text), func(name copier) error {
		if !slices.Contains(c.programs[name].output(), string(name)+" "+text) {
			return fmt.Errorf("it has not said so, and has yet to lose %v", c.dropper.pending(string(name)))
		}
		return nil
	})
}

// copyBatch writes records, and waits until all copiers have committed or acknowledged them.
func (c *copiers) copyBatch() {
	c.t.Helper()
	var records []*kgo.Record
	for range 5 {
		value := fmt.Sprintf("%04d", len(c.written))
		c.written = append(c.written, value)
		records = append(records, &kgo.Record{Topic: "in", Value: []byte(value)})
	}
	produceAll(c.t, c.cluster.Bootstrap[0], records)
	c.awaitLine("copied " + c.written[len(c.written)-1])
	client := admin(c.t, c.cluster.Bootstrap...)
	c.await("the groups' offsets", func(name copier) error {
		lag, err := c.lag(client, name)
		if err == nil && lag != 0 {
			return fmt.Errorf("the lag is %d, want 0", lag)
		}
		return err
	})
}

func (c *copiers) lag(client *kadm.Client, name copier) (int64, error) {
	group := string(name)
	if name.is("share") {
		groups, err := client.DescribeShareGroupOffsets(c.t.Context(), group)
		offset, ok := groups[group].Offsets["in"][0]
		if !ok {
			return 0, errors.Join(errors.New("the group has no offset"), err)
		}
		return offset.Lag, offset.Err
	}
	offsets, err := client.FetchOffsets(c.t.Context(), group)
	return int64(len(c.written)) - offsets["in"][0].At, err
}

// copyThroughDrops has records copied until all drops have happened, and then once more to show that the copiers have recovered.
func (c *copiers) copyThroughDrops() {
	c.t.Helper()
	wait.Until(c.t, "all drops", func() error {
		c.copyBatch()
		return c.dropper.checkDropped()
	})
	// A member that has not found its coordinator again would close without leaving.
	c.await("heartbeats", func(name copier) error { return c.dropper.checkRecovered(string(name)) })
	c.copyBatch()
}

func (c *copiers) dropTwiceMore() {
	c.t.Helper()
	for name := range c.programs {
		c.dropper.dropNext(string(name), slices.Repeat(name.steps(c.transactionVersion).running, 2))
	}
	c.copyThroughDrops()
}

// finish closes the copiers, and checks their copies.
func (c *copiers) finish() {
	c.t.Helper()
	for name := range c.programs {
		c.dropper.dropNext(string(name), name.steps(c.transactionVersion).closing)
	}
	for _, p := range c.programs {
		p.stdin.Close()
	}
	c.awaitLine("closed")
	wait.Until(c.t, "the drops of the leaves", c.dropper.checkDropped)
	copies := map[copier][]string{}
	for _, r := range readAll(c.t, c.cluster.Bootstrap[0], "out", kgo.ReadCommitted()) {
		copies[copier(r.Key)] = append(copies[copier(r.Key)], string(r.Value))
	}
	for name := range c.programs {
		got := copies[name]
		if name.is("share") {
			// A broken connection ends a share session, whose unacknowledged records are delivered again.
			slices.Sort(got)
			got = slices.Compact(got)
		}
		if !slices.Equal(got, c.written) {
			c.t.Errorf("%s has copied %v, want %v", name, got, c.written)
		}
	}
}
