//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	tenancy "chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/testkit"
)

var (
	standbyTenants = flag.String("tenants", "100,1000", "the numbers of tenants at which BenchmarkStandby measures, in rising order")
	standbyBacklog = flag.Int64("backlog-mib", 384, "what the busy tenant has to copy in each of its rounds")
	standbyIdle    = flag.Duration("idle", 30*time.Second, "how long the idle link is watched")
)

const (
	standbyRoundTrip = 60 * time.Millisecond
	// Each tenant has a topic, a user with an ACL, and a group with offsets. The first is the busy one.
	standbyTopic, standbyUser, standbyGroup = "orders", "app", "billing"
	idlePartitions, busyPartitions          = 3, 6
	standbyRounds                           = 3
	standbyRecordBytes                      = 64 << 10
	// standbyPatience bounds each wait.
	standbyPatience = 10 * time.Minute
)

// standbySide is a secure cluster with one process of each service, as its operator sees it.
type standbySide struct {
	deployment
	playground *testkit.Playground
	shell      *testkit.Shell
}

// standby is a primary, and a standby that is a round trip away.
type standby struct {
	b           *testing.B
	east, west  *standbySide
	distance    *testkit.Link
	credentials string
	// prefixes are those of the tenants, in the order of their creation. revoked is the last of them that has lost its user.
	prefixes []tenancy.Prefix
	revoked  int
}

// BenchmarkStandby measures one link for all tenants, with the default intervals.
func BenchmarkStandby(b *testing.B) {
	s := startStandby(b)
	s.grow(1)
	s.west.run("links create east --source " + s.distance.Address + " --credentials east --tenants '.*'")
	s.awaitCopied()
	alone := s.busyRate()
	lines := []string{fmt.Sprintf("1\tthe busy tenant\t%.0f MiB/s", alone)}
	for _, text := range lists.Split(*standbyTenants) {
		count, err := strconv.Atoi(text)
		testkit.Must(b, err)
		s.grow(count)
		s.awaitCopied()
		idle := s.idleCost()
		rate := s.busyRate()
		for _, line := range append(idle,
			fmt.Sprintf("the busy tenant\t%.0f MiB/s, %.0f %% of alone; the goal is 80", rate, 100*rate/alone),
			fmt.Sprintf("the slowest of %d revocations\t%.1f s; the goal is 10", standbyRounds, s.revocationTime().Seconds()),
		) {
			lines = append(lines, text+"\t"+line)
			fmt.Fprintln(os.Stderr, "measured with", text, "tenants:", line)
		}
	}
	lines = append(lines, fmt.Sprintf("%d\ta failover of all, without the source\t%.1f s; the goal is 60", len(s.prefixes), s.failoverTime().Seconds()))
	lines = append(lines, fmt.Sprintf("%d\ta reversal of all\t%.1f s", len(s.prefixes), s.reversalTime().Seconds()))
	tw := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer tw.Flush()
	fmt.Fprintf(tw, "\ntenants\tmeasure\tat a round trip of %v\n%s\n", standbyRoundTrip, strings.Join(lines, "\n"))
}

func startStandby(b *testing.B) *standby {
	credentials := b.TempDir()
	s := &standby{b: b, east: startStandbySide(b, credentials), west: startStandbySide(b, credentials), credentials: credentials}
	s.distance = s.makeSource(s.east, "east")
	s.east.join(b)
	s.west.join(b)
	return s
}

// makeSource writes the credentials for a side, and returns the way to it. A link goes where the side's metadata sends it.
func (s *standby) makeSource(c *standbySide, name string) *testkit.Link {
	login, err := os.ReadFile(c.login())
	testkit.Must(s.b, err)
	testkit.Must(s.b, os.WriteFile(filepath.Join(s.credentials, name+".properties"), login, 0o600))
	p := c.playground
	way := testkit.StartLink(s.b, p.Bootstrap[0])
	gateway := p.Process("gateway-1")
	p.Stop(gateway.Name)
	p.SetProperty(gateway, "advertised.listeners", fmt.Sprintf("SASL_SSL://%s,SSL://%s,TENANTS://%s",
		way.Address, gateway.Addresses["kafka-mtls"], gateway.Addresses["kafka-tenants"]))
	p.Restart(gateway.Name)
	return way
}

