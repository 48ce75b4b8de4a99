package balancer

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/controllerd/internal/mirrors"
	"chancery.example/chancery.git/controllerd/internal/rules"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// The planner is a pure function that sees only a planner.Cluster. This file builds one for each round, from the image, the nodes' load
// reports and the balancer's timers, such as how long a node has been down.

// look brings what is remembered up to an image, and builds the planner's input.
func (b *Balancer) look(now time.Time, image *metadata.Image) *round {
	r := &round{Balancer: b, now: now, image: image, settings: SettingsOf(b.static, image), activity: map[nodepool.Name]*activity{}}
	b.freeing = slices.DeleteFunc(b.freeing, r.hasExpired)
	r.followMoves()
	r.lookAtTopics()
	r.lookAtNodes()
	r.lookAtPools()
	r.options.Paused = metadata.BalancerOf(image).Has(metadata.PauseEntry())
	return r
}

func (r *round) hasExpired(a amount) bool { return !a.until.After(r.now) }

// lookAtTopics adds all topics to the planner's input, in the order of their names.
func (r *round) lookAtTopics() {
	stored := metadata.BalancerOf(r.image)
	// An operator may ask for a balance, of all topics or of some. A new request ends the cooldown of the partitions that have lately
	// moved.
	asked := stored.Has(metadata.AskedEntry())
	newlyAsked := asked && !r.asked
	r.asked = asked
	r.cluster.Asked = asked
	included := map[string]bool{}
	for _, name := range stored.AskedTopics() {
		included[name] = true
	}
	maps.DeleteFunc(r.topics, func(id uuid.UUID, _ []partition) bool { return r.image.Topic(id) == nil })
	configs := metadata.Configs(r.image, r.static)
	r.cluster.Topics = make([]planner.Topic, 0, r.image.TopicCount())
	for _, t := range slices.SortedFunc(r.image.Topics(), func(a, b *metadata.Topic) int { return strings.Compare(a.Name, b.Name) }) {
		state := stored.Topic(t.ID)
		out := rules.PlannerTopic(r.image, t.Name)
		inPool := r.activityIn(out.Pool)
		out.MinISR = configdef.TopicMinInsyncReplicas.Of(configs.Layers(r.image.Config(metadata.ResourceTopic, t.Name)))
		out.TargetReplicas = state.TargetReplicas
		out.Excluded = len(included) > 0 && !included[t.Name]
		out.Partitions = make([]planner.Partition, len(t.Partitions))
		out.Rebuilding = state.Rebuilding
		known := r.topics[t.ID]
		if more := len(t.Partitions) - len(known); more > 0 {
			known = append(known, make([]partition, more)...)
			r.topics[t.ID] = known
		}
		// A partition is pinned if somebody has chosen its replicas by hand, which the balancer must not undo.
		manual := state.Pins.Flags(len(t.Partitions))
		for i, in := range t.Partitions {
			if newlyAsked {
				known[i].restsUntil = time.Time{}
			}
			out.Partitions[i] = r.lookAtPartition(kafka.TopicIDPartition{TopicID: t.ID, Partition: int32(i)}, in, &known[i], inPool)
			out.Partitions[i].Manual = manual[i]
		}
		r.cluster.Topics = append(r.cluster.Topics, out)
	}
}

// lookAtPartition returns the planner's view of a partition. in is the partition in the image, and p is what the balancer remembers of it.
func (r *round) lookAtPartition(k kafka.TopicIDPartition, in *metadata.Partition, p *partition, inPool *activity) planner.Partition {
	r.read(k, in, p)
	if !r.now.Before(p.avoidUntil) {
		p.avoid = nil
	}
	out := planner.Partition{
		Replicas: in.Replicas, ISR: in.ISR, Adding: in.AddingReplicas, Removing: in.RemovingReplicas, Leader: in.Leader, Dirs: in.Directories,
		SizeBytes: p.sizeBytes, RemoteBytes: p.remoteBytes, InBytesPerSec: p.in, OutBytesPerSec: p.out, GrowthBytesPerSec: p.growth,
		WithoutHistory: p.withoutHistory, Resting: r.now.Before(p.restsUntil), Avoid: p.avoid,
	}
	if intent, ok := r.intended[k]; ok {
		out.Intended = intent.replicas
		out.IntendedFor = intent.measure
	}
	if run := r.running[k]; run != nil {
		out.Mark = &balance.Mark{To: run.move.To, Dir: run.move.Dir, Goal: run.move.Goal}
	}
	// A replica that is out of sync has either lost its directory, or will catch up if its node is running. A lost replica is reported to
	// the planner only after LostDirDelay. One that catches up postpones the evening out of the partition.
	var lost []int32
	for _, id := range in.Replicas {
		if slices.Contains(in.ISR, id) || slices.Contains(in.AddingReplicas, id) {
			continue
		}
		if hasLostDirectory(r.image, in, id) {
			lost = append(lost, id)
		} else if b := r.image.Broker(id); b != nil && !b.Fenced {
			inPool.postponed = true
		}
	}
	inPool.postponed = inPool.postponed || p.avoid != nil
	if lost == nil {
		p.lostSince = time.Time{}
	} else {
		p.lostSince = cmp.Or(p.lostSince, r.now)
		if r.now.Sub(p.lostSince) >= r.settings.LostDirDelay {
			out.Lost = lost
		}
	}
	return out
}

