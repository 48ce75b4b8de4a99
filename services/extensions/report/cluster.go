package report

import "chancery.example/chancery.git/services/kafka/nodepool"

// The reports about the cluster itself need Describe on it, and are refused to tenants.
const (
	// SlowReplicas lists the followers that acks=all has waited for in the last minute, the longest total wait first.
	SlowReplicas Kind[Query, AckWait] = "slow-replicas"
	// FullDisks lists the log directories that are below log.dir.min.free.bytes, or short of inodes.
	FullDisks Kind[Query, FullDisk] = "full-disks"
	// Services lists the registered gateways, coordinators and tiering instances.
	Services Kind[Query, Service] = "services"
	// Reachability lists the paths between processes that are broken, or have been a moment ago.
	Reachability Kind[Query, Path] = "reachability"
)

// AckWait covers the appends on one leader for which one follower was the last to confirm.
type AckWait struct {
	Leader     int32   `json:"leader"`
	Follower   int32   `json:"follower"`
	Appends    int64   `json:"appends"`
	MeanWaitMs float64 `json:"mean_wait_ms"`
	// PendingMs is how long the oldest append that still needs the follower has waited.
	PendingMs float64 `json:"pending_ms"`
	// RoundTripMs is the quickest exchange with the follower, or 0 if unknown.
	RoundTripMs float64 `json:"round_trip_ms,omitempty"`
	// SlowSeconds is for how long the follower has been much slower than its distance explains, and than another; see SlowNodes.
	SlowSeconds float64 `json:"slow_seconds,omitempty"`
}

// FullDisk is a log directory that refuses produce for lack of space.
type FullDisk struct {
	Node         int32  `json:"node"`
	Path         string `json:"path"`
	FreeBytes    int64  `json:"free_bytes"`
	MinFreeBytes int64  `json:"min_free_bytes"`
	// Inodes is 0 if the file system has no limit.
	Inodes     int64 `json:"inodes,omitempty"`
	FreeInodes int64 `json:"free_inodes,omitempty"`
}

// Service is an instance of a service that Kafka does not have.
type Service struct {
	// Kind is "gateway", "coordinator" or "tiering instance".
	Kind    string `json:"kind"`
	ID      int32  `json:"id"`
	Version string `json:"version"`
	Rack    string `json:"rack,omitempty"`
	Fenced  bool   `json:"fenced"`
	// Avoided means that it runs, but gets no work because of broken paths. Such a gateway is also fenced.
	Avoided bool `json:"avoided,omitempty"`
	// Stopping means that a gateway gets no new clients, because it is about to exit.
	Stopping bool `json:"stopping,omitempty"`
	// Address is the first one that it advertises. Gateways behind a load balancer all have the same.
	Address string `json:"address,omitempty"`
	// Host is the name of a gateway's host or pod.
	Host string `json:"host,omitempty"`
	// Pool is a gateway's. It is left out for the default one.
	Pool nodepool.Name `json:"pool,omitempty"`
	// KeepsPoints is set for a tiering instance with recovery.points.enable.
	KeepsPoints bool `json:"keeps_points,omitempty"`
}

// Path is the way from one process to another that it calls. They have names such as "gateway 7" and "node 1".
type Path struct {
	From  string `json:"from"`
	To    string `json:"to"`
	State string `json:"state"`
	// Avoided is the end that gets no work because of the path, if any.
	Avoided string `json:"avoided,omitempty"`
}

// The states of a Path.
const (
	PathDown        = "down"
	PathOnProbation = "probation"
)

// ObjectStore is the far end of a tiering instance's path to the store.
const ObjectStore = "the object store"
