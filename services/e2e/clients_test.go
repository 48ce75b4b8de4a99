package e2e_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/need"
	"chancery.example/chancery.git/services/testkit/slots"
)

// clientRunTime bounds one client's run with one compression.
const clientRunTime = 3 * time.Minute

// clientTopicPartitions is the number of partitions of each topic.
const clientTopicPartitions = 4

// TestClientsInCI has each client library write records with each compression, keyed and not, with acks 0, 1 and all, while two
// members of a group of the same library read them, and then reads everything again by assignment.
func TestClientsInCI(t *testing.T) {
	slots.Parallel(t)
	onEachShape(t, func(t *testing.T, c clusterShape) {
		for _, cl := range []clients.Client{clients.Franz{}, clients.Sarama{}, clients.KafkaGo{}} {
			t.Run(cl.Name(), func(t *testing.T) { testClient(t, c, cl) })
		}
		t.Run("confluent-kafka-go", func(t *testing.T) {
			cl, err := clients.NewConfluent()
			need.Met(t, "librdkafka", err)
			testClient(t, c, cl)
		})
	})
}

// TestClientsWithNodePorts covers the other way to address nodes. Compression has no bearing on that, so one codec is enough.
func TestClientsWithNodePorts(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Controllers: 1, Coordinators: 1})
	libraries := []clients.Client{clients.Franz{}, clients.Sarama{}, clients.KafkaGo{}}
	if confluent, err := clients.NewConfluent(); err == nil {
		libraries = append(libraries, confluent) // TestClientsInCI reports that it is missing.
	}
	for _, cl := range libraries {
		t.Run(cl.Name(), func(t *testing.T) {
			testClientWithCodec(t, clusterShape{bootstrap: p.Bootstrap, replicas: 3}, cl, clients.Codecs[0])
		})
	}
}

func testClient(t *testing.T, c clusterShape, cl clients.Client) {
	for _, codec := range clients.Codecs {
		t.Run(codec, func(t *testing.T) { testClientWithCodec(t, c, cl, codec) })
	}
}

// job is one way to produce.
type job struct {
	source clients.Source
	acks   int
}

func testClientWithCodec(t *testing.T, c clusterShape, cl clients.Client, codec string) {
	ctx, cancel := context.WithTimeout(t.Context(), clientRunTime)
	defer cancel()
	adm := testkit.AdminOf(t, c.bootstrap)

	var jobs []job
	var topics []string
	// The time keeps the names apart when the tests run again against a cluster that stays.
	name := fmt.Sprintf("clients-%s-%s-%d", cl.Name(), codec, time.Now().UnixMilli())
	for _, acks := range []int{0, 1, -1} {
		for _, keys := range []int{0, 50} {
			topic := fmt.Sprintf("%s-acks%d-keys%d", name, acks, keys)
			jobs = append(jobs, job{clients.Source{Topic: topic, Producer: 1, Keys: keys}, acks})
			topics = append(topics, topic)
		}
	}
	n := max(1, testkit.NumberFromEnv(t, "CHANCERY_E2E_RECORDS", 12_000)/len(jobs))
	testkit.CreateTopics(ctx, t, adm, clientTopicPartitions, c.replicas, nil, topics...)

	written := clients.NewHistory()
	grouped := clients.NewHistory()
	held := clients.Rules{Unordered: unorderedTopics(cl, jobs)}
	var members [2]atomic.Int64
	membersCtx, stopMembers := context.WithCancel(ctx)
	defer stopMembers()
	var group errgroup.Group
	for i := range members {
		group.Go(func() error {
			return cl.Join(membersCtx, c.bootstrap, name, topics, func(r clients.Consumed) {
				members[i].Add(1)
				grouped.Read(r)
			})
		})
	}
	// Members that are there before the first record have no reason to read one twice.
	awaitMembers(ctx, t, adm, name, len(members))

	for _, j := range jobs {
		for _, h := range []*clients.History{written, grouped} {
			h.Add(j.source)
			h.Sending(j.source, n)
		}
		err := cl.Produce(ctx, clients.ProduceJob{Bootstrap: c.bootstrap, Source: j.source, N: n, Codec: codec, Acks: j.acks, Acked: func(seq int, at clients.Position) {
			written.Acked(j.source, seq, at)
			grouped.Acked(j.source, seq, at)
		}})
		if err != nil {
			t.Fatalf("produce to %s: %v", j.source.Topic, err)
		}
	}
	total := n * len(jobs)
	if acks, _, _ := written.Counts(); acks != total {
		t.Fatalf("%d of %d records acknowledged", acks, total)
	}

	awaitReads(ctx, t, grouped, total)
	stopMembers()
	if err := group.Wait(); err != nil {
		t.Errorf("member of the group: %v", err)
	}
	grouped.MustHold(t, held)
	for i := range members {
		if members[i].Load() == 0 {
			t.Errorf("member %d got nothing", i)
		}
	}
	checkCommitted(ctx, t, adm, name, topics, total)

	reads := 0
	err := cl.ReadAll(ctx, c.bootstrap, topics, clientTopicPartitions, func(r clients.Consumed) bool {
		written.Read(r)
		reads++
		return reads < total
	})
	if err != nil {
		t.Errorf("read by assignment: %v", err)
	}
	written.MustHold(t, held)
}

// unorderedTopics are those in which the client itself may mix the order up: kafka-go takes any idle connection for the next
// batch, and with acks=0 a connection is idle as soon as the batch before is sent, so two of them race.
func unorderedTopics(cl clients.Client, jobs []job) map[string]bool {
	topics := map[string]bool{}
	for _, j := range jobs {
		topics[j.source.Topic] = j.acks == 0 && cl == clients.Client(clients.KafkaGo{})
	}
	return topics
}

// awaitReads waits until a number of records has been read.
func awaitReads(ctx context.Context, t *testing.T, h *clients.History, n int) {
	t.Helper()
	for {
		_, reads, moved := h.Counts()
		if reads >= n {
			return
		}
		select {
		case <-moved:
		case <-ctx.Done():
			t.Fatalf("%d of %d records read in time; %v", reads, n, h.Check(clients.Rules{}))
		}
	}
}

// checkCommitted sees to it that a group has committed the end of each partition, and that the ends add up.
func checkCommitted(ctx context.Context, t *testing.T, adm *kadm.Client, group string, topics []string, total int) {
	t.Helper()
	committed, err := adm.FetchOffsets(ctx, group)
	if err != nil {
		t.Fatalf("fetch offsets: %v", err)
	}
	sum := int64(0)
	for p, end := range endOffsets(ctx, t, adm, topics...) {
		sum += end
		if o, ok := committed.Lookup(p.Topic, p.Index); end > 0 && (!ok || o.At != end) {
			t.Errorf("%s: committed %d, the end is %d", p, o.At, end)
		}
	}
	if sum != int64(total) {
		t.Errorf("the partitions hold %d records, %d were sent", sum, total)
	}
}
