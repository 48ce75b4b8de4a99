package growth

import (
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func (s *consumer) must(t testing.TB, wait time.Duration) fetched {
	t.Helper()
	got, err := s.poll(wait)
	ok(t, err)
	return got
}

// drain fetches until a response is empty, which leaves every partition idle.
func (s *consumer) drain(t testing.TB) {
	t.Helper()
	wait.For(t, "an empty response", func() bool { return len(s.must(t, 0)) == 0 })
}

// Whatever happens to a partition that has been idle must show in the session's next response.
func TestIdlePartitionsOfASession(t *testing.T) {
	slots.Parallel(t)
	for _, version := range []int16{12, 16} {
		c := connect(t, testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
			"transaction.state.log.num.partitions": "1",
		}}).Bootstrap)
		all := c.create(20, 1, 1)
		ctx := t.Context()
		producer := c.dial()
		s := c.consume(version, all)
		type result = kmsg.FetchResponseTopicPartition
		expect := func(what string, p partition, wait time.Duration, met func(result) bool) {
			t.Helper()
			got := s.must(t, wait)
			if r, found := got[p]; !found || len(got) != 1 || !met(r) {
				t.Fatalf("v%d: got %+v, want only %s of %s", version, got, what, p.topic)
			}
		}
		records := func(r result) bool { return len(r.RecordBatches) > 0 }

		s.drain(t)
		ok(t, producer.produce(nil, all[0]))
		expect("new records", all[0], timeout, records)
		s.req.Topics = nil
		expect("the records that the client has not moved past", all[0], timeout, records)
		s.drain(t)
		s.seek(all[0], 0)
		expect("the records after a seek", all[0], timeout, records)

		s.drain(t)
		_, err := c.AdminClient.DeleteRecords(ctx, kadm.Offsets{"t0": {0: {Topic: "t0", At: 1}}})
		ok(t, err)
		expect("the log start offset", all[0], 0, func(r result) bool { return r.LogStartOffset == 1 })

		s.req.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "t1", TopicID: all[1].topicID, Partitions: []int32{0}}}
		ok(t, producer.produce(nil, all[1], all[2]))
		expect("the records that are still wanted", all[2], timeout, records)

		s.req.IsolationLevel = 1
		txn, err := kgo.NewClient(kgo.SeedBrokers(c.address), kgo.TransactionalID("x"))
		ok(t, err)
		defer txn.Close()
		ok(t, txn.BeginTransaction())
		s.drain(t)
		ok(t, txn.ProduceSync(ctx, &kgo.Record{Topic: "t3"}).FirstErr())
		expect("the high watermark", all[3], 0, func(r result) bool { return r.HighWatermark == 1 && !records(r) })
		s.req.IsolationLevel = 0
		expect("uncommitted records", all[3], 0, records)
		s.req.IsolationLevel = 1
		s.req.Topics = nil
		s.drain(t)
		ok(t, txn.EndTransaction(ctx, kgo.TryCommit))
		expect("committed records", all[3], timeout, records)

		s.drain(t)
		ok(t, producer.produce(nil, all[4]))
		deny := kadm.NewACLs().Deny("User:*").DenyHosts("*").Topics("t4").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
		_, err = c.AdminClient.CreateACLs(ctx, deny)
		ok(t, err)
		for range 2 {
			expect("a denial", all[4], 0, func(r result) bool { return r.ErrorCode == kerr.TopicAuthorizationFailed.Code && !records(r) })
		}
		_, err = c.AdminClient.DeleteACLs(ctx, deny)
		ok(t, err)
		expect("the records that were denied", all[4], timeout, records)

		s.drain(t)
		_, err = c.AdminClient.DeleteTopic(ctx, "t5")
		ok(t, err)
		expect("the deletion", all[5], 0, func(r result) bool { return r.ErrorCode == kerr.UnknownTopicOrPartition.Code })
	}
}

// A session that spans storage nodes misses nothing while they are replaced. With CHANCERY_RELEASED_BINARY, they come back as
// the last release.
func TestSessionAcrossLeaderChanges(t *testing.T) {
	slots.Parallel(t)
	binary := filepath.Join(t.TempDir(), "chancery")
	install := func(from string) {
		program, err := os.ReadFile(from)
		ok(t, err)
		ok(t, os.WriteFile(binary+".new", program, 0o700)) //nolint:gosec // It is a program.
		ok(t, os.Rename(binary+".new", binary))
	}
	install(testkit.Binary(t))
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Binary: binary, Gateways: 1, Controllers: 1, Coordinators: 1})
	if released := os.Getenv("CHANCERY_RELEASED_BINARY"); released != "" {
		install(released)
	}
	c := connect(t, p.Bootstrap[0])
	all := c.create(2, 15, 3)
	s := c.consume(16, all)
	s.req.MaxBytes = 1 // Most news does not fit into the response that finds it.
	want := maps.Clone(s.offsets)
	exchange := func() {
		t.Helper()
		for range 10 {
			s.drain(t)
			for range 5 {
				to := all[rand.IntN(len(all))]
				want[to]++
				c.Client.Produce(t.Context(), &kgo.Record{Topic: to.topic, Partition: to.index}, nil)
			}
			wait.For(t, "the session to deliver every record", func() bool {
				s.must(t, timeout)
				return maps.Equal(s.offsets, want)
			})
		}
	}
	exchange()
	stops := []func(string){p.Kill, p.Stop}
	for _, process := range p.Processes() {
		if process.Service != "storaged" || len(stops) == 0 {
			continue
		}
		stops[0](process.Name)
		stops = stops[1:]
		p.Restart(process.Name)
		exchange()
	}
	if len(stops) > 0 {
		t.Fatalf("got the processes %v, want storage nodes", p.Processes())
	}
}
