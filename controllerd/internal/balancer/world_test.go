package balancer_test

import (
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/balancer"
	"chancery.example/chancery.git/controllerd/internal/rules"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	mib = 1 << 20
	gib = 1 << 30
	// tick is balancer.interval.ms in these tests. A copy gets copyPerTick further in each.
	tick        = 30 * time.Second
	copyPerTick = gib
	diskBytes   = 1000 * gib
)

// world is the real rules and balancer, with storage nodes that are only figures.
type world struct {
	t        testing.TB
	random   *rand.Rand
	now      time.Time
	static   *configdef.Node
	manager  *rules.Manager
	loader   *metadata.Loader
	balancer *balancer.Balancer

	nodes map[int32]*node
	loads map[kafka.TopicIDPartition]*load
	// noise is by how much each reported rate may differ from the true one.
	noise float64
	// started and cancelled are all steps so far.
	started, cancelled []rules.Step
	// left has when each partition last left each node.
	left map[replica]time.Time
	// shortestReturn is the least time after which a replica came back to a node.
	shortestReturn time.Duration
	status         balance.Status
}

type replica struct {
	kafka.TopicIDPartition
	node int32
}

type node struct {
	rack string
	pool nodepool.Name
	dirs []uuid.UUID
	// A stuck node copies nothing, and a silent one reports nothing.
	stuck, silent bool
	// otherBytes are used in the first directory besides the replicas, and spareBytes in each further one.
	otherBytes, spareBytes int64
	copied                 map[kafka.TopicIDPartition]int64
}

type load struct {
	bytes, growthPerTick int64
	perSec               float64
}

func newWorld(t testing.TB, seed uint64, properties map[string]string, racks ...string) *world {
	static := map[string]string{"balancer.interval.ms": "30000", "min.insync.replicas": "2"}
	maps.Copy(static, properties)
	w := &world{
		t: t, random: rand.New(rand.NewPCG(seed, 2)), now: time.UnixMilli(1_700_000_000_000), static: configdef.NewNode(static),
		loader: metadata.NewLoader(metadata.Empty("c")), nodes: map[int32]*node{}, loads: map[kafka.TopicIDPartition]*load{},
		left: map[replica]time.Time{}, shortestReturn: 1 << 62,
	}
	w.manager = rules.New(rules.Settings{Node: w.static, SessionTimeout: 9 * time.Second}, w.random, w.newID, slog.New(slog.DiscardHandler))
	w.failOver()
	w.apply(w.manager.Bootstrap())
	for _, rack := range racks {
		w.join(rack)
	}
	return w
}

func (w *world) newID() (id uuid.UUID) {
	for i := range id {
		id[i] = byte(w.random.Uint32())
	}
	return id
}

func (w *world) image() *metadata.Image { return w.manager.Image() }

// failOver forgets all that is not in the metadata.
func (w *world) failOver() {
	w.manager.Reset(w.loader.Image(), w.loader.NextOffset(), w.now)
	w.apply(w.manager.BeginTerm(1))
	w.balancer = balancer.New(w.static)
}

func (w *world) apply(d rules.Decision) any {
	w.t.Helper()
	if len(d.Records) > 0 {
		if err := w.loader.Add(w.loader.NextOffset(), 1, d.Records); err != nil {
			w.t.Fatal(err)
		}
		w.manager.Apply(w.loader.Take(), w.loader.NextOffset())
	}
	return d.Reply
}

func (w *world) handle(req kmsg.Request) any {
	req.SetVersion(req.MaxVersion())
	d, _ := w.manager.Handle(req, rules.Caller{Principal: "User:admin"})
	return w.apply(d)
}

func (w *world) join(rack string) { w.joinPool(rack, nodepool.Default) }

func (w *world) joinPool(rack string, pool nodepool.Name) {
	id := int32(len(w.nodes) + 1)
	w.nodes[id] = &node{rack: rack, pool: pool, dirs: []uuid.UUID{w.newID()}, copied: map[kafka.TopicIDPartition]int64{}}
	w.start(id)
}

