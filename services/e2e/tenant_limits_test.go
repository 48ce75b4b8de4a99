package e2e_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// limitedTenant is the tenant acme, which has a listener of its own on two gateways.
type limitedTenant struct {
	*testkit.Playground
	bootstrap, admins []string
}

func startLimitedTenant(t testing.TB, tenantListeners string, o testkit.PlaygroundOptions) *limitedTenant {
	if os.Getenv(testkit.SecureEnv) != "" {
		t.Skip("it needs plaintext listeners")
	}
	c := &limitedTenant{Playground: testkit.StartPlayground(t, o)}
	for i, shared := range c.Bootstrap {
		gateway := c.Process(fmt.Sprint("gateway-", i+1))
		own := testkit.FreeAddress(t)
		c.Stop(gateway.Name)
		c.SetProperty(gateway, "listeners", "PLAINTEXT://"+shared+",ACME://"+own)
		c.SetProperty(gateway, "listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT")
		c.SetProperty(gateway, "tenant.listener.names", tenantListeners)
		c.Restart(gateway.Name)
		c.bootstrap = append(c.bootstrap, own)
		c.admins = append(c.admins, gateway.Addresses["admin"])
	}
	c.run(t, "tenants create acme listeners=ACME")
	return c
}

func (c *limitedTenant) run(t testing.TB, command string) []byte {
	return c.runAt(t, c.admins[0], command)
}

func (c *limitedTenant) runAt(t testing.TB, address, command string) []byte {
	t.Helper()
	return testkit.Run(t, append(strings.Fields(command), "--admin", address)...)
}

// limit sets a limit until the test ends. Going through each gateway makes sure that each knows it.
func (c *limitedTenant) limit(t testing.TB, key string, value any) {
	for _, address := range c.admins {
		c.runAt(t, address, fmt.Sprintf("tenants alter acme %s=%v", key, value))
		t.Cleanup(func() { c.runAt(t, address, "tenants alter acme "+key+"=") })
	}
}

func (c *limitedTenant) awaitUsage(ctx context.Context, t testing.TB, key string, least, most int64) {
	t.Helper()
	for _, address := range c.admins {
		wait.Within(ctx, t, fmt.Sprintf("a usage of %s from %d to %d", key, least, most), func() (bool, error) {
			type usage struct {
				Key  string
				Used int64
			}
			var all []usage
			json.Unmarshal(c.runAt(t, address, "tenants usage acme --json"), &all)
			if !slices.ContainsFunc(all, func(u usage) bool { return u.Key == key && u.Used >= least && u.Used <= most }) {
				return false, fmt.Errorf("got %+v", all)
			}
			return true, nil
		})
	}
}

// awaitThrottling repeats some work until a gateway has made it wait for a limit.
func (c *limitedTenant) awaitThrottling(ctx context.Context, t *testing.T, key string, value int, work func()) {
	t.Helper()
	c.limit(t, key, value)
	wait.Within(ctx, t, "throttling by "+key, func() (bool, error) {
		work()
		type status struct {
			Quota            string
			ThrottledSeconds float64
		}
		var all []status
		err := json.Unmarshal(c.runAt(t, strings.Join(c.admins, ","), "quotas status --json"), &all)
		return slices.ContainsFunc(all, func(s status) bool { return s.Quota == key && s.ThrottledSeconds > 0 }), err
	})
}

// billed sums a column of the bill over all days.
func (c *limitedTenant) billed(t testing.TB, column string) (sum float64) {
	var lines []map[string]any
	if err := json.Unmarshal(c.run(t, "tenants bill acme --json"), &lines); err != nil {
		t.Fatal(err)
	}
	for _, line := range lines {
		sum += line[column].(float64)
	}
	return sum
}

// served opens a connection until the test ends, and reports whether it gets a response.
func served(t *testing.T, address string) bool {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return false
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(recoveryTime))
	conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1))
	_, err = conn.Read(make([]byte, 1))
	return err == nil
}

