package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Cluster is a cluster's identity and its registered nodes.
type Cluster struct {
	ID    string `json:"id"`
	Nodes []Node `json:"nodes"`
}

// Node is a storage node, or a broker of Kafka.
type Node struct {
	ID      int32  `json:"id"`
	Address string `json:"address"`
	Rack    string `json:"rack"`
	Fenced  bool   `json:"fenced"`
	// Drain and Demoted are set by Processes.AddDrains.
	Drain   report.Drain `json:"drain,omitempty"`
	Demoted bool         `json:"demoted,omitempty"`
	// Pool is set by Processes.AddPools. It is left out for the default one.
	Pool nodepool.Name `json:"pool,omitempty"`
	// The counts cover the topics that the user may see.
	Leaders   int `json:"leaders"`
	Replicas  int `json:"replicas"`
	OutOfSync int `json:"out_of_sync_replicas"`
}

// Cluster returns the nodes, fenced ones included, without their counts.
func (a *Admin) Cluster(ctx context.Context) (Cluster, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	resp, err := req.RequestWith(ctx, a.client)
	if Unsupported(err) {
		var m kadm.Metadata
		m, err = a.kadm.BrokerMetadata(ctx)
		resp = &kmsg.DescribeClusterResponse{ClusterID: m.Cluster}
		for _, b := range m.Brokers {
			resp.Brokers = append(resp.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: b.NodeID, Host: b.Host, Port: b.Port, Rack: b.Rack})
		}
	}
	if err != nil {
		return Cluster{}, err
	}
	c := Cluster{ID: resp.ClusterID}
	for _, b := range resp.Brokers {
		c.Nodes = append(c.Nodes, Node{ID: b.NodeID, Address: net.JoinHostPort(b.Host, fmt.Sprint(b.Port)), Rack: deref(b.Rack), Fenced: b.IsFenced})
	}
	slices.SortFunc(c.Nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	return c, codeError(resp.ErrorCode, resp.ErrorMessage)
}

// LiveNodes returns the ids of the unfenced nodes as names of config resources.
func (a *Admin) LiveNodes(ctx context.Context) ([]string, error) {
	c, err := a.Cluster(ctx)
	return lists.Pick(c.Nodes, func(n Node) (string, bool) { return fmt.Sprint(n.ID), !n.Fenced }), err
}

// Nodes returns the nodes with their counts.
func (a *Admin) Nodes(ctx context.Context) ([]Node, error) {
	c, err := a.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	topics, err := a.Topics(ctx)
	leaders := map[int32]int{}
	replicas := map[int32]int{}
	outOfSync := map[int32]int{}
	for _, p := range partitionsOf(topics) {
		leaders[p.Leader]++
		for _, id := range p.Replicas {
			replicas[id]++
		}
		for _, id := range p.OutOfSync() {
			outOfSync[id]++
		}
	}
	for i := range c.Nodes {
		n := &c.Nodes[i]
		n.Leaders = leaders[n.ID]
		n.Replicas = replicas[n.ID]
		n.OutOfSync = outOfSync[n.ID]
	}
	return c.Nodes, err
}

// LogDir is a log directory of a node.
type LogDir struct {
	Node int32  `json:"node"`
	Path string `json:"path"`
	// Error says why the directory is offline.
	Error    string `json:"error"`
	Cordoned bool   `json:"cordoned"`
	// Hung means that an operation on it does not return. Only Chancery tells, and only to operators.
	Hung bool `json:"hung,omitempty"`
	// TotalBytes and FreeBytes describe the volume; SizeBytes is the sum of the replicas.
	TotalBytes   *int64    `json:"total_bytes"`
	FreeBytes    *int64    `json:"free_bytes"`
	SizeBytes    int64     `json:"size_bytes"`
	ReplicaCount int       `json:"replica_count"`
	Replicas     []Replica `json:"-"`
}

// Replica is a partition's copy in a log directory.
type Replica struct {
	TopicPartition
	Node      int32  `json:"node"`
	Path      string `json:"path"`
	SizeBytes int64  `json:"size_bytes"`
	OffsetLag int64  `json:"offset_lag"`
	// Future marks the target of a move between a node's directories.
	Future bool `json:"future"`
}

// ReplicasOf returns the replicas in some directories.
func ReplicasOf(dirs []LogDir) []Replica {
	return lists.Flat(dirs, func(d LogDir) []Replica { return d.Replicas })
}

// LogDirs returns the directories of the live nodes.
func (a *Admin) LogDirs(ctx context.Context) ([]LogDir, error) {
	var disks report.Result[report.HungDisk]
	var asking sync.WaitGroup
	asking.Go(func() { disks, _ = report.HungDisks.Get(ctx, a.client, report.Query{}) })
	dirs, err := a.logDirs(ctx, nil)
	asking.Wait()
	for i, d := range dirs {
		dirs[i].Hung = slices.ContainsFunc(disks.Rows, func(h report.HungDisk) bool { return h.Node == d.Node && h.Path == d.Path && h.Operation != "" })
	}
	return dirs, err
}

