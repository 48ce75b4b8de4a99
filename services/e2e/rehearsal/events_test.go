package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

// event is something that happens to the cluster while the applications run.
type event struct {
	name, title string
	run         func(*onChart, testing.TB)
	// judged events have checks of their own, which the earlier release need not pass. They come after the upgrade.
	judged bool
	// keepsLocks is set if the event gives a queue no reason to deliver a job again.
	keepsLocks bool
}

const upgradeEvent = "upgrade"

func allEvents() []event {
	return []event{
		{name: "gateways", title: "gateways are added and removed", run: (*onChart).scaleGateways, judged: true, keepsLocks: true},
		{name: "kill", title: "a storage node is killed", run: (*onChart).killNode},
		{name: "drain", title: "the drain of a storage node begins", run: (*onChart).beginDrain},
		{name: upgradeEvent, title: "the cluster is upgraded", run: (*onChart).upgrade},
		{name: "flood", title: "a tenant floods the cluster", run: (*onChart).flood, judged: true},
		{name: "throttle", title: "the store answers 503", run: (*onChart).throttleStore, judged: true, keepsLocks: true},
	}
}

// schedule returns the events in the order of a seed.
func schedule(seed uint64) []event {
	events := allEvents()
	random := rand.New(rand.NewPCG(seed, 0))
	for {
		random.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
		first := slices.IndexFunc(events, func(e event) bool { return e.judged || e.name == upgradeEvent })
		if events[first].name == upgradeEvent {
			return events
		}
	}
}

// scaleGateways doubles the gateways, and removes those that have the clients.
func (r *onChart) scaleGateways(t testing.TB) {
	old := r.cluster.pods(gateway)
	for range old {
		r.cluster.addPod(t, gateway)
	}
	together(t, old, r.cluster.stopPod)
}

// killNode spares the last node, which is the one to be drained.
func (r *onChart) killNode(t testing.TB) {
	victim := pod{storage, int(*seedFlag % uint64(r.lastNode().index))}
	r.cluster.remove(victim).kill()
	time.Sleep(chosenScale().outage)
	r.cluster.startPod(t, victim)
}

func (r *onChart) lastNode() pod { return pod{storage, r.cluster.release[storage].replicas - 1} }

// beginDrain does not wait. A drain of thousands of replicas takes long, and the later events happen meanwhile.
func (r *onChart) beginDrain(t testing.TB) {
	r.operator.run(t, "nodes drain %d --execute --no-wait", r.lastNode().index)
}

func (r *onChart) finishDrain(t testing.TB) {
	last := r.lastNode()
	r.operator.run(t, "nodes drain %d --execute", last.index)
	r.cluster.stopPod(t, last)
	testkit.Must(t, os.RemoveAll(filepath.Join(r.cluster.disks(), last.String())))
}

// upgrade rolls all services at the same time, as helm upgrade does.
func (r *onChart) upgrade(t testing.TB) {
	r.cluster.release = currentRelease(t)
	together(t, r.cluster.services(), r.cluster.roll)
	r.disturbances.addSince(r.began) // What the earlier release did to jobs says nothing about this one.
	r.tierByDefault(t)
	if d, runs := running[*debezium](r.rehearsal); runs {
		d.restartRefused(t)
	}
	if chosen(historyName) {
		r.step("the history is indexed", r.awaitIndexedHistory)
	}
	r.step(tierTablesStep, r.tierTables)
}

// tierByDefault concerns the topics that are created from now on. In a rehearsal without the upgrade, those are all.
func (r *onChart) tierByDefault(t testing.TB) {
	r.operator.run(t, "configs set cluster log.remote.storage.enable=true log.local.retention.ms=2m")
}

// linkedNode is the storage node that is reached through a link.
const linkedNode = 0