func TestTenantLimits(t *testing.T) {
	slots.Parallel(t)
	properties := maps.Clone(tieringOn)
	properties["remote.log.storage.manager.class.name"] = "dir"
	properties["rsm.config.dir.path"] = t.TempDir()
	properties["rlmm.config.remote.log.metadata.topic.replication.factor"] = "2"
	c := startLimitedTenant(t, "ACME", testkit.PlaygroundOptions{Storage: 2, Tiering: 1, Properties: properties})
	ctx, cancel := context.WithTimeout(t.Context(), 3*recoveryTime)
	defer cancel()
	wantWrite := func(t *testing.T, bootstrap []string, topic string, want error) {
		t.Helper()
		cl := newClient(t, bootstrap)
		wait.Within(ctx, t, fmt.Sprintf("the result %v for a write to %s", want, topic), func() (bool, error) {
			if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr(); !errors.Is(err, want) {
				return false, err
			}
			return true, nil
		})
	}

	t.Run("connections", func(t *testing.T) {
		c.limit(t, "max.connections", 5)
		var got atomic.Int64
		var clients sync.WaitGroup
		for _, address := range slices.Repeat(c.bootstrap, 5) {
			clients.Go(func() {
				if served(t, address) {
					got.Add(1)
				}
			})
		}
		clients.Wait()
		if outsider := served(t, c.Bootstrap[0]); got.Load() != 5 || !outsider {
			t.Errorf("served %d connections of the tenant, and an outsider: %v; want 5, true", got.Load(), outsider)
		}
	})
	c.awaitUsage(ctx, t, "max.connections", 0, 0)
	adm := admin(t, c.bootstrap)
	tieredTopic(t, c.bootstrap, "cold", 1, 1, nil)
	createTopics(ctx, t, adm, 1, 2, nil, "hot", "spare")
	createTopics(ctx, t, admin(t, c.Bootstrap), 1, 2, nil, "hot")

	t.Run("local bytes", func(t *testing.T) {
		fill(t, c.bootstrap, "spare", 0, 0, 600)
		c.limit(t, "max.local.bytes", 1<<20) // Only both replicas together reach it.
		wantWrite(t, c.bootstrap, "hot", kerr.PolicyViolation)
		wantWrite(t, c.Bootstrap, "hot", nil)
		adm.DeleteTopic(ctx, "spare")
		wantWrite(t, c.bootstrap, "hot", nil)
	})
	fill(t, c.bootstrap, "cold", 0, 0, 2500)

	t.Run("groups", func(t *testing.T) {
		c.limit(t, "max.groups", 3)
		commit := func(group string, want error) {
			t.Helper()
			if err := adm.CommitAllOffsets(ctx, group, kadm.Offsets{"hot": {0: {Topic: "hot"}}}); !errors.Is(err, want) {
				t.Errorf("commit of group %s: got %v, want %v", group, err, want)
			}
		}
		for i, want := range []error{nil, nil, nil, kerr.PolicyViolation, kerr.PolicyViolation} {
			commit(fmt.Sprint(i), want)
		}
		for _, member := range []kgo.Opt{kgo.ConsumerGroup("classic"), kgo.ShareGroup("share")} {
			if err := newClient(t, c.bootstrap, member, kgo.ConsumeTopics("hot")).PollFetches(ctx).Err(); !errors.Is(err, kerr.PolicyViolation) {
				t.Errorf("member of a new group: got %v, want POLICY_VIOLATION", err)
			}
		}
	})
	t.Run("groups after a failover", func(t *testing.T) {
		c.limit(t, "max.groups", 1)
		c.Kill("coordinator-1")
		for _, group := range []string{"0", "1", "2"} {
			if err := adm.CommitAllOffsets(ctx, group, kadm.Offsets{"hot": {0: {Topic: "hot"}}}); err != nil {
				t.Errorf("commit of the existing group %s: %v", group, err)
			}
		}
		c.awaitUsage(ctx, t, "max.groups", 3, 3)
		adm.DeleteGroups(ctx, "0", "1")
		c.awaitUsage(ctx, t, "max.groups", 1, 1)
	})
	t.Run("remote bytes", func(t *testing.T) {
		c.limit(t, "max.remote.bytes", 1<<20)
		wantWrite(t, c.bootstrap, "cold", kerr.PolicyViolation)
		wantWrite(t, c.bootstrap, "hot", nil)
	})
	awaitOffset(t, c.bootstrap, "cold", 0, earliestLocal, 1500)
	producer := newClient(t, c.bootstrap, kgo.ProducerBatchCompression(kgo.NoCompression()))
	write := func() { producer.ProduceSync(ctx, &kgo.Record{Topic: "hot", Value: make([]byte, 10_000)}) }
	t.Run("produce rate", func(t *testing.T) { c.awaitThrottling(ctx, t, "produce.byte.rate", 20_000, write) })
	t.Run("request rate", func(t *testing.T) { c.awaitThrottling(ctx, t, "request.rate", 2, write) })
	for _, key := range []string{"fetch.byte.rate", "cold.read.byte.rate"} {
		t.Run(key, func(t *testing.T) {
			c.awaitThrottling(ctx, t, key, 500_000, func() { readFrom(t, c.bootstrap, "cold", 0, 0, 500) })
		})
	}

	t.Run("bill", func(t *testing.T) {
		flush := func() {
			for _, gateway := range []string{"gateway-2", "gateway-1"} {
				c.Stop(gateway)
				c.Restart(gateway)
			}
		}
		createTopics(ctx, t, adm, 1, 1, nil, "billed")
		flush()
		before := c.billed(t, "bytes_in")
		fill(t, c.bootstrap, "billed", 0, 0, 500)
		c.Kill(fmt.Sprint("controller-", activeController(ctx, t, c.Bootstrap)-controllerIDs))
		fill(t, c.bootstrap, "billed", 0, 500, 1000)
		createTopics(ctx, t, admin(t, c.bootstrap), 1, 1, nil, "after-the-election")
		flush()
		if got := c.billed(t, "bytes_in") - before; got < 1_024_000 || got > 1_024_000*1.04 {
			t.Errorf("billed %.0f bytes in, want 1024000 and at most 4%% of overhead", got)
		}
		for column, least := range map[string]float64{
			"bytes_out": 1e6, "cold_read_bytes": 1e6, "requests": 80, "stored_local_bytes": 4e5, "stored_remote_bytes": 1.5e6,
		} {
			wait.Within(ctx, t, fmt.Sprintf("%s of at least %.0f", column, least), func() (bool, error) { return c.billed(t, column) >= least, nil })
		}
	})
	for _, heading := range []string{"Set limits", "The usage report"} {
		for _, line := range testkit.ManualCommands(t, "docs/tasks/tenant-limits.md", heading) {
			t.Logf("%s\n%s", line, c.run(t, strings.TrimPrefix(line, "chancery ")))
		}
	}
}