// FreeBytes returns the free space of the log directories that take a topic's new replicas. It is unknown if one of them does not tell.
func (a *Admin) FreeBytes(ctx context.Context, topic string) (free int64, known bool) {
	pools, _ := a.Pools(ctx) // For a user who may not see them, all nodes count.
	poolOf, err := a.poolsOfTopics(ctx, pools)
	if err != nil {
		return 0, false
	}
	dirs, err := a.logDirs(ctx, nil)
	for _, d := range dirs {
		switch {
		case d.Error != "" || d.Cordoned || pools.OfNode(d.Node) != poolOf(topic): // It takes none of the topic's replicas.
		case d.FreeBytes == nil:
			return 0, false
		default:
			free += *d.FreeBytes
			known = true
		}
	}
	return free, known && err == nil
}

// logDirs returns the directories with the given partitions, or with all for nil. It asks each live node itself, because franz-go would send
// the request to every node that has a replica, and wait for those that are down.
func (a *Admin) logDirs(ctx context.Context, only kadm.TopicsSet) ([]LogDir, error) {
	c, err := a.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	dirs := make([][]LogDir, len(c.Nodes))
	errs := make([]error, len(c.Nodes))
	var wg sync.WaitGroup
	for i, n := range c.Nodes {
		if !n.Fenced {
			wg.Go(func() {
				found, err := a.logDirsOf(ctx, n.ID, only)
				dirs[i] = found
				errs[i] = about("node", fmt.Sprint(n.ID), err)
			})
		}
	}
	wg.Wait()
	return slices.Concat(dirs...), errors.Join(errs...)
}

func (a *Admin) logDirsOf(ctx context.Context, node int32, only kadm.TopicsSet) (dirs []LogDir, err error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	for topic, ids := range only {
		req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: sortedKeys(ids)})
	}
	resp, err := req.RequestWith(ctx, a.client.Broker(int(node)))
	if err != nil {
		return nil, err
	}
	for _, d := range resp.Dirs {
		dir := LogDir{Node: node, Path: d.Dir, Cordoned: d.IsCordoned, TotalBytes: known(d.TotalBytes), FreeBytes: known(d.UsableBytes)}
		if err := codeError(d.ErrorCode, nil); err != nil {
			dir.Error = err.Error()
		}
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				dir.Replicas = append(dir.Replicas, Replica{TopicPartition{t.Topic, p.Partition}, node, d.Dir, p.Size, p.OffsetLag, p.IsFuture})
				dir.SizeBytes += p.Size
			}
		}
		dir.ReplicaCount = len(sortByPartition(dir.Replicas))
		dirs = append(dirs, dir)
	}
	slices.SortFunc(dirs, func(a, b LogDir) int { return cmp.Compare(a.Path, b.Path) })
	return dirs, codeError(resp.ErrorCode, nil)
}

type replicaKey struct {
	TopicPartition
	node int32
}

// replicaSizes returns the sizes that can be had in good time.
func (a *Admin) replicaSizes(ctx context.Context, partitions []Partition) map[replicaKey]int64 {
	if len(partitions) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	dirs, _ := a.logDirs(ctx, setOf(partitions))
	return sizesOf(dirs)
}

func sizesOf(dirs []LogDir) map[replicaKey]int64 {
	current := lists.Filter(ReplicasOf(dirs), func(r Replica) bool { return !r.Future })
	return lists.Index(current, func(r Replica) (replicaKey, int64) { return replicaKey{r.key(), r.Node}, r.SizeBytes })
}

// QuorumMember is a controller, or a node that follows the metadata log.
type QuorumMember struct {
	ID int32 `json:"id"`
	// Role is "leader", "follower" or "observer".
	Role         string     `json:"role"`
	EndOffset    *int64     `json:"end_offset"`
	Lag          *int64     `json:"lag"`
	LastCaughtUp *time.Time `json:"last_caught_up"`
	// Silence is the time since the leader last heard from it, by the leader's clock; 0 if unknown.
	Silence time.Duration `json:"-"`

	directory uuid.UUID
}

// Quorum describes the replication of the metadata log.
func (a *Admin) Quorum(ctx context.Context) ([]QuorumMember, error) {
	var via kmsg.Requestor = a.client
	// Without a live node, franz-go would wait for one to send the request to. A gateway answers it anyway, so it goes to a seed address.
	if live, err := a.LiveNodes(ctx); err == nil && len(live) == 0 {
		via = a.client.SeedBrokers()[0]
	}
	return a.QuorumVia(ctx, via)
}

