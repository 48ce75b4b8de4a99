//go:build jvm

package jvm

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestApplicationsDoNotNoticeScaling goes from two gateways to six, and back to two of the new ones. An application for each client
// writes 50 numbers a second, and reads them in a classic group, a consumer group and a share group. It prints "ROLE got NUMBER after
// MILLISECONDS" for each, and anything else is an error. The test logs the longest delays.
func TestApplicationsDoNotNoticeScaling(t *testing.T) {
	testScaling(t, true)
}

// Without a load balancer the addresses change. franz-go and librdkafka then close their connections themselves, which ends their record
// locks and share sessions, and librdkafka reports that its coordinator's old address refuses it. All else must be as with a load balancer.
func TestApplicationsOutliveTheirGateways(t *testing.T) {
	testScaling(t, false)
}

var changedAddress = regexp.MustCompile(`^(franz-go|librdkafka) share got \d+ twice|^librdkafka: .*_TRANSPORT.*Connection refused|` +
	`^franz-go: ` + afterOwnClose + ` failed: .*(connection has died|SHARE_SESSION_NOT_FOUND|INVALID_SHARE_SESSION_EPOCH)`)

const afterOwnClose = "an acknowledgement after the client closed its connection"

func testScaling(t *testing.T, balanced bool) {
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Gateways: 6, Controllers: 1, Coordinators: 1, NoNodePorts: true})
	gateways := slices.DeleteFunc(p.Processes(), func(g testkit.Process) bool { return g.Service != "gateway" })
	for _, topic := range []string{"java", "librdkafka", "franz-go"} {
		makeTopic(t, p.Bootstrap[0], topic, 3, 3, nil)
		testkit.Must(t, exec.Command(testkit.Binary(t), "configs", "set", "group", topic+"-share", "share.auto.offset.reset=earliest",
			"--bootstrap-server", p.Bootstrap[0]).Run())
	}
	lb := testkit.StartLoadBalancer(t, gateways)
	together(gateways, p.Stop)
	for _, g := range gateways {
		p.UnsetProperty(g, "node.id")
		p.SetProperty(g, "connection.max.age.ms", "15000")
		p.SetProperty(g, "shutdown.delay.ms", "12000")
		if balanced {
			p.SetProperty(g, "advertised.listeners", "PLAINTEXT://"+lb.Address)
		}
	}
	together(gateways[:2], p.Restart)
	lb.Probe()

	r := &readers{t: t, balanced: balanced, read: map[string]int{}, byName: map[string]*reader{}, programs: map[string]*program{
		"java":       installTools(t).start(t, "Steady", lb.Address, "java"),
		"librdkafka": startProgram(t, "steady.py", exec.Command(python, "programs/steady.py", lb.Address, "librdkafka")),
		"franz-go":   startSteady(t, lb.Address, "franz-go"),
	}}
	r.awaitMore(100)
	r.awaitMore(100)
	for _, each := range r.byName {
		each.longestMs = 0 // The groups had to form first.
	}
	together(gateways[2:], p.Restart)
	r.awaitMore(900)
	together(gateways[:4], p.Stop)
	r.awaitMore(300)
	for _, name := range slices.Sorted(maps.Keys(r.byName)) {
		t.Logf("%s: %d records, the slowest after %d ms", name, r.byName[name].next, r.byName[name].longestMs)
	}
}

func together(processes []testkit.Process, do func(name string)) {
	var all sync.WaitGroup
	for _, p := range processes {
		all.Go(func() { do(p.Name) })
	}
	all.Wait()
}

// readers follows the output of the applications.
type readers struct {
	t        *testing.T
	balanced bool
	programs map[string]*program
	// read counts the lines of each program that have been judged.
	read   map[string]int
	byName map[string]*reader
}

type reader struct {
	seen map[int]bool
	// next is the lowest number that is missing.
	next, longestMs int
}

func (r *readers) complain(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if !r.balanced && changedAddress.MatchString(text) {
		r.t.Log(text)
	} else {
		r.t.Error(text)
	}
}