// addDirectory restarts a node with a further directory, of which some bytes are used.
func (w *world) addDirectory(id int32, usedBytes int64) {
	n := w.nodes[id]
	n.dirs = append(n.dirs, w.newID())
	n.spareBytes = usedBytes
	w.stop(id)
	w.start(id)
}

// assignFirstDirectory reports where a node keeps a new replica, as one with several directories does.
func (w *world) assignFirstDirectory(id int32, k kafka.TopicIDPartition) {
	topic := kmsg.AssignReplicasToDirsRequestDirectoryTopic{
		TopicID: k.TopicID, Partitions: []kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{{Partition: k.Partition}},
	}
	dir := kmsg.AssignReplicasToDirsRequestDirectory{ID: w.nodes[id].dirs[0], Topics: []kmsg.AssignReplicasToDirsRequestDirectoryTopic{topic}}
	w.handle(&kmsg.AssignReplicasToDirsRequest{
		BrokerID: id, BrokerEpoch: w.image().Broker(id).Epoch, Directories: []kmsg.AssignReplicasToDirsRequestDirectory{dir},
	})
}

func (w *world) failDirectory(id int32, index int) {
	w.beat(id, kmsg.BrokerHeartbeatRequest{OfflineLogDirs: [][16]byte{w.nodes[id].dirs[index]}})
}

func (w *world) registration(id int32) *kmsg.BrokerRegistrationRequest {
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.BrokerID = id
	req.ClusterID = "c"
	req.IncarnationID = w.newID()
	if rack := w.nodes[id].rack; rack != "" {
		req.Rack = &rack
	}
	if old := w.image().Broker(id); old != nil {
		req.PreviousBrokerEpoch = old.Epoch
	}
	for _, dir := range w.nodes[id].dirs {
		req.LogDirs = append(req.LogDirs, dir)
	}
	for _, f := range feature.Bootstrap() {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	req.Listeners = []kmsg.BrokerRegistrationRequestListener{{Name: string(metadata.InPool(w.nodes[id].pool))}}
	return req
}

func (w *world) start(id int32) {
	w.t.Helper()
	if code := w.handle(w.registration(id)).(*kmsg.BrokerRegistrationResponse).ErrorCode; code != 0 {
		w.t.Fatalf("register node %d: %s", id, errcode.Code(code).Name())
	}
	w.beat(id, kmsg.BrokerHeartbeatRequest{})
}

func (w *world) beat(id int32, req kmsg.BrokerHeartbeatRequest) {
	req.BrokerID = id
	req.BrokerEpoch = w.image().Broker(id).Epoch
	req.CurrentMetadataOffset = w.image().Offset()
	w.handle(&req)
}

func (w *world) stop(ids ...int32) {
	for _, id := range ids {
		w.beat(id, kmsg.BrokerHeartbeatRequest{WantFence: true, WantShutdown: true})
	}
}

// create adds a topic that the controller places, or else one with these replicas. Its partitions differ by up to half in load.
func (w *world) create(name string, partitions int32, factor int16, bytes, perSec float64, assigned ...[]int32) *metadata.Topic {
	w.t.Helper()
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: factor}
	for i, replicas := range assigned {
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: replicas})
	}
	if r := w.handle(&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{t}}).(*kmsg.CreateTopicsResponse).Topics[0]; r.ErrorCode != 0 {
		w.t.Fatalf("create %s: %s", name, *r.ErrorMessage)
	}
	topic := w.image().TopicByName(name)
	for i := range topic.Partitions {
		factor := 0.5 + w.random.Float64()
		w.loads[key(topic, i)] = &load{bytes: int64(bytes * factor), perSec: perSec * factor}
	}
	return topic
}

func key(t *metadata.Topic, partition int) kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: t.ID, Partition: int32(partition)}
}

func (w *world) partition(topic string, i int) *metadata.Partition {
	return w.image().TopicByName(topic).Partitions[i]
}

// partitions goes through all partitions in a fixed order.
func (w *world) partitions(yield func(kafka.TopicIDPartition, *metadata.Partition) bool) {
	for _, t := range slices.SortedFunc(w.image().Topics(), func(a, b *metadata.Topic) int { return slices.Compare(a.ID[:], b.ID[:]) }) {
		for i := range t.Partitions {
			if k := key(t, i); !yield(k, w.image().Partition(t.ID, k.Partition)) {
				return
			}
		}
	}
}

