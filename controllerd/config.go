package controllerd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"

	"chancery.example/chancery.git/controllerd/internal/etcdlog"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/rpc/transport"
)

// Voter is a controller that takes part in the quorum.
type Voter = etcdlog.Voter

// Config configures a controller. DefaultConfig returns the defaults.
type Config struct {
	// NodeID is the controller's id, unique among controllers.
	NodeID int32
	// ClusterID is the id of the cluster; empty means the one that already exists, or a new one on the first start.
	ClusterID string
	// Dir is where the metadata log is kept (metadata.log.dir).
	Dir string
	// Address is where other services reach this controller: "host:port", or the address of a local channel.
	Address string
	// Voters are all controllers of the quorum (controller.quorum.voters), including this one. Empty means a single-voter
	// quorum, which opens no quorum port.
	Voters []Voter
	// JoinTargets are the gRPC addresses of the controllers whose quorum this one wants to join: it is not a voter until it is
	// added (controller.quorum.bootstrap.servers, without controller.quorum.voters). QuorumAddress is where the voters will
	// reach it then (controller.quorum.listener); with Voters it is the address to bind instead of its own entry.
	JoinTargets   []string
	QuorumAddress string
	// EtcdEndpoints point to an external etcd; empty means that the controllers form the quorum themselves.
	EtcdEndpoints []string
	// EtcdPrefix is prepended to all keys in an external etcd, so that it can be shared.
	EtcdPrefix string
	// EtcdCompactionInterval is how often an external etcd is compacted; 0 leaves that to its operator.
	EtcdCompactionInterval time.Duration
	// EtcdUsername, EtcdPassword and EtcdTLS are the credentials for an external etcd.
	EtcdUsername, EtcdPassword string
	EtcdTLS                    tlsconfig.Settings
	// SingleProcess is set when all services of the cluster run in this process.
	SingleProcess bool
	// DefaultListener is set when nobody has written that process's listeners.
	DefaultListener bool

	// ElectionTimeout is how long a voter waits for a silent leader before it stands for election; 0 means 500 ms, and 50 ms
	// for a quorum of one. HeartbeatInterval is a tenth of it.
	ElectionTimeout time.Duration
	// ReserveBytes is the size of a reserve file next to the quorum's files. It is deleted when the disk fills up, so that the
	// quorum can continue; 0 means none.
	ReserveBytes int64
	// UnsafeNoFsync skips fsync on the quorum's files. For tests only: a machine crash then loses acknowledged writes.
	UnsafeNoFsync bool
	// WALSegmentBytes is the size of the quorum's log files, which are allocated in advance; 0 means etcd's 64 MB.
	WALSegmentBytes int64

	// SessionTimeout is how long a storage node or another member may be silent (broker.session.timeout.ms).
	SessionTimeout time.Duration
	// Properties are the static configs as given. The controller reads all other settings from them.
	Properties map[string]string
	// Users are more lines for scram.bootstrap.users.file.
	Users string
}

// DefaultConfig returns Kafka's defaults.
func DefaultConfig() Config {
	return Config{EtcdPrefix: "/chancery", ReserveBytes: 128 << 20, SessionTimeout: 9 * time.Second}
}

// Validate checks the configuration.
func (c *Config) Validate() error {
	switch replicas := int16(configdef.DefaultReplicationFactor.Of(configdef.NewNode(c.Properties))); {
	case c.NodeID < 0:
		return fmt.Errorf("node.id is %d, expected 0 or more", c.NodeID)
	case c.Address == "":
		return errors.New("a controller needs the address at which other services reach it")
	case c.Dir == "":
		return errors.New("metadata.log.dir is empty")
	case c.SessionTimeout <= 0:
		return fmt.Errorf("broker.session.timeout.ms is %s, expected more than 0", c.SessionTimeout)
	case (c.EtcdUsername == "") != (c.EtcdPassword == ""):
		return errors.New("controller.etcd.username and controller.etcd.password must be set together")
	case replicas < 1:
		return fmt.Errorf("default.replication.factor is %d, expected 1 or more", replicas)
	}
	if len(c.JoinTargets) > 0 && c.QuorumAddress == "" {
		return errors.New("controller.quorum.listener is not set: expected the host:port at which the voters of the quorum in " +
			"controller.quorum.bootstrap.servers will reach this controller")
	}
	return c.validateVoters()
}

func (c *Config) validateVoters() error {
	if len(c.Voters) == 0 {
		return nil
	}
	if len(c.EtcdEndpoints) > 0 {
		return errors.New("controller.quorum.voters and the endpoints of an etcd exclude each other")
	}
	seen := map[int32]bool{}
	for _, v := range c.Voters {
		if seen[v.ID] {
			return fmt.Errorf("controller.quorum.voters names controller %d twice", v.ID)
		}
		seen[v.ID] = true
	}
	if !seen[c.NodeID] {
		return fmt.Errorf("controller.quorum.voters does not name this controller, %d", c.NodeID)
	}
	return nil
}

// peerAddress is where the other voters reach this controller.
func (c *Config) peerAddress() string {
	if i := slices.IndexFunc(c.Voters, func(v Voter) bool { return v.ID == c.NodeID }); i >= 0 {
		return c.Voters[i].Address
	}
	return c.QuorumAddress
}

// Dialer opens channels to other controllers; *transport.Dialer implements it.
type Dialer interface {
	Dial(address string) (transport.Conn, error)
}

// Deps holds a controller's dependencies.
type Deps struct {
	// Bucket is set if a new cluster is to be restored from it.
	Bucket Bucket
	// Registrar is where the controller registers its gRPC service: a server, a local channel, or both.
	Registrar grpc.ServiceRegistrar
	// Dialer reaches the other controllers.
	Dialer Dialer
	// Identity secures the quorum's port; nil means plaintext.
	Identity *mtls.Identity
	Metrics  *telemetry.Metrics
	Logger   *slog.Logger
	// Listen opens the sockets of the Kafka listeners; nil means plain TCP sockets.
	Listen func(address string) (net.Listener, error)
	// Clock has the cluster's time; with nil, the controller itself goes by the system's.
	Clock *clustertime.Clock
}

// Bucket has the recovery points of a lost cluster.
type Bucket interface {
	ClusterID(ctx context.Context) (string, error)
	// Point returns the point that the settings select.
	Point(ctx context.Context, clusterID string) (backup.Point, error)
}
