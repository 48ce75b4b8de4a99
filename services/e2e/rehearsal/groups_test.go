package rehearsal

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	kafkago "github.com/segmentio/kafka-go"
	kafkagosasl "github.com/segmentio/kafka-go/sasl"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"chancery.example/chancery.git/services/testkit"
)

// groupMembers is also the number of partitions, so that each member has work.
const groupMembers = 2

// group is a consumer group that copies each job to a topic of results, and then commits it.
type group struct {
	pipeline
	name, id string
	// reader is the members' login, and topic their name for the input.
	reader login
	topic  string
	// stop ends the members in good order.
	stop func(testing.TB)

	// said has the lines of the members, under the pipeline's mutex: "commit MEMBER", or "trouble" and what it was.
	said []string
}

func newGroup(t testing.TB, r *rehearsal, name string) *group {
	prefix := "shop." + name
	g := &group{name: name, id: prefix, reader: r.shop.app, topic: prefix + ".jobs", pipeline: pipeline{
		machine:     r.machine,
		login:       r.shop.app,
		inputTopic:  prefix + ".jobs",
		outputTopic: prefix + ".results",
		period:      200 * time.Millisecond,
		value:       func(number int) string { return fmt.Sprint("job ", number) },
		sent:        map[string]sending{},
	}}
	r.shop.admin.run(t, "topics create %s %s -p %d", g.inputTopic, g.outputTopic, groupMembers)
	return g
}

func (g *group) say(line string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.said = append(g.said, line)
}

func (g *group) takeSaid() (lines []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	lines = g.said
	g.said = nil
	return lines
}

func (g *group) results() []result {
	return []result{{g.name, &g.progress, func(t testing.TB) string {
		summary := g.settle(t, func() error { return compareJobs(g.sent, g.input, g.output) })
		admin := kadm.NewClient(g.reader.client(t))
		defer admin.Close()
		await(t, "the last commits of "+g.name, func() error {
			lags, err := admin.Lag(t.Context(), g.id)
			if lag := lags[g.id].Lag; err != nil || len(lag) == 0 || lag.Total() > 0 {
				return errors.Join(err, lags.Error(), fmt.Errorf("the lag is %d", lag.Total()))
			}
			return nil
		})
		return summary
	}}}
}

// rejoin gives the members new connections, and returns once each has committed. No gateway has arrived since then.
func (g *group) rejoin(t testing.TB) {
	g.stop(t)
	g.takeSaid()
	g.program = g.run(t)
	committed := map[string]bool{}
	await(t, "a commit of each member of "+g.name, func() error {
		for _, line := range g.takeSaid() {
			if strings.HasPrefix(line, "commit") {
				committed[line] = true
			}
		}
		if len(committed) < groupMembers {
			return fmt.Errorf("got %v", committed)
		}
		return nil
	})
}

// checkCalm covers the time since rejoin.
func (g *group) checkCalm(t testing.TB) string {
	lines := g.takeSaid()
	for _, line := range lines {
		if !strings.HasPrefix(line, "commit") {
			t.Fatal(line)
		}
	}
	if len(lines) == 0 {
		t.Fatal("nothing was committed")
	}
	return fmt.Sprintf("%d commits", len(lines))
}

// newAsyncCommits runs testdata/commits.py.
func newAsyncCommits(t testing.TB, r *rehearsal) application {
	g := newGroup(t, r, "librdkafka")
	g.run = func(t testing.TB) program {
		task, err := json.Marshal(map[string]any{
			"Config": g.login.librdkafka(), "Group": g.id, "Members": groupMembers, "Jobs": g.inputTopic, "Results": g.outputTopic,
		})
		testkit.Must(t, err)
		p := g.start(t, "commits", exec.Command(tool("serializers/bin/python"), "testdata/commits.py", string(task)), g.say)
		g.stop = func(t testing.TB) { p.stop(t, syscall.SIGTERM) }
		return p
	}
	return g
}

// newKafkaGo runs readers of kafka-go with default settings.
func newKafkaGo(t testing.TB, r *rehearsal) application {
	return withKafkaGo(newGroup(t, r, "kafka-go"))
}

const shareStep = "a tenant's application begins to read another tenant's topic"

// shareTopic starts an application of the bank on a topic of the shop.
func (r *rehearsal) shareTopic(t testing.TB) {
	g := withKafkaGo(newGroup(t, r, "shared"))
	g.reader = r.bank.app
	g.id = "bank.reader"
	g.topic = "bank.shared"
	r.operator.run(t, "tenants share @shop/%s --with bank --as %s", g.inputTopic, g.topic)
	g.launch(t)
	g.feed(t)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.applications[g.name] = g
	r.results = append(r.results, g.results()...)
}

func withKafkaGo(g *group) *group {
	g.run = func(t testing.TB) program {
		members := newGoroutines(t)
		dialer := &kafkago.Dialer{Timeout: 10 * time.Second, TLS: g.login.tls(t), SASLMechanism: kafkaGoLogin{g.reader.scram()}}
		for member := range groupMembers {
			reader := kafkago.NewReader(kafkago.ReaderConfig{Brokers: []string{g.login.bootstrap}, GroupID: g.id, Topic: g.topic, Dialer: dialer})
			results := g.login.client(t, kgo.DefaultProduceTopic(g.outputTopic), kgo.ProducerLinger(0))
			members.start(results, func(ctx context.Context) {
				defer reader.Close()
				g.copyJobs(ctx, member, reader, results)
			})
		}
		g.stop = func(testing.TB) { members.kill() }
		return members
	}
	return g
}

func (g *group) copyJobs(ctx context.Context, member int, reader *kafkago.Reader, results *kgo.Client) {
	for ctx.Err() == nil {
		job, err := reader.FetchMessage(ctx)
		if err == nil && results.ProduceSync(ctx, &kgo.Record{Key: job.Key, Value: job.Value}).FirstErr() != nil {
			return // The client retries until the context is done, and the job must not be committed.
		}
		if err == nil {
			err = reader.CommitMessages(ctx, job)
		}
		switch {
		case err != nil:
			g.say(fmt.Sprint("trouble: ", err))
		case reader.Stats().Rebalances > 0:
			g.say("trouble: a rebalance")
		default:
			g.say(fmt.Sprint("commit ", member))
		}
	}
}

// kafkaGoLogin lets kafka-go use a SASL mechanism of franz-go.
type kafkaGoLogin struct{ sasl.Mechanism }

func (l kafkaGoLogin) Start(ctx context.Context) (kafkagosasl.StateMachine, []byte, error) {
	session, first, err := l.Authenticate(ctx, "")
	return kafkaGoSession{session}, first, err
}

type kafkaGoSession struct{ sasl.Session }

func (s kafkaGoSession) Next(_ context.Context, challenge []byte) (bool, []byte, error) {
	return s.Challenge(challenge)
}
