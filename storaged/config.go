package storaged

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"chancery.example/chancery.git/services/base/fdbudget"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/processload"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/crosszone"
	"chancery.example/chancery.git/services/rpc/sharestateclient"
	"chancery.example/chancery.git/storaged/internal/activity"
	"chancery.example/chancery.git/storaged/internal/replicaset"
	"chancery.example/chancery.git/storaged/internal/resolver"
)

// Config identifies the node. Kafka's broker configs are in Properties.
type Config struct {
	NodeID int32
	// ClusterID is the cluster that the node belongs to; empty takes the one in meta.properties, or else that of the
	// metadata log.
	ClusterID string
	// LogDirs are the log directories (log.dirs); they are made where they do not exist.
	LogDirs []string
	// Rack is broker.rack; empty means none.
	Rack string
	// Endpoints are the addresses that the node is registered with. One must have the name metadata.GRPCEndpoint.
	Endpoints []metadata.Endpoint
	// Properties are the node's settings as given at start, by Kafka's names; what is missing has its default.
	Properties map[string]string
}

// check says what is missing.
func (c *Config) check() error {
	if c.NodeID < 0 {
		return fmt.Errorf("node.id is %d: expected 0 or more", c.NodeID)
	}
	if len(c.LogDirs) == 0 {
		return errors.New("log.dirs is empty")
	}
	for _, e := range c.Endpoints {
		if e.Name == metadata.GRPCEndpoint {
			return nil
		}
	}
	return fmt.Errorf("no endpoint named %s: other nodes could not reach this one", metadata.GRPCEndpoint)
}

// Metadata is the node's view of the metadata log; *metadata.Follower is one.
type Metadata interface {
	Image() *metadata.Image
	Subscribe(p metadata.Publisher)
	// Acknowledge tells the controller once more what has been applied, because the node's epoch has changed.
	Acknowledge()
}

// Coordinators takes requests to the owners of coordinator shards; *coordinatorclient.Client is one.
type Coordinators = sharestateclient.Owners

// Relay resolves references; *tieringclient.Relay is one.
type Relay = resolver.Relay

// Deps are the node's dependencies.
type Deps struct {
	// Metadata is the node's follower of the metadata log. It acknowledges with the epoch that Server.BrokerEpoch gives.
	Metadata   Metadata
	Controller controllerclient.Requester
	// ReportLoad tells the balancer the node's sizes and rates; nil tells nobody.
	ReportLoad activity.LoadReporter
	// Nodes returns other storage nodes by id.
	Nodes func(id int32) (storage.Node, error)
	// RoundTrip returns the time of the quickest recent probe of another storage node, or 0; nil knows none.
	RoundTrip func(id int32) time.Duration
	// Coordinators are where transactions are verified; nil where nobody writes any.
	Coordinators Coordinators
	Metrics      *telemetry.Metrics
	// Disk has the log directories; nil means the operating system's file system.
	Disk vfs.FS
	// Descriptors is the budget that open segments and indexes count against; nil means no limit.
	Descriptors *fdbudget.Budget
	// CrossZone has the process's bytes between zones, for the report.
	CrossZone *crosszone.Meter
	// CPU is nil if the process also runs a gateway, which reports it.
	CPU *processload.Meter
	// Usage counts and limits what tenants store; nil counts nothing.
	Usage *tenantusage.Meter
	// Tiering serves share groups that read below the local log and repairs of damaged segments, and confirms what the store has.
	Tiering replicaset.Tiering
	// Relay resolves references to batches that have crossed zones through the object store; nil on a node without a zone.
	Relay Relay
	// LogLevel is the level of Logger, which the broker-logger resource shows and alters; nil when it cannot be changed.
	LogLevel *slog.LevelVar
	Logger   *slog.Logger
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}
