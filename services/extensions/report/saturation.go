package report

// Saturations lists the resources that have been delaying clients for SaturatedAfter or longer. A client without Describe on the
// cluster gets no rows. A tenant gets the resources that it uses, with nothing about instances or other tenants.
const Saturations Kind[Query, Saturation] = "saturations"

// InstanceLoads is what gateways ask storage nodes and tiering instances, to explain why they are slow. Clients cannot ask for it.
const InstanceLoads Kind[Query, InstanceLoad] = "instance-loads"

const (
	// SaturatedAfter tells an overload from a burst.
	SaturatedAfter = 3 * SampleInterval
	// SaturatedRatio is the share of the time from which a busy resource has nothing to spare.
	SaturatedRatio = 0.85
)

// Resource is something of which a cluster can have too little.
type Resource string

// The resources.
const (
	GatewayCPU    Resource = "gateway-cpu"
	GatewayMemory Resource = "gateway-memory"
	StorageLink   Resource = "storage-link"
	StorageCPU    Resource = "storage-cpu"
	StorageDisk   Resource = "storage-disk"
	Followers     Resource = "followers"
	TieringCPU    Resource = "tiering-cpu"
	RemoteReads   Resource = "object-store"
	// SlowNode is no shortage, but a node that SlowNodes names.
	SlowNode Resource = "slow-node"
)

// Saturation is a resource that clients wait for.
type Saturation struct {
	Resource Resource `json:"resource"`
	// Instance is whose resource it is, such as "gateway pod-a" or "node 2". For Followers it is their leader.
	Instance string `json:"instance,omitempty"`
	// Seconds is how long it has been saturated without a break.
	Seconds float64 `json:"seconds"`
	// Evidence has a sentence for each measurement.
	Evidence []string `json:"evidence,omitempty"`
	// HeaviestTenant causes HeaviestShare of the load, from 0 to 1. It is empty if the clients outside tenants cause more. A tenant
	// learns only whether it is the heaviest itself.
	HeaviestTenant string  `json:"heaviest_tenant,omitempty"`
	HeaviestShare  float64 `json:"heaviest_share,omitempty"`
}

// CPU is a process's use of the processors over some time.
type CPU struct {
	UsedCores float64 `json:"cpu_cores"`
	// LimitCores is what the process may use: the processors that it has, or its cgroup's quota.
	LimitCores float64 `json:"cpu_limit_cores"`
	// WaitingCores is how many of its threads were waiting for a processor, on average.
	WaitingCores float64 `json:"cpu_waiting_cores"`
	// BusyRatio is 1 if the process could not have done more, because of its limit or of other processes on its host.
	BusyRatio float64 `json:"cpu_busy_ratio"`
}

// InstanceLoad is how busy a storage node or a tiering instance has been for about SaturatedAfter.
type InstanceLoad struct {
	ID int32 `json:"id"`
	CPU
	// Disk is the busiest log directory, and DiskBusyRatio the share of the time in which it had an operation in progress.
	Disk          string  `json:"disk,omitempty"`
	DiskBusyRatio float64 `json:"disk_busy_ratio,omitempty"`
	// SlowestFollower is the one for which the node's appends have waited longest.
	SlowestFollower *int32 `json:"slowest_follower,omitempty"`
	// AckWaits lack PendingMs.
	AckWaits []AckWait `json:"ack_waits,omitempty"`
}
