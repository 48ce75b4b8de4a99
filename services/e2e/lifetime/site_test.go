package lifetime

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
)

const tenant = "acme"

var zones = []string{"a", "b", "c"}

// settings shorten every interval from minutes or days to seconds, and keep the internal topics small.
func settings(store string) map[string]string {
	return testkit.IgnoringDiskUsage(map[string]string{
		"console.listeners": "", "auto.create.topics.enable": "false", "shutdown.delay.ms": "0", "log.retention.ms": millis(defaultRetention),
		"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2", "share.coordinator.state.topic.num.partitions": "2",
		"broker.heartbeat.interval.ms": "500", "broker.session.timeout.ms": "4000", "replica.lag.time.max.ms": "4000",
		"log.initial.task.delay.ms": "0", "log.retention.check.interval.ms": "500", "log.cleaner.backoff.ms": "300", "log.segment.delete.delay.ms": "500",

		"balancer.interval.ms": "500", "balancer.rebuild.delay.ms": "3000", "balancer.join.delay.ms": "1000", "balancer.stall.timeout.ms": "15000",

		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": store,
		"remote.log.manager.task.interval.ms": "300", "remote.log.manager.task.retry.backoff.max.ms": "500", "remote.log.check.interval.ms": "1000",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "2", "remote.log.metadata.index.segments": "2",

		"relay.min.object.bytes": "0", "relay.linger.ms": "20", "relay.retention.ms": "5000",
		"mirroring.sync.interval.ms": "500", "mirroring.configs.interval.ms": "1000", "mirroring.promotion.quiet.ms": "300",

		"group.min.session.timeout.ms": millis(memberSession), "group.consumer.min.session.timeout.ms": millis(memberSession),
		"group.consumer.heartbeat.interval.ms": "200", "group.consumer.min.heartbeat.interval.ms": "200",
		"group.share.heartbeat.interval.ms": "200", "group.share.min.heartbeat.interval.ms": "200", "group.share.assignment.interval.ms": "0",
	})
}

// site is one cluster in three zones, with the addresses of the Helm chart.
type site struct {
	*testkit.Playground
	l    *life
	name string
	// login is the operator's, if the site is secure.
	login *testkit.Login
	// admin is the operator's client, and gateways has a client of each zone's applications.
	admin    *kadm.Client
	operator *kgo.Client
	gateways map[string]*kgo.Client
	// prefix is what the stored names of the applications' topics begin with.
	prefix string
	// mount is a symbolic link to the directory that holds the store, or to an empty one.
	mount string

	// away has the processes and things that a fault has taken away, and what brings each back.
	away       map[string]func()
	addedNodes int
	// crashed is set once all its processes were killed at once.
	crashed bool
	// damagedSegment is set once a fault may have taken committed records from a disk, which its node then reports for a day.
	damagedSegment bool
	// damagedIDs has what a fault has left in a topicIDFile, by the replica's directory.
	damagedIDs map[string][]byte
	// backup is a directory with earlier copies of all disks.
	backup string
}

func startSite(l *life, name string) *site {
	dir := l.t.TempDir()
	s := &site{l: l, name: name, mount: filepath.Join(dir, "mount"), gateways: map[string]*kgo.Client{}, away: map[string]func(){}}
	s.damagedIDs = map[string][]byte{}
	for _, volume := range []string{mounted, unmounted} {
		l.must("create the store", os.MkdirAll(filepath.Join(dir, volume, "store"), 0o755))
	}
	s.mountVolume(mounted)
	o := testkit.PlaygroundOptions{
		Zones: len(zones), NoNodePorts: true, Controllers: 1, Coordinators: 1, Tiering: 1, Secure: l.has(secure), Binary: testkit.OwnFiles(l.t),
		Properties: settings(filepath.Join(s.mount, "store")), KeepLogsIn: filepath.Join(l.logs, name),
	}
	if l.has(spareNode) {
		o.Storage = 4
	}
	if l.has(pooled) {
		o.Pools = []testkit.Pool{{Name: otherPool, Storage: 1}}
	}
	if l.has(quorum) {
		o.Controllers = 3
		o.Coordinators = 2
		o.Tiering = 2
	}
	if l.has(secure) {
		// As between hosts under load, records are spread over several connections, although a life has few.
		maps.Copy(o.Properties, map[string]string{"grpc.bulk.threshold.bytes": "1", "grpc.bulk.connections": "3", "fetch.file.passing.enable": "false"})
	}
	if l.has(mirrored) {
		o.Mirroring = 1
	}
	if l.has(recoverable) {
		key := filepath.Join(dir, "key")
		l.must("write a key", os.WriteFile(key, []byte(strings.Repeat(name, 10)), 0o600))
		maps.Copy(o.Properties, map[string]string{
			"recovery.points.enable": "true", "recovery.points.key.file": key,
			"recovery.points.interval.ms": "1000", "recovery.points.retention.ms": millis(pointRetention),
		})
	}
	s.Playground = testkit.StartPlayground(l.t, o)
	for number := 1; number <= len(zones) && l.has(joined); number++ {
		s.Restart(s.Join(number))
	}
	s.login = testkit.LoginFor(s.Bootstrap)
	s.saveContext()
	s.operator = s.dial(s.Bootstrap)
	s.admin = kadm.NewClient(s.operator)
	if l.has(inTenant) {
		s.giveZonesToTenant()
	}
	for _, zone := range zones {
		s.gateways[zone] = s.dial(s.ZoneBootstrap(zone))
	}
	if s.login != nil && !s.isCopy() {
		s.createApplicationUser()
	}
	s.createInternalTopics()
	return s
}