func (w *world) reassign(topic string, partition int32, replicas ...int32) errcode.Code {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: replicas}},
	}}
	return errcode.Code(w.handle(req).(*kmsg.AlterPartitionAssignmentsResponse).Topics[0].Partitions[0].ErrorCode)
}

func (w *world) try(c balance.Change) error {
	if err := w.balancer.Admit(w.now, w.image(), &c); err != nil {
		return err
	}
	d, err := w.manager.ChangeBalancer(&c)
	w.apply(d)
	return err
}

func (w *world) ask(c balance.Change) {
	w.t.Helper()
	if err := w.try(c); err != nil {
		w.t.Fatalf("%+v: %v", c, err)
	}
}

func (w *world) run(d time.Duration) {
	w.t.Helper()
	for range d / tick {
		w.step()
	}
}

// step lets one interval pass: the nodes copy and report, and the balancer has a round.
func (w *world) step() {
	w.t.Helper()
	w.now = w.now.Add(tick)
	w.manager.At(w.now)
	for k, p := range w.partitions {
		w.loads[k].bytes += w.loads[k].growthPerTick
		w.replicate(k, p)
	}
	for _, b := range w.image().Brokers() {
		if !b.Fenced && !w.nodes[b.ID].silent {
			w.balancer.Report(w.now, w.report(b))
		}
	}
	round, status := w.balancer.Round(w.now, w.image())
	w.status = status
	w.finish(round)
}

// finishHandovers lets all leaders that are to be replaced get their notices, and confirm them.
func (w *world) finishHandovers() {
	for w.manager.FollowUpIsDue(w.now) {
		w.apply(w.manager.FollowUp())
		for k, stamp := range metadata.Notices(w.image()) {
			var req kmsg.BrokerHeartbeatRequest
			heartbeat.SetReadyNotices(&req, []int64{stamp.Offset})
			w.beat(w.image().Partition(k.TopicID, k.Partition).Leader, req)
		}
	}
}

func (w *world) finish(round *rules.Balancing) {
	w.t.Helper()
	done := w.apply(w.manager.ApplyBalancing(round)).(*rules.Balanced)
	w.balancer.Applied(w.now, round.Seen, done)
	w.finishHandovers()
	w.started = append(w.started, done.Started...)
	w.cancelled = append(w.cancelled, done.Cancelled...)
	for _, s := range done.Started {
		if target, copies := s.Target(); copies && !w.left[replica{s.Key, target}].IsZero() {
			w.shortestReturn = min(w.shortestReturn, w.now.Sub(w.left[replica{s.Key, target}]))
		}
	}
	receiving := map[int32]int{}
	for k := range metadata.BalancerMoves(w.image()) {
		p := w.image().Partition(k.TopicID, k.Partition)
		for _, id := range p.AddingReplicas {
			receiving[id]++
			if len(p.AddingReplicas) > 1 || receiving[id] > 5 {
				w.t.Fatalf("node %d receives %d replicas at once, and a partition adds %v", id, receiving[id], p.AddingReplicas)
			}
		}
	}
}

// replicate lets the replicas that are out of sync copy, and join the ISR when they have everything.
func (w *world) replicate(k kafka.TopicIDPartition, p *metadata.Partition) {
	isr := slices.Clone(p.ISR)
	for i, id := range p.Replicas {
		n := w.nodes[id]
		b := w.image().Broker(id)
		if p.Leader < 0 || b == nil || b.Fenced || n.stuck || slices.Contains(isr, id) || p.Directories[i] != uuid.UnassignedDir && !slices.Contains(b.Directories, p.Directories[i]) {
			continue
		}
		n.copied[k] += copyPerTick + w.loads[k].growthPerTick
		if n.copied[k] >= w.loads[k].bytes || !slices.Contains(p.AddingReplicas, id) {
			isr = append(isr, id)
			delete(n.copied, k)
		}
	}
	if len(isr) == len(p.ISR) {
		return
	}
	in := kmsg.AlterPartitionRequestTopicPartition{Partition: k.Partition, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch}
	for _, id := range isr {
		in.NewEpochISR = append(in.NewEpochISR, kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{BrokerID: id, BrokerEpoch: -1})
	}
	w.handle(&kmsg.AlterPartitionRequest{BrokerID: p.Leader, BrokerEpoch: w.image().Broker(p.Leader).Epoch, Topics: []kmsg.AlterPartitionRequestTopic{{
		TopicID: k.TopicID, Partitions: []kmsg.AlterPartitionRequestTopicPartition{in},
	}}})
	w.finishHandovers()
	for _, id := range balance.Settled(p.Replicas, w.image().Partition(k.TopicID, k.Partition).Replicas) {
		w.left[replica{k, id}] = w.now
	}
}