// QuorumVia is Quorum through a chosen broker.
func (a *Admin) QuorumVia(ctx context.Context, via kmsg.Requestor) ([]QuorumMember, error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	resp, err := req.RequestWith(ctx, via)
	if err != nil {
		return nil, a.explainHidden(ctx, err)
	}
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return nil, codeError(resp.ErrorCode, resp.ErrorMessage)
	}
	p := resp.Topics[0].Partitions[0]
	var nowMs int64
	for _, r := range p.CurrentVoters {
		nowMs = max(nowMs, r.LastFetchTimestamp) // The leader gives its current time as its own last fetch.
	}
	var members []QuorumMember
	for i, r := range slices.Concat(p.CurrentVoters, p.Observers) {
		m := QuorumMember{ID: r.ReplicaID, Role: "follower", EndOffset: known(r.LogEndOffset), LastCaughtUp: knownTime(r.LastCaughtUpTimestamp)}
		m.directory = r.ReplicaDirectoryID
		if i >= len(p.CurrentVoters) {
			m.Role = "observer"
		} else if m.ID == p.LeaderID {
			m.Role = "leader"
		}
		if r.LastFetchTimestamp > 0 {
			m.Silence = time.Duration(max(0, nowMs-r.LastFetchTimestamp)) * time.Millisecond
		}
		if m.EndOffset != nil {
			m.Lag = new(max(0, p.HighWatermark-r.LogEndOffset))
		}
		members = append(members, m)
	}
	slices.SortStableFunc(members, func(a, b QuorumMember) int { return cmp.Compare(a.ID, b.ID) })
	return members, codeError(p.ErrorCode, p.ErrorMessage)
}

// ElectLeaders moves leadership to the preferred replicas of the selected partitions, or of all, and returns those that changed.
// An unclean election instead gives offline partitions any live replica as their leader, and may lose records.
func (a *Admin) ElectLeaders(ctx context.Context, unclean bool, selections ...Selection) (elected []TopicPartition, err error) {
	partitions, err := a.PlanElections(ctx, unclean, selections...)
	if err != nil {
		return nil, err
	}
	how := kadm.ElectPreferredReplica
	if unclean {
		how = kadm.ElectLiveReplica
	}
	var errs []error
	waiting := map[int32][]string{}
	for chunk := range slices.Chunk(partitions, maxChangesPerRequest) {
		results, err := a.kadm.ElectLeaders(ctx, how, setOf(chunk))
		if err != nil {
			return elected, a.explainHidden(ctx, withMessage(err, ""))
		}
		for _, p := range chunk {
			if r := results[p.Topic][p.Partition]; r.Err == nil {
				elected = append(elected, p.key())
			} else if errors.Is(r.Err, kerr.PreferredLeaderNotAvailable) {
				waiting[p.Replicas[0]] = append(waiting[p.Replicas[0]], p.Name())
			} else if !errors.Is(r.Err, kerr.ElectionNotNeeded) {
				errs = append(errs, p.wrap(withMessage(r.Err, r.ErrMessage)))
			}
		}
	}
	for _, node := range sortedKeys(waiting) {
		text := fmt.Sprintf("node %d is down or not in sync, so it cannot lead %s: %s", node, phrase.Count(len(waiting[node]), "partition"), abridged(waiting[node]))
		errs = append(errs, &Error{kerr.PreferredLeaderNotAvailable, text})
	}
	return elected, errors.Join(errs...)
}

// PlanElections returns the partitions for which ElectLeaders would ask for an election.
func (a *Admin) PlanElections(ctx context.Context, unclean bool, selections ...Selection) ([]Partition, error) {
	partitions, err := a.Partitions(ctx, selections...)
	if err != nil {
		return nil, err
	}
	return lists.Filter(partitions, func(p Partition) bool {
		if unclean {
			return p.Leader < 0
		}
		return slices.Index(p.Replicas, p.Leader) != 0
	}), nil
}

// Unregister removes a node's registration.
func (a *Admin) Unregister(ctx context.Context, id int32) error {
	resp, err := (&kmsg.UnregisterBrokerRequest{BrokerID: id}).RequestWith(ctx, a.client)
	if err != nil {
		return a.explainHidden(ctx, err)
	}
	return about("node", fmt.Sprint(id), codeError(resp.ErrorCode, resp.ErrorMessage))
}

// A disk is nearly full below both of these. A share alone would raise alarms for large volumes with plenty of room.
const (
	LowDiskShare = 0.07
	lowDiskBytes = 10 << 30
)

// UsedShare returns how full the volume is, from 0 to 1, or -1 if that is not known.
func (d LogDir) UsedShare() float64 {
	if d.FreeBytes == nil || deref(d.TotalBytes) <= 0 {
		return -1
	}
	return max(0, 1-float64(*d.FreeBytes)/float64(*d.TotalBytes))
}

// NearlyFull reports whether the volume deserves a warning.
func (d LogDir) NearlyFull() bool {
	return d.UsedShare() > 1-LowDiskShare && *d.FreeBytes < lowDiskBytes
}
