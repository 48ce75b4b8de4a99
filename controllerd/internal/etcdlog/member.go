package etcdlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"go.etcd.io/etcd/server/v3/features"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"

	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	// defaultElection is how long voters wait for a silent leader. It is far above the pauses that a slow disk or a
	// neighbour's garbage collection cause, and lets another controller answer within a second.
	defaultElection = 500 * time.Millisecond
	// aloneElection is the election timeout of a lone voter. Its first election is part of the start time, and etcd keeps one tick rate for
	// a member's whole life. Forcing a campaign with MsgTimeoutNow instead makes Raft panic if the message arrives while etcd replays and
	// compacts its log.
	aloneElection = 25 * time.Millisecond
	// ticksPerElection is the least that etcd allows. Each tick is a heartbeat to every member, which is most of an idle quorum's work, so
	// this is the least traffic for a given failover time. By default, voters elect a new leader after 5 to 9 ticks of 100 ms.
	ticksPerElection = 5
	// commitInterval is how often etcd brings its database file up to date, for which it also wakes while idle. Nothing waits for that:
	// writes are durable in the write-ahead log, and reads see them at once.
	commitInterval = time.Second

	// These bound the size at which etcd rejects writes. Snapshots keep the log far smaller.
	minQuotaBytes, maxQuotaBytes = 1 << 30, 8 << 30
	// catchUpEntries is how many requests a member keeps in memory for slow members; those further behind get the whole
	// store, which is small.
	catchUpEntries = 500
	snapshotCount  = 5000
	maxWALFiles    = 5
	// bootstrapDefragMegabytes is how much free space in the store's file triggers defragmentation at startup.
	bootstrapDefragMegabytes = 256

	// leaveTimeout bounds how long a closing leader tries to transfer leadership to another voter.
	leaveTimeout   = 500 * time.Millisecond
	embeddedPrefix = "/chancery/"
	// noAddress is the placeholder address of a single voter without a port.
	noAddress = "127.0.0.1:1"
	// defragCheck is how often a member checks whether its store's file is nearly at the quota.
	defragCheck = 5 * time.Second
)

// Voter is a member of the quorum.
type Voter struct {
	ID int32
	// Address is the "host:port" that the other voters dial.
	Address string
}

// Config describes a member in this process.
type Config struct {
	ID int32
	// Dir is where the member keeps its files.
	Dir string
	// Token is shared by all members and unique to the cluster.
	Token string
	// ClusterID, if known, must be the one in the files.
	ClusterID string
	// Address is where other services reach this controller. etcd gets it as its client address, although it serves no clients
	// there. Only a member with a client address notices that it has lost its disk, and then stays out instead of voting twice.
	Address string
	// DirectoryID is the metadata log directory's id; with the node id it identifies the voter.
	DirectoryID uuid.UUID
	// Voters are all members; empty means this one alone, which then opens no port.
	Voters []Voter
	// Join lists all members of a quorum that this one has been admitted to, including itself. Only the first start needs it.
	Join []metalog.Member
	// JoinAddress is this member's "host:port" if it is not among the voters.
	JoinAddress string
	// ListenAddress is the "host:port" to bind; empty means the address that the others dial.
	ListenAddress string
	// ForceNewCluster removes all other members from an existing log.
	ForceNewCluster bool
	// Identity secures the traffic between members; nil means plaintext.
	Identity *mtls.Identity
	// Election is how long voters wait for a silent leader; 0 means the default.
	Election time.Duration
	// UnsafeNoFsync and WALSegmentBytes are for tests.
	UnsafeNoFsync   bool
	WALSegmentBytes int64
	// ReserveBytes is the size of a file that is deleted when the disk is full; 0 means none.
	ReserveBytes int64
	// QuotaBytes is the store's size limit; 0 means one that fits the disk.
	QuotaBytes int64
	Logger     *slog.Logger
}

// Member is the metadata log backed by an embedded etcd member; it is a metalog.Log.
type Member struct {
	store
	etcd *embed.Etcd
	// peers serves the other members; nil if portless.
	peers *http.Server
	// certificate is nil without TLS.
	certificate *mtls.Identity
	// crashed is closed by a fatal error inside etcd, after which it cannot shut down cleanly.
	crashed   chan struct{}
	crashOnce sync.Once
	logger    *slog.Logger
	// portless means that nobody else can reach this member.
	portless   bool
	quota      int64
	leadership chan bool
	// confirmed is when the quorum last confirmed that this member is up to date. A confirmation is valid for the duration lease.
	confirmed atomic.Pointer[time.Time]
	lease     time.Duration
	// alone says whether this member was the only voter when confirm last looked. Then it needs no confirmation.
	alone   atomic.Bool
	failed  chan error
	stop    <-chan struct{}
	cancel  context.CancelFunc
	missing atomic.Pointer[error]
	// removed is set once etcd has logged this member's removal, which it reports in no other way.
	removed   atomic.Bool
	closeOnce sync.Once
	closing   atomic.Bool
	// left is set once a closing member has handed its leadership over, and needs its peers no more.
	left     atomic.Bool
	watchers sync.WaitGroup
}