// giveZonesToTenant makes the zones' listeners the tenant's, and lifts the rules that forbid short intervals.
func (s *site) giveZonesToTenant() {
	var listeners []string
	var readersAddress string
	for _, p := range s.processesOf("gateway") {
		listener := "ZONE_" + strings.ToUpper(p.Zone)
		listeners = append(listeners, listener)
		s.SetProperty(p, "tenant.listener.names", listener)
		s.SetProperty(p, "schema.registry.listener.names", listener)
		readersAddress = testkit.FreeAddress(s.l.t)
		s.addReadersListener(p, readersAddress)
		s.Stop(p.Name)
		s.Restart(p.Name)
	}
	s.connectReader(readersAddress)
	if s.isCopy() {
		return
	}
	s.mustRun("tenants", "create", tenant, "listeners="+strings.Join(listeners, ","))
	for _, config := range []string{"segment.ms", "max.compaction.lag.ms", "internal.segment.bytes", "flush.messages", "preallocate"} {
		s.mustRun("policies", "remove", config, "--tenant", tenant)
	}
	var described struct{ Configs map[string]string }
	s.l.must("describe the tenant", json.Unmarshal([]byte(s.mustRun("tenants", "describe", tenant, "-o", "json")), &described))
	s.prefix = described.Configs["prefix"]
	s.createReadingTenant()
}

// createInternalTopics does so while all nodes are there.
func (s *site) createInternalTopics() {
	for kind, key := range []string{"group", "transaction", "group:AAAAAAAAAAAAAAAAAAAAAQ:0"} {
		s.l.await(ruleStuck, "a coordinator for "+key, func() error {
			req := kmsg.NewPtrFindCoordinatorRequest()
			req.CoordinatorType = int8(kind)
			req.CoordinatorKeys = []string{key}
			resp, err := req.RequestWith(s.l.context(), s.operator)
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.Coordinators[0].ErrorCode)
		})
	}
}

func (s *site) clientOptions(bootstrap []string) []kgo.Opt {
	return append(s.loginOptions(bootstrap),
		kgo.SeedBrokers(bootstrap...), kgo.MetadataMinAge(50*time.Millisecond), kgo.RetryTimeout(*patience), kgo.RequestRetries(1000),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }), kgo.DisableClientMetrics(),
	)
}

func (s *site) dial(bootstrap []string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(s.clientOptions(bootstrap), options...)...)
	s.l.must("create a client", err)
	s.l.t.Cleanup(client.Close)
	return client
}

// application returns a new client in the zone that n picks.
func (s *site) application(n int, options ...kgo.Opt) *kgo.Client {
	return s.dial(s.ZoneBootstrap(zones[n%len(zones)]), options...)
}

func (s *site) stored(t *topic) string { return s.prefix + t.name }

func (s *site) processesOf(service string) []testkit.Process {
	return slices.DeleteFunc(s.Processes(), func(p testkit.Process) bool { return p.Service != service || p.Pool == otherPool })
}

func nodeName(id int32) string { return fmt.Sprint("storage-", id) }

func (s *site) nodes() (ids []int32) {
	for _, p := range s.processesOf("storaged") {
		id, _ := strconv.ParseInt(strings.TrimPrefix(p.Name, "storage-"), 10, 32)
		ids = append(ids, int32(id))
	}
	return ids
}

func (s *site) disk(node int32) string { return filepath.Join(s.Dir(), nodeName(node), "data") }

// result is what a command has printed, and its exit code.
type result struct {
	command, out, errors string
	code                 int
}

// exitFound is the exit code of a check that has found a problem.
const exitFound = 3

// want returns an error unless the command has ended with a code.
func (r result) want(code int) error {
	if r.code == code {
		return nil
	}
	return fmt.Errorf("chancery %s: got exit code %d, want %d\n%.3000s%.3000s", r.command, r.code, code, r.out, r.errors)
}