func (r *readers) judge() {
	for client, p := range r.programs {
		for _, line := range p.output()[r.read[client]:] {
			r.read[client]++
			var role string
			var n, delayMs int
			if _, err := fmt.Sscanf(line, "%s got %d after %d", &role, &n, &delayMs); err != nil {
				r.complain("%s: %s", client, line)
				continue
			}
			name := client + " " + role
			if r.byName[name] == nil {
				r.byName[name] = &reader{seen: map[int]bool{}}
			}
			each := r.byName[name]
			if each.seen[n] {
				r.complain("%s got %d twice", name, n)
			}
			each.seen[n] = true
			each.longestMs = max(each.longestMs, delayMs)
			for each.seen[each.next] {
				each.next++
			}
		}
	}
}

// awaitMore waits until each reader has got further, without a gap.
func (r *readers) awaitMore(records int) {
	ctx, cancel := context.WithTimeout(r.t.Context(), 2*time.Minute)
	defer cancel()
	r.judge()
	from := map[string]int{}
	for name, each := range r.byName {
		from[name] = each.next
	}
	wait.Within(ctx, r.t, "all readers", func() (bool, error) {
		r.judge()
		for name, each := range r.byName {
			if each.next < from[name]+records {
				return false, fmt.Errorf("%s lacks %d", name, each.next)
			}
		}
		if len(r.byName) < 3*len(r.programs) {
			return false, fmt.Errorf("only %q have records", slices.Sorted(maps.Keys(r.byName)))
		}
		return true, nil
	})
}

// startSteady runs the application with franz-go.
func startSteady(t *testing.T, bootstrap, topic string) *program {
	ctx := t.Context()
	p := new(program)
	report := func(role string, err error) {
		if err != nil {
			p.say("%s failed: %v", role, err)
		}
	}
	connect := func(options ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(options, kgo.SeedBrokers(bootstrap))...)
		testkit.Must(t, err)
		t.Cleanup(client.Close)
		return client
	}
	member := func(role string, more ...kgo.Opt) []kgo.Opt {
		rebalanced := func(context.Context, *kgo.Client, map[string][]int32) { report(role, errors.New("a rebalance")) }
		return append(more, kgo.ConsumerGroup(topic+"-"+role), kgo.DisableAutoCommit(), kgo.OnPartitionsLost(rebalanced),
			kgo.OnPartitionsRevoked(func(ctx context.Context, c *kgo.Client, revoked map[string][]int32) {
				if len(revoked) > 0 {
					rebalanced(ctx, c, revoked)
				}
			}))
	}
	connections := new(shareConnections)
	acknowledged := func(client *kgo.Client, results kgo.ShareAckResults) {
		for _, result := range results {
			if connections.clientHasClosed(client, result.Topic, result.Partition) {
				report(afterOwnClose, result.Err)
			} else {
				report("share", result.Err)
			}
		}
	}
	for role, options := range map[string][]kgo.Opt{
		"classic":  member("classic"),
		"consumer": member("consumer", kgo.ServerSideBalancer()),
		"share":    append(connections.options(), kgo.ShareGroup(topic+"-share"), kgo.ShareAckCallback(acknowledged)),
	} {
		client := connect(append(options, kgo.ConsumeTopics(topic))...)
		go func() {
			for ctx.Err() == nil {
				fetches := client.PollFetches(ctx)
				report(role, fetches.Err())
				for _, r := range fetches.Records() {
					p.say("%s got %s after %d", role, r.Value, time.Since(r.Timestamp).Milliseconds())
				}
				if role != "share" {
					report(role, client.CommitUncommittedOffsets(ctx))
				}
			}
		}()
	}
	producer := connect()
	go func() {
		pace := time.Tick(20 * time.Millisecond)
		for n := 0; ctx.Err() == nil; n++ {
			number := []byte(strconv.Itoa(n))
			producer.Produce(ctx, &kgo.Record{Topic: topic, Key: number, Value: number}, func(_ *kgo.Record, err error) { report("producer", err) })
			<-pace
		}
	}()
	return p
}