var _ metalog.Log = (*Member)(nil)

// walSegmentBytes guards etcd's variable of that name, which all members of a process share.
var walSegmentBytes sync.Mutex

// setWALSegmentBytes sets the WAL file size; 0 leaves it unchanged. Started members read the variable, so it is written only if
// the value differs.
func setWALSegmentBytes(n int64) {
	if n <= 0 {
		return
	}
	walSegmentBytes.Lock()
	defer walSegmentBytes.Unlock()
	if wal.SegmentSizeBytes != n {
		wal.SegmentSizeBytes = n
	}
}

// Start starts a member. It does not wait for a quorum.
func Start(c Config) (*Member, error) {
	setWALSegmentBytes(c.WALSegmentBytes)
	m := &Member{
		logger:      c.Logger,
		certificate: c.Identity,
		portless:    len(c.Voters) == 0 && c.JoinAddress == "",
		leadership:  make(chan bool, 1),
		failed:      make(chan error, 1),
		crashed:     make(chan struct{}),
	}
	config, err := embedConfig(c, newZapLogger(c.Logger, &m.closing, m.crash).WithOptions(zap.Hooks(m.noteRemoval)))
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("directory of the metadata quorum: %w", err)
	}
	if err := checkFiles(c.Dir, c.ClusterID); err != nil {
		return nil, err
	}
	if err := keepReserve(c.Dir, reserveBytes(c), c.Logger); err != nil {
		c.Logger.Warn("cannot reserve disk space for the metadata quorum", "error", err)
	}
	diskBytes, _, _ := vfs.Space(c.Dir) // 0 if it is unknown.
	fitting := quotaFor(diskBytes)
	config.QuotaBackendBytes = cmp.Or(c.QuotaBytes, fitting)
	m.quota = config.QuotaBackendBytes
	m.lease = max(minLease, leaseElections*c.Election)
	m.etcd, err = m.startEtcd(config)
	if err != nil {
		return nil, fmt.Errorf("start the metadata quorum in %s: %w", c.Dir, err)
	}
	m.store = store{
		client:  v3client.New(m.etcd.Server),
		prefix:  embeddedPrefix,
		id:      c.ID,
		read:    []clientv3.OpOption{clientv3.WithSerializable()},
		compact: true,
		reclaim: m.makeRoom,
		fail:    m.fail,
	}
	m.confirmed.Store(new(time.Now()))
	m.alone.Store(m.isOnlyVoter())
	running, cancel := context.WithCancel(context.Background())
	m.stop = running.Done()
	m.cancel = cancel
	if err := m.servePeers(c, config.AdvertisePeerUrls[0].Host); err != nil {
		return nil, errors.Join(err, lifecycle.Abort(context.Background(), m.Close))
	}
	m.watchers.Go(func() { m.announce(running, identity{c.ID, c.DirectoryID}, config.AdvertisePeerUrls[0].String()) })
	m.watchers.Go(m.watchLeader)
	m.watchers.Go(func() { m.confirm(running) })
	m.watchers.Go(func() { m.watchSize(running) })
	m.watchers.Go(m.watchEnd)
	m.watchers.Go(func() { m.watchVoters(running) })
	if c.ReserveBytes > 0 {
		m.watchers.Go(func() { m.watchDisk(running, c) })
	}
	return m, nil
}

// startEtcd runs the start on a goroutine of its own: etcd reports a full disk or damaged files with a fatal log entry or a panic,
// and neither returns.
func (m *Member) startEtcd(config *embed.Config) (*embed.Etcd, error) {
	started := make(chan *embed.Etcd, 1)
	go func() {
		defer func() {
			if cause := recover(); cause != nil {
				m.fail(fmt.Errorf("etcd: %v", cause))
			}
		}()
		if e, err := embed.StartEtcd(config); err != nil {
			m.fail(err)
		} else {
			started <- e
		}
	}()
	select {
	case e := <-started:
		return e, nil
	case err := <-m.failed:
		return nil, err
	}
}

func (m *Member) crash(err error) {
	m.fail(err)
	m.crashOnce.Do(func() { close(m.crashed) })
}