func startStandbySide(b *testing.B, credentials string) *standbySide {
	return &standbySide{playground: testkit.StartPlayground(b, testkit.PlaygroundOptions{
		Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1, Mirroring: 1, NoNodePorts: true, Secure: true, Tenants: true,
		Properties: map[string]string{"mirroring.credentials.dir": credentials, "log.segment.delete.delay.ms": "0"},
	})}
}

func (c *standbySide) login() string {
	return filepath.Join(c.playground.Dir(), "clients", "admin.properties")
}

func (c *standbySide) join(b *testing.B) {
	login := testkit.LoginFor(c.playground.Bootstrap)
	c.target = target{bootstrap: c.playground.Bootstrap, tls: login.TLS, login: scram.Auth{User: login.User, Pass: login.Password}.AsSha512Mechanism()}
	testkit.Must(b, c.connect())
	b.Cleanup(c.client.Close)
	c.shell = testkit.NewShell(b, c.playground.Bootstrap[0])
	c.pids = lists.Map(c.playground.Processes(), func(p testkit.Process) int { return p.PID })
}

func (c *standbySide) run(command string) {
	c.shell.MustRun("chancery " + command + " --command-config " + c.login())
}

func (s *standby) until(what string, interval time.Duration, check func(context.Context) error) time.Duration {
	return pollUntil(s.b, standbyPatience, what, interval, check)
}

// pollUntil polls a condition, and returns how long that took.
func pollUntil(b *testing.B, patience time.Duration, what string, interval time.Duration, check func(context.Context) error) time.Duration {
	ctx, cancel := context.WithTimeout(b.Context(), patience)
	defer cancel()
	began := time.Now()
	for {
		err := check(ctx)
		if err == nil {
			return time.Since(began)
		}
		if lifecycle.Sleep(ctx, interval) != nil {
			b.Fatalf("waiting for %s: %v", what, err)
		}
	}
}

// nearby lets the benchmark's own clients prepare the primary without the distance.
func (s *standby) nearby(prepare func(ctx context.Context) error) {
	s.distance.SetRoundTrip(0)
	defer s.distance.SetRoundTrip(standbyRoundTrip)
	testkit.Must(s.b, prepare(s.b.Context()))
}

// grow creates tenants at the primary until it has so many.
func (s *standby) grow(count int) {
	first := len(s.prefixes)
	s.prefixes = append(s.prefixes, make([]tenancy.Prefix, count-first)...)
	s.nearby(func(ctx context.Context) error {
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(startingApps)
		for n := first; n < count; n++ {
			g.Go(func() (err error) {
				s.prefixes[n], err = s.createTenant(ctx, n)
				return err
			})
		}
		return g.Wait()
	})
}

func (s *standby) createTenant(ctx context.Context, n int) (tenancy.Prefix, error) {
	name := appName(n)
	req, err := tenancy.Request(name, tenancy.Create, nil)
	if err != nil {
		return "", err
	}
	resp, err := req.RequestWith(ctx, s.east.client.SeedBrokers()[0])
	if err != nil {
		return "", err
	}
	prefix, err := kafkaadmin.New(s.east.client).TenantPrefix(ctx, name)
	if err := cmp.Or(kerr.ErrorForCode(resp.Resources[0].ErrorCode), err); err != nil {
		return "", fmt.Errorf("create tenant %s: %w", name, err)
	}
	return prefix, s.furnish(ctx, prefix, map[bool]int32{true: busyPartitions, false: idlePartitions}[n == 0])
}

