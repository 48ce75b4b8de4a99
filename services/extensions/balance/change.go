package balance

import (
	"bytes"
	"encoding/json"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Change is what an operator asks of the balancer. Its parts take effect together or not at all, and repeating it is harmless.
type Change struct {
	// Drain marks nodes as leaving, and Undrain takes that back.
	Drain   []int32 `json:"drain,omitempty"`
	Undrain []int32 `json:"undrain,omitempty"`
	// By is stored with the marks of Drain. If it is set, Drain takes over no existing mark, Undrain clears only marks with the same
	// value, and both skip nodes that do not exist.
	By string `json:"by,omitempty"`
	// Demote lets nodes lead only where no other can, and Undemote takes that back.
	Demote   []int32 `json:"demote,omitempty"`
	Undemote []int32 `json:"undemote,omitempty"`
	// AllowFewerRacks accepts a drain that costs partitions a rack.
	AllowFewerRacks bool `json:"allow_fewer_racks,omitempty"`
	// Replicas sets the replication factors of topics; 0 withdraws one that has not been reached.
	Replicas map[string]int `json:"replicas,omitempty"`
	// Release ends the manual placements of these topics, ReleaseAll those of all.
	Release    []string `json:"release,omitempty"`
	ReleaseAll bool     `json:"release_all,omitempty"`
	// Balance asks for everything that the mode Full would do, once and without waiting for an imbalance to last. False withdraws it.
	Balance *bool `json:"balance,omitempty"`
	// Topics confines Balance to these topics.
	Topics []string `json:"topics,omitempty"`
	// Pause keeps all moves from starting, or lets them start again.
	Pause *bool `json:"pause,omitempty"`
	// GiveUp keeps lost log directories from registering again, and TakeBack ends that for all directories of some nodes.
	GiveUp   []LostDirs `json:"give_up,omitempty"`
	TakeBack []int32    `json:"take_back,omitempty"`
}

// LostDirs are the directories that have left a node's registration. With All, they include those that it still has.
type LostDirs struct {
	Node int32 `json:"node"`
	All  bool  `json:"all,omitempty"`
}

// Preview is a change to try out. The plan treats nodes that have just joined or restarted as settled.
type Preview struct {
	Change
	// AddNodes has the rack of each imagined node. These get the next ids, and the mean disk of the others.
	AddNodes []string `json:"add_nodes,omitempty"`
	// AddToPool is the pool of the imagined nodes.
	AddToPool nodepool.Name `json:"add_to_pool,omitempty"`
	// Assign imagines that topics belong to another pool.
	Assign *Assignment `json:"assign,omitempty"`
}

// Assignment gives a pool to the topics of a tenant.
type Assignment struct {
	Tenant tenant.Prefix `json:"tenant,omitempty"`
	Pool   nodepool.Name `json:"pool"`
}

const (
	changeKey      = "change"
	maxChangeBytes = 1 << 20
	maxByBytes     = 100
	maxNodesPerAsk = 10_000
)

// Request returns the request for a change, which needs Alter and AlterConfigs on the cluster.
func (c *Change) Request() *kmsg.IncrementalAlterConfigsRequest {
	body, _ := json.Marshal(c) // It holds only strings, integers and booleans.
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: ResourceType, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: changeKey, Value: new(string(body))}},
	}}}
}

// ParseChange decodes and validates a request with one resource of ResourceType. It refuses the fields of later releases, since it could
// carry out only a part of such a change.
func ParseChange(req *kmsg.IncrementalAlterConfigsRequest) (c Change, _ error) {
	configs := req.Resources[0].Configs
	if len(configs) != 1 || configs[0].Name != changeKey || configs[0].Op != kmsg.IncrementalAlterConfigOpSet ||
		configs[0].Value == nil || len(*configs[0].Value) > maxChangeBytes {
		return c, errcode.InvalidRequest.Errorf("A request to the balancer must SET the one config %q, of at most %d bytes.", changeKey, maxChangeBytes)
	}
	decoder := json.NewDecoder(bytes.NewReader([]byte(*configs[0].Value)))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&c); err != nil {
		return c, errcode.InvalidRequest.Errorf("The request to the balancer is malformed: %.200v.", err)
	}
	return c, c.Check()
}

// Check refuses a change that no cluster could carry out.
func (c *Change) Check() error {
	nodes := len(c.Drain) + len(c.Undrain) + len(c.Demote) + len(c.Undemote) + len(c.GiveUp) + len(c.TakeBack)
	switch {
	case len(c.By) > maxByBytes:
		return errcode.InvalidRequest.Errorf("the name of who drains has %d bytes; the limit is %d", len(c.By), maxByBytes)
	case nodes > maxNodesPerAsk:
		return errcode.InvalidRequest.Errorf("the request names %d nodes; the limit is %d", nodes, maxNodesPerAsk)
	}
	for _, id := range c.Drain {
		if slices.Contains(c.Undrain, id) {
			return errcode.InvalidRequest.Errorf("node %d cannot be drained and undrained at once", id)
		}
	}
	for _, id := range c.Demote {
		if slices.Contains(c.Undemote, id) {
			return errcode.InvalidRequest.Errorf("node %d cannot be demoted and undemoted at once", id)
		}
	}
	for topic, n := range c.Replicas {
		if n < 0 || n > math.MaxInt16 {
			return errcode.InvalidReplicationFactor.Errorf("topic %.249s cannot have %d replicas; expected 1 to %d", topic, n, math.MaxInt16)
		}
	}
	return nil
}

// NeedsMoves reports whether the change asks for something that the mode Off would never do.
func (c *Change) NeedsMoves() bool {
	for _, n := range c.Replicas {
		if n > 0 {
			return true
		}
	}
	return len(c.Drain) > 0 || c.Balance != nil && *c.Balance
}

// Overrides reports whether the change may replace or clear a node's mark.
func (c *Change) Overrides(markedBy string, leaving bool) bool {
	return !leaving || c.By == "" || c.By == markedBy
}