func embedConfig(c Config, logger *zap.Logger) (*embed.Config, error) {
	e := embed.NewConfig()
	e.Dir = c.Dir
	e.ForceNewCluster = c.ForceNewCluster
	e.Name = memberName(c.ID)
	e.InitialClusterToken = c.Token
	e.ClusterState = embed.ClusterStateFlagNew
	e.ZapLoggerBuilder = embed.NewZapLoggerBuilder(logger)
	e.ListenClientUrls = nil
	e.ListenPeerUrls = nil
	clientAddress := noAddress
	if c.Address != "" && !strings.Contains(c.Address, "://") && !strings.HasPrefix(c.Address, "local:") {
		clientAddress = c.Address
	}
	e.AdvertiseClientUrls = []url.URL{{Scheme: "http", Host: clientAddress}}
	if err := setVoters(e, c); err != nil {
		return nil, err
	}
	election := c.Election
	switch {
	case election > 0:
	case len(c.Voters) > 0 || c.JoinAddress != "":
		election = defaultElection
	default:
		election = aloneElection
	}
	e.ElectionMs = uint(election.Milliseconds())
	e.TickMs = max(e.ElectionMs/ticksPerElection, 1)
	e.BackendBatchInterval = commitInterval
	e.SnapshotCatchUpEntries = catchUpEntries
	e.SnapshotCount = snapshotCount
	e.MaxWalFiles = maxWALFiles
	e.AutoCompactionRetention = "0"
	e.BootstrapDefragThresholdMegabytes = bootstrapDefragMegabytes
	e.EnableGRPCGateway = false
	e.UnsafeNoFsync = c.UnsafeNoFsync
	for _, f := range []string{string(features.InitialCorruptCheck), string(features.CompactHashCheck)} {
		if err := e.ServerFeatureGate.(interface{ Set(string) error }).Set(f + "=true"); err != nil {
			return nil, fmt.Errorf("etcd feature %s: %w", f, err)
		}
	}
	return e, nil
}

// quotaFor leaves half of a disk to the write-ahead log and to the copy that defragmentation makes. A member recovers by itself from
// reaching its quota, but not from a full disk.
func quotaFor(diskBytes int64) int64 {
	if diskBytes == 0 {
		return maxQuotaBytes
	}
	return min(max(diskBytes/2, minQuotaBytes), maxQuotaBytes)
}

func memberName(id int32) string { return fmt.Sprintf("controller-%d", id) }

// fail reports the first failure.
func (m *Member) fail(err error) {
	if strings.Contains(err.Error(), syscall.ENOSPC.Error()) { // etcd's fatal errors arrive as text.
		err = fmt.Errorf("the disk of metadata.log.dir is full; free space and start the controller again (docs/runbooks/disk-full.md): %w", err)
	} else if !errors.Is(err, lifecycle.ErrRetired) {
		err = fmt.Errorf("%w; if the controller's files are damaged, see docs/runbooks/controller-disk-lost.md", err)
	}
	select {
	case m.failed <- err:
	default:
	}
}

// watchEnd reports an unexpected exit of the member.
func (m *Member) watchEnd() {
	select {
	case <-m.stop:
	case <-m.etcd.Server.StopNotify():
		if m.removed.Load() {
			m.fail(lifecycle.ErrRetired)
		} else {
			m.fail(errors.New("the metadata quorum member stopped unexpectedly"))
		}
	}
}

// watchSize defragments the database when its file is above 80 % of the quota and more than half of it is free pages, because the quota
// counts those too.
func (m *Member) watchSize(ctx context.Context) {
	for lifecycle.Tick(ctx, defragCheck) == nil {
		backend := m.etcd.Server.Backend()
		size := backend.Size()
		used := backend.SizeInUse()
		if size > m.quota/10*8 && used < size/2 {
			m.defragment()
		}
	}
}

func (m *Member) defragment() {
	backend := m.etcd.Server.Backend()
	before := backend.Size()
	if err := backend.Defrag(); err != nil {
		m.logger.Warn("cannot defragment the metadata quorum's store", "error", err)
		return
	}
	m.logger.Info("defragmented the metadata quorum's store", "bytes_before", before, "bytes_after", backend.Size())
}

// makeRoom recovers a full store: it drops what the last snapshot covers, shrinks the file and disarms the alarm.
func (m *Member) makeRoom(ctx context.Context) error {
	m.logger.Warn("the metadata quorum's store is full; dropping the log that the last snapshot covers")
	if err := m.store.makeRoom(ctx); err != nil {
		return err
	}
	m.defragment()
	return m.disarmNoSpace(ctx)
}

// Failed reports a failure that the member cannot recover from.
func (m *Member) Failed() <-chan error { return m.failed }

// Close transfers leadership and stops the member. It is idempotent.
func (m *Member) Close(ctx context.Context) (err error) {
	m.closeOnce.Do(func() { err = m.close(ctx) })
	return err
}

func (m *Member) close(ctx context.Context) error {
	m.closing.Store(true)
	m.cancel()
	if m.peers != nil {
		defer m.peers.Close()
	}
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		m.watchers.Wait()
		_ = m.client.Close()
		m.leave()
		m.left.Store(true)
		m.etcd.Server.HardStop()
		m.etcd.Close()
	}()
	select {
	case <-closed:
		return nil
	case <-m.crashed:
		return nil // Failed has reported why.
	case <-ctx.Done():
		return fmt.Errorf("stop the metadata quorum member: %w", ctx.Err())
	}
}

// leave transfers leadership if this member leads and another voter accepts in time. None will when all members close
// together.
func (m *Member) leave() {
	if m.isOnlyVoter() {
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = m.etcd.Server.TryTransferLeadershipOnShutdown() // On failure, the others elect a leader shortly afterwards.
	}()
	select {
	case <-done:
	case <-time.After(leaveTimeout):
	}
}
