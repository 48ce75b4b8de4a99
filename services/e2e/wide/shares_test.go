package wide

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// count returns how often in a row something succeeds, up to a limit.
func count(limit int, succeeds func(i int) bool) (n int) {
	for n < limit && succeeds(n) {
		n++
	}
	return n
}

func (c *conn) opensShareSession(i int) bool {
	_, code := c.outcome(&kmsg.ShareFetchRequest{Version: 1, GroupID: new("queue"), MemberID: new(fmt.Sprint(c.LocalAddr(), "-", i))})
	return code == errcode.None
}

func (c *conn) opensFetchSession(int) bool {
	return c.must(build(kmsg.Fetch)).(*kmsg.FetchResponse).SessionID != 0
}

func TestEachTenantHasAShareOfThePools(t *testing.T) {
	slots.Parallel(t)
	s := start(t, "group.share.max.share.sessions=200", "group.share.max.size=100",
		"max.incremental.fetch.session.cache.slots=200", "max.connections=40")
	acme := s.dial(s.acme)
	globex := s.dial(s.globex)
	acme.populate(1)
	globex.populate(1)
	s.changeTenant("globex/alter?max.share.sessions=3&max.fetch.sessions=3")
	for key, opens := range map[string]func(*conn, int) bool{
		"max.share.sessions": (*conn).opensShareSession, "max.fetch.sessions": (*conn).opensFetchSession,
	} {
		if got := count(300, func(i int) bool { return opens(acme, i) }); got != 100 {
			t.Errorf("%s: the first tenant got %d of 200, want half", key, got)
		}
		if got := count(300, func(i int) bool { return opens(globex, i) }); got != 3 {
			t.Errorf("%s: the second tenant got %d, want its limit of 3", key, got)
		}
		wait.Until(t, "the use of "+key, func() error {
			text, err := s.call("GET", "/metrics")
			for line := range strings.Lines(text) {
				if strings.HasPrefix(line, "chancery_tenant_usage{") && strings.Contains(line, key) && strings.HasSuffix(line, " 100\n") {
					return nil
				}
			}
			return errors.Join(errors.New("no tenant uses 100"), err)
		})
	}
	connects := func(address string) func(int) bool {
		return func(int) bool { _, err := s.dial(address).try(build(kmsg.Metadata)); return err == nil }
	}
	if got := count(30, connects(s.acme)); got > 20 || count(5, connects(s.globex)) != 5 {
		t.Errorf("the first tenant got %d of 40 connections, want at most half, and some left for the second", got)
	}
}

func TestCostlyRequestsAreRefused(t *testing.T) {
	slots.Parallel(t)
	s := start(t, "group.streams.initial.rebalance.delay.ms=0")
	c := s.dial(s.acme)
	costly := strings.Repeat("(?:.*){1000}", 10)
	c.populate(100)
	topology := &kmsg.StreamsGroupHeartbeatRequestTopology{}
	subtopology := build(kmsg.StreamsGroupHeartbeat).(*kmsg.StreamsGroupHeartbeatRequest).Topology.Subtopologies[0]
	subtopology.SourceTopicRegex = nil
	subtopology.StateChangelogTopics = nil
	subtopology.CopartitionGroups = nil
	subtopology.RepartitionSinkTopics = nil
	subtopology.RepartitionSourceTopics = nil
	for i := range 2000 {
		subtopology.SubtopologyID = fmt.Sprint(i)
		topology.Subtopologies = append(topology.Subtopologies, subtopology)
	}
	none := []kmsg.TaskIDs{}
	resources := builder{spec: api.Lookup(kmsg.AlterConfigs), version: 2, path: ".Resources", shape: distinct}
	for want, requests := range map[errcode.Code][]kmsg.Request{
		errcode.InvalidRegularExpression: {
			&kmsg.ListTransactionsRequest{Version: 2, DurationFilterMillis: -1, TransactionalIDPattern: &costly},
			&kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: "regex", MemberID: "m", SubscribedTopicRegex: &costly,
				Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}},
		},
		errcode.PolicyViolation: {resources.request(10_001)},
		errcode.InvalidConfig: {&kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: "all",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "match", Value: new("client_id=" + costly)}},
		}}}},
		errcode.StreamsInvalidTopology: {&kmsg.StreamsGroupHeartbeatRequest{
			Group: "streams", MemberID: "m", ProcessID: new("p"), Topology: topology, ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
		}},
	} {
		for _, q := range requests {
			if _, got := c.outcome(q); got != want {
				t.Errorf("%s: got %s, want %s", kmsg.NameForKey(q.Key()), got.Name(), want.Name())
			}
		}
	}

	c.must(initProducer("payments"))
	list := c.must(&kmsg.ListTransactionsRequest{Version: 2, DurationFilterMillis: -1, TransactionalIDPattern: new("pay.*")})
	if got := list.(*kmsg.ListTransactionsResponse).TransactionStates; len(got) != 1 || got[0].TransactionalID != "payments" {
		t.Errorf("an ordinary pattern: got %+v, want only payments", got)
	}
}

func TestAClosedConnectionStopsCountingAtOnce(t *testing.T) {
	slots.Parallel(t)
	s := start(t)
	first := s.dial(s.acme)
	first.populate(1)
	s.changeTenant("acme/alter?max.connections=2")
	poll := build(kmsg.Fetch).(*kmsg.FetchRequest)
	poll.MinBytes = 1
	poll.MaxWaitMillis = 60_000
	for i := range 3 {
		c := s.dial(s.acme)
		if _, err := c.try(build(kmsg.Metadata)); err != nil {
			t.Fatalf("connection %d: got %v, want it served", i, err)
		}
		_, err := c.Write(frame(poll))
		s.ok(errors.Join(err, c.Close()))
	}
}