// report puts all of a node's replicas into its first directory.
func (w *world) report(b *metadata.Broker) *controllerv1.ReportLoadRequest {
	n := w.nodes[b.ID]
	req := &controllerv1.ReportLoadRequest{NodeId: b.ID}
	used := n.otherBytes
	for k, p := range w.partitions {
		if !slices.Contains(p.Replicas, b.ID) {
			continue
		}
		r := &controllerv1.ReplicaLoad{Partition: k.Partition, LocalBytes: w.loads[k].bytes}
		if slices.Contains(p.AddingReplicas, b.ID) {
			r.LocalBytes = n.copied[k]
		}
		if p.Leader == b.ID {
			r.InBytesPerSec = float32(w.loads[k].perSec * (1 + w.noise*(2*w.random.Float64()-1)))
		}
		used += r.LocalBytes
		req.Topics = append(req.Topics, &controllerv1.TopicLoad{TopicId: k.TopicID[:], Replicas: []*controllerv1.ReplicaLoad{r}})
	}
	if used > diskBytes {
		w.t.Fatalf("the disk of node %d is full", b.ID)
	}
	for _, dir := range b.Directories {
		free := diskBytes - n.spareBytes
		if dir == n.dirs[0] {
			free = diskBytes - used
		}
		req.Directories = append(req.Directories, &controllerv1.DirectoryLoad{Id: dir[:], Path: "/data", TotalBytes: diskBytes, FreeBytes: free})
	}
	return req
}

// stored lists the balancer's state, but for the mode.
func (w *world) stored() (keys []string) {
	for _, resource := range w.image().ConfigResources(metadata.ResourceBalancer) {
		for k := range w.image().Config(metadata.ResourceBalancer, resource) {
			if k != balance.InitialModeKey {
				keys = append(keys, k)
			}
		}
	}
	slices.Sort(keys)
	return keys
}

// wantRest fails unless everything is in sync and nothing of the balancer's is left but some keys.
func (w *world) wantRest(keys ...string) {
	w.t.Helper()
	for k, p := range w.partitions {
		if p.IsReassigning() || len(p.ISR) != len(p.Replicas) {
			w.t.Fatalf("partition %d: %+v", k.Partition, p)
		}
	}
	if got := w.stored(); !slices.Equal(got, keys) {
		w.t.Fatalf("the balancer has left %q, want %q; its report: %+v", got, keys, w.status)
	}
}

// wantEven fails unless the nodes are within a tenth of their shares.
func (w *world) wantEven() {
	w.t.Helper()
	near := func(got, want float64) bool { return got >= 0.9*want && got <= 1.1*want }
	for _, n := range w.status.Nodes {
		if !near(float64(n.Now.Replicas), float64(n.Share.Replicas)) || !near(float64(n.Now.Leaders), float64(n.Share.Leaders)) ||
			!near(float64(n.Now.Bytes), float64(n.Share.Bytes)) {
			w.t.Errorf("node %d has %+v, and its share is %+v", n.ID, n.Now, n.Share)
		}
	}
	for k, p := range w.partitions {
		if p.Leader != p.Replicas[0] {
			w.t.Errorf("partition %d on %v is led by %d", k.Partition, p.Replicas, p.Leader)
		}
	}
}

func (w *world) held(id int32) (replicas int) {
	for _, p := range w.partitions {
		if slices.Contains(p.Replicas, id) {
			replicas++
		}
	}
	return replicas
}