// flood lets the shop send all it can to the node behind the link. The archive of another tenant wants less than half of that link.
func (r *onChart) flood(t testing.TB) {
	const (
		topic     = "shop.import"
		producers = 8
	)
	s := chosenScale()
	// After a restart the node may lead nothing of the archive. The election is refused until the preferred replicas can lead.
	await(t, "the preferred leaders", func() error {
		return try(t, func(t testing.TB) { r.operator.run(t, "nodes elect-leaders") })
	})
	r.shop.admin.run(t, "topics create %s -p %d", topic, 4*producers)
	partitions := r.ledByLinkedNode(t, topic)
	// A thousand elections at once hold writes up for seconds. That counts as the archive's pause, and is not the flood's doing.
	a, archiveRuns := running[*archive](r.rehearsal)
	if archiveRuns {
		a.writer.awaitNoBacklog(t)
	}
	say("the flood begins")
	r.cluster.link.In.Limit(s.linkRate)
	defer r.cluster.link.In.Limit(0)

	value := make([]byte, 100_000)
	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), 2*s.outage)
	defer cancel()
	var written atomic.Int64
	var flooding sync.WaitGroup
	for i := range producers {
		client := r.shop.app.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedBytes(16<<20))
		flooding.Go(func() {
			defer client.Close()
			for ctx.Err() == nil {
				client.Produce(ctx, &kgo.Record{Topic: topic, Partition: partitions[i%len(partitions)], Value: value}, func(_ *kgo.Record, err error) {
					if err == nil {
						written.Add(int64(len(value)))
					}
				})
			}
		})
	}
	flooding.Wait()
	r.cluster.link.In.Limit(0)
	if written.Load() == 0 {
		t.Fatal("the flood has written nothing")
	}
	if archiveRuns {
		r.check(floodCheck, func(t testing.TB) string {
			time.Sleep(lateAfter) // Records that the flood has held back are acknowledged now.
			before := a.writer.reportAt(began)
			after := a.writer.latest()
			late := after.Late - before.Late
			all := after.Records - before.Records
			if all == 0 {
				t.Fatal("no record was acknowledged during the flood, nor just after it")
			}
			summary := fmt.Sprintf("%d of %d records took over %s, beside a flood of %d MiB", late, all, lateAfter, written.Load()>>20)
			if late*20 >= all {
				t.Fatal(summary)
			}
			return summary
		})
	}
	r.shop.admin.run(t, "topics delete %s", topic)
}

func (r *onChart) ledByLinkedNode(t testing.TB, topic string) (partitions []int32) {
	admin := kadm.NewClient(r.shop.app.client(t))
	defer admin.Close()
	await(t, "the leaders of "+topic, func() error {
		topics, err := admin.ListTopics(t.Context(), topic)
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader == linkedNode {
				partitions = append(partitions, p.Partition)
			}
		})
		if len(partitions) == 0 {
			return errors.Join(err, fmt.Errorf("node %d leads no partition", linkedNode))
		}
		return nil
	})
	return partitions
}

// throttleStore refuses everything for a while. After that the store has brief spells, which leave it several times the rate of the archive.
func (r *onChart) throttleStore(t testing.TB) {
	s := chosenScale()
	r.cluster.store.throttle(s.outage, s.allowance)
	time.Sleep(s.outage)
	r.check(throttleCheck, func(t testing.TB) string {
		r.awaitPoint(t, s.pointOverdue, time.Now())
		return ""
	})
	r.cluster.store.throttle(0, 0)
	if r.cluster.store.refused.Load() == 0 {
		t.Fatal("the store has had no request to refuse")
	}
}

// stayCalm lasts until the groups' connections have passed their greatest age, and looks for leaks meanwhile.
func (r *onChart) stayCalm(t testing.TB) {
	const samples = 9
	var groups []*group
	for _, a := range r.applications {
		if g, is := a.(*group); is {
			groups = append(groups, g)
		}
	}
	age := r.cluster.release[gateway].duration(t, "connection.max.age.ms")
	awaitWithin(t, 6*age, "the connections to have spread", func() error {
		if n := r.cluster.total(t, gateway, "chancery_gateway_spreading"); n > 0 {
			return fmt.Errorf("%d gateways are spreading", n)
		}
		return nil
	})
	together(t, groups, func(t testing.TB, g *group) { g.rejoin(t) })
	length := age + age/10
	goroutines := map[string][]int{}
	ticks := time.Tick(length / samples)
	for range samples {
		<-ticks
		for _, service := range r.cluster.services() {
			goroutines[service] = append(goroutines[service], r.cluster.total(t, service, "go_goroutines"))
		}
	}
	for _, g := range groups {
		r.check(g.name+calmCheck, g.checkCalm)
	}
	testkit.Must(t, compareGoroutines(goroutines))
}
