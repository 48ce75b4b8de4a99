package sim

import (
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

const (
	replicationFactor = 3
	// settleTime is how long a healed cluster may take until everything has come together.
	settleTime = 3 * time.Minute
	// startTime is how long a new cluster may take.
	startTime = time.Minute
)

// Run simulates one seed and returns a report and any invariant violation.
func Run(o Options) (Report, error) {
	w := &World{
		o: o, random: rand.New(rand.NewPCG(o.Seed, 0x5eed)), cut: map[[2]int]bool{}, lastArrival: map[[2]int]time.Duration{},
		severed: map[[2]int]bool{}, digest: fnv.New64a(),
		checker: checker{batches: map[int64]*batch{}, truths: map[kafka.TopicIDPartition]*truth{}},
	}
	w.report.Faults = map[string]int{}
	w.shape = shape{nodes: 3 + w.draw(3), partitions: 1 + w.draw(3), minISR: 2, unclean: w.chance(25)}
	if !o.CutOff && w.chance(20) {
		w.shape.minISR = 1
	}
	w.shape.unclean = w.shape.unclean && !o.Durable && !o.ShortLogs && !o.Balancer
	if o.Balancer {
		w.shape.partitions += 2
	}
	w.note("seed %d: %+v", o.Seed, w.shape)
	w.build()
	w.until(startTime, "the cluster has started", w.begin)
	limit := w.report.Events + w.events()
	for w.failure == nil && w.report.Events < limit {
		w.step()
	}
	if w.failure == nil {
		w.heal()
	}
	if w.failure == nil && o.Balancer {
		w.after(revivalTime, w.reviveForOfflinePartitions)
		w.after(revivalTime, w.drainLateRegistrations)
		w.until(2*settleTime, "the balancer has placed everything", w.placed)
		w.awaitBalancerAtRest()
	} else if w.failure == nil {
		w.until(settleTime, "everything has come together", w.together)
		w.checkDiskMoves()
	}
	breaksLinks := !o.Balancer && !o.Mirror && w.shape.minISR < replicationFactor && w.chance(15)
	// The wait takes minutes of simulated time, which a search for a rule that is broken on purpose can do without.
	if breaksLinks || (!o.Balancer && o.Wrong == Wrong{}) {
		w.awaitLeadersAtRest()
	}
	if w.failure == nil && breaksLinks {
		w.surviveBrokenLinks()
	}
	if w.failure == nil {
		w.checker.finish(w)
	}
	w.report.Time = w.now
	w.report.Digest = w.digest.Sum64()
	return w.report, w.failure
}

// build puts the cluster together.
func (w *World) build() {
	image := metadata.Empty(clusterID)
	w.quorum = quorum{loader: metadata.NewLoader(image), image: image}
	for id := range int32(3) {
		w.controllers = append(w.controllers, w.newController(101+id))
	}
	for i := range w.shape.nodes {
		w.nodes = append(w.nodes, w.newNode(int32(i+1)))
	}
	for _, c := range w.controllers {
		w.start(&c.process)
	}
	w.claim(w.controllers[0])
	w.admin = w.newClient("admin")
	w.launch(w.admin)
	w.healed = true // Nothing goes wrong before there is a topic.
	w.after(100*time.Millisecond, func() {
		for _, n := range w.nodes {
			w.boot(n)
		}
	})
	create := w.createTopic
	if w.o.Pools {
		create = w.createTenantAndTopic
	}
	w.after(2*time.Second, create)
}

func (w *World) createTopic() {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = w.topic()
	t.NumPartitions = -1
	t.ReplicationFactor = -1
	for i := range w.shape.partitions {
		a := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: w.drawReplicas()}
		t.ReplicaAssignment = append(t.ReplicaAssignment, a)
	}
	configs := map[string]string{minISRConfig: strconv.Itoa(w.shape.minISR)}
	configs["unclean.leader.election.enable"] = strconv.FormatBool(w.shape.unclean)
	if w.o.Durable && !w.o.Wrong.NeverSync {
		configs["flush.messages"] = "1"
	}
	if w.o.Mirror {
		w.createMirror(configs)
		return
	}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: new(configs[name])})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version = 7
	req.Topics = append(req.Topics, t)
	w.request(&w.admin.process, req, func(resp kmsg.Response) {
		r, ok := resp.(*kmsg.CreateTopicsResponse)
		if !ok || r.Topics[0].ErrorCode != 0 && errcode.Code(r.Topics[0].ErrorCode) != errcode.TopicAlreadyExists {
			w.later(&w.admin.process, time.Second, w.createTopic)
		}
	})
}

// keys are all partitions.
func (w *World) keys() []kafka.TopicIDPartition {
	topic := w.quorum.image.TopicByName(w.topic())
	if topic == nil {
		return nil
	}
	var out []kafka.TopicIDPartition
	for i := range topic.Partitions {
		out = append(out, kafka.TopicIDPartition{TopicID: topic.ID, Partition: int32(i)})
	}
	return out
}

// until lets things happen until nothing is missing any more.
func (w *World) until(limit time.Duration, what string, missing func() string) {
	end := w.now + limit
	next := w.now
	for w.failure == nil {
		w.step()
		if w.now < next {
			continue
		}
		next = w.now + 500*time.Millisecond
		why := missing()
		if why == "" {
			return
		}
		if w.now > end {
			w.fail("in %s it did not come to pass that %s: %s", limit, what, why)
		}
	}
}

// begin starts the work and the faults, once every replica is in sync.
func (w *World) begin() string {
	keys := w.keys()
	if len(keys) == 0 {
		return "there is no topic"
	}
	for _, k := range keys {
		if missing := w.missing(k); missing != "" {
			return missing
		}
	}
	w.healed = false
	for _, k := range keys {
		w.producers = append(w.producers, w.newProducer(k, storage.AcksAll, true))
		w.producers = append(w.producers, w.newProducer(k, storage.AcksAll, w.chance(40)))
		if w.chance(30) {
			w.producers = append(w.producers, w.newProducer(k, storage.AcksLeader, false))
		}
		w.consumers = append(w.consumers, &consumer{client: w.newClient("consumer of %d", k.Partition), key: k})
	}
	for _, p := range w.producers {
		w.launch(p.client)
		w.produce(p)
	}
	for _, c := range w.consumers {
		w.launch(c.client)
		w.consume(c)
	}
	if w.o.Mirror {
		w.beginMirroring()
	}
	all := w.faultsOfSeed(w.faults())
	if w.o.Durable {
		all = w.durableFaults()
	}
	if w.o.ShortLogs {
		all = w.shortLogFaults()
	}
	if w.o.CutOff {
		all = w.cutOffFaults(all)
	}
	if w.o.Relay {
		all = append(all, w.relayFaults()...)
	}
	if w.o.Balancer {
		all = w.balancerFaults()
		w.releaseTopic()
	}
	if w.o.Pools {
		all = append(all, w.beginPools())
	}
	w.strike(all)
	return ""
}