// hasLostDirectory reports whether a node that is in service has lost the directory of its replica.
func hasLostDirectory(image *metadata.Image, p *metadata.Partition, node int32) bool {
	b := image.Broker(node)
	dir := directoryOf(p, node)
	if b == nil || b.Fenced || dir == uuid.UnassignedDir || dir == uuid.MigratingDir {
		return false
	}
	return dir == uuid.LostDir || len(b.Directories) > 0 && !slices.Contains(b.Directories, dir)
}

func directoryOf(p *metadata.Partition, node int32) uuid.UUID {
	if i := slices.Index(p.Replicas, node); i >= 0 && i < len(p.Directories) {
		return p.Directories[i]
	}
	return uuid.UnassignedDir
}

func (r *round) lookAtNodes() {
	var registered []int32
	for _, b := range r.image.Brokers() {
		registered = append(registered, b.ID)
	}
	r.cluster.SetNodes(registered, r.lookAtNode)
	maps.DeleteFunc(r.nodes, func(id int32, _ *node) bool { return r.planned(id) == nil })
}

// lookAtNode returns the planner's view of a node: its state, how long that has lasted, and its directories as it last reported them.
func (r *round) lookAtNode(id int32) planner.Node {
	n := r.node(id)
	b := r.image.Broker(id)
	out := rules.PlannerNode(r.image, id)
	if n.since.IsZero() || n.down != out.Down || !out.Down && n.epoch != b.Epoch {
		n.since = r.now
		n.down = out.Down
	}
	out.For = max(r.now.Sub(n.since), 0)
	out.Filling = metadata.BalancerOf(r.image).Has(metadata.Filling.Entry(id))
	n.unread = nil // lookAtTopics has taken the replicas' figures.
	if b == nil {
		return out
	}
	n.epoch = b.Epoch
	if !out.Down && r.now.Sub(n.reported) > max(missedReports*r.settings.Interval, minSilence) {
		n.dirs = nil
	}
	for _, d := range n.dirs {
		if !slices.Contains(b.Directories, d.ID) {
			continue
		}
		d.Cordoned = slices.Contains(b.CordonedDirectories, d.ID)
		d.Relieving = slices.Contains(r.relieving, d.ID)
		for _, a := range r.freeing {
			if a.dir == d.ID {
				d.FreeingBytes += a.bytes
			}
		}
		out.Dirs = append(out.Dirs, d)
	}
	return out
}

// planned returns a node of the planner's input, or nil.
func (r *round) planned(id int32) *planner.Node {
	i, found := slices.BinarySearchFunc(r.cluster.Nodes, id, func(n planner.Node, id int32) int { return cmp.Compare(n.ID, id) })
	if !found {
		return nil
	}
	return &r.cluster.Nodes[i]
}

// fill returns the used part of a directory, from 0 to 1.
func fill(d planner.Dir) float64 {
	return float64(d.TotalBytes-d.FreeBytes) / float64(max(d.TotalBytes, 1))
}

// room returns the free space of each node, and the bytes that mirrors of tables have copied so far. A table is a topic that is both
// compacted and tiered. The controller decides by these figures whether the disks have room for the mirror of another table.
func (r *round) room() mirrors.Room {
	room := mirrors.Room{FreeBytes: map[int32]int64{}, CopiedBytes: map[uuid.UUID]int64{}}
	for _, n := range r.cluster.Nodes {
		for _, d := range n.Dirs {
			if !d.Cordoned && !n.Draining {
				room.FreeBytes[n.ID] += d.FreeBytes
			}
		}
	}
	for id, state := range r.image.Mirrors().Topics() {
		if state.TableBytes == 0 {
			continue
		}
		for _, p := range r.topics[id] {
			room.CopiedBytes[id] += p.sizeBytes
		}
	}
	return room
}

// nearlyFull returns the nodes on which every directory that takes replicas has passed the high mark.
func (r *round) nearlyFull() (ids []int32) {
	for _, n := range r.cluster.Nodes {
		if len(n.Dirs) > 0 && !slices.ContainsFunc(n.Dirs, func(d planner.Dir) bool { return !d.Cordoned && fill(d) < r.settings.DiskHigh }) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}