// run runs a command as the operator.
func (s *site) run(args ...string) result {
	ctx, cancel := context.WithTimeout(s.l.t.Context(), *patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, testkit.Binary(s.l.t), args...)
	cmd.Env = []string{"HOME=" + s.Dir(), "CHANCERY_CONTEXT=" + s.name}
	var out, errs strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = &errs
	if err := cmd.Run(); !errors.As(err, new(*exec.ExitError)) {
		s.l.must("run a command", err)
	}
	return result{strings.Join(args, " "), out.String(), errs.String(), cmd.ProcessState.ExitCode()}
}

func (s *site) mustRun(args ...string) string {
	s.l.t.Helper()
	r := s.run(args...)
	s.l.must("in "+s.name, r.want(0))
	return r.out
}

func (s *site) fsck(flags ...string) result {
	var admins []string
	for _, p := range s.processesOf("tiering") {
		admins = append(admins, p.Addresses["admin"])
	}
	if s.login != nil {
		flags = append(flags, "--keystore", filepath.Join(s.Dir(), "certs", "admin.pem"), "--truststore", s.login.CAFile)
	}
	return s.run(append([]string{"tiering", "fsck", "--admin", strings.Join(admins, ",")}, flags...)...)
}

// metadata returns all topics by their stored names, without a client's cache.
func (s *site) metadata() map[string]kmsg.MetadataResponseTopic {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(s.l.context(), s.operator)
	s.l.must("read the metadata of "+s.name, err)
	topics := map[string]kmsg.MetadataResponseTopic{}
	for _, t := range resp.Topics {
		slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return int(a.Partition - b.Partition) })
		topics[*t.Topic] = t
	}
	return topics
}

// describe waits until the site has all partitions of a topic, and returns them.
func (s *site) describe(t *topic) (described kmsg.MetadataResponseTopic) {
	s.l.await(ruleStuck, fmt.Sprintf("topic %s in %s", t.name, s.name), func() error {
		described = s.metadata()[s.stored(t)]
		if len(described.Partitions) != len(t.partitions) {
			return fmt.Errorf("got %d partitions, want %d", len(described.Partitions), len(t.partitions))
		}
		return nil
	})
	return described
}

// replica returns the node of the first partition's replica that n picks.
func (s *site) replica(t *topic, n int) int32 {
	replicas := s.describe(t).Partitions[0].Replicas
	return replicas[n%len(replicas)]
}

// awaitInSync waits until nothing moves, and every replica is in sync.
func (s *site) awaitInSync() {
	s.l.await(ruleStuck, "all replicas of "+s.name+" to be in sync", func() error {
		for name, t := range s.metadata() {
			for _, p := range t.Partitions {
				if p.Leader < 0 || len(p.ISR) != len(p.Replicas) {
					return fmt.Errorf("%s-%d has the leader %d, the replicas %v and the ISR %v", name, p.Partition, p.Leader, p.Replicas, p.ISR)
				}
			}
		}
		return nil
	})
}

// assign gives partitions their replicas, and waits until the first of each leads.
func (s *site) assign(replicas kadm.AlterPartitionAssignmentsReq) {
	assigned, err := s.admin.AlterPartitionAssignments(s.l.context(), replicas)
	s.l.must("reassign partitions", errors.Join(err, assigned.Error()))
	s.l.await(ruleStuck, fmt.Sprintf("the replicas %v in %s", replicas, s.name), func() error {
		var waiting kadm.TopicsSet
		now := s.metadata()
		for name, partitions := range replicas {
			for number, want := range partitions {
				if got := now[name].Partitions[number]; got.Leader != want[0] || !slices.Equal(got.Replicas, want) {
					waiting.Add(name, number)
				}
			}
		}
		if waiting == nil {
			return nil
		}
		elected, err := s.admin.ElectLeaders(s.l.context(), kadm.ElectPreferredReplica, waiting)
		return errors.Join(err, fmt.Errorf("their election gave %v", elected))
	})
}

// withoutBalancer keeps the balancer from undoing what a function does to the replicas, and gives them back to it afterwards.
func (s *site) withoutBalancer(do func()) {
	s.mustRun("balancer", "pause")
	s.awaitInSync()
	do()
	release := []string{"balancer", "release"}
	for name := range s.metadata() {
		if !strings.HasPrefix(name, "__") {
			release = append(release, name)
		}
	}
	if len(release) > 2 {
		s.mustRun(release...)
	}
	s.mustRun("balancer", "resume")
}

func (l *life) failIfAProcessExited() {
	for _, s := range l.sites() {
		if s == nil { // The first site is starting.
			return
		}
		for _, p := range s.Processes() {
			if _, expected := s.away[p.Name]; p.State == "failed" && !expected {
				l.fail(ruleStuck, "%s of %s has exited", p.Name, s.name)
			}
		}
	}
}