func (s *standby) furnish(ctx context.Context, prefix tenancy.Prefix, partitions int32) error {
	admin := s.east.admin()
	topic := prefix.Add(standbyTopic)
	if _, err := admin.CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
		return err
	}
	user := kafkaadmin.Credential{User: prefix.Add(standbyUser), Mechanism: "SCRAM-SHA-512", Iterations: 4096}
	if err := kafkaadmin.New(s.east.client).SetCredential(ctx, user, "secret"); err != nil {
		return err
	}
	rule := kadm.NewACLs().Allow("User:" + user.User).AllowHosts("*").Topics(standbyTopic).Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
	created, err := admin.CreateACLs(ctx, rule)
	if err != nil || created[0].Err != nil {
		return fmt.Errorf("create an ACL: %+v, %w", created, err)
	}
	var offsets kadm.Offsets
	for p := range partitions {
		offsets.AddOffset(topic, p, 0, -1)
	}
	return admin.CommitAllOffsets(ctx, prefix.Add(standbyGroup), offsets)
}

func (s *standby) awaitCopied() {
	s.until("all tenants to be copied", time.Second, func(ctx context.Context) error {
		mirrors, _, err := kafkaadmin.New(s.west.client).Mirrors(ctx, "")
		ready := lists.Filter(mirrors, func(m kafkaadmin.Mirror) bool { return m.CaughtUp() })
		if err != nil || len(ready) != len(s.prefixes) {
			return fmt.Errorf("%d topics have caught up (%w), want %d", len(ready), err, len(s.prefixes))
		}
		links, err := report.Links.Get(ctx, s.west.client, report.LinkQuery{})
		if err != nil || links.Rows[0].GroupsFollowed != len(s.prefixes) || len(links.Rows[0].StaleGroups) > 0 {
			return fmt.Errorf("got %.500s (%w), want the offsets of %d groups", fmt.Sprintf("%+v", links.Rows), err, len(s.prefixes))
		}
		return nil
	})
}

// idleCost returns lines for the mirroring instance, and for both clusters, which also have their own idle work.
func (s *standby) idleCost() (lines []string) {
	instance := &deployment{pids: []int{s.west.playground.Process("mirroring-1").PID}}
	watched := []*deployment{instance, &s.west.deployment, &s.east.deployment}
	testkit.Must(s.b, lifecycle.Sleep(s.b.Context(), settleTime))
	before := lists.Map(watched, (*deployment).usage)
	testkit.Must(s.b, lifecycle.Sleep(s.b.Context(), *standbyIdle))
	for i, name := range []string{"the mirroring instance", "the whole standby", "the whole primary"} {
		after := watched[i].usage()
		cores := (after.cpuSeconds - before[i].cpuSeconds) / standbyIdle.Seconds()
		lines = append(lines, fmt.Sprintf("idle, %s\t%.1f %% of a core, %.0f MiB of its own memory", name, 100*cores, after.privateMiB))
	}
	return lines
}

// busyRate returns the median of the rates at which a backlog of the first tenant is copied, in MiB/s.
func (s *standby) busyRate() float64 {
	topic := s.prefixes[0].Add(standbyTopic)
	records := *standbyBacklog << 20 / standbyRecordBytes
	var rates []float64
	for range standbyRounds {
		s.west.run("links alter east --rate 100KB")
		s.nearby(func(ctx context.Context) error { return s.fill(ctx, topic, records) })
		ends, err := s.east.admin().ListEndOffsets(s.b.Context(), topic)
		testkit.Must(s.b, err)
		missing := int64(0)
		awaitMissing := func(most int64) time.Duration {
			return s.until("the backlog", 20*time.Millisecond, func(ctx context.Context) error {
				copied, err := s.west.admin().ListEndOffsets(ctx, topic)
				missing = sumOfOffsets(ends) - sumOfOffsets(copied)
				if err != nil || missing > most {
					return fmt.Errorf("%d records are missing (%w)", missing, err)
				}
				return nil
			})
		}
		s.west.run("links alter east --rate 0")
		awaitMissing(records * 9 / 10)
		timed := missing
		rates = append(rates, float64(timed)*standbyRecordBytes/(1<<20)/awaitMissing(0).Seconds())
		deleted, err := s.east.admin().DeleteRecords(s.b.Context(), ends.Offsets())
		testkit.Must(s.b, cmp.Or(err, deleted.Error()))
	}
	slices.Sort(rates)
	return rates[len(rates)/2]
}

func sumOfOffsets(listed kadm.ListedOffsets) (sum int64) {
	listed.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return sum
}

func (s *standby) fill(ctx context.Context, topic string, records int64) error {
	producer, err := kgo.NewClient(s.east.options(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(2*standbyRecordBytes))...)
	if err != nil {
		return err
	}
	defer producer.Close()
	value := make([]byte, standbyRecordBytes)
	all := make([]*kgo.Record, records)
	for n := range all {
		all[n] = &kgo.Record{Topic: topic, Partition: int32(n % busyPartitions), Value: value}
	}
	return producer.ProduceSync(ctx, all...).FirstErr()
}

// revocationTime deletes some tenants' users at the primary, one after the other, and returns the longest time until the standby had
// done the same. Each deletion follows a round at once, which is the worst moment.
func (s *standby) revocationTime() (longest time.Duration) {
	for range standbyRounds {
		s.revoked++
		user := kafkaadmin.Credential{User: s.prefixes[s.revoked].Add(standbyUser), Mechanism: "SCRAM-SHA-512"}
		west := kafkaadmin.New(s.west.client)
		_, err := west.Credentials(s.b.Context(), user.User)
		testkit.Must(s.b, err)
		testkit.Must(s.b, kafkaadmin.New(s.east.client).DeleteCredential(s.b.Context(), user))
		longest = max(longest, s.until("a revocation", 50*time.Millisecond, func(ctx context.Context) error {
			if _, err := west.Credentials(ctx, user.User); !errors.Is(err, kerr.ResourceNotFound) {
				return fmt.Errorf("got %w, want no user %s", err, user.User)
			}
			return nil
		}))
	}
	return longest
}

// failoverTime is that from the start of the command until all topics take writes.
func (s *standby) failoverTime() time.Duration {
	for _, process := range s.east.playground.Processes() {
		s.east.playground.KillIfRunning(process.Name)
	}
	began := time.Now()
	s.west.run("mirrors failover --link east --execute")
	s.until("the failover", 200*time.Millisecond, func(ctx context.Context) error {
		mirrors, _, err := kafkaadmin.New(s.west.client).Mirrors(ctx, "")
		open := lists.Filter(mirrors, func(m kafkaadmin.Mirror) bool { return m.Ended() })
		if err != nil || len(open) != len(s.prefixes) {
			return fmt.Errorf("%d topics are open (%w), want %d", len(open), err, len(s.prefixes))
		}
		return nil
	})
	return time.Since(began)
}

// reversalTime brings the old primary back, and returns how long the command takes that makes it the standby.
func (s *standby) reversalTime() time.Duration {
	back := s.makeSource(s.west, "west")
	s.distance.SetRoundTrip(0) // The command runs beside the old primary.
	for _, process := range s.east.playground.Processes() {
		s.east.playground.Start(process.Name)
	}
	for _, process := range s.east.playground.Processes() {
		s.east.playground.AwaitReady(process.Name)
	}
	s.until("the old primary's fences", time.Second, func(ctx context.Context) error {
		tenants, err := report.MirroredTenants.Get(ctx, s.east.client, report.MirroredTenantsQuery{})
		fenced := lists.Filter(tenants.Rows, func(t report.MirroredTenant) bool { return t.Is(mirror.Fenced) })
		if err != nil || len(fenced) != len(s.prefixes) {
			return fmt.Errorf("%d tenants are fenced (%w), want %d", len(fenced), err, len(s.prefixes))
		}
		partitions, err := kafkaadmin.New(s.east.client).Partitions(ctx)
		if slices.ContainsFunc(partitions, func(p kafkaadmin.Partition) bool { return p.Leader < 0 }) {
			return errors.New("a partition has no leader")
		}
		return err
	})
	s.east.run("links create west --source " + back.Address + " --credentials west --tenants '.*'")
	back.SetRoundTrip(standbyRoundTrip)
	began := time.Now()
	s.east.run("mirrors reverse --link west --discard --execute")
	return time.Since(began)
}
